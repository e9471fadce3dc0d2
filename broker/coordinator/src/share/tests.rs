//! Records byte for byte, and random walks beside a model that keeps what was answered as written.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use thalweg_model::state_memory::{Kind, StateMemory};
use thalweg_protocol::{KafkaOffset, StrBytes, TimestampMs, records};
use uuid::Uuid;

use super::codec::{Update, decode, encode};
use super::*;
use crate::share::partition::{KeptState, StateBatch, StateChange};
use crate::{MonotonicMs, Now};

const NOW: TimestampMs = TimestampMs(1_000);

fn key(partition: i32) -> StateKey {
    StateKey { group: StrBytes::from_static_str("g"), topic: Uuid::from_u128(1), partition }
}

fn batch(first: i64, last: i64, state: i8) -> StateBatch {
    StateBatch { first, last, state, delivery_count: 1 }
}

#[test]
fn records_are_as_kafka_writes_them_and_read_back_the_same() {
    let kept = KeptState { state_epoch: 2, start_offset: 7, delivery_complete_count: 1, batches: vec![batch(8, 9, 2)] };
    let state =
        State { kept, snapshot_epoch: 3, leader_epoch: 4, created_at: NOW, written_at: NOW, ..State::default() };
    let change = StateChange { start_offset: 7, delivery_complete_count: -1, batches: vec![batch(8, 9, 2)] };
    let update = Update { snapshot_epoch: 3, leader_epoch: 4, change };
    let one = "0000000000000008_0000000000000009_02_0001_00";
    let cases = [
        (
            Record::Snapshot(key(5), Some(state)),
            format!(
                "0000_00000003_00000002_00000004_0000000000000007_00000000000003e8_00000000000003e8_02_{one}_01_00_04_00000001"
            ),
        ),
        (Record::Update(key(5), update), format!("0000_00000003_00000004_0000000000000007_02_{one}_00")),
    ];
    for (record, hex) in cases {
        let (encoded_key, value) = encode(&record).unwrap();
        let value = value.unwrap();
        let written: String = value.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(written, hex.replace('_', ""));
        assert_eq!(decode(&encoded_key, Some(&value)).unwrap(), record);
        for cut in 0..value.len() {
            assert!(decode(&encoded_key, Some(&value[..cut])).is_err(), "cut to {cut}");
        }
    }
    let (encoded_key, value) = encode(&Record::Snapshot(key(5), None)).unwrap();
    assert_eq!(value, None);
    assert_eq!(decode(&encoded_key, None).unwrap(), Record::Snapshot(key(5), None));
}

/// Segments of Apache Kafka 4.3.1: of a group whose two members took a hundred records, five at a time; and of one that was
/// deleted and began anew.
#[test]
fn kafkas_own_records_come_out_of_what_was_read_again() {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("src/share/testdata/kafka-4.3.1");
    let (mut snapshots, mut updates, mut tombstones) = (0, 0, 0);
    for name in ["share_group_state.log", "share_group_deleted.log"] {
        let log = std::fs::read(dir.join(name)).unwrap();
        for view in records::batches(&log).map(Result::unwrap) {
            for record in view.records(1 << 20).unwrap().map(Result::unwrap) {
                let (record_key, value) = (record.key.unwrap(), record.value);
                let decoded = decode(&record_key, value.as_deref()).unwrap();
                match &decoded {
                    Record::Snapshot(_, Some(_)) => snapshots += 1,
                    Record::Snapshot(_, None) => tombstones += 1,
                    Record::Update(..) => updates += 1,
                    Record::Other(version) => panic!("a key of version {version}"),
                }
                let (again_key, again) = encode(&decoded).unwrap();
                assert_eq!((again_key, again), (Bytes::copy_from_slice(&record_key), value), "{decoded:?}");
            }
        }
        let mut shard = ShareStateShard::new(ShareStateConfig::default());
        shard.load(&log).unwrap();
        shard.loaded();
        assert_eq!(shard.durable.len(), 1, "{name}");
    }
    assert!(snapshots >= 3 && updates >= 10 && tombstones >= 1, "{snapshots} {updates} {tombstones}");
}

#[test]
fn topics_are_written_as_kafka_writes_them() {
    assert_eq!(topic_text(Uuid::nil()), "AAAAAAAAAAAAAAAAAAAAAA");
    assert_eq!(topic_text(Uuid::from_u128(1)), "AAAAAAAAAAAAAAAAAAAAAQ");
    assert_eq!(topic_text(Uuid::from_u128(u128::MAX)), "_____________________w");
    assert_eq!(key(3).coordinator_key(), "g:AAAAAAAAAAAAAAAAAAAAAQ:3");
}

