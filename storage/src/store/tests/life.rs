//! A store's life cycle: shutdown, retention, removal, a full disk, and a changed number of cores.

use futures::executor::block_on;

use super::*;
use crate::log::{FileKind, file_path};

fn fill(running: &mut Running, group: u64, batches: usize, value_len: usize) -> LogRef {
    let log = running.store.log(GroupId(group)).unwrap_or_else(|| running.create(group));
    for _ in 0..batches {
        let entry = batch(&log, 1, 2, value_len);
        running.store.persist_entry(GroupId(group), entry);
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
    }
    running.settle();
    log
}

#[test]
fn after_a_clean_shutdown_the_files_hold_every_batch() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 100, 500);
    let expected = running.run(read_all(&log));
    let segments = log.borrow().segments.len();
    assert!(segments > 1, "several segments");
    running.close();
    let names = file_names(&sim);
    let logs: Vec<_> = names.iter().filter(|name| name.ends_with(".log")).collect();
    assert_eq!(logs.len(), segments);
    let bytes: Vec<u8> =
        logs.iter().flat_map(|name| sim.content(&Path::new("/data/t-1").join(name)).unwrap()).collect();
    assert!(bytes == expected, "plain segments, back to back");
    for needed in ["partition.metadata", "leader-epoch-checkpoint", "00000000000000000200.snapshot"] {
        assert!(names.iter().any(|name| name == needed), "{needed} is missing in {names:?}");
    }
    let epochs = sim.content(Path::new("/data/t-1/leader-epoch-checkpoint")).unwrap();
    assert_eq!(String::from_utf8(epochs).unwrap(), "0\n1\n0 0\n");
    // A restart replays nothing and loses nothing.
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    assert_eq!(again.recovered.len(), 1);
    assert_eq!(log.borrow().entries_in_memory().count(), 0);
    assert!(again.run(read_all(&log)) == expected);
    let more = fill(&mut again, 1, 50, 300);
    let whole = again.run(read_all(&more));
    assert!(whole.starts_with(&expected) && whole.len() > expected.len());
    again.close();
    let mut last = Running::open(&sim);
    let log = last.store.log(GroupId(1)).unwrap();
    assert!(last.run(read_all(&log)) == whole);
}

fn file_names(sim: &SimDisk) -> Vec<String> {
    let names = block_on(sim.disk().read_dir(Path::new("/data/t-1"))).unwrap();
    names.into_iter().map(|name| name.to_str().unwrap().to_owned()).collect()
}

#[test]
fn a_new_partition_has_no_files_until_its_first_block() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    assert!(file_names(&sim).is_empty());
    let entry = batch(&log, 1, 1, 10);
    running.store.persist_entry(GroupId(1), entry);
    log.borrow_mut().commit(RaftIndex(1));
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    assert!(file_names(&sim).is_empty(), "the fragment is in the checkpoint");
    assert_eq!(log.borrow().evictable_up_to(), RaftIndex(1));
    assert_eq!(store.take_evictable(), [(GroupId(1), RaftIndex(1))]);
}

#[test]
fn retention_by_size_deletes_whole_old_segments() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 200, 500);
    let end = log.borrow().high_watermark();
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    let store = running.store.clone();
    running.run(store.check_retention(NOW)).unwrap();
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
    running.run(store.check_retention(NOW)).unwrap();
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
    running.run(store.check_retention(NOW)).unwrap();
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
    running.run(store.check_retention(later)).unwrap();
    assert_eq!(log.borrow().log_start_offset(), KafkaOffset::ZERO, "an uncommitted entry follows");
    log.borrow_mut().commit(RaftIndex(21));
    running.run(store.check_retention(later)).unwrap();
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
    running.run(store.check_retention(NOW)).unwrap();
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
        again.run(store.check_retention(NOW)).unwrap();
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
fn a_removed_replica_is_deleted_and_its_directory_name_can_be_reused() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    fill(&mut running, 1, 50, 500);
    running.store.remove(GroupId(1));
    assert!(running.store.log(GroupId(1)).is_none());
    let store = running.store.clone();
    let same_dir = LogDescriptor { dir: PathBuf::from("/data/t-1"), ..descriptor(2) };
    let log = running.run(store.create(GroupId(2), same_dir, log_config())).unwrap();
    assert!(file_names(&sim).is_empty());
    assert_eq!(log.borrow().next_offset(), KafkaOffset::ZERO);
    running.settle();
    running.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
    let left = block_on(sim.disk().read_dir(Path::new("/data"))).unwrap();
    assert_eq!(left, [PathBuf::from("t-1"), PathBuf::from("thalweg")], "the old directory is gone");
    drop((running, log, store));
    sim.power_cut();
    let again = Running::open(&sim);
    assert_eq!(again.recovered.iter().map(|found| found.group).collect::<Vec<_>>(), [GroupId(2)]);
}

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
    let free = block_on(sim.disk().space(Path::new("/data"))).unwrap().free_bytes;
    let used = (1 << 40) - free;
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

