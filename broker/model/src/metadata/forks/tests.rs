//! The gaps and the records of forks.

use super::*;

const ID: Uuid = Uuid::from_u128(1);
const FIRST: PartitionIndex = PartitionIndex(0);

fn cluster(level: ClusterLevel) -> ClusterImage {
    let mut image = ClusterImage { level, ..ClusterImage::default() };
    let endpoints = Vec::new();
    image.apply(Command::RegisterBroker { node_id: 1, endpoints, rack: None, rpc: None, directory_id: ID }).unwrap();
    image
}

fn with_topic(level: ClusterLevel) -> ClusterImage {
    let mut image = cluster(level);
    image.create_topic("t".to_owned(), ID, false, vec![vec![1]; 2], BTreeMap::new()).unwrap();
    image
}

fn info(image: &ClusterImage) -> &PartitionInfo {
    image.topic("t").unwrap().partition(FIRST).unwrap()
}

/// Returns the command that ends the recovery.
fn begin_recovery(image: &mut ClusterImage, offset: i64, from_store: bool) -> Command {
    let assigned = info(image).assigned;
    let recover =
        Command::RecoverPartition { id: ID, partition: 0, node_id: 1, directory_id: ID, assigned, term: 1, from_store };
    image.apply(recover).unwrap();

    let step = ForkStep::Recovery {
        id: ID,
        partition: 0,
        incarnation: info(image).recovery.incarnation.0,
        offset,
        shared: None,
        stable: None,
    };
    Command::Fork { step, known_epoch: 0, date_ms: 0 }
}

fn recover(image: &mut ClusterImage, offset: i64) -> ForkNumber {
    let fork = begin_recovery(image, offset, false);
    image.apply(fork).unwrap();
    image.last_fork()
}

fn offsets_after(image: &ClusterImage, number: ForkNumber) -> Vec<i64> {
    image.forks_after(number).map(|forked| forked.offset.0).collect()
}

#[test]
fn a_recovered_partition_stays_closed_until_its_one_fork_is_recorded() {
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    let fork = begin_recovery(&mut image, 7, true);
    image.apply(fork.clone()).unwrap();
    assert!(info(&image).forks.is_empty(), "the store may have more records");

    let incarnation = info(&image).recovery.incarnation.0;
    image.apply(Command::ResumePartition { id: ID, partition: 0, incarnation }).unwrap();
    assert!(info(&image).recovery.is_closed());
    for _ in 0..2 {
        image.apply(fork.clone()).unwrap();
    }
    assert!(!info(&image).recovery.is_closed());
    assert_eq!(info(&image).forks.iter().map(|fork| fork.epoch.0).collect::<Vec<_>>(), [10_000]);
    assert_eq!(offsets_after(&image, ForkNumber::NONE), [7]);
}

#[test]
fn a_kept_log_shares_nothing_after_a_fork_that_it_has_missed() {
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    let first = recover(&mut image, 5);
    let shared = |start: i64, end: i64, epoch: i32| {
        info(&image).forks.shared_with(KafkaOffset(start)..KafkaOffset(end), LeaderEpoch(epoch)).0
    };
    assert_eq!([shared(0, 10, 1), shared(0, 3, 1), shared(7, 10, 1)], [5, 3, 7]);
    assert_eq!([shared(0, 10, 10_000), shared(10, 10, -1)], [10, 10]);

    let mut second = begin_recovery(&mut image, 10, false);
    if let Command::Fork { step: ForkStep::Recovery { shared, .. }, .. } = &mut second {
        *shared = Some(5);
    }
    image.apply(second).unwrap();
    assert_eq!(offsets_after(&image, first), [5]);

    let stored = serde_json::to_string(info(&image).forks.last().unwrap()).unwrap();
    let fork: Fork = serde_json::from_str(&stored).unwrap();
    assert_eq!((fork.offset.0, fork.kept_end.0), (5, 10));
}

/// Each fork has its cause, its offset, the known epoch before it, and its first epoch.
fn forks(all: &[(ForkCause, i64, i32, i32)]) -> Forks {
    let mut forks = Forks::default();
    for (number, (cause, offset, known_epoch, epoch)) in (1..).zip(all.iter().copied()) {
        let removal = (cause == ForkCause::Failback).then_some(Removal { epochs: None, stable: Some(offset) });
        let number = ForkNumber(number);
        let (kept_end, source_left_at, round, date_ms) = (None, None, 70, 0);
        let record = ForkRecord {
            number,
            offset,
            stable: None,
            kept_end,
            epoch,
            known_epoch,
            source_left_at,
            round,
            removal,
            cause,
            date_ms,
        };
        forks.push(record.into());
    }
    forks
}

