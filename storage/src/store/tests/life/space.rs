//! A full disk.

use super::*;

#[test]
fn a_full_disk_corrupts_nothing_and_the_store_resumes() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 500);
    let before = running.run(read_all(&log));
    sim.set_faults(SimFaults { capacity_bytes: Some(1), ..SimFaults::default() });
    let store = running.store.clone();
    for _ in 0..60 {
        let entry = batch(&log, 1, 2, 500);
        store.persist_entry(GroupId(1), entry);
        // The test commits the entry in memory, although its WAL write may also be waiting for space.
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
    }
    running.run(store.work()).unwrap();
    assert!(store.is_disk_full());
    running.run(store.checkpoint()).unwrap();
    let during = running.run(read_all(&log));
    assert!(during.starts_with(&before) && during.len() > before.len());
    sim.set_faults(SimFaults::default());
    running.run(store.tick(NOW)).unwrap();
    assert!(!store.is_disk_full());
    assert!(running.run(read_all(&log)) == during);
    drop((running, log, store));
    sim.power_cut();
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    assert!(again.run(read_all(&log)) == during);
}

#[test]
fn the_space_reserve_lets_retention_free_a_full_disk() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let store = running.store.clone();
    for _ in 0..20 {
        fill(&mut running, 1, 200, 500);
        running.run(store.checkpoint()).unwrap();
    }
    let log = store.log(GroupId(1)).unwrap();
    let used = sim.used_bytes();
    sim.set_faults(SimFaults { capacity_bytes: Some(used + used / 50), ..SimFaults::default() });
    running.run(store.tick(NOW)).unwrap();
    assert!(store.is_disk_full(), "the disk counts as full before any write fails");
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    for days in 0..2 {
        running.run(store.tick(TimestampMs(i64::MAX / 2 + days * 86_400_000))).unwrap();
    }
    assert!(!store.is_disk_full());
}

/// Otherwise flushing the accepted batches would fill the disk, and no checkpoint could free the write-ahead log.
#[test]
fn appends_between_space_checks_do_not_exceed_the_free_space() {
    let sim = SimDisk::new(1);
    let capacity: u64 = 8 << 20;
    sim.set_faults(SimFaults { capacity_bytes: Some(capacity), ..SimFaults::default() });
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 500);
    let store = running.store.clone();
    running.run(store.inner.check_free_space()).unwrap();
    let mut taken = 0;
    while !store.is_disk_full() {
        store.persist_entry(GroupId(1), batch(&log, 1, 1, 16 << 10));
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        taken += 16 << 10;
        assert!(taken < capacity, "appends exceed the capacity without a space check");
    }
    running.run(store.inner.checkpoint()).unwrap();
    running.run(store.inner.check_free_space()).unwrap();
    assert!(store.is_disk_full());
}

#[test]
fn claims_leave_half_of_the_reserve() {
    let sim = SimDisk::new(1);
    let capacity: u64 = 20 << 20;
    sim.set_faults(SimFaults { capacity_bytes: Some(capacity), ..SimFaults::default() });
    let mut running = Running::open(&sim);
    let store = running.store.clone();
    running.run(store.inner.check_free_space()).unwrap();

    let free_bytes = capacity - sim.used_bytes();
    assert!(!store.claim_reserve(free_bytes - capacity / 50));
    assert!(store.claim_reserve(free_bytes / 2));
    assert!(!store.claim_reserve(free_bytes / 2));
}

#[test]
fn space_freed_during_a_long_flush_is_noticed() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 500);
    let store = running.store.clone();
    sim.set_faults(SimFaults { capacity_bytes: Some(sim.used_bytes() + (1 << 20)), ..SimFaults::default() });
    running.run(store.inner.check_free_space()).unwrap();
    sim.set_faults(SimFaults::default());
    let gate = log.borrow().writing.clone();
    let _flushing = running.run(gate.pass());
    for _ in 0..100 {
        store.persist_entry(GroupId(1), batch(&log, 1, 1, 16 << 10));
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        running.begin(10, async {});
        assert!(!store.is_disk_full(), "after entry {last}");
    }
}

#[test]
fn the_write_ahead_log_does_not_grow_into_the_reserve() {
    let sim = SimDisk::new(1);
    let capacity: u64 = 20 << 20;
    sim.set_faults(SimFaults { capacity_bytes: Some(capacity), ..SimFaults::default() });
    let mut config = config();
    let file_bytes = capacity / 20;
    config.wal.file_size_bytes = file_bytes;
    let mut running = Running::try_open(&sim, config).unwrap();
    let store = running.store.clone();
    assert_eq!(store.wal().capacity_bytes(), 8 * file_bytes);
    while running.run(store.inner.shared.disk.space(Path::new("/data"))).unwrap().free_bytes > 3 * capacity / 20 {
        fill(&mut running, 1, 4, 16 << 10);
    }
    running.run(store.inner.check_free_space()).unwrap();
    assert!(!store.is_disk_full(), "records are still accepted");
    assert!(store.wal().capacity_bytes() < 8 * file_bytes, "another WAL file would use the reserve");
    running.run(store.checkpoint()).unwrap();
    fill(&mut running, 1, 40, 16 << 10);
}