#[test]
fn cached_entries_are_evicted_above_the_budget() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let logs: Vec<_> = (1..=4).map(|group| fill(&mut running, group, 60, 500)).collect();
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    running.run(store.work()).unwrap();
    assert!(store.cached_bytes() <= CoreLimits::test_min().tail_cache_bytes);
    assert!(store.open_files() <= CoreLimits::test_min().open_files_max);
    assert_eq!(store.unflushed_bytes(), 0);
    assert_eq!(logs[0].borrow().entries_in_memory().count(), 0, "the least recently flushed log is evicted");
    for log in &logs {
        assert_eq!(running.run(read_all(log)).len() as u64, log.borrow().size_bytes());
    }
    drop(running);
    drop((logs, store));
}

#[test]
fn recovery_discards_segments_that_the_checkpoint_does_not_list() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 20, 500);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    fill(&mut running, 1, 120, 500);
    assert!(log.borrow().segments.len() > 2);
    let expected = running.run(read_all(&log));
    let stray = file_path(Path::new("/data/t-1"), KafkaOffset(99_999), FileKind::Log);
    running.run(store.inner.shared.disk.replace_file(&stray, Bytes::from_static(b"left over"))).unwrap();
    drop((running, store, log));
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    // The segments roll at different offsets this time.
    log.borrow_mut().set_config(LogConfig { segment_bytes: 31_000, ..log_config() });
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    again.settle();
    assert!(again.run(read_all(&log)) == expected);
    assert!(sim.content(&stray).is_none());
    again.close();
    let names = file_names(&sim);
    let logs = names.iter().filter(|name| name.ends_with(".log"));
    let bytes: Vec<u8> = logs.flat_map(|name| sim.content(&Path::new("/data/t-1").join(name)).unwrap()).collect();
    assert!(bytes == expected);
}

#[test]
fn groups_move_when_the_number_of_cores_changes() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 100);
    fill(&mut running, 2, 10, 100);
    let expected = running.run(read_all(&log));
    drop((running, log));
    sim.power_cut();
    let dirs = [PathBuf::from("/data")];
    block_on(rehome(sim.disk(), &dirs, 2, &Lost::default())).unwrap();
    let core_1 = || StoreConfig {
        core: 1,
        wal: WalConfig { dir: PathBuf::from("/data/thalweg/core-1/wal"), ..config().wal },
        ..config()
    };
    let groups = |running: &Running| running.recovered.iter().map(|found| found.group.0).collect::<Vec<_>>();
    let core_0_store = Running::open(&sim);
    assert_eq!(core_0_store.recovered.iter().map(|it| it.group.0).collect::<Vec<_>>(), [2]);
    let mut core_1_store = Running::try_open(&sim, core_1()).unwrap();
    assert_eq!(groups(&core_1_store), [1]);
    let log = core_1_store.store.log(GroupId(1)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert!(core_1_store.run(read_all(&log)) == expected);
    drop((core_0_store, core_1_store, log));
    block_on(rehome(sim.disk(), &dirs, 2, &Lost::default())).unwrap();
    block_on(rehome(sim.disk(), &dirs, 1, &Lost::default())).unwrap();
    assert_eq!(groups(&Running::open(&sim)), [1, 2]);
}

