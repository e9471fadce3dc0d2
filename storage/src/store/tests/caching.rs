//! Tails and read windows within their common budget; predicted, limited and early reads.

use futures::FutureExt as _;

use super::*;
use crate::log::{MemoryRead, read, read_ahead, read_long, read_within};

const CACHE_BYTES: usize = 512 << 10;
const END: KafkaOffset = KafkaOffset(i64::MAX);

fn limits() -> CoreLimits {
    CoreLimits { read_cache_bytes: CACHE_BYTES, ..CoreLimits::test_min() }
}

fn open(sim: &SimDisk) -> Running {
    Running::try_open(sim, StoreConfig { limits: Some(limits()), ..config() }).unwrap()
}

/// Appends, commits and flushes batches of one record.
fn write(running: &mut Running, group: u64, batches: usize, value_bytes: usize) -> LogRef {
    let log = running.store.log(GroupId(group)).unwrap_or_else(|| running.create(group));
    for _ in 0..batches {
        let entry = batch(&log, 1, 1, value_bytes);
        let index = entry.index;
        running.store.persist_entry(GroupId(group), entry);
        running.settle();
        log.borrow_mut().commit(index);
    }
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    running.settle();
    log
}

/// A log that is on the disk only.
fn cold(sim: &SimDisk, batches: usize, value_bytes: usize) -> (Running, LogRef) {
    let mut running = open(sim);
    write(&mut running, 1, batches, value_bytes);
    running.close();
    let running = open(sim);
    let log = running.store.log(GroupId(1)).unwrap();
    (running, log)
}

fn in_tail(log: &LogRef, offset: i64) -> bool {
    log.borrow().read_from_memory(KafkaOffset(offset), END, 1) != MemoryRead::Miss
}

fn in_window(log: &LogRef, offset: KafkaOffset) -> bool {
    let log = log.borrow();
    log.shared.windows.peek(log.group(), offset, |_| ()).is_some()
}

fn assert_within_budgets(running: &Running) {
    let used_bytes = running.store.cached_bytes() + running.store.read_cache_bytes();
    assert!(used_bytes <= limits().tail_cache_bytes + CACHE_BYTES, "{used_bytes}");
}

#[test]
fn written_entries_stay_while_the_read_cache_has_room() {
    let mut running = open(&SimDisk::new(1));
    let first = write(&mut running, 1, 80, 4000);
    assert!(in_tail(&first, 0) && running.store.cached_bytes() > 8 * limits().tail_cache_bytes);
    let second = write(&mut running, 2, 80, 4000);
    assert_within_budgets(&running);
    assert!(!in_tail(&first, 0) && in_tail(&first, 79) && in_tail(&second, 0), "the oldest flushes go first");
}

#[test]
fn a_reader_of_old_records_does_not_evict_the_tail_ahead_of_it() {
    let mut running = open(&SimDisk::new(1));
    let logs = [1, 2, 3].map(|group| write(&mut running, group, 100, 4000));
    for log in &logs {
        assert_eq!(running.run(read_all(log)).len() as u64, log.borrow().size_bytes());
        running.run(yield_now());
        assert_within_budgets(&running);
    }
    assert!(running.store.read_cache_bytes() > 0 && in_tail(&logs[2], 30));
}

#[test]
fn new_entries_evict_windows_that_are_no_longer_used() {
    let (mut running, log) = cold(&SimDisk::new(1), 100, 4000);
    running.run(read_all(&log));
    assert!(running.store.read_cache_bytes() > CACHE_BYTES / 2);
    let written = write(&mut running, 2, 80, 4000);
    assert_within_budgets(&running);
    assert!(in_tail(&written, 0));
}

#[test]
fn tails_and_windows_shrink_to_their_share_and_grow_back() {
    let (mut running, log) = cold(&SimDisk::new(1), 100, 4000);
    let (store, budgets_bytes) = (running.store.clone(), limits().tail_cache_bytes + CACHE_BYTES);
    let shrink = |running: &mut Running| {
        assert!(store.cached_bytes() + store.read_cache_bytes() > budgets_bytes / 2);
        store.inner.config.cache_share.set(0.25);
        running.run(store.tick(NOW)).unwrap();
        let used_bytes = store.cached_bytes() + store.read_cache_bytes();
        assert!((1..=budgets_bytes / 4).contains(&used_bytes), "{used_bytes}");
        store.inner.config.cache_share.set(1.0);
    };
    running.run(read_all(&log));
    shrink(&mut running);
    let written = write(&mut running, 2, 100, 4000);
    shrink(&mut running);
    assert!(!in_tail(&written, 0) && in_tail(&written, 99));
    assert_eq!(running.run(read_all(&written)).len() as u64, written.borrow().size_bytes());
}

#[test]
fn a_long_tail_of_small_batches_is_packed_into_windows() {
    let sim = SimDisk::new(1);
    let mut running = open(&sim);
    let log = write(&mut running, 1, 1000, 10);
    assert!(log.borrow().entries_in_memory().count() < 200);
    assert!((0..1000).all(|offset| in_tail(&log, offset) || in_window(&log, KafkaOffset(offset))));
    let cached = running.run(read_all(&log));
    running.close();
    let mut running = open(&sim);
    let log = running.store.log(GroupId(1)).unwrap();
    assert!(running.run(read_all(&log)) == cached);
}

