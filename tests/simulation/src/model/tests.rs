use thalweg_model::metadata::Command;
use thalweg_protocol::records::control::marker_batch;
use thalweg_protocol::records::{BatchBuilder, BatchHeader, emptied_batch};
use thalweg_protocol::{KafkaOffset, ProducerEpoch};
use thalweg_storage::log::AbortedTransaction;

use super::records::offsets;
use super::*;
use crate::clock::BEGIN;

const A: NodeId = NodeId(0);
const B: NodeId = NodeId(1);
const PRODUCER: ProducerId = ProducerId(7);
const FIRST: History = History { group: GroupId(1), origin: Origin(1), incarnation: Incarnation::ZERO };
const RECOVERED: History = History { incarnation: Incarnation(9), ..FIRST };

fn view(last_stable_offset: i64, end: i64) -> View {
    View { last_stable_offset, high_watermark: end, end, commit: RaftIndex(end.cast_unsigned()), ..View::default() }
}

fn at(offset: i64, batch: &[u8]) -> Bytes {
    [&offset.to_be_bytes(), &batch[8..]].concat().into()
}

fn batch(offset: i64, sequence: i32, key: &[u8], is_transactional: bool) -> Bytes {
    let builder = BatchBuilder::new().with_producer(PRODUCER, ProducerEpoch(0), sequence);
    let mut builder = if is_transactional { builder.transactional() } else { builder };
    builder.push(BEGIN, Some(key), None, &[]).unwrap();
    at(offset, &builder.build().unwrap())
}

fn marker(offset: i64, marker: Marker) -> Bytes {
    at(offset, &marker_batch(marker, 0, PRODUCER, ProducerEpoch(0), BEGIN).unwrap())
}

fn commit(model: &mut Model, history: History, batches: &[Bytes]) -> Verdict {
    let entry = |batch: &Bytes| {
        let index = RaftIndex(offsets(batch).end.cast_unsigned());
        LogEntry { index, term: Term(1), kind: EntryKind::Batch, data: batch.clone() }
    };
    model.observes(A, Observation::Committed(history, batches.iter().map(entry).collect(), 0))
}

fn with(batches: &[Bytes]) -> Model {
    let mut model = Model::default();
    commit(&mut model, FIRST, batches).unwrap();
    model
}

fn acknowledge(model: &mut Model, sequence: i32, offset: i64) -> Verdict {
    model.acknowledges(FIRST, name(PRODUCER, ProducerEpoch(0), sequence), offset, offset + 1)
}

#[test]
fn committed_entries_never_change_within_an_incarnation() {
    let mut model = with(&[batch(0, 0, b"a", false)]);
    commit(&mut model, FIRST, &[batch(0, 0, b"b", false)]).unwrap_err();
    commit(&mut model, RECOVERED, &[batch(0, 0, b"b", false)]).unwrap();
}

#[test]
fn replicas_show_the_same() {
    let mut model = Model::default();
    model.shows(A, FIRST, view(3, 4)).unwrap();
    model.shows(B, FIRST, view(4, 4)).unwrap_err();
    model.shows(B, FIRST, View { high_watermark: 5, ..view(3, 4) }).unwrap_err();
    model.shows(B, FIRST, view(6, 5)).unwrap_err();
}

#[test]
fn the_log_start_moves_only_on_request_and_never_back() {
    let (mut model, from) = (Model::default(), |log_start| View { log_start, ..view(9, 9) });
    model.shows(A, FIRST, from(1)).unwrap_err();
    model.shows(A, FIRST, from(0)).unwrap();
    model.shows(B, FIRST, view(2, 2)).unwrap();
    model.observes(A, Observation::Deleting(FIRST, 5)).unwrap();
    model.observes(A, Observation::Deleted(FIRST, 5)).unwrap();
    model.shows(A, FIRST, from(5)).unwrap();
    model.serves(A, FIRST, LeaderEpoch(1), &from(4)).unwrap_err();
    model.shows(B, RECOVERED, view(2, 2)).unwrap();
    model.shows(B, RECOVERED, from(5)).unwrap_err();
}

#[test]
fn a_leader_has_all_acknowledged_records_and_is_alone_in_its_epoch() {
    let mut model = Model::default();
    acknowledge(&mut model, 0, 11).unwrap();
    acknowledge(&mut model, 0, 10).unwrap_err();
    model.serves(A, FIRST, LeaderEpoch(3), &view(0, 12)).unwrap();
    model.serves(B, FIRST, LeaderEpoch(3), &view(0, 12)).unwrap_err();
    model.serves(B, FIRST, LeaderEpoch(4), &view(0, 11)).unwrap_err();
    model.serves(A, FIRST, LeaderEpoch(3), &view(0, 11)).unwrap();
}

#[test]
fn a_recovery_keeps_what_its_survivor_had_committed() {
    let mut model = Model::default();
    acknowledge(&mut model, 0, 11).unwrap();
    model.shows(B, FIRST, view(0, 5)).unwrap();
    model.shows(B, RECOVERED, view(0, 4)).unwrap();
    model.serves(B, RECOVERED, LeaderEpoch(9), &view(0, 4)).unwrap_err();
    model.serves(B, RECOVERED, LeaderEpoch(9), &view(0, 5)).unwrap();
}

