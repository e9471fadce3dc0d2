//! Missing and corrupt files. The log reports its damage, other logs keep working, and the damaged log can be emptied
//! and refilled by replication.

use super::*;
use crate::log::{FileKind, file_path, read_entries};

const GROUP: GroupId = GroupId(1);
const BATCHES: u64 = 200;

/// A log with all its entries in segments, and a second log in the same store.
fn flushed(sim: &SimDisk) -> Running {
    let mut running = Running::open(sim);
    running.filled(2, 20);
    running.filled(1, BATCHES);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    running
}

fn damaged(store: &Store) -> Vec<GroupId> {
    store.damaged().into_iter().map(|(group, _)| group).collect()
}

#[test]
fn a_missing_directory_damages_its_log_and_does_not_prevent_a_start() {
    let sim = SimDisk::new(1);
    flushed(&sim).close();
    futures::executor::block_on(sim.disk().remove_dir_all(Path::new("/data/t-1"))).unwrap();
    let mut running = Running::open(&sim);
    let store = running.store.clone();
    running.begin(1000, async {});
    assert_eq!(damaged(&store), [GROUP]);
    // Append to both logs, and flush where possible.
    for group in [1, 2] {
        let log = store.log(GroupId(group)).unwrap();
        for _ in 0..100 {
            let entry = batch(&log, 1, 2, 500);
            store.persist_entry(GroupId(group), entry);
        }
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
    }
    running.settle();
    running.run(store.checkpoint()).unwrap();
    running.run(store.tick(NOW)).unwrap();
    let beside = store.log(GroupId(2)).unwrap();
    assert_eq!(running.run(read_all(&beside)).len() as u64, beside.borrow().size_bytes());
    assert!(store.log(GROUP).unwrap().borrow().is_unwritable());
    assert!(!beside.borrow().is_unwritable());
}

#[test]
fn a_read_detects_corruption() {
    let sim = SimDisk::new(1);
    flushed(&sim).close();
    let file = file_path(Path::new("/data/t-1"), KafkaOffset(0), FileKind::Log);
    assert!(sim.rot(&file, 300, 1));
    let mut running = Running::open(&sim);
    let log = running.store.log(GROUP).unwrap();
    running.settle();
    assert!(damaged(&running.store).is_empty(), "nobody has read it");
    let read = running.run(read_entries(&log, RaftIndex(1), RaftIndex(50), 1 << 20));
    assert!(matches!(read, Err(StorageError::SegmentDamaged { .. })), "{read:?}");
    assert_eq!(damaged(&running.store), [GROUP]);
    running.store.remove(GROUP);
    assert!(damaged(&running.store).is_empty());
}

#[test]
fn a_followers_read_does_not_walk_the_batches_before_its_last_one() {
    let sim = SimDisk::new(1);
    flushed(&sim).close();
    let mut running = Running::open(&sim);
    let log = running.store.log(GROUP).unwrap();
    let earlier = running.run(read_entries(&log, RaftIndex(2), RaftIndex(5), usize::MAX)).unwrap();
    assert_eq!(earlier.len(), 3);

    // The first batch's offset.
    assert!(sim.rot(&file_path(Path::new("/data/t-1"), KafkaOffset(0), FileKind::Log), 0, 1));
    let mut read_one = |index: RaftIndex| running.run(read_entries(&log, index, index.next(), 1));
    for entry in earlier {
        let read = read_one(entry.index).unwrap();
        assert_eq!(read, [entry]);
    }
    assert!(matches!(read_one(RaftIndex(2)), Err(StorageError::SegmentDamaged { .. })));
}

