//! A start after a crash keeps only a bounded part of the write-ahead log's entries in memory.

use std::collections::BTreeSet;

use futures::executor::block_on;

use super::*;
use crate::log::DirectAppends;
use crate::store::open::Scope;
use crate::store::rehome::recover;

const GROUP: GroupId = GroupId(1);

/// The write-ahead log is large enough that no checkpoint is taken.
fn roomy_config() -> StoreConfig {
    let wal = WalConfig { files_max: 200, ..config().wal };
    StoreConfig { wal, direct_min_bytes: Some(3000), ..config() }
}

fn append_committed(running: &mut Running, log: &LogRef, batches: usize, value_len: usize) {
    for _ in 0..batches {
        let entry = batch(log, 1, 1, value_len);
        let commit = entry.index;
        running.store.persist_entry(GROUP, entry);
        running.settle();
        log.borrow_mut().commit(commit);
        running.store.note_commit(GROUP, HardState { term: Term(1), vote: 1, commit });
    }
    running.settle();
}

/// Cuts the power after `write`, and returns the records that the log had.
fn crash_after(sim: &SimDisk, write: impl FnOnce(&mut Running, &LogRef)) -> Vec<u8> {
    let mut running = Running::try_open(sim, roomy_config()).unwrap();
    let log = running.create(1);
    write(&mut running, &log);
    let log = running.store.log(GROUP).unwrap();
    let records = running.run(read_all(&log));
    drop(running);
    sim.power_cut();
    records
}

fn assert_starts_within_budget(sim: &SimDisk, records: &[u8]) {
    let mut running = Running::try_open(sim, roomy_config()).unwrap();
    let held_bytes = running.store.unflushed_bytes() + running.store.cached_bytes();
    assert!(held_bytes <= CoreLimits::test_min().replay_bytes, "{held_bytes} bytes are in memory");

    let log = running.store.log(GROUP).unwrap();
    assert!(running.run(read_all(&log)) == records);
    assert!(running.store.damaged().is_empty(), "{:?}", running.store.damaged());
}

#[test]
fn small_large_and_direct_batches_go_to_segments() {
    for (value_len, allowed) in
        [(1, DirectAppends::Never), (9000, DirectAppends::Never), (9000, DirectAppends::OnAnyDrive)]
    {
        let sim = SimDisk::new(1);
        let records = crash_after(&sim, |running, log| {
            log.borrow_mut().allow_direct_appends(allowed);
            append_committed(running, log, 200, value_len);
        });
        assert_starts_within_budget(&sim, &records);
        sim.power_cut();
        assert_starts_within_budget(&sim, &records);
    }
}

#[test]
fn the_segment_of_the_checkpoint_may_be_deleted() {
    let sim = SimDisk::new(1);
    let records = crash_after(&sim, |running, log| {
        let store = running.store.clone();
        append_committed(running, log, 2, 9000);
        running.run(store.checkpoint()).unwrap();
        append_committed(running, log, 50, 9000);
        store.persist_log_start(GROUP, KafkaOffset(30)).unwrap();
        running.run(retain_as_leader(&store, NOW)).unwrap();
    });
    assert!(sim.content(Path::new("/data/t-1/00000000000000000000.log")).is_none());
    assert_starts_within_budget(&sim, &records);
}

#[test]
fn entries_of_a_replaced_log_do_not_reach_the_files_of_its_successor() {
    let sim = SimDisk::new(1);
    let records = crash_after(&sim, |running, log| {
        log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
        append_committed(running, log, 50, 2000);
        let successor = running.store.reset_log(GROUP, None);
        append_committed(running, &successor, 50, 9000);
    });
    assert_starts_within_budget(&sim, &records);
}

#[test]
fn a_change_of_the_cores_flushes_durably() {
    let sim = SimDisk::new(1);
    let records = crash_after(&sim, |running, log| append_committed(running, log, 120, 40_000));
    for cores in [2, 1] {
        block_on(rehome(sim.disk(), &config().log_dirs, cores, &Lost::default())).unwrap();
        sim.power_cut();
    }
    assert_starts_within_budget(&sim, &records);
}

#[test]
fn the_replay_of_a_returned_drive_holds_only_the_wanted_groups() {
    let sim = SimDisk::new(1);
    crash_after(&sim, |running, log| {
        append_committed(running, log, 50, 9000);
        running.filled(2, 3);
    });

    let disk = sim.disk();
    let core = Path::new("/data/thalweg/core-0");
    let wanted = BTreeSet::from([GroupId(2)]);
    let scope = Scope::Returned(&wanted);
    let replayed =
        block_on(recover(&disk, 0, core, &config().log_dirs, &Lost::default(), &Owners::default(), scope)).unwrap();

    assert_eq!(replayed.logs.len(), 1);
    assert_eq!(replayed.logs[&GroupId(2)].borrow().next_offset(), KafkaOffset(6));
}
