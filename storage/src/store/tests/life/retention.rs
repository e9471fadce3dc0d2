//! Retention and DeleteRecords.

use super::*;

#[test]
fn retention_by_size_deletes_whole_old_segments() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 200, 500);
    let end = log.borrow().high_watermark();
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    let store = running.store.clone();
    running.run(retain_as_leader(&store, NOW)).unwrap();
    let start = log.borrow().log_start_offset();
    assert!(start > KafkaOffset::ZERO && start < end);
    assert!(log.borrow().size_bytes() >= 60 << 10, "never less than the limit is kept");
    assert!(log.borrow().size_bytes() <= (60 << 10) + (48 << 10));
    assert!(file_names(&sim).iter().any(|name| name == "00000000000000000000.log.deleted"));
    let first = log.borrow().first_index();
    assert!(first > RaftIndex(1));
    assert_eq!(log.borrow().term_at(first.previous()), Some(Term(1)), "Raft still knows the term before");
    running.run(store.tick(TimestampMs(NOW.0 + 60_001 + 3_600_000_000_000))).unwrap();
    assert!(!file_names(&sim).iter().any(|name| name.ends_with(".deleted")));
    let expected = running.run(read_all(&log));
    drop(running);
    sim.power_cut();
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert_eq!(log.borrow().log_start_offset(), start, "the log start was durable before files were deleted");
    assert!(again.run(read_all(&log)) == expected);
}

/// The checkpoint's active segment is sealed and deleted before the next checkpoint, so recovery finds no file for it.
#[test]
fn recovery_accepts_segments_that_retention_deleted_after_the_checkpoint() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 20, 500);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    assert_eq!(log.borrow().segments.len(), 1);
    fill(&mut running, 1, 200, 500);
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    running.run(retain_as_leader(&store, NOW)).unwrap();
    let start = log.borrow().log_start_offset();
    assert!(start > KafkaOffset(40), "retention deletes past the checkpoint's end");
    let kept = running.run(read_all(&log));
    drop((running, store, log));
    sim.power_cut();
    let mut again = Running::open(&sim);
    let log = fill(&mut again, 1, 10, 500);
    let store = again.store.clone();
    again.run(store.checkpoint()).unwrap();
    assert_eq!(log.borrow().log_start_offset(), start);
    assert!(again.run(read_all(&log)).starts_with(&kept));
}

/// The checkpoint has an advanced log start, but still lists the segments before it. Retention deletes them, and the
/// crash comes before the next checkpoint.
#[test]
fn a_recovered_log_starts_at_its_first_remaining_segment() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 200, 500);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    store.persist_log_start(GroupId(1), KafkaOffset(250)).unwrap().unwrap();
    running.settle();
    running.run(store.checkpoint()).unwrap();
    running.run(retain_as_leader(&store, NOW)).unwrap();
    let first = log.borrow().first_index();
    assert!(first > RaftIndex(1), "nothing was deleted");
    drop((running, store, log));
    sim.power_cut();
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    assert_eq!(log.borrow().first_index(), first);
    assert!(!again.run(read_all(&log)).is_empty());
}

#[test]
fn retention_by_time_deletes_the_active_segment_only_if_it_is_committed() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 20, 500);
    let entry = batch(&log, 1, 1, 10);
    running.store.persist_entry(GroupId(1), entry);
    log.borrow_mut().set_config(LogConfig { retention_ms: 1000, ..log_config() });
    let store = running.store.clone();
    let later = TimestampMs(NOW.0 + 1_000_000);
    running.run(retain_as_leader(&store, later)).unwrap();
    assert_eq!(log.borrow().log_start_offset(), KafkaOffset::ZERO, "an uncommitted entry follows");
    log.borrow_mut().commit(RaftIndex(21));
    running.run(retain_as_leader(&store, later)).unwrap();
    assert_eq!(log.borrow().log_start_offset(), KafkaOffset(41));
    assert_eq!(log.borrow().next_offset(), KafkaOffset(41), "offsets continue");
    let log = fill(&mut running, 1, 1, 10);
    assert_eq!(log.borrow().high_watermark(), KafkaOffset(43));
    assert!(!running.run(read_all(&log)).is_empty());
}

