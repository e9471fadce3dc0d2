//! Runs of small batches, deferred writes, and what a direct append holds up.

use super::*;

fn take_all_durable(store: &Store) -> Vec<(GroupId, u64)> {
    std::iter::from_fn(|| store.take_durable(store.wal().durable())).collect()
}

fn defer(running: &Running, log: &LogRef, value_len: usize) {
    log.borrow_mut().set_config(LogConfig { write_delay_ms: 50, ..direct_config().log_config });
    running.store.try_persist_entry(GROUP, batch(log, 1, 1, value_len), Urgency::Deferred).unwrap();
    let index = log.borrow().last_index();
    running.store.await_durable(log, index.0);
}

#[test]
fn a_direct_append_holds_up_only_its_own_log() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    let (store, other, gate) = (running.store.clone(), running.create(2), log.borrow().writing.clone());
    let stalls_the_append = running.run(gate.pass());
    for (log, value_len) in [(&log, 20_000), (&other, 10)] {
        let group = log.borrow().group();
        store.persist_entry(group, batch(log, 1, 1, value_len));
        store.await_durable(log, 1);
    }
    store.wal().flush();
    running.begin(200, async {});
    assert_eq!(take_all_durable(&store), [(GroupId(2), 1)]);
    drop(stalls_the_append);
    running.begin(200, async {});
    assert_eq!(take_all_durable(&store), [(GROUP, 1)]);
}

#[test]
fn many_small_batches_in_flight_become_a_direct_append() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    for (count, is_direct) in [(4, false), (100, true)] {
        (0..count).for_each(|_| running.store.persist_entry(GROUP, batch(&log, 1, 1, 1000)));
        running.settle();
        assert_eq!(running.store.direct_bytes() > 80_000, is_direct, "{count} batches");
    }
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    let expected = running.run(read_all(&log));
    drop(running);
    let (mut running, log) = reopen(&sim, direct_config());
    assert!(running.run(read_all(&log)) == expected);
}

#[test]
fn a_bulk_append_is_direct_from_its_first_batch_unless_it_is_small() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    log.borrow_mut().set_config(LogConfig { has_bulk_appends: true, ..direct_config().log_config });
    for (count, is_direct) in [(1, false), (direct_config().direct_min_bytes.unwrap() * 3 / 2000, true)] {
        (0..count).for_each(|_| running.store.persist_entry(GROUP, batch(&log, 1, 1, 1000)));
        running.store.await_durable(&log, 1);
        running.begin(200, async {});
        assert_eq!(take_all_durable(&running.store), [(GROUP, 1)]);
        assert_eq!(running.store.direct_bytes() > 0, is_direct, "{count} batches");
    }
}

#[test]
fn a_deferred_entry_is_written_at_its_deadline_or_with_an_urgent_one() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    let store = running.store.clone();
    let durable_at = |running: &mut Running, now_ms| {
        sim.set_wall_clock(TimestampMs(now_ms));
        store.check_deadlines();
        running.begin(200, async {});
        take_all_durable(&store).last().map(|(_, index)| *index)
    };
    defer(&running, &log, 10);
    assert_eq!([49, 50].map(|now_ms| durable_at(&mut running, now_ms)), [None, Some(2)]);
    defer(&running, &log, 10);
    assert_eq!([-1050, -1000].map(|now_ms| durable_at(&mut running, now_ms)), [None, Some(3)], "after a step back");
    defer(&running, &log, 10);
    store.persist_entry(GROUP, batch(&log, 1, 1, 10));
    assert_eq!(durable_at(&mut running, -1000), Some(4));
}

#[test]
fn a_clean_stop_writes_deferred_entries_and_cuts_the_space_ahead() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    append(&mut running, &log, 1, 20_000);
    let (file_bytes, size_bytes) =
        (|| sim.content(Path::new(SEGMENT)).unwrap().len() as u64, log.borrow().size_bytes());
    assert!(file_bytes() > 4 * size_bytes);
    defer(&running, &log, 10);
    running.close();
    assert_eq!(file_bytes(), size_bytes);
    assert_eq!(reopen(&sim, direct_config()).1.borrow().last_index(), RaftIndex(3));
}

