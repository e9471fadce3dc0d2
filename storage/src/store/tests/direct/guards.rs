//! The conditions of direct appends that random crashes rarely reach, one test for each.

use futures::FutureExt as _;
use thalweg_protocol::records::{Marker, control};

use super::*;
use crate::log::{FlushMode, flush};
use crate::wal::BatchReference;

const LARGE_BYTES: usize = 20_000;

/// Appends a large batch, and returns whether it became a direct append. It stays uncommitted.
fn goes_direct(running: &mut Running, log: &LogRef, value_len: usize) -> bool {
    let (store, before) = (running.store.clone(), running.store.direct_bytes());
    store.persist_entry(GROUP, batch(log, 1, 1, value_len));
    running.begin(200, async {});
    running.run(store.sync()).unwrap();
    store.direct_bytes() > before
}

/// Replaces the entries from `index` on with one large batch of term 2.
fn replace(running: &Running, index: u64) {
    let entry = batch_at(RaftIndex(index), KafkaOffset(index as i64 - 1), 2, 1, LARGE_BYTES + 100);
    running.store.persist_entry(GROUP, entry);
}

#[test]
fn compacted_logs_take_direct_appends_unless_they_move_or_are_damaged() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    log.borrow_mut().set_config(LogConfig { compact_enabled: true, ..direct_config().log_config });
    assert!(goes_direct(&mut running, &log, LARGE_BYTES));
    assert!(matches!(running.store.ask_move(GROUP, Path::new("/data")), MoveAsked::Begun(_)));
    assert!(!goes_direct(&mut running, &log, LARGE_BYTES), "moving");

    let sim = SimDisk::new(1);
    crashed(&sim);
    assert!(sim.rot(Path::new(SEGMENT), 30_000, 1));
    let mut running = Running::try_open(&sim, direct_config()).unwrap();
    running.settle();
    running.begin(10, async {});
    let log = running.store.log(GROUP).unwrap();
    log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
    assert!(!goes_direct(&mut running, &log, LARGE_BYTES), "damaged");
}

/// Replay reads a marker's record, and a reference has zeros in its place.
#[test]
fn a_marker_has_no_reference() {
    let data = control::marker_batch(Marker::Abort, 0, ProducerId(1), ProducerEpoch(0), NOW).unwrap();
    let entry = LogEntry { index: RaftIndex(1), term: Term(1), kind: EntryKind::Batch, data };
    assert!((0..4096).all(|position| BatchReference::to(&entry, KafkaOffset::ZERO, position, 4096).is_none()));
}

#[test]
fn direct_appends_stop_while_checkpoints_lag_by_the_size_of_the_write_ahead_log() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    let gate = running.create(2).borrow().writing.clone();
    let _stalls_checkpoints = running.run(gate.pass());
    while running.store.direct_bytes() < running.store.wal().capacity_bytes() {
        assert!(goes_direct(&mut running, &log, 200_000));
    }
    assert!(!goes_direct(&mut running, &log, 200_000));
}

#[test]
fn the_first_large_batches_of_a_log_make_a_flush_create_its_segment() {
    let limits = Some(CoreLimits { flush_bytes: 1 << 30, ..CoreLimits::test_min() });
    let mut running = Running::try_open(&SimDisk::new(1), StoreConfig { limits, ..direct_config() }).unwrap();
    let log = running.create(1);
    log.borrow_mut().set_config(direct_config().log_config);
    log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
    append(&mut running, &log, 4, LARGE_BYTES);
    assert!(running.store.direct_bytes() > 0);
}

#[test]
fn a_failed_sync_ends_the_writer_and_leaves_no_entry_unlogged() {
    let sim = SimDisk::new(1);
    begin(&sim, DirectAppends::OnAnyDrive).0.close();
    let mut pool = LocalPool::new();
    let (store, _) = pool.run_until(Store::open(sim.disk(), direct_config())).unwrap();
    let (wal, writer, log) = (store.wal().clone(), store.clone(), store.log(GROUP).unwrap());
    pool.spawner().spawn_local(async move { wal.run().await.unwrap() }).unwrap();
    let ended = pool.spawner().spawn_local_with_handle(async move { writer.run_appends().await }).unwrap();
    pool.run_until_stalled();
    log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
    sim.change_faults(|faults| faults.syncs_until_loss = Some(0));
    for when in ["during the failure", "after the failure"] {
        store.persist_entry(GROUP, batch(&log, 1, 1, LARGE_BYTES));
        store.await_durable(&log, 7);
        store.wal().flush();
        pool.run_until_stalled();
        assert_eq!((store.take_durable(store.wal().durable()), store.direct_bytes()), (Some((GROUP, 7)), 0), "{when}");
    }
    assert!(matches!(ended.now_or_never(), Some(Err(StorageError::SyncFailed { .. }))));
}

