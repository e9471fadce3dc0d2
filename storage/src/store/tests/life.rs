//! A store's life cycle: shutdown, removal and producer snapshots.

mod clocks;
mod cores;
mod directories;
pub(super) mod producer_snapshots;
mod retention;
mod space;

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

#[test]
fn a_clean_shutdown_writes_more_records_than_the_write_ahead_log_holds() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let (log, store) = (running.create(1), running.store.clone());
    for _ in 0..3 * store.wal().capacity_bytes() / 100_000 {
        store.persist_entry(GroupId(1), batch(&log, 1, 1, 100_000));
    }
    let last = log.borrow().last_index();
    let (closed, timeout) = (Box::pin(store.close()), Box::pin(crate::io::sim::polls(1_000_000)));
    assert!(matches!(
        running.run(futures::future::select(closed, timeout)),
        futures::future::Either::Left((Ok(()), _))
    ));
    drop(running);
    sim.power_cut();
    assert_eq!(Running::open(&sim).recovered[0].log.borrow().last_index(), last);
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
fn cached_entries_are_evicted_above_the_budget() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let logs: Vec<_> = (1..=4).map(|group| fill(&mut running, group, 60, 500)).collect();
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    running.run(store.work()).unwrap();
    assert!(store.cached_bytes() <= CoreLimits::test_min().tail_cache_bytes + CoreLimits::test_min().read_cache_bytes);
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
    running.run(retain_as_leader(&store, NOW)).unwrap();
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