#[test]
fn a_missing_epoch_is_valid_up_to_where_its_history_left() {
    use ForkCause::{Failback, Failover, Recovery, Restore};

    let healthy = forks(&[]);
    let rehearsal = [(Failover, 10, 1000, 500_000), (Failback, 10, 500_001, 510_001)];
    let followed = forks(&rehearsal);
    let failed_over = forks(&[rehearsal.as_slice(), &[(Failover, 20, 510_001, 600_000)]].concat());
    let restored = forks(&[(Restore, 20, 3, 600_000)]);
    let idle_standby = forks(&[(Failover, 20, 301_000, 600_000)]);
    let revived = forks(&[(Recovery, 5, 0, 10_000), (Recovery, 5, 3, 20_000)]);
    let mut stopped_standby = idle_standby.clone();
    stopped_standby.0.first_mut().unwrap().source_left_at = Some(KafkaOffset(10));
    let mut unpromoted = forks(&[(Failback, 10, 1001, 500_000)]);
    unpromoted.0.first_mut().unwrap().removal = Some(Removal { epochs: Some((1000, 1000)), stable: Some(10) });

    for (forks, epoch, around, offset, situation) in [
        (&unpromoted, 1000, 0..500_000, Some(10), "a promotion that was undone"),
        (&unpromoted, 1001, 0..500_000, Some(10), "an election in it"),
        (&unpromoted, 1, 0..500_000, None, "the source's election without writes after it"),
        (&unpromoted, 10_000, 0..500_000, None, "the same after the source's recovery"),
        (&healthy, 1, 0..2, None, "an election without writes"),
        (&followed, 500_000, 0..510_001, Some(10), "a rehearsal"),
        (&followed, 500_001, 0..510_001, Some(10), "an election in it"),
        (&followed, 1, 0..2, None, "the source's election without writes"),
        (&followed, 10_000, 0..10_001, None, "the same after its recovery"),
        (&followed, 510_001, 0..510_002, None, "the mirror's election"),
        (&failed_over, 500_000, 0..600_000, Some(10), "a rehearsal before a failover"),
        (&failed_over, 1, 0..600_000, Some(20), "the source after that failover's cut"),
        (&failed_over, 510_001, 0..600_000, Some(20), "the mirror's leader between the two"),
        (&failed_over, 10_003, 0..600_000, Some(0), "a recovery of the source between the two"),
        (&restored, 4, 3..600_000, Some(20), "the lost original after the cut"),
        (&restored, 500_000, 3..600_000, Some(0), "another restore"),
        (&restored, 599_999, 3..600_000, Some(20), "the start of the restored history"),
        (&idle_standby, 300_000, 0..600_000, Some(20), "a source that had no writes since its own fork"),
        (&idle_standby, 500_000, 0..600_000, Some(0), "another standby"),
        (&stopped_standby, 300_000, 0..600_000, Some(10), "a source whose recovery gave up mirrored records"),
        (&stopped_standby, 599_999, 0..600_000, Some(20), "the start of that standby's history"),
        (&revived, 10_000, 3..20_000, Some(5), "a kept log that has missed a fork"),
    ] {
        let found = forks.offset_of_missing(LeaderEpoch(epoch), LeaderEpoch(around.start)..LeaderEpoch(around.end));
        assert_eq!(found, offset.map(KafkaOffset), "{situation}");
    }
}

#[test]
fn level_6_records_no_forks() {
    let mut image = with_topic(ClusterLevel::IDENTITIES);
    begin_recovery(&mut image, 7, false);
    assert!(!info(&image).recovery.is_closed());
}

#[test]
fn the_limit_never_raises_the_offset_that_a_reader_is_given() {
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    let offsets = [30, 10, 20, 40, 50, 60, 70, 80, 90, 100, 110, 120];
    let numbers = offsets.map(|offset| recover(&mut image, offset));

    assert_eq!(info(&image).forks.iter().count(), FORKS_PER_PARTITION_MAX);
    let given = numbers.map(|number| offsets_after(&image, number).first().copied().unwrap_or(-1));
    assert_eq!(given, [10, 10, 10, 10, 60, 70, 80, 90, 100, 110, 120, -1]);
}

#[test]
fn forks_are_in_snapshots_and_go_with_their_topic() {
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    let number = recover(&mut image, 7);
    begin_recovery(&mut image, 5, false);

    let mut restored = ClusterImage::default();
    for record in image.records() {
        restored.restore(serde_json::from_str(&serde_json::to_string(&record).unwrap()).unwrap());
    }
    assert_eq!(info(&restored), info(&image));
    assert_eq!(restored.last_fork(), number);

    restored.delete_topic(ID).unwrap();
    assert_eq!(restored.last_fork(), ForkNumber::NONE);
}