/// A shard, its log, and what the answers promised.
struct Walk {
    dice: StdRng,
    shard: ShareStateShard,
    log: Vec<Bytes>,
    /// Behind the log, and behind what is being written.
    log_end: i64,
    end: i64,
    now: TimestampMs,
    pruned: usize,
    appends: VecDeque<(AppendToken, Bytes)>,
    /// What each request, in order, makes of its share-partition if it is written.
    asked: BTreeMap<ReplyToken, (StateKey, Option<KeptState>)>,
    promised: BTreeMap<StateKey, KeptState>,
    answered: BTreeSet<ReplyToken>,
    token_next: u64,
}

impl Walk {
    fn new(seed: u64) -> Self {
        let mut walk = Self {
            dice: StdRng::seed_from_u64(seed),
            shard: ShareStateShard::new(config()),
            log: Vec::new(),
            log_end: 0,
            end: 0,
            now: NOW,
            pruned: 0,
            appends: VecDeque::new(),
            asked: BTreeMap::new(),
            promised: BTreeMap::new(),
            answered: BTreeSet::new(),
            token_next: 0,
        };
        walk.shard.loaded();
        walk.shard.begin_upkeep(MonotonicMs(NOW.0));
        walk
    }

    fn step(&mut self) {
        self.token_next += 1;
        let token = ReplyToken(self.token_next);
        let key = key(self.dice.random_range(0..3));
        let current = self.shard.current.get(&key).map(|state| state.kept.clone());
        let effects = match self.dice.random_range(0..10) {
            0 => {
                let start_offset = self.dice.random_range(0..50);
                let state_epoch = current.map_or(0, |kept| kept.state_epoch + 1);
                let after = KeptState { state_epoch, start_offset, ..KeptState::default() };
                self.asked.insert(token, (key.clone(), Some(after)));
                self.shard.initialize(&key, None, start_offset, 0, token.into(), self.now)
            }
            1..=4 => {
                let kept = current.clone().unwrap_or_default();
                let first = kept.start_offset + self.dice.random_range(0..8);
                let change = StateChange {
                    start_offset: kept.start_offset + self.dice.random_range(0..2),
                    delivery_complete_count: kept.delivery_complete_count + self.dice.random_range(0..9),
                    batches: vec![batch(first, first + self.dice.random_range(0..4), 2)],
                };
                // One in eight is a leader of the past.
                let fenced = kept.state_epoch > 0 && self.dice.random_range(0..8) == 0;
                let epoch = if fenced { kept.state_epoch - 1 } else { kept.state_epoch };
                if current.is_some() && !fenced {
                    self.asked.insert(token, (key.clone(), Some(kept.merged(&change))));
                }
                self.shard.write(&key, epoch, 0, &change, token.into(), self.now)
            }
            5 if self.dice.random_range(0..4) == 0 => {
                self.asked.insert(token, (key.clone(), None));
                self.shard.delete(|other| *other == key, Some(token.into()), self.now)
            }
            6 => {
                // All that was asked of it before is decided when this is answered.
                self.shard.read(&key, token.into())
            }
            7 if self.dice.random_range(0..6) == 0 => return self.restart(),
            8 => {
                self.now.0 += self.dice.random_range(0..40);
                self.shard.keep_up(Now::at(self.now.0))
            }
            _ => return self.report(),
        };
        self.act(effects);
    }

