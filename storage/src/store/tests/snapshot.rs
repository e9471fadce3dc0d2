//! A snapshot replaces a log atomically: a crash leaves the old log or the new one.

use thalweg_protocol::{ProducerEpoch, ProducerId};

use super::*;
use crate::log::producers::Superseded;

const GROUP: GroupId = GroupId(1);
const MEMBERS: &[u8] = b"members of the snapshot";
const START: LogPoint = LogPoint { index: RaftIndex(100), term: Term(2), next_offset: KafkaOffset(500) };
const STATE: HardState = HardState { term: Term(2), vote: 3, commit: RaftIndex(40) };

/// A log with segments and a vote, replaced by a snapshot and then extended by `later_batches`.
fn replaced(sim: &SimDisk, later_batches: u64) -> Running {
    let mut running = Running::open(sim);
    running.filled(1, 40);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    store.persist_hard_state(GROUP, STATE);
    running.settle();
    let log = store.install_snapshot(GROUP, START, Bytes::from_static(MEMBERS));
    for _ in 0..later_batches {
        let entry = batch(&log, 2, 1, 800);
        store.persist_entry(GROUP, entry);
    }
    running
}

fn check(log: &LogRef, later_batches: u64) {
    let held = log.borrow();
    assert_eq!((held.first_index(), held.log_start_offset()), (RaftIndex(101), KafkaOffset(500)));
    assert_eq!(held.last_index(), RaftIndex(100 + later_batches));
    assert_eq!(held.term_at(RaftIndex(100)), Some(Term(2)));
    assert_eq!((held.hard_state().term, held.hard_state().vote), (STATE.term, STATE.vote));
    assert_eq!(held.members_at(RaftIndex(100)), Some((RaftIndex(100), Bytes::from_static(MEMBERS))));
}

#[test]
fn the_log_continues_after_a_snapshot_and_its_old_files_are_deleted() {
    let sim = SimDisk::new(1);
    let mut running = replaced(&sim, 200);
    let log = running.store.log(GROUP).unwrap();
    check(&log, 200);
    running.settle();
    log.borrow_mut().commit(RaftIndex(300));
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    let names = running.run(sim.disk().read_dir(Path::new("/data/t-1"))).unwrap();
    let old = names.iter().filter_map(|name| name.to_str()).filter(|name| *name < "00000000000000000500");
    assert_eq!(old.collect::<Vec<_>>(), [""; 0]);
    let bytes = running.run(read_all(&log));
    running.close();
    let mut running = Running::open(&sim);
    let log = running.store.log(GROUP).unwrap();
    check(&log, 200);
    assert_eq!(running.run(read_all(&log)), bytes);
}

#[test]
fn a_connection_from_before_a_snapshot_may_predate_an_abort() {
    let sim = SimDisk::new(1);
    let older = sim.disk().instant().checked_sub(std::time::Duration::from_millis(1)).unwrap();
    let mut running = replaced(&sim, 0);
    let store = running.store.clone();
    let admit = |connected_at| {
        store.log(GROUP).unwrap().borrow_mut().admit_connection(ProducerId(7), ProducerEpoch(0), connected_at, None)
    };
    assert_eq!(admit(older), Err(Superseded));
    assert_eq!(admit(sim.disk().instant()), Ok(()));

    running.settle();
    running.run(store.park(GROUP)).unwrap().unwrap();
    store.resume(GROUP).unwrap();
    assert_eq!(admit(older), Err(Superseded));
}

#[test]
fn a_crash_leaves_the_old_log_or_the_new_one() {
    let (mut old, mut new) = (0, 0);
    for seed in 0..60 {
        let sim = SimDisk::new(seed);
        let mut running = replaced(&sim, 3);
        let log = running.store.log(GROUP).unwrap();
        // Depending on the seed, the snapshot's writes are durable or lost.
        let store = running.store.clone();
        running.begin(seed % 12, async move {
            store.wal().flush();
            let _may_fail = store.checkpoint().await;
        });
        drop((log, running));
        sim.power_cut();
        let mut running = Running::open(&sim);
        let log = running.store.log(GROUP).unwrap();
        let begins_at = log.borrow().first_index();
        if begins_at == RaftIndex(101) {
            new += 1;
            let held = log.borrow().last_index().0 - 100;
            check(&log, held);
        } else {
            old += 1;
            assert_eq!((begins_at, log.borrow().commit_index()), (RaftIndex(1), RaftIndex(40)));
            assert_eq!(log.borrow().hard_state().vote, STATE.vote);
            let read = running.run(read_all(&log));
            assert!(read.len() > 40 * 500, "the old log is whole");
        }
    }
    assert!(old > 0 && new > 0, "{old} times the old log, {new} times the new one");
}
