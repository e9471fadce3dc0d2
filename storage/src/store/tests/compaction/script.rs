//! Small histories with explicit expected results.

use super::*;
use crate::log::Cleanable;
use crate::time::Moment;

/// A log of one-record batches with these keys, each in its own segment, one second apart. The key
/// `gone` gets a tombstone.
fn filled(running: &mut Running, keys: &[&str]) -> LogRef {
    filled_with_dates(running, keys, |at| TimestampMs(NOW.0 + at * 1000))
}

fn filled_with_dates(running: &mut Running, keys: &[&str], date_of: impl Fn(i64) -> TimestampMs) -> LogRef {
    let log = running.store.log(GroupId(1)).unwrap_or_else(|| running.create(1));
    let config = LogConfig { segment_bytes: 80, ..compacted() };
    log.borrow_mut().set_config(config);
    for (at, key) in keys.iter().enumerate() {
        let base = log.borrow().next_offset();
        let mut builder = BatchBuilder::new().with_base_offset(base).with_leader_epoch(LeaderEpoch(0));
        let value = (*key != "gone").then_some(b"v".as_slice());
        builder.push(date_of(at as i64), Some(key.as_bytes()), value, &[]).unwrap();
        let data = builder.build().unwrap().freeze();
        let index = log.borrow().last_index().next();
        running.store.persist_entry(GroupId(1), LogEntry { index, term: Term(1), kind: EntryKind::Batch, data });
    }
    running.settle();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    running.run(flush(&log, FlushMode::FullBlocks)).unwrap();
    log
}

fn offsets(running: &mut Running, log: &LogRef) -> Vec<i64> {
    let bytes = running.run(read_all(log));
    let views = thalweg_protocol::records::batches(&bytes).map(|view| view.unwrap().header.base_offset.0);
    views.collect()
}

fn compact_at(running: &mut Running, after_ms: i64) {
    let store = running.store.clone();
    running.run(store.compact(TimestampMs(NOW.0 + after_ms))).unwrap();
}

#[test]
fn compaction_keeps_the_latest_record_of_each_key_and_skips_the_active_segment() {
    let sim = SimDisk::new(1);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["a", "b", "a", "a", "b"]);
    compact_at(&mut running, 0);
    assert_eq!(offsets(&mut running, &log), [1, 3, 4], "b of offset 1 is superseded only by the newest segment");
    assert_eq!(log.borrow().epochs(), [(LeaderEpoch(0), KafkaOffset(0))], "epochs stay");
    assert_eq!(log.borrow().log_start_offset(), KafkaOffset(0));
    assert_eq!(log.borrow().first_index(), RaftIndex(5), "Raft's log starts after the compacted range");
    let entries = running.run(crate::log::read_entries(&log, RaftIndex(2), RaftIndex(6), 1000)).unwrap();
    assert!(entries.is_empty(), "compacted entries cannot be read");
}

#[test]
fn an_overdue_newest_segment_is_compacted_without_a_later_write() {
    let sim = SimDisk::new(1);
    sim.set_wall_clock(NOW);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["a", "b", "a", "a", "b"]);
    let config = || LogConfig { compacts_newest: true, max_compaction_lag_ms: 5000, ..compacted() };

    log.borrow_mut().set_config(config());
    compact_at(&mut running, 5000);
    assert_eq!(offsets(&mut running, &log), [1, 3, 4]);

    log.borrow_mut().set_config(LogConfig { compact_before: 4, ..config() });
    compact_at(&mut running, 9001);
    assert_eq!(log.borrow().compactable_up_to(), KafkaOffset(4), "a mirror may still be rewound");

    log.borrow_mut().set_config(config());
    compact_at(&mut running, 9001);
    assert_eq!(offsets(&mut running, &log), [3, 4]);
    assert!(!is_due(&log, TimestampMs(NOW.0 + 9001)));

    running.close();
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["c"]);
    assert_eq!(offsets(&mut running, &log), [3, 4, 5], "the log continues at its end");
}