/// Restores a cut with this epoch, so many seconds after the clock's start. Returns the first epoch.
fn restore(image: &mut ClusterImage, known_epoch: i32, seconds: i64) -> i32 {
    image.remote.restoring = Some(1);
    let create = RemoteCommand::CreateTopic {
        name: "t".to_owned(),
        id: ID,
        assignments: vec![vec![1]; 2],
        configs: BTreeMap::new(),
        origin: Origin {
            seed: 1,
            ends: vec![4, 9],
            epoch: known_epoch,
            topic_id: None,
            cut: None,
            has_copied_records: false,
        },
    };
    let command = image.forking(create.into(), (CLOCK_START_SECONDS + seconds) * 1000);
    for _ in 0..2 {
        image.apply(command.clone()).unwrap();
    }

    assert_eq!(offsets_after(image, ForkNumber::NONE), [4, 9]);
    assert_eq!(info(image).forks.iter().count(), 1);

    let epoch = info(image).forks.last().unwrap().epoch;
    let origin = image.topic("t").unwrap().origin.as_ref().unwrap();
    assert_eq!(origin.start_term().next().leader_epoch(), epoch);
    epoch.0
}

#[test]
fn two_restores_of_one_cut_have_different_epochs() {
    let epochs = |known_epoch, times: [i64; 3]| {
        times.map(|seconds| restore(&mut cluster(ClusterLevel::SAFEGUARDS), known_epoch, seconds))
    };
    assert_eq!(epochs(3, [-5, 1_000_000, 1_000_060]), [20_000, 1_000_000, 1_000_060]);
    // The cut is of a history that has just begun.
    assert_eq!(epochs(1_000_000, [1_000_030, 1_000_031, 1_000_090]), [1_010_030, 1_010_031, 1_010_090]);
}

#[test]
fn a_restore_begins_above_the_forks_of_deleted_topics() {
    let mut image = cluster(ClusterLevel::SAFEGUARDS);
    assert_eq!(restore(&mut image, 1_000_000, 1_000_030), 1_010_030);
    image.apply(Command::DeleteTopic { id: ID }).unwrap();

    let mut from_snapshot = ClusterImage::default();
    image.records().for_each(|record| from_snapshot.restore(record));
    assert_eq!(restore(&mut from_snapshot, 3, 1_000_060), 1_011_030);
}

#[test]
fn a_partition_that_is_added_after_a_restore_shares_no_epoch_with_the_original() {
    let mut image = cluster(ClusterLevel::SAFEGUARDS);
    restore(&mut image, 3, 1_000_000);
    let followed = image.last_fork();
    image.apply(Command::AddPartitions { id: ID, existing: 2, assignments: vec![vec![1]] }).unwrap();

    let added = &image.topic("t").unwrap().partition(PartitionIndex(2)).unwrap().forks;
    assert_eq!(added.offset_after_epoch(LeaderEpoch(0)), Some(KafkaOffset::ZERO));
    assert_eq!(added.last().unwrap().epoch, LeaderEpoch(1_000_000));
    assert_eq!(image.last_fork(), followed, "no member is fenced again");
}

#[test]
fn a_partition_that_is_added_after_a_recovery_of_the_metadata_awaits_a_fork_at_its_start() {
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    image.apply(Command::AddPartitions { id: ID, existing: 2, assignments: vec![vec![1]] }).unwrap();
    image.go_on_alone(image.generation.next(thalweg_protocol::NodeId(1), image.level, TimestampMs(0)), &[], None);
    image.apply(Command::AddPartitions { id: ID, existing: 3, assignments: vec![vec![1]] }).unwrap();

    let lost = image.topic("t").unwrap().partitions.iter().map(|info| Some(info.recovery.lost?.offset));
    assert_eq!(lost.collect::<Vec<_>>(), [None, None, None, Some(0)]);
}

#[test]
fn unrelated_recoveries_of_the_metadata_give_a_partition_epochs_that_tell_them_apart() {
    const WEEK_MS: i64 = 7 * 86_400_000;
    let term = |node, later_ms: i64, known| {
        let mut image = cluster(ClusterLevel::SAFEGUARDS);
        let date = TimestampMs(1_800_000_000_000 + later_ms);
        image.go_on_alone(image.generation.next(thalweg_protocol::NodeId(node), image.level, date), &[], None);
        image.lost_terms().skip(Term(known)).0
    };
    for (later_ms, known) in [(0, 3), (9_000_000, 3), (WEEK_MS, 3), (0, 900_000_000)] {
        assert!(term(1, later_ms, known).abs_diff(term(3, 0, known + 2)) >= TERMS_SKIPPED, "{later_ms}, {known}");
    }
    assert!(term(1, 2 * WEEK_MS, 3) > term(3, 0, 3));

    let clock = u64::from(clock_number(TimestampMs(1_800_000_000_000)).unsigned_abs());
    let after_ten = (0..10).fold(3, |known, _| term(60, 0, known) + TERMS_SKIPPED);
    assert!(after_ten < clock, "a restore or a failover begins above them");
}