/// Entry 3 is unlogged when entry 2 is replaced. Recovery needs entry 2 until the replacement's record is durable.
#[test]
fn an_unlogged_entry_does_not_overwrite_a_batch_that_is_being_replaced() {
    for turns in 0..30 {
        let sim = SimDisk::new(turns);
        let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
        assert!(goes_direct(&mut running, &log, LARGE_BYTES));
        sim.change_faults(|faults| faults.one_at_a_time = true);
        running.store.persist_entry(GROUP, batch(&log, 1, 1, LARGE_BYTES));
        replace(&running, 2);
        running.store.persist_entry(GROUP, batch(&log, 2, 1, LARGE_BYTES));
        running.begin(turns, async {});
        drop((running, log));
        assert!(reopen(&sim, direct_config()).0.store.damaged().is_empty(), "{turns} turns");
    }
}

/// Sealing truncates the segment's file.
#[test]
fn a_transfer_does_not_cut_off_a_batch_that_recovery_needs() {
    for (turns, is_replaced) in (0..80).flat_map(|turns| [(turns, false), (turns, true)]) {
        let sim = SimDisk::new(turns);
        let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
        assert!(goes_direct(&mut running, &log, LARGE_BYTES));
        sim.change_faults(|faults| faults.one_at_a_time = true);
        if is_replaced {
            replace(&running, 2);
        }
        let store = running.store.clone();
        running.begin(turns, async move { drop(store.pack_transfer(GROUP).await.unwrap()) });
        drop((running, log));

        let (mut running, log) = reopen(&sim, direct_config());
        assert!(running.store.damaged().is_empty(), "{turns} turns");
        assert!(running.run(read_all(&log)).len() > LARGE_BYTES, "{turns} turns");
    }
}

/// With one follower down, the commit waits for the segment transfer's receiver.
#[test]
fn a_transfer_does_not_wait_for_the_commit_of_a_direct_append() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    assert!(goes_direct(&mut running, &log, LARGE_BYTES));
    let transfer = running.run(running.store.clone().pack_transfer(GROUP)).unwrap().unwrap();
    assert_eq!(transfer.end.index, RaftIndex(1));

    log.borrow_mut().commit(RaftIndex(2));
    running.run(flush(&log, FlushMode::FullBlocks)).unwrap();
    assert!(goes_direct(&mut running, &log, LARGE_BYTES));
    log.borrow_mut().commit(RaftIndex(3));
    let expected = running.run(read_all(&log));
    drop((running, log));
    let (mut running, log) = reopen(&sim, direct_config());
    assert!(running.run(read_all(&log)) == expected);
}

#[test]
fn recovery_rolls_where_the_references_say_under_any_setting() {
    let bases = |log: &LogRef| log.borrow().segments.iter().map(|segment| segment.base_offset).collect::<Vec<_>>();
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    log.borrow_mut().set_config(LogConfig { segment_bytes: 90_000, ..log_config() });
    for _ in 0..7 {
        append(&mut running, &log, 1, LARGE_BYTES);
        running.run(flush(&log, FlushMode::FullBlocks)).unwrap();
    }
    let before = bases(&log);
    drop((running, log));
    let (mut running, log) = reopen(&sim, direct_config());
    running.run(flush(&log, FlushMode::FullBlocks)).unwrap();
    assert_eq!((bases(&log), before.len()), (before, 2));
}

/// Completing the files truncates the uncommitted batch.
#[test]
fn a_batch_is_written_again_after_its_file_was_completed() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    assert!(goes_direct(&mut running, &log, LARGE_BYTES));
    running.run(running.store.clone().checkpoint()).unwrap();
    running.run(flush(&log, FlushMode::Shutdown)).unwrap();
    assert!(sim.content(Path::new(SEGMENT)).unwrap().len() <= 4096);
    log.borrow_mut().commit(RaftIndex(2));
    let expected = running.run(read_all(&log));
    running.close();
    let mut running = Running::try_open(&sim, direct_config()).unwrap();
    let log = running.store.log(GROUP).unwrap();
    assert!(running.run(read_all(&log)) == expected);
}

#[test]
fn a_parked_log_that_stays_keeps_its_referenced_bytes() {
    for turns in 0..30 {
        let sim = SimDisk::new(turns);
        let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
        assert!(goes_direct(&mut running, &log, LARGE_BYTES));
        let store = running.store.clone();
        running.run(store.park(GROUP)).unwrap().unwrap();
        let log = store.resume(GROUP).unwrap().log;
        log.borrow_mut().commit(RaftIndex(2));
        sim.change_faults(|faults| faults.one_at_a_time = true);
        running.begin(turns, async move { flush(&log, FlushMode::FullBlocks).await.unwrap() });
        drop((running, store));
        sim.kill();
        assert!(Running::try_open(&sim, direct_config()).unwrap().store.damaged().is_empty(), "{turns} turns");
    }
}