#[test]
fn core_state_moves_with_the_directories_and_its_absence_is_an_error() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 100);
    let expected = running.run(read_all(&log));
    running.settle();
    drop((running, log));
    let rehome = |dirs: &[&str], cores| {
        let dirs: Vec<PathBuf> = dirs.iter().map(PathBuf::from).collect();
        block_on(super::super::rehome(sim.disk(), &dirs, cores, &Lost::default()))
    };
    rehome(&["/data"], 2).unwrap();
    // With a second drive, core 1 moves there.
    rehome(&["/data", "/more"], 2).unwrap();
    let core_1 = StoreConfig {
        core: 1,
        wal: WalConfig { dir: PathBuf::from("/more/thalweg/core-1/wal"), ..config().wal },
        ..config()
    };
    let mut core_1_store = Running::try_open(&sim, core_1).unwrap();
    let log = core_1_store.store.log(GroupId(1)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert!(core_1_store.run(read_all(&log)) == expected);
    drop((core_1_store, log));
    // Without that drive, or with an empty replacement, core 1 would start with no data.
    for dirs in [&["/data"][..], &["/data", "/new"]] {
        let error = rehome(dirs, 2).unwrap_err().to_string();
        assert!(error.contains("the write-ahead log of core 1 is in no directory"), "{error}");
    }
    rehome(&["/data", "/more"], 1).unwrap();
    assert_eq!(Running::open(&sim).recovered.len(), 1);
    rehome(&["/data"], 1).unwrap();
}

#[test]
fn a_lost_write_ahead_log_affects_only_its_groups_and_can_be_restored() {
    let (sim, both) = (SimDisk::new(1), [PathBuf::from("/data"), PathBuf::from("/more")]);
    let mut running = Running::open(&sim);
    let old = fill(&mut running, 1, 10, 100).borrow().last_index();
    let log = fill(&mut running, 2, 10, 100);
    let expected = running.run(read_all(&log));
    drop(log);
    running.close();
    let (disk, whole) = (|| sim.disk(), Lost::default());
    block_on(rehome(disk(), &both, 2, &whole)).unwrap();
    // The drive with the write-ahead log of core 1, and so of group 1, dies.
    let (core_1, gone) = (Path::new("/more/thalweg/core-1"), Path::new("/gone"));
    block_on(disk().rename(core_1, gone)).unwrap();
    let missing = block_on(missing_cores(disk(), &both[..1])).unwrap();
    assert_eq!(missing, Some(LostCores { of: 2, lost: vec![1], migrated: [].into() }));
    assert!(block_on(rehome(disk(), &both[..1], 2, &whole)).is_err());
    let lost = Lost { dirs: both[1..].to_vec(), cores: missing };
    block_on(rehome(disk(), &both[..1], 2, &lost)).unwrap();
    assert_eq!(block_on(missing_cores(disk(), &both[..1])).unwrap(), None);
    let mut core_0_store = Running::open(&sim);
    assert_eq!(core_0_store.recovered.iter().map(|found| found.group.0).collect::<Vec<_>>(), [2]);
    let log = core_0_store.store.log(GroupId(2)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert!(core_0_store.run(read_all(&log)) == expected);
    drop((core_0_store, log));

    // The drive returns, and no other core has group 1.
    block_on(disk().rename(gone, core_1)).unwrap();
    block_on(put_aside(disk(), &both[1])).unwrap();
    block_on(rehome(disk(), &both, 2, &whole)).unwrap();
    assert_eq!(block_on(with_returned(disk(), &both)).unwrap(), both[1..]);
    block_on(want_returned(disk(), &both[1..], &[GroupId(1), GroupId(2)])).unwrap();
    block_on(rehome(disk(), &both, 2, &whole)).unwrap();
    assert!(block_on(with_returned(disk(), &both)).unwrap().is_empty());
    let wal = WalConfig { dir: core_1.join("wal"), ..config().wal };
    let core_1_store = Running::try_open(&sim, StoreConfig { core: 1, wal, ..config() }).unwrap();
    assert_eq!(core_1_store.store.log(GroupId(1)).unwrap().borrow().last_index(), old);
}

#[test]
fn a_new_log_discards_the_files_of_a_lost_one() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    fill(&mut running, 1, 10, 100);
    running.close();
    assert!(file_names(&sim).iter().any(|name| name.ends_with(".log")));
    block_on(sim.disk().remove_dir_all(Path::new("/data/thalweg"))).unwrap();
    Running::open(&sim).create(1);
    assert_eq!(file_names(&sim), Vec::<String>::new());
}