#[test]
fn a_segment_without_a_past_timestamp_is_overdue_by_its_creation_also_after_a_restart() {
    for date in [TimestampMs::NONE, TimestampMs(NOW.0 + 3_000_000)] {
        let sim = SimDisk::new(1);
        sim.set_wall_clock(NOW);
        let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
        filled_with_dates(&mut running, &["a", "a"], |_| date);
        running.close();

        let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
        let log = running.store.log(GroupId(1)).unwrap();
        log.borrow_mut().set_config(LogConfig { compacts_newest: true, max_compaction_lag_ms: 5000, ..compacted() });
        compact_at(&mut running, 5000);
        assert_eq!(offsets(&mut running, &log), [0, 1], "{date:?}");
        compact_at(&mut running, 9000);
        assert_eq!(offsets(&mut running, &log), [1], "{date:?}");
    }
}

#[test]
fn compacted_files_get_kafka_names_after_a_checkpoint() {
    let sim = SimDisk::new(1);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["a", "b", "a", "a", "b"]);
    log.borrow_mut().set_config(compacted());
    compact_at(&mut running, 0);
    let names = |running: &mut Running| -> Vec<String> {
        let names = running.run(async { sim.disk().read_dir(Path::new("/data/t-1")).await.unwrap() });
        names.into_iter().map(|name| name.to_string_lossy().into_owned()).filter(|name| name.contains(".log")).collect()
    };
    // The newest segment is less than a block: it has no file yet.
    let (first, merged) = ("00000000000000000000.log", "00000000000000000001.log.deleted");
    let found = names(&mut running);
    assert!([first, merged].iter().all(|name| found.iter().any(|other| other == name)), "{found:?}");
    assert!(!found.iter().any(|name| name.ends_with(".cleaned")), "{found:?}");
    let store = running.store.clone();
    let due = TimestampMs(store.inner.shared.now().0 + 10_000);
    running.run(store.tick(due)).unwrap();
    assert_eq!(names(&mut running), [first]);
    assert_eq!(offsets(&mut running, &log), [1, 3, 4]);
}

#[test]
fn a_crash_leaves_no_file_with_compacted_records() {
    const MERGED: &str = "00000000000000000001.log";

    for is_renamed in [true, false] {
        let (sim, dir) = (SimDisk::new(1), Path::new("/data/t-1"));
        let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
        let log = filled(&mut running, &["a", "b", "a", "a", "b"]);
        log.borrow_mut().set_config(compacted());
        compact_at(&mut running, 0);
        if !is_renamed {
            running.run(sim.disk().rename(&dir.join(format!("{MERGED}.deleted")), &dir.join(MERGED))).unwrap();
        }
        running.run(sim.disk().sync_dir(dir)).unwrap();
        drop(running);
        sim.power_cut();

        let mut again = Running::try_open(&sim, store_config(1 << 20)).unwrap();
        let has_merged = |running: &mut Running| {
            running.run(sim.disk().read_dir(dir)).unwrap().iter().any(|name| name.to_string_lossy().starts_with(MERGED))
        };
        assert!(has_merged(&mut again));
        let store = again.store.clone();
        again.run(store.inner.look_through_directories());
        let later = store.inner.shared.instant() + std::time::Duration::from_secs(3600);
        again.run(store.inner.deleter.sweep(&store.inner, later)).unwrap();
        assert!(!has_merged(&mut again), "renamed: {is_renamed}");

        let log = store.log(GroupId(1)).unwrap();
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        assert_eq!(offsets(&mut again, &log), [1, 3, 4]);
    }
}

fn is_due(log: &LogRef, now: TimestampMs) -> bool {
    let log = log.borrow();
    log.cleanable(log.shared.moment_at(now)).is_some_and(|cleanable| log.is_worth_compacting(&cleanable))
}