    fn act(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Append { token, batch } => self.place(token, &batch),
                Effect::Reply { token, response } => {
                    assert!(self.answered.insert(token), "answered twice");
                    match *response {
                        Response::Written(Ok(())) => {
                            let (key, after) = self.asked.remove(&token).unwrap();
                            match after {
                                Some(kept) => drop(self.promised.insert(key, kept)),
                                None => drop(self.promised.remove(&key)),
                            }
                        }
                        Response::Written(Err(code)) => {
                            let expected = self.asked.remove(&token).is_some();
                            let refused = matches!(code, ErrorCode::FencedStateEpoch | ErrorCode::InvalidRequest);
                            assert!(expected != refused, "{code}");
                        }
                        // What was being written did not come to be.
                        Response::Read(Err(code)) => assert_eq!(code, ErrorCode::CoordinatorNotAvailable),
                        Response::Read(found) => {
                            let known = self
                                .promised
                                .values()
                                .any(|kept| found.as_ref().unwrap().as_ref().is_some_and(|state| state.kept == *kept));
                            assert!(known || found.unwrap().is_none(), "what was read was promised");
                        }
                    }
                }
                Effect::Errand(Errand::DeleteBefore(first)) => self.prune(first),
            }
        }
    }

    fn place(&mut self, token: AppendToken, batch: &Bytes) {
        let placed = at_offset(batch, self.end);
        self.shard.placed(token, KafkaOffset(self.end));
        self.end = next_offset(&placed);
        self.appends.push_back((token, placed));
    }

    fn prune(&mut self, first: KafkaOffset) {
        let count = self.log.len();
        self.log.retain(|batch| next_offset(batch) > first.0);
        self.pruned += count - self.log.len();
    }

    /// A write succeeds; or one fails, and with it all that follow.
    fn report(&mut self) {
        let lost = self.dice.random_range(0..12) == 0;
        while let Some((token, batch)) = self.appends.pop_front() {
            let result = if lost { Err(ErrorCode::NotEnoughReplicas) } else { Ok(()) };
            if lost {
                self.end = self.log_end;
            } else {
                self.log_end = next_offset(&batch);
                self.log.push(batch);
            }
            let effects = self.shard.appended(token, result);
            self.act(effects);
            if !lost {
                return;
            }
        }
    }

    fn restart(&mut self) {
        self.appends.clear();
        self.asked.clear();
        self.end = self.log_end;
        let config = self.shard.config.clone();
        self.shard = ShareStateShard::new(config);
        for batch in &self.log {
            self.shard.load(batch).unwrap();
        }
        self.shard.loaded();
        self.shard.begin_upkeep(MonotonicMs(self.now.0));
        let found: BTreeMap<StateKey, KeptState> =
            self.shard.durable.iter().map(|(key, state)| (key.clone(), state.kept.clone())).collect();
        assert_eq!(found, self.promised);
    }
}

#[test]
fn what_was_answered_as_written_outlives_failures_and_restarts() {
    let mut pruned = 0;
    for seed in 0..300 {
        let mut walk = Walk::new(seed);
        for _ in 0..200 {
            walk.step();
        }
        walk.restart();
        pruned += walk.pruned;
    }
    assert!(pruned > 1_000, "{pruned} batches that were deleted mean little");
}

fn config() -> ShareStateConfig {
    let default = ShareStateConfig::default();
    ShareStateConfig { updates_per_snapshot: 3, cold_snapshot_interval_ms: 50, prune_interval_ms: 30, ..default }
}

/// The batch where it stands in the log.
fn at_offset(batch: &[u8], offset: i64) -> Bytes {
    let mut placed = batch.to_vec();
    placed[..8].copy_from_slice(&offset.to_be_bytes());
    Bytes::from(placed)
}

fn next_offset(batch: &[u8]) -> i64 {
    records::batches(batch).next().unwrap().unwrap().header.next_offset().0
}

/// Carries out what a shard wants, at once; what is superfluous by now, if it says so.
fn settle(shard: &mut ShareStateShard, effects: Vec<Effect>, end: &mut i64) -> Option<KafkaOffset> {
    let mut superfluous = None;
    for effect in effects {
        match effect {
            Effect::Append { token, batch } => {
                shard.placed(token, KafkaOffset(*end));
                *end = next_offset(&at_offset(&batch, *end));
                let effects = shard.appended(token, Ok(()));
                assert_eq!(settle(shard, effects, end), None);
            }
            Effect::Errand(Errand::DeleteBefore(first)) => superfluous = Some(first),
            Effect::Reply { .. } => {}
        }
    }
    superfluous
}

/// The stored state after these writes of one leader.
fn state_after(changes: &[&StateChange]) -> KeptState {
    let (mut shard, mut end) = (ShareStateShard::new(config()), 0);
    shard.loaded();
    let effects = shard.initialize(&key(0), None, 0, 0, ReplyToken(0).into(), NOW);
    settle(&mut shard, effects, &mut end);

    for change in changes {
        let effects = shard.write(&key(0), 0, 0, change, ReplyToken(0).into(), NOW);
        settle(&mut shard, effects, &mut end);
    }
    shard.durable[&key(0)].kept.clone()
}