#[test]
fn a_flush_allocates_ahead_only_where_direct_appends_are_allowed() {
    for allowed in [DirectAppends::OnAnyDrive, DirectAppends::Never] {
        let sim = SimDisk::new(1);
        let (mut running, log) = begin(&sim, allowed);
        append(&mut running, &log, 10, 1000);
        running.run(running.store.clone().checkpoint()).unwrap();
        let (file_bytes, size_bytes) =
            (|| sim.content(Path::new(SEGMENT)).unwrap().len() as u64, log.borrow().size_bytes());
        assert_eq!((running.store.direct_bytes(), file_bytes() > size_bytes), (0, allowed != DirectAppends::Never));
        running.close();
        assert_eq!(file_bytes(), size_bytes);
    }
}

/// The same flipped bit is damage after the confirmation: see `a_corrupt_batch_is_never_served_and_the_others_are`.
#[test]
fn a_torn_batch_without_a_confirmation_ends_the_log() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    sim.change_faults(|faults| faults.one_at_a_time = true);
    (0..3).for_each(|_| running.store.persist_entry(GROUP, batch(&log, 1, 1, 20_000)));
    running.begin(200, async {});
    drop((running, log));
    assert!(sim.rot(Path::new(SEGMENT), 30_000, 1));
    let (running, log) = reopen(&sim, direct_config());
    assert_eq!((log.borrow().last_index(), running.store.damaged().len()), (RaftIndex(2), 0));
}

#[test]
fn a_stalled_log_is_named_and_leaves_room_for_the_others() {
    let mut running = Running::open(&SimDisk::new(1));
    let (store, stalled, other) = (running.store.clone(), running.create(1), running.create(2));
    while store.has_room_for_producers() {
        store.persist_entry(GROUP, batch(&stalled, 1, 1, 50_000));
        running.settle();
    }
    assert!(store.has_room_for_leaders());
    for is_stalled in [false, true] {
        running.run(store.tick(NOW)).unwrap();
        assert_eq!((store.is_stalled(&stalled.borrow()), store.has_room_for_producers()), (is_stalled, is_stalled));
    }
    assert!(!store.is_stalled(&other.borrow()));
    stalled.borrow_mut().commit(RaftIndex(1));
    assert!(!store.is_stalled(&stalled.borrow()));
}

#[test]
fn a_leaders_stalled_batches_refuse_no_other_leader() {
    let limits = Some(CoreLimits { unflushed_bytes: 10_000, ..CoreLimits::test_min() });
    let mut running = Running::try_open(&SimDisk::new(1), StoreConfig { limits, ..config() }).unwrap();
    let (store, stalled) = (running.store.clone(), running.create(1));
    store.persist_entry(GROUP, batch(&stalled, 1, 1, 50_000));
    running.settle();
    running.run(store.tick(NOW)).unwrap();

    for is_led_here in [false, true] {
        stalled.borrow_mut().is_led_here = is_led_here;
        running.run(store.tick(NOW)).unwrap();
        assert_eq!((store.has_room_for_leaders(), store.has_room_for_producers()), (is_led_here, false));
    }
}

#[test]
fn the_logs_that_waited_longest_are_flushed_before_the_budget_is_used() {
    let limits = Some(CoreLimits { flush_bytes: 1 << 20, unflushed_bytes: 100_000, ..CoreLimits::test_min() });
    let mut running = Running::try_open(&SimDisk::new(1), StoreConfig { limits, ..config() }).unwrap();
    let logs: Vec<_> = (1..=8).map(|group| running.filled(group, 8)).collect();
    running.settle();
    let is_flushed: Vec<bool> = logs.iter().map(|log| log.borrow().flushable_bytes() == 0).collect();
    assert!(is_flushed[0] && !is_flushed[7] && running.store.unflushed_bytes() <= 50_000, "{is_flushed:?}");
}