#[test]
fn an_in_sync_follower_has_the_leaders_term() {
    let mut model = Model::default();
    model.shows(B, FIRST, View { last_term: Term(2), ..view(0, 0) }).unwrap();
    model.calls_in_sync(A, FIRST, Term(2), &[A.0, B.0]).unwrap();
    model.calls_in_sync(A, FIRST, Term(3), &[A.0, B.0]).unwrap_err();
}

#[test]
fn the_log_holds_each_acknowledged_batch_once() {
    let concludes = |sequences: &[i32]| {
        let batches: Vec<_> =
            (0..).zip(sequences).map(|(offset, sequence)| batch(offset, *sequence, b"", false)).collect();
        let mut model = with(&batches);
        acknowledge(&mut model, 1, 1).unwrap();
        model.concludes(FIRST).is_ok()
    };
    assert_eq!([&[0, 1][..], &[0, 1, 1], &[2, 1], &[1], &[]].map(concludes), [true, false, false, false, false]);
}

#[test]
fn a_read_skips_only_records_that_compaction_may_remove() {
    let all = [batch(0, 0, b"a", false), batch(1, 1, b"b", false), batch(2, 2, b"a", false)];
    let mut model = with(&all);
    let read = |batches: &[Bytes]| Read { batches: batches.to_vec(), ..Read::default() };
    model.reads(A, FIRST, &read(&all)).unwrap();
    model.reads(A, FIRST, &read(&all[1..])).unwrap_err();
    model.cleanups.insert(FIRST.origin, Cleanup::Compaction);
    model.reads(A, FIRST, &read(&all[1..])).unwrap();
    model.reads(A, FIRST, &read(&all[2..])).unwrap_err();
    model.reads(A, FIRST, &read(&[batch(0, 0, b"c", false)])).unwrap_err();
}

#[test]
fn a_transaction_ends_as_its_producer_and_its_readers_are_told() {
    let data = batch(0, 0, b"a", true);
    let (first_offset, last_offset) = (KafkaOffset(0), KafkaOffset(1));
    let listed = AbortedTransaction { producer: PRODUCER, first_offset, last_offset, last_stable_offset: last_offset };
    let read =
        |aborted| Read { batches: vec![data.clone()], aborted, last_stable_offset: 2, from: 0, ..Read::default() };
    with(std::slice::from_ref(&data)).reads(A, FIRST, &read(Vec::new())).unwrap_err();
    let mut model = with(&[data.clone(), marker(1, Marker::Abort)]);
    model.reads(A, FIRST, &read(vec![listed])).unwrap();
    model.reads(A, FIRST, &read(Vec::new())).unwrap_err();
    model.ended(Transaction {
        producer: PRODUCER,
        epoch: Default::default(),
        commit: false,
        written: vec![(FIRST.group, 0)],
    });
    model.concludes(FIRST).unwrap();
    model.ended(Transaction {
        producer: PRODUCER,
        epoch: Default::default(),
        commit: true,
        written: vec![(FIRST.group, 0)],
    });
    model.concludes(FIRST).unwrap_err();
}

#[test]
fn hosts_have_the_same_image() {
    let mut model = Model::default();
    let image = |node_id| {
        let (mut image, directory_id) = (ClusterImage::default(), uuid::Uuid::nil());
        image
            .apply(Command::RegisterBroker { node_id, endpoints: Vec::new(), rack: None, rpc: None, directory_id })
            .unwrap();
        image
    };
    model.decides(A, &image(1)).unwrap();
    model.decides(B, &image(2)).unwrap_err();
}

#[test]
fn a_cached_batch_is_lost_only_after_a_majority_has_dropped_it() {
    let is_allowed = |crashed: &[NodeId]| {
        let mut model = Model::default();
        let entry =
            LogEntry { index: RaftIndex(1), term: Term(2), kind: EntryKind::Batch, data: batch(0, 0, b"a", false) };
        model.observes(A, Observation::Exposed(FIRST, vec![entry], vec![A, B, NodeId(2)])).unwrap();
        for host in crashed {
            model.observes(*host, Observation::Dropped(FIRST, vec![(RaftIndex(1), Term(2))])).unwrap();
        }
        commit(&mut model, FIRST, &[batch(0, 0, b"b", false)]).is_ok()
    };
    assert_eq!([&[][..], &[A, A], &[A, NodeId(3)], &[A, B]].map(is_allowed), [false, false, false, true]);
}

#[test]
fn an_entry_counts_as_committed_before_any_host_has_applied_it() {
    let data = batch(0, 0, b"a", false);
    let entry = LogEntry { index: RaftIndex(1), term: Term(1), kind: EntryKind::Batch, data: data.clone() };
    let mut model = Model::default();
    model.observes(B, Observation::Unapplied(FIRST, vec![entry])).unwrap();

    assert!(model.is_committed(FIRST, &data));
    commit(&mut model, FIRST, &[batch(0, 0, b"b", false)]).unwrap_err();
}

#[test]
fn only_the_same_batch_returns_a_lost_one() {
    let lost = batch(0, 0, b"a", false);
    let emptied = |batch: &Bytes| emptied_batch(&BatchHeader::parse(batch).unwrap()).unwrap();
    let returns = |committed: Bytes| Records::of(&[committed]).has_remains_of(&lost);

    assert!(returns(lost.clone()));
    assert!(returns(emptied(&lost)));
    assert!(!returns(batch(0, 0, b"b", false)));
    assert!(!returns(emptied(&batch(0, 1, b"a", false))));
}