#[test]
fn a_log_is_due_for_compaction_by_kafkas_rules() {
    let sim = SimDisk::new(1);
    sim.set_wall_clock(NOW);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["a", "b", "a", "a", "b"]);
    let due = |change: &dyn Fn(&mut LogConfig), after_ms: i64| {
        let mut config = LogConfig { segment_bytes: 80, ..compacted() };
        change(&mut config);
        log.borrow_mut().set_config(config);
        is_due(&log, TimestampMs(NOW.0 + after_ms))
    };
    assert!(due(&|_| {}, 0));
    assert!(!due(&|config| config.compact_enabled = false, 0));
    assert!(!due(&|config| config.min_cleanable_dirty_ratio = 1.0, 0));
    let overdue = |config: &mut LogConfig| {
        config.min_cleanable_dirty_ratio = 1.0;
        config.max_compaction_lag_ms = 5000;
    };
    assert!(!due(&overdue, 5000));
    assert!(due(&overdue, 5001));
    let young = |config: &mut LogConfig| config.min_compaction_lag_ms = 5000;
    assert!(!due(&young, 4999), "the oldest record is younger than that");
    assert!(due(&young, 5000));
    compact_at(&mut running, 6000);
    assert_eq!(offsets(&mut running, &log), [0, 1, 2, 3, 4], "two records are old enough, and of different keys");
    log.borrow_mut().set_config(LogConfig { segment_bytes: 80, ..compacted() });
    compact_at(&mut running, 6000);
    assert_eq!(offsets(&mut running, &log), [1, 3, 4]);
    assert_eq!(
        log.borrow().cleanable(running.store.inner.shared.moment_at(NOW)),
        None::<Cleanable>,
        "nothing is dirty any more"
    );
}

#[test]
fn a_reader_continues_across_a_compaction() {
    let sim = SimDisk::new(1);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["a", "b", "a", "c", "b", "d", "e", "f", "a"]);
    log.borrow_mut().set_config(compacted());
    // Evict everything, so that reads use the files.
    log.borrow_mut().evict_all();
    let first = running.run(crate::log::read(&log, KafkaOffset(0), KafkaOffset(9), 1)).unwrap();
    assert_eq!(first.batches.len(), 1);
    compact_at(&mut running, 0);
    for from in 1..9 {
        let read = running.run(crate::log::read(&log, KafkaOffset(from), KafkaOffset(9), 1)).unwrap();
        let header = thalweg_protocol::records::BatchHeader::parse(&read.batches[0]).unwrap();
        let left = [2, 3, 4, 5, 6, 7, 8];
        assert_eq!(header.base_offset.0, left.into_iter().find(|offset| *offset >= from).unwrap());
    }
}
#[test]
fn a_damaged_log_is_marked_uncleanable() {
    let sim = SimDisk::new(1);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["a", "b", "a", "a", "b"]);
    assert!(sim.rot(Path::new("/data/t-1/00000000000000000002.log"), 66, 1));
    compact_at(&mut running, 0);
    assert_eq!(running.store.compaction_stats().uncleanable_logs, 1);
    assert!(is_due(&log, NOW), "it stays due, but is not retried");
    compact_at(&mut running, 0);
    assert_eq!(running.store.compaction_stats().uncleanable_logs, 1);
}

#[test]
fn a_clock_that_disagrees_neither_begins_nor_ends_a_delete_horizon() {
    const MONTH_MS: i64 = 30 * 86_400_000;
    let sim = SimDisk::new(1);
    let mut running = Running::try_open(&sim, store_config(1 << 20)).unwrap();
    let log = filled(&mut running, &["gone"]);

    for (after_ms, is_agreed, stays) in
        [(-MONTH_MS, false, true), (0, true, true), (MONTH_MS, false, true), (MONTH_MS, true, false)]
    {
        running.store.set_date_check(Box::new(move |instant, date| Moment { instant, date, is_agreed }));
        filled(&mut running, &["a"; 5]);
        compact_at(&mut running, after_ms);

        let kept = offsets(&mut running, &log);
        assert_eq!(kept.contains(&0), stays, "after {after_ms} ms");
        assert!(kept.len() <= 3, "replaced records go by any clock: {kept:?}");
    }
}