#[test]
fn a_late_write_undoes_no_acknowledgement() {
    let done = vec![batch(8, 9, 2), batch(11, 11, 4)];
    let second = StateChange { start_offset: 6, delivery_complete_count: 3, batches: done };

    for (start_offset, delivery_complete_count) in [(0, 4), (6, 0), (-1, 0)] {
        let first = StateChange { start_offset, delivery_complete_count, batches: vec![batch(6, 12, 0)] };
        let in_order = state_after(&[&first, &second]);
        assert_eq!((in_order.start_offset, in_order.delivery_complete_count, in_order.batches.len()), (6, 3, 5));

        assert_eq!(state_after(&[&second, &first]), in_order);
        assert_eq!(state_after(&[&second, &second, &second, &first]), in_order, "as a snapshot");
    }
}

#[test]
fn a_late_write_undoes_no_step_towards_a_dead_letter() {
    let change = |state| StateChange { start_offset: 0, delivery_complete_count: 0, batches: vec![batch(3, 5, state)] };
    let released = change(0);
    let rejected = change(3);
    let archived = change(4);

    for (first, second) in [(&released, &rejected), (&rejected, &archived)] {
        assert_eq!(state_after(&[first, second]).batches, second.batches);
        assert_eq!(state_after(&[second, first]).batches, second.batches);
    }
}

#[test]
fn a_late_write_lowers_no_delivery_count() {
    let released = |delivery_count| StateChange {
        batches: vec![StateBatch { delivery_count, ..batch(3, 5, 0) }],
        ..StateChange::default()
    };
    let [first, second] = [1, 2].map(released);
    assert_eq!(state_after(&[&first, &second]).batches, second.batches);
    assert_eq!(state_after(&[&second, &first]).batches, second.batches);
}

#[test]
fn what_newer_snapshots_made_superfluous_is_deleted() {
    let (mut shard, mut end) = (ShareStateShard::new(config()), 0);
    shard.loaded();
    shard.begin_upkeep(MonotonicMs(0));
    for partition in 0..2 {
        let effects = shard.initialize(&key(partition), None, 0, 0, ReplyToken(0).into(), TimestampMs(0));
        settle(&mut shard, effects, &mut end);
    }
    // Three updates, and a snapshot: at 5.
    for count in 1..=4 {
        let change = StateChange { start_offset: count, ..StateChange::default() };
        let effects = shard.write(&key(0), 0, 0, &change, ReplyToken(0).into(), TimestampMs(1));
        settle(&mut shard, effects, &mut end);
    }
    assert_eq!((end, shard.next_upkeep()), (6, Some(MonotonicMs(30))));
    let effects = shard.keep_up(Now::at(29));
    assert_eq!(settle(&mut shard, effects, &mut end), None);
    let effects = shard.keep_up(Now::at(30));
    assert_eq!(settle(&mut shard, effects, &mut end), Some(KafkaOffset(1)), "the second begins there");
    // The second was written down long ago: once more, at 6. What was written down just now is not.
    let effects = shard.keep_up(Now::at(50));
    assert_eq!(settle(&mut shard, effects, &mut end), None);
    assert_eq!(end, 7);
    let effects = shard.keep_up(Now::at(60));
    assert_eq!(settle(&mut shard, effects, &mut end), Some(KafkaOffset(5)));
    let effects = shard.keep_up(Now::at(90));
    assert_eq!(settle(&mut shard, effects, &mut end), None, "nothing is new");
}

#[test]
fn what_is_kept_counts_against_the_memory_for_state() {
    let memory = StateMemory::new(20_000);
    let mut shard = ShareStateShard::new(ShareStateConfig::default()).with_memory(Arc::clone(&memory));
    shard.loaded();
    let mut begin = |partition| {
        let effects = shard.initialize(&key(partition), None, 0, 0, ReplyToken(0).into(), NOW);
        let [Effect::Append { token, .. }] = effects[..] else { return false };
        shard.appended(token, Ok(()));
        true
    };
    let begun = (0..1000).take_while(|partition| begin(*partition)).count();
    assert!((5..30).contains(&begun), "{begun}: half of it");
    assert!(begin(0), "what is there may begin anew");
    let before = memory.used_bytes(Kind::ShareGroups);
    let change = StateChange { start_offset: 0, delivery_complete_count: 0, batches: vec![batch(0, 1, 2); 10] };
    shard.write(&key(0), -1, -1, &change, ReplyToken(0).into(), NOW);
    assert!(memory.used_bytes(Kind::ShareGroups) > before);
    for effect in shard.delete(|_| true, None, NOW) {
        let Effect::Append { token, .. } = effect else { panic!("{effect:?}") };
        shard.appended(token, Ok(()));
    }
    assert_eq!(memory.used_bytes(Kind::ShareGroups), 0);
}