#[test]
fn delete_records_survives_a_crash() {
    let sim = SimDisk::new(3);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 100, 500);
    let too_far = running.store.persist_log_start(GroupId(1), KafkaOffset(201));
    assert!(too_far.is_err());
    running.store.persist_log_start(GroupId(1), KafkaOffset(150)).unwrap().unwrap();
    assert_eq!(running.store.persist_log_start(GroupId(1), KafkaOffset(20)), Ok(None));
    running.settle();
    let store = running.store.clone();
    running.run(retain_as_leader(&store, NOW)).unwrap();
    assert!(log.borrow().segments.front().unwrap().content.next_offset > KafkaOffset(150));
    drop((running, log, store));
    sim.power_cut();
    let again = Running::open(&sim);
    assert_eq!(again.store.log(GroupId(1)).unwrap().borrow().log_start_offset(), KafkaOffset(150));
}

/// During a checkpoint, a batch is appended that no segment holds yet, and then all records are deleted.
#[test]
fn a_log_reopens_after_all_its_records_were_deleted() {
    for turns in 0..60 {
        let sim = SimDisk::new(turns);
        let mut running = Running::open(&sim);
        let log = fill(&mut running, 1, 100, 500);
        let store = running.store.clone();
        running.begin(turns, async move { store.checkpoint().await.unwrap() });
        let entry = batch(&log, 1, 2, 50);
        running.store.persist_entry(GroupId(1), entry);
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        let end = log.borrow().high_watermark();
        running.store.persist_log_start(GroupId(1), end).unwrap().unwrap();
        running.settle();
        running.begin(1000, async {});
        drop((running, log));
        sim.power_cut();
        let mut again = Running::open(&sim);
        let log = fill(&mut again, 1, 60, 500);
        let store = again.store.clone();
        again.run(retain_as_leader(&store, NOW)).unwrap();
        again.run(store.checkpoint()).unwrap();
        assert_eq!(log.borrow().log_start_offset(), end);
        let kept = again.run(read_all(&log));
        drop((again, store, log));
        sim.power_cut();
        let mut third = Running::open(&sim);
        let log = third.store.log(GroupId(1)).unwrap();
        assert!(third.run(read_all(&log)) == kept, "{turns} turns");
    }
}

#[test]
fn retention_and_producer_expiration_run_at_their_own_intervals() {
    let sim = SimDisk::new(1);
    let settings = StoreConfig {
        initial_task_delay_ms: 10_000,
        retention_check_interval_ms: 50_000,
        producer_id_expiration_check_interval_ms: 30_000,
        ..config()
    };
    let mut running = Running::try_open(&sim, settings).unwrap();
    let log = fill(&mut running, 1, 200, 500);
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    let store = running.store.clone();
    store.set_producer_id_expiration(1);
    let began = sim.disk().wall_clock();
    let mut seen = Vec::new();
    for seconds in [5, 15, 25, 35, 55, 75] {
        if seconds == 25 {
            log.borrow_mut().set_config(LogConfig { retention_bytes: 1, ..log_config() });
        }
        let date = TimestampMs(began.0 + seconds * 1000);
        running.run(store.tick(date)).unwrap();
        running.run(delete_expired(&store, date)).unwrap();
        let log = log.borrow();
        seen.push((log.segments.len(), log.producers().len()));
    }
    let (all, some, least) = (seen[0].0, seen[1].0, seen[5].0);
    assert!(all > some && some > least, "{seen:?}");
    assert_eq!(seen, [(all, 1), (some, 1), (some, 1), (some, 0), (some, 0), (least, 0)]);
}

#[test]
fn log_start_entries_are_limited_and_their_records_stay() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let (log, store) = (fill(&mut running, 1, 100, 500), running.store.clone());
    let expected = running.run(read_all(&log));
    let mut append_log_starts = |count| {
        for _ in 0..count {
            let data = LogEntry::log_start_data(KafkaOffset::ZERO);
            store.persist_entry(GroupId(1), LogEntry { kind: EntryKind::LogStart, data, ..noop(&log, 1) });
        }
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        running.settle();
        running.run(retain_as_leader(&store, NOW)).unwrap();
        log.borrow().first_index()
    };
    assert_eq!(append_log_starts(1025), RaftIndex(1), "each segment allows one more");
    assert_eq!(append_log_starts(10), RaftIndex(1136));
    running.run(store.checkpoint()).unwrap();
    drop((running, log, store));
    sim.power_cut();
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    assert!(log.borrow().snapshot_point().is_none(), "a new replica needs a shipment");
    assert!(again.run(read_all(&log)) == expected);
}