#[test]
fn a_lost_recovery_forks_once() {
    let apply =
        |image: &mut ClusterImage, step| image.apply(Command::Fork { step, known_epoch: 3, date_ms: 0 }).unwrap();
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    let epochs = [(LeaderEpoch(2), KafkaOffset(0)), (LeaderEpoch(10_003), KafkaOffset(15))];
    let history = image.lost_history(info(&image), &epochs, KafkaOffset(20), Term(10_004)).unwrap();
    assert_eq!(history, LostHistory { offset: 15, epoch_before: Some(2), term: 10_004 });

    for _ in 0..2 {
        apply(&mut image, ForkStep::Lost { id: ID, partition: 0, history });
        apply(&mut image, ForkStep::AfterLost { id: ID, partition: 0, history, shared: 10, end: 25 });
    }
    let forks = &info(&image).forks;
    assert_eq!(forks.iter().map(|fork| (fork.offset.0, fork.kept_end.0)).collect::<Vec<_>>(), [(10, 25)]);
    assert_eq!([3, 10_004, 20_005].map(|term| forks.explain(Term(term))), [true, false, true]);
    assert_eq!([3, 10_004].map(|epoch| forks.position_limit(LeaderEpoch(epoch)).unwrap().0), [25, 10]);
}

#[test]
fn only_a_copy_from_before_a_failback_has_missed_it() {
    let rehearsal = forks(&[(ForkCause::Failover, 3, 7, 500_000), (ForkCause::Failback, 3, 500_001, 510_001)]);
    let mut repair = forks(&[(ForkCause::Failback, 3, 11_003, 510_001)]);
    repair.0.last_mut().unwrap().removal.as_mut().unwrap().epochs = Some((1, 1));
    let term = |epoch| Vintage::Term(Term::from(LeaderEpoch(epoch)));
    let batch = |epoch| Vintage::LastBatch(LeaderEpoch(epoch), KafkaOffset(6));

    for (forks, missed, current) in [
        (&rehearsal, term(500_000), term(510_001)),
        (&rehearsal, Vintage::Round(70), Vintage::Round(71)),
        (&rehearsal, batch(500_001), batch(7)),
        (&rehearsal, batch(500_000), batch(600_000)),
        (&repair, batch(1), batch(10_002)),
        (&repair, batch(1), Vintage::LastBatch(LeaderEpoch(1), KafkaOffset(3))),
    ] {
        let from_3 = Missed { offset: KafkaOffset(3), stable: Some(KafkaOffset(3)) };
        assert_eq!(forks.failbacks_since(missed), Some(from_3), "{missed:?}");
        assert_eq!(forks.failbacks_since(current), None, "{current:?}");
    }
}

#[test]
fn a_failback_is_remembered_beyond_the_limit_of_forks() {
    let mut history = vec![(ForkCause::Failback, 3, 0, 500_000)];
    for later in 1..20 {
        history.push((ForkCause::Failover, 8, 0, 500_000 + 10_000 * later));
        let missed = |round| forks(&history).failbacks_since(Vintage::Round(round)).map(|it| it.offset);
        assert_eq!([missed(70), missed(71)], [Some(KafkaOffset(3)), None], "{later}");
    }
}

#[test]
fn a_new_copy_voids_all_older_ones() {
    let mut drills = forks(&[(ForkCause::Failback, 3, 0, 500_000), (ForkCause::Failback, 6, 0, 510_000)]);
    drills.0.last_mut().unwrap().removal.as_mut().unwrap().stable = None;
    assert_eq!(drills.failbacks_since(Vintage::Round(70)), Some(Missed { offset: KafkaOffset(3), stable: None }));
}

#[test]
fn merged_failbacks_know_the_removed_epochs_of_both() {
    let mut drills = forks(&[(ForkCause::Failback, 3, 0, 500_000), (ForkCause::Failback, 3, 0, 600_000)]);
    for (fork, epoch) in drills.0.iter_mut().zip([490_000, 590_000]) {
        fork.removal.as_mut().unwrap().epochs = Some((epoch, epoch));
    }
    let [first, second] = drills.0[..] else { unreachable!() };
    assert_eq!(Removal::merged(&first, &second).unwrap().epochs, Some((490_000, 590_000)));
}

#[test]
fn only_a_cut_from_before_a_fork_has_offsets_of_the_other_history() {
    let mut image = with_topic(ClusterLevel::SAFEGUARDS);
    image.remote.round = 70;
    recover(&mut image, 7);
    let lowered = [70, 71].map(|round| info(&image).forks.offset_after_round(round));
    assert_eq!(lowered, [Some(KafkaOffset(7)), None]);
}