fn snapshots(sim: &SimDisk) -> Vec<i64> {
    let names = file_names(sim).into_iter();
    names.filter_map(|name| name.strip_suffix(".snapshot").map(|offset| offset.parse().unwrap())).collect()
}

/// Last offset of the only producer, in the snapshot at an offset.
fn last_in_snapshot(sim: &SimDisk, offset: i64) -> i64 {
    let file = sim.content(&Path::new("/data/t-1").join(format!("{offset:020}.snapshot"))).unwrap();
    let state = crate::log::ProducerState::decode_kafka(&file).unwrap();
    assert_eq!(state.len(), 1);
    state.get(ProducerId(9)).unwrap().batches.back().unwrap().last_offset.0
}

fn bases(log: &LogRef) -> Vec<i64> {
    log.borrow().segments.iter().map(|segment| segment.base_offset.0).collect()
}

#[test]
fn every_sealed_segment_leaves_a_snapshot_of_the_producers() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 200, 500);
    assert!(bases(&log).len() > 3);
    assert_eq!(snapshots(&sim), bases(&log)[1..], "a snapshot at each base offset but the first");
    for offset in snapshots(&sim) {
        assert_eq!(last_in_snapshot(&sim, offset), offset - 1, "a snapshot ignores later appends");
    }
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    drop((running, log, store));
    sim.power_cut();
    // Recovery does not depend on the snapshots, which the power cut may have lost or torn.
    let mut again = Running::open(&sim);
    let log = fill(&mut again, 1, 200, 500);
    assert_eq!(log.borrow().next_offset(), KafkaOffset(800));
    let newest = *snapshots(&sim).last().unwrap();
    assert!(newest > 400 && last_in_snapshot(&sim, newest) == newest - 1, "snapshots continue after recovery");
    again.close();
    assert_eq!(*snapshots(&sim).last().unwrap(), 800, "a clean stop writes a snapshot at the log's end");
    let mut last = Running::open(&sim);
    fill(&mut last, 1, 1, 10);
    let store = last.store.clone();
    last.run(flush_and_tidy(&store));
    assert!(!snapshots(&sim).contains(&800), "no segment begins there");
}

async fn flush_and_tidy(store: &Store) {
    let log = store.log(GroupId(1)).unwrap();
    crate::log::flush(&log, crate::log::FlushMode::Shutdown).await.unwrap();
    let end = log.borrow().next_offset();
    let disk = Rc::clone(&store.inner.shared.disk);
    disk.remove_file(&Path::new("/data/t-1").join(format!("{:020}.snapshot", end.0))).await.unwrap();
}

#[test]
fn producer_snapshots_are_deleted_with_their_segments() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 200, 500);
    let before = bases(&log);
    running.store.persist_log_start(GroupId(1), KafkaOffset(before[2])).unwrap().unwrap();
    let store = running.store.clone();
    running.run(store.check_retention(NOW)).unwrap();
    assert_eq!(bases(&log), before[2..]);
    assert_eq!(snapshots(&sim), before[2..], "the snapshots of live segments stay");
    let deleted = format!("{:020}.snapshot.deleted", before[1]);
    assert!(file_names(&sim).contains(&deleted));
    running.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
    assert!(!file_names(&sim).contains(&deleted));
}

#[test]
fn a_clean_shutdown_leaves_partitions_without_data_alone() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    let entry = noop(&log, 1);
    running.store.persist_entry(GroupId(1), entry);
    running.settle();
    log.borrow_mut().commit(RaftIndex(1));
    drop(log);
    running.close();
    assert!(file_names(&sim).is_empty());
    let again = Running::open(&sim);
    assert_eq!(again.store.log(GroupId(1)).unwrap().borrow().last_index(), RaftIndex(1));
}