#[test]
fn a_crash_during_a_reset_leaves_the_old_log_or_a_restricted_vote() {
    let (mut old, mut new) = (0, 0);
    for seed in 0..60 {
        let sim = SimDisk::new(seed);
        let mut running = flushed(&sim);
        let store = running.store.clone();
        store.persist_hard_state(GROUP, HardState { term: Term(3), vote: 2, commit: RaftIndex(BATCHES) });
        running.settle();
        let before = store.log(GROUP).unwrap();
        let expected = running.run(read_all(&before));
        let entries = running.run(read_entries(&before, RaftIndex(1), RaftIndex(BATCHES + 1), 1 << 30)).unwrap();
        let log = store.reset_log(GROUP, None);
        let (again, rest) = entries.split_at(seed as usize);
        for entry in again {
            store.persist_entry(GROUP, entry.clone());
        }
        let writing = store.clone();
        running.begin(seed % 20, async move {
            // Raft commits only durable entries.
            writing.inner.wait_durable(writing.wal().last_appended()).await.unwrap();
            log.borrow_mut().commit(RaftIndex(seed));
            let _may_fail = writing.checkpoint().await;
        });
        drop((running, store, before));
        sim.power_cut();

        let mut running = Running::open(&sim);
        let log = running.store.log(GROUP).unwrap();
        assert_eq!((log.borrow().hard_state().term, log.borrow().hard_state().vote), (Term(3), 2));
        if log.borrow().descriptor().votes_from == RaftIndex::ZERO {
            old += 1;
            assert!(running.run(read_all(&log)) == expected);
            continue;
        }
        new += 1;
        assert_eq!(log.borrow().descriptor().votes_from, RaftIndex(BATCHES));
        let last = log.borrow().last_index();
        assert!(last <= RaftIndex(seed));
        for entry in again.iter().chain(rest).filter(|entry| entry.index > last) {
            running.store.persist_entry(GROUP, entry.clone());
        }
        log.borrow_mut().commit(RaftIndex(BATCHES));
        running.settle();
        assert!(running.run(read_all(&log)) == expected);
        assert!(damaged(&running.store).is_empty());
        running.close();
        let mut running = Running::open(&sim);
        let log = running.store.log(GROUP).unwrap();
        assert!(running.run(read_all(&log)) == expected);
    }
    assert!(old > 0 && new > 0, "{old} times the old log, {new} times the new one");
}

/// A voter refuses candidates whose logs end before its recorded end. If no log ever had that end, it would never vote
/// again.
#[test]
fn a_second_reset_records_a_log_end_that_existed() {
    let mut running = Running::open(&SimDisk::new(1));
    running.create(1);
    let (store, mut ends) = (running.store.clone(), Vec::new());
    // The first log is lost at index 9 of term 2. The second gets only part of it. The third follows a leader of term
    // 3, which never had that entry.
    for (term, entries) in [(2, 9), (2, 4), (3, 5)] {
        let log = store.log(GROUP).unwrap();
        for _ in 0..entries {
            store.persist_entry(GROUP, batch(&log, term, 1, 10));
        }
        running.settle();
        let anew = store.reset_log(GROUP, None);
        let anew = anew.borrow();
        ends.push((anew.descriptor().lost_log_term.0, anew.descriptor().votes_from.0));
    }
    assert_eq!(ends, [(2, 9), (2, 9), (3, 5)]);
}

#[test]
fn the_scrub_detects_corruption() {
    let sim = SimDisk::new(1);
    flushed(&sim).close();
    let file = file_path(Path::new("/data/t-1"), KafkaOffset(0), FileKind::Log);
    assert!(sim.rot(&file, 300, 1));
    let mut running = Running::open(&sim);
    let store = running.store.clone();
    running.run(store.scrub_some());
    assert_eq!((store.scrubbed_bytes(), damaged(&store)), (0, Vec::new()), "it was not asked for");
    store.set_scrub_budget(ScrubBudget { interval: std::time::Duration::from_secs(3), ..ScrubBudget::default() });
    let total: u64 = store.logs().iter().map(|log| log.borrow().size_bytes()).sum();
    for _ in 0..4 {
        running.run(store.scrub_some());
    }
    let read = store.scrubbed_bytes();
    assert!((total..2 * total).contains(&read), "{read} of {total} in an interval and a third");
    assert_eq!(damaged(&store), [GROUP]);
}