#[test]
fn an_extent_predicts_the_memory_of_its_read() {
    let (mut running, log) = cold(&SimDisk::new(1), 100, 1000);
    write(&mut running, 1, 20, 1000);
    let mut random = SimRandom::new(7);
    for _ in 0..300 {
        let (from, limit) = (KafkaOffset(random.below(120) as i64), random.below(40_000) as usize);
        let up_to = KafkaOffset(from.0 + 1 + random.below(120 - from.0 as u64) as i64);
        let extent = log.borrow().extent(from, up_to, limit).unwrap();
        let found = running.run(read_within(&log, from, up_to, extent.size_max_bytes, extent.memory_bytes())).unwrap();
        assert!(found.size_bytes() > 0 && found.held_bytes <= extent.memory_bytes(), "{extent:?} {}", found.held_bytes);
        if extent.window_bytes == 0 {
            assert_eq!(running.run(read(&log, from, up_to, limit)).unwrap().batches, found.batches);
        }
    }
    assert_eq!(log.borrow().extent(KafkaOffset(120), KafkaOffset(120), 1), None);
}

#[test]
fn a_long_read_joins_windows_without_a_gap_and_within_its_limits() {
    let (mut running, log) = cold(&SimDisk::new(1), 300, 1000);
    write(&mut running, 1, 20, 3000);
    let (mut random, mut windows_max) = (SimRandom::new(7), 0);
    for _ in 0..300 {
        let (from, limit) = (KafkaOffset(random.below(320) as i64), 4000 + random.below(200_000) as usize);
        let extent = log.borrow().long_extent(from, KafkaOffset(320), limit).unwrap();
        let found = running.run(read_long(&log, from, END, extent.size_max_bytes, extent.memory_bytes())).unwrap();
        assert!(found.size_bytes() <= limit && found.held_bytes <= extent.memory_bytes(), "{extent:?}");
        let bytes = found.batches.concat();
        let offsets = thalweg_protocol::records::batches(&bytes).map(|batch| batch.unwrap().header.base_offset.0);
        assert!(!bytes.is_empty() && offsets.zip(from.0..).all(|(found, expected)| found == expected));
        windows_max = windows_max.max(if extent.window_bytes > 0 { found.batches.len() } else { 0 });
    }
    assert!(windows_max > 1, "{windows_max}");
}

#[test]
fn a_batch_above_the_allowance_is_measured_and_not_read() {
    let (mut running, log) = cold(&SimDisk::new(1), 2, 40_000);
    let extent = || log.borrow().extent(KafkaOffset::ZERO, KafkaOffset(2), 1).unwrap();
    let refused = running.run(read_within(&log, KafkaOffset::ZERO, END, 1, extent().memory_bytes())).unwrap();
    assert!(refused.batches.is_empty() && running.store.read_cache_bytes() == 0);
    assert_eq!(refused.oversized_bytes, Some(extent().first_batch_bytes));
    let found = running.run(read_within(&log, KafkaOffset::ZERO, END, 1, extent().memory_bytes())).unwrap();
    assert_eq!(Some(found.size_bytes()), refused.oversized_bytes);
}

#[test]
fn the_next_window_is_read_ahead_once_and_within_a_limit() {
    let (mut running, log) = cold(&SimDisk::new(1), 200, 1000);
    let next = running.run(read(&log, KafkaOffset::ZERO, END, 1 << 20)).unwrap().ahead.unwrap();
    let early = read_ahead(&log, next).unwrap();
    assert!(read_ahead(&log, next).is_none() && !in_window(&log, next));
    running.run(early);
    running.run(read_ahead(&log, KafkaOffset(100)).unwrap());
    assert!(read_ahead(&log, KafkaOffset(150)).is_none(), "two unused windows are an eighth of the cache");
    let found = read(&log, next, END, 1 << 20).now_or_never().unwrap().unwrap();
    assert!(found.size_bytes() > 0 && read_ahead(&log, KafkaOffset(150)).is_some());
    assert_eq!(running.run(read(&log, KafkaOffset::ZERO, END, 1)).unwrap().ahead, None, "most of its window is left");
}

#[test]
fn readers_of_one_offset_share_a_window() {
    let sim = SimDisk::new(1);
    let (mut running, log) = cold(&sim, 20, 1000);
    sim.change_faults(|faults| faults.one_at_a_time = true);
    let mut readers = [(); 2].map(|()| Box::pin(read(&log, KafkaOffset::ZERO, END, 1 << 20)));
    assert!(readers.iter_mut().all(|reader| reader.now_or_never().is_none()), "both have missed the cache");
    let [first, second] = readers;
    let (first, second) = running.run(futures::future::join(first, second));
    assert_eq!(first.unwrap().batches[0].as_ptr(), second.unwrap().batches[0].as_ptr());
}
