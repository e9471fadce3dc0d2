//! A group's membership survives every kind of stop, even after retention has deleted the entries that changed it.

use super::*;

const GROUP: GroupId = GroupId(1);

fn members(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// Appends and commits a membership change.
fn change(running: &mut Running, log: &LogRef) -> RaftIndex {
    let index = log.borrow().last_index().next();
    let entry = LogEntry { index, term: Term(1), kind: EntryKind::Membership, data: Bytes::from_static(b"change") };
    running.store.persist_entry(GROUP, entry);
    running.settle();
    log.borrow_mut().commit(index);
    index
}

fn write(running: &mut Running, log: &LogRef, batches: usize) {
    for _ in 0..batches {
        let entry = batch(log, 1, 2, 500);
        running.store.persist_entry(GROUP, entry);
    }
    running.settle();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
}

fn members_at_end(running: &Running) -> Option<(RaftIndex, Bytes)> {
    let log = running.store.log(GROUP).unwrap();
    let log = log.borrow();
    log.members_at(log.last_index())
}

fn changes_left(log: &LogRef, from: RaftIndex) -> Vec<RaftIndex> {
    let log = log.borrow();
    log.membership_changes(from, log.evictable_up_to()).map(|entry| entry.index).collect()
}

#[test]
fn membership_survives_a_power_cut_a_checkpoint_and_a_clean_stop() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    assert_eq!(members_at_end(&running), None, "no membership is stored yet");
    let first = change(&mut running, &log);
    running.store.persist_members(GROUP, first, members("first"));
    running.settle();
    drop((running, log));
    sim.power_cut();
    let mut running = Running::open(&sim);
    assert_eq!(members_at_end(&running), Some((first, members("first"))), "from the write-ahead log");
    let store = running.store.clone();
    let log = store.log(GROUP).unwrap();
    log.borrow_mut().commit(first);
    running.run(store.checkpoint()).unwrap();
    write(&mut running, &log, 1);
    let second = change(&mut running, &log);
    running.store.persist_members(GROUP, second, members("second"));
    running.settle();
    drop((running, log, store));
    sim.power_cut();
    let running = Running::open(&sim);
    assert_eq!(members_at_end(&running), Some((second, members("second"))));
    let log = running.store.log(GROUP).unwrap();
    assert_eq!(log.borrow().members_at(first), Some((first, members("first"))), "Raft restarts from this index");
    log.borrow_mut().commit(second);
    drop(log);
    running.close();
    let running = Running::open(&sim);
    assert_eq!(members_at_end(&running), Some((second, members("second"))));
    let log = running.store.log(GROUP).unwrap();
    assert_eq!(
        log.borrow().members_at(first),
        Some((first, members("first"))),
        "the log keeps every membership from its start on"
    );
}

#[test]
fn membership_survives_retention() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    let stored = change(&mut running, &log);
    running.store.persist_members(GROUP, stored, members("stored"));
    let unstored = change(&mut running, &log);
    write(&mut running, &log, 200);
    apply_retention(&mut running, &log);
    assert!(log.borrow().first_index() > unstored, "retention deleted both entries");
    assert_eq!(changes_left(&log, stored), [unstored], "a change without a stored membership is kept");
    drop((running, log));
    sim.power_cut();
    let mut again = Running::open(&sim);
    assert_eq!(members_at_end(&again), Some((stored, members("stored"))));
    let log = again.store.log(GROUP).unwrap();
    assert_eq!(changes_left(&log, stored), [unstored], "it also survives a restart");
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    again.store.persist_members(GROUP, unstored, members("then"));
    write(&mut again, &log, 200);
    apply_retention(&mut again, &log);
    assert_eq!(changes_left(&log, RaftIndex::ZERO), [], "stored changes before the log's start are dropped");
    assert_eq!(log.borrow().members_at(stored), None, "a superseded membership before the log's start is dropped");
    let (start, at_start) = log.borrow().snapshot_point().unwrap();
    assert_eq!((start.index.next(), at_start), (log.borrow().first_index(), Some((unstored, members("then")))));
    drop((again, log));
    sim.power_cut();
    let last = Running::open(&sim);
    assert_eq!(members_at_end(&last), Some((unstored, members("then"))));
}

/// Runs retention, and then a checkpoint.
fn apply_retention(running: &mut Running, log: &LogRef) {
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    let (store, first) = (running.store.clone(), log.borrow().first_index());
    running.run(retain_as_leader(&store, NOW)).unwrap();
    running.run(store.checkpoint()).unwrap();
    assert!(log.borrow().first_index() > first);
}

#[test]
fn membership_moves_with_its_group_to_another_core() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    let index = change(&mut running, &log);
    running.store.persist_members(GROUP, index, members("moved"));
    running.settle();
    drop((running, log));
    sim.power_cut();
    futures::executor::block_on(rehome(sim.disk(), &[PathBuf::from("/data")], 2, &Lost::default())).unwrap();
    let wal = WalConfig { dir: PathBuf::from("/data/thalweg/core-1/wal"), ..config().wal };
    let moved = Running::try_open(&sim, StoreConfig { core: 1, wal, ..config() }).unwrap();
    assert_eq!(members_at_end(&moved), Some((index, members("moved"))));
}

#[test]
fn a_recreated_group_has_no_stored_membership() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    let index = change(&mut running, &log);
    running.store.persist_members(GROUP, index, members("gone"));
    drop(log);
    running.store.remove(GROUP);
    running.create(1);
    running.settle();
    assert_eq!(members_at_end(&running), None);
    drop(running);
    sim.power_cut();
    assert_eq!(members_at_end(&Running::open(&sim)), None);
}