#[test]
fn the_partitions_of_a_group_with_the_longest_id_are_deleted() {
    let (mut shard, mut end) = (ShareStateShard::new(config()), 0);
    shard.loaded();
    let group = StrBytes::from_string("g".repeat(32_767));
    for partition in 0..40 {
        let key = StateKey { group: group.clone(), ..key(partition) };
        let effects = shard.initialize(&key, None, 0, 0, ReplyToken(0).into(), NOW);
        settle(&mut shard, effects, &mut end);
    }
    assert_eq!(shard.of_group(&group).count(), 40);

    let effects = shard.delete(|_| true, None, NOW);
    settle(&mut shard, effects, &mut end);
    assert_eq!(shard.of_group(&group).count(), 0);
}

/// Commits the appends of `effects`, and runs the timers, until the shard serves. Returns the last response.
fn run_until_serving(shard: &mut ShareStateShard, log: &mut Vec<Bytes>, effects: Vec<Effect>) -> Option<Response> {
    let mut queue = VecDeque::from(effects);
    let mut last = None;
    for step in 0..100 {
        let now = Now::at(step + shard.next_fork_step().map_or(0, |at| at.0));
        match queue.pop_front() {
            Some(Effect::Append { token, batch }) => {
                log.push(batch);
                queue.extend(crate::Shard::appended(shard, token, Ok(()), now));
            }
            Some(Effect::Reply { response, .. }) => last = Some(*response),
            Some(Effect::Errand(_)) => {}
            None if shard.check_serving().is_ok() => return last,
            None => queue.extend(crate::Shard::tick(shard, now)),
        }
    }
    panic!("the shard does not serve");
}

#[test]
fn a_fork_lowers_each_state_once_and_fences_its_leader() {
    let mut image = thalweg_model::metadata::ClusterImage::default();
    let create = thalweg_model::metadata::Command::CreateTopic {
        name: "t".to_owned(),
        id: key(0).topic,
        internal: false,
        assignments: vec![vec![1]; 2],
        configs: BTreeMap::new(),
    };
    image.apply(create).unwrap();

    let mut shard = ShareStateShard::new(ShareStateConfig::default());
    shard.loaded();
    let mut log = Vec::new();
    let ask = |shard: &mut ShareStateShard, log: &mut Vec<Bytes>, key: &StateKey, ask: Ask| {
        let effects = shard.handle(key, &ask, ReplyToken(0).into(), Now::at(0));
        run_until_serving(shard, log, effects).unwrap()
    };
    let write = |state_epoch, start_offset, batches| {
        let change = StateChange { start_offset, delivery_complete_count: 6, batches };
        Ask::Write { state_epoch, leader_epoch: 0, change }
    };
    let behind = StateKey { group: StrBytes::from_static_str("h"), ..key(0) };
    for (key, start_offset) in [(&key(0), 10), (&key(1), 10), (&behind, 2)] {
        ask(&mut shard, &mut log, key, Ask::BeginAt { start_offset, leader_epoch: 0 });
    }
    ask(&mut shard, &mut log, &behind, write(0, 2, vec![batch(3, 8, 2)]));

    crate::script::fork(&mut image, "t", 5);
    let image = Arc::new(image);
    let early = ask(&mut shard, &mut log, &key(0), Ask::Read { leader_epoch: 0 }.after_forks(&key(0), &image));
    assert_eq!(early, Response::Written(Err(ErrorCode::CoordinatorLoadInProgress)));

    shard.set_image(&image);
    assert_eq!(shard.check_serving(), Err(ErrorCode::CoordinatorLoadInProgress));
    run_until_serving(&mut shard, &mut log, Vec::new());
    assert_eq!([0, 1].map(|index| shard.durable[&key(index)].kept.start_offset), [5, 10]);
    let clipped =
        KeptState { state_epoch: 1, start_offset: 2, delivery_complete_count: 2, batches: vec![batch(3, 4, 2)] };
    assert_eq!(shard.durable[&behind].kept, clipped);

    let late = ask(&mut shard, &mut log, &key(0), write(0, 11, Vec::new()));
    assert_eq!(late, Response::Written(Err(ErrorCode::FencedStateEpoch)));
    ask(&mut shard, &mut log, &key(0), write(1, 8, Vec::new()));

    let mut next = ShareStateShard::new(ShareStateConfig::default());
    next.set_image(&image);
    log.iter().for_each(|batch| next.load(batch).unwrap());
    next.loaded();
    run_until_serving(&mut next, &mut log, Vec::new());
    assert_eq!(next.durable[&key(0)].kept.start_offset, 8);
}