#[test]
fn a_clean_shutdown_completes_only_files_that_changed() {
    let sim = SimDisk::new(1);
    let snapshot = Path::new("/data/t-1/00000000000000000020.snapshot");
    let mut running = Running::open(&sim);
    fill(&mut running, 1, 10, 100);
    running.close();
    assert!(sim.content(snapshot).is_some());
    // As after every start, the leader appends only the no-op of its term.
    let mut again = Running::open(&sim);
    let log = again.store.log(GroupId(1)).unwrap();
    let entry = noop(&log, 1);
    again.store.persist_entry(GroupId(1), entry);
    again.settle();
    log.borrow_mut().commit(RaftIndex(11));
    again.run(sim.disk().remove_file(snapshot)).unwrap();
    drop(log);
    again.close();
    assert!(sim.content(snapshot).is_none(), "an unchanged log's files are not rewritten");
    // After a later checkpoint and a crash, the files are incomplete, so the next clean stop completes them.
    let mut crashed = Running::open(&sim);
    fill(&mut crashed, 1, 1, 100);
    let store = crashed.store.clone();
    crashed.run(store.checkpoint()).unwrap();
    drop((crashed, store));
    Running::open(&sim).close();
    assert!(sim.content(Path::new("/data/t-1/00000000000000000022.snapshot")).is_some());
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
        running.run(store.tick(TimestampMs(began.0 + seconds * 1000))).unwrap();
        let log = log.borrow();
        seen.push((log.segments.len(), log.producers().len()));
    }
    let (all, some, least) = (seen[0].0, seen[1].0, seen[5].0);
    assert!(all > some && some > least, "{seen:?}");
    assert_eq!(seen, [(all, 1), (some, 1), (some, 1), (some, 0), (some, 0), (least, 0)]);
}

#[test]
fn a_checkpoint_of_many_logs_yields_to_other_tasks() {
    const LOGS: u64 = 200;
    let sim = SimDisk::new(1);
    // Large enough that filling the logs triggers no checkpoint.
    let mut large = config();
    large.wal.file_size_bytes = 4 << 20;
    let mut running = Running::try_open(&sim, large).unwrap();
    let logs: Vec<LogRef> = (1..=LOGS).map(|group| running.filled(group, 1)).collect();
    let flushed_count = move || logs.iter().filter(|log| log.borrow().flushed.index == RaftIndex(1)).count();
    assert_eq!(flushed_count(), 0, "a batch that fills no block stays in memory until there is a checkpoint");
    let done = std::rc::Rc::new(std::cell::Cell::new(false));
    let (watched, store) = (Rc::clone(&done), running.store.clone());
    let longest = running.run(async move {
        let others = async {
            let (mut before, mut longest) = (0, 0);
            while !watched.get() {
                let flushed = flushed_count();
                longest = longest.max(flushed - before);
                before = flushed;
                yield_now().await;
            }
            assert_eq!(before as u64, LOGS);
            longest
        };
        let checkpoint = async {
            store.checkpoint().await.unwrap();
            done.set(true);
        };
        futures::join!(others, checkpoint).0
    });
    assert!(longest <= 16, "{longest} logs were flushed without yielding");
}

#[test]
fn segments_hold_only_committed_batches() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.filled(1, 3);
    let committed = running.run(read_all(&log));
    running.store.persist_entry(GroupId(1), noop(&log, 1));
    assert_eq!(log.borrow().next_offset(), KafkaOffset(6), "a no-op takes no offset");
    running.store.persist_entry(GroupId(1), batch(&log, 1, 2, 500));
    running.settle();
    log.borrow_mut().commit(RaftIndex(4));
    running.close();
    assert!(sim.content(Path::new("/data/t-1/00000000000000000000.log")).unwrap() == committed);
    let log = Running::open(&sim).store.log(GroupId(1)).unwrap();
    assert_eq!(log.borrow().last_index(), RaftIndex(5), "the uncommitted batch is kept outside the segment");
}
