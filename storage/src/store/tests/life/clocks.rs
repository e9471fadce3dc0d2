//! Wall clocks that step, or disagree with the other nodes'.

use std::time::Duration;

use thalweg_protocol::records::{BatchBuilder, stamp};

use super::*;
use crate::io::Disk as _;
use crate::log::producers::expire_producers;
use crate::stride::in_one_step;
use crate::time::Moment;

const HOUR_MS: i64 = 3_600_000;
const MONTH_MS: i64 = 30 * 86_400_000;

/// A log that keeps its records for a day.
fn begin() -> (SimDisk, Running, LogRef) {
    let sim = SimDisk::new(1);
    sim.set_wall_clock(NOW);

    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 200, 500);
    log.borrow_mut().set_config(LogConfig { retention_ms: 86_400_000, ..log_config() });
    (sim, running, log)
}

/// Lets an hour pass, after which the wall clock is `ahead_ms` from its first date.
fn tick_after_an_hour(sim: &SimDisk, running: &mut Running, ahead_ms: i64) {
    let date = TimestampMs(NOW.0 + ahead_ms);
    sim.set_clocks(sim.instant() + Duration::from_secs(3600), date);
    running.run(running.store.clone().tick(date)).unwrap();
}

/// Like [`tick_after_an_hour`], and deletes what has expired.
fn pass_an_hour(sim: &SimDisk, running: &mut Running, ahead_ms: i64) {
    tick_after_an_hour(sim, running, ahead_ms);
    let store = running.store.clone();
    running.run(delete_expired(&store, TimestampMs(NOW.0 + ahead_ms))).unwrap();
}

#[test]
fn a_cutoff_does_not_outlast_the_clock_that_gave_it() {
    let (sim, mut running, log) = begin();

    tick_after_an_hour(&sim, &mut running, MONTH_MS);
    assert_eq!(log.borrow().unreplicated_log_start(), Some(KafkaOffset(400)));

    sim.set_wall_clock(NOW);
    assert_eq!(log.borrow().unreplicated_log_start(), None);
}

#[test]
fn a_clock_that_disagrees_deletes_only_by_size() {
    let (sim, mut running, log) = begin();
    running.store.set_date_check(Box::new(|instant, date| Moment { instant, date, is_agreed: false }));
    running.store.set_producer_id_expiration(1);

    (0..2).for_each(|_| pass_an_hour(&sim, &mut running, MONTH_MS));
    assert_eq!(log.borrow().log_start_offset(), KafkaOffset::ZERO);
    assert_eq!(log.borrow().producers().len(), 1);

    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    pass_an_hour(&sim, &mut running, MONTH_MS);
    assert!(log.borrow().log_start_offset() > KafkaOffset::ZERO);
}

#[test]
fn dates_from_before_the_first_comparison_are_corrected() {
    let (sim, mut running, log) = begin();
    log.borrow_mut().set_config(LogConfig { retention_ms: -1, ..log_config() });
    running.store.set_date_check(Box::new(|instant, date| Moment { instant, date, is_agreed: date > NOW }));

    pass_an_hour(&sim, &mut running, MONTH_MS);
    in_one_step(expire_producers(&log, TimestampMs(NOW.0 + MONTH_MS), 86_400_000));
    assert_eq!(log.borrow().producers().len(), 1);
}

#[test]
fn a_step_back_postpones_no_periodic_work() {
    let (sim, mut running, log) = begin();
    log.borrow_mut().set_config(LogConfig { retention_bytes: 60 << 10, ..log_config() });
    let has_deleted_files = || file_names(&sim).iter().any(|name| name.ends_with(".deleted"));

    pass_an_hour(&sim, &mut running, -MONTH_MS);
    assert!(has_deleted_files());

    pass_an_hour(&sim, &mut running, -2 * MONTH_MS);
    assert!(!has_deleted_files());
}

#[test]
fn a_producer_gets_its_time_after_a_step_either_way() {
    for step_ms in [MONTH_MS, -MONTH_MS] {
        let (sim, mut running, log) = begin();
        log.borrow_mut().set_config(LogConfig { retention_ms: -1, ..log_config() });
        running.store.set_producer_id_expiration(90 * 60_000);

        let producers = [1, 2, 3].map(|hours| {
            pass_an_hour(&sim, &mut running, step_ms + hours * 3_600_000);
            log.borrow().producers().len()
        });
        assert_eq!(producers, [1, 1, 0], "after a step of {step_ms} ms");
    }
}

fn append_undated(running: &mut Running, log: &LogRef) {
    let mut builder = BatchBuilder::new();
    builder.push(TimestampMs::NONE, None, Some(b"undated"), &[]).unwrap();
    let mut data = builder.build().unwrap();
    stamp(&mut data, log.borrow().next_offset(), Term(1).leader_epoch());
    let index = log.borrow().last_index().next();
    let entry = LogEntry { index, term: Term(1), kind: EntryKind::Batch, data: data.freeze() };
    running.store.persist_entry(GroupId(1), entry);
    log.borrow_mut().commit(index);
    running.settle();
}

#[test]
fn records_without_timestamps_expire_by_their_last_write() {
    let sim = SimDisk::new(1);
    sim.set_wall_clock(NOW);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    log.borrow_mut().set_config(LogConfig { retention_ms: 3 * HOUR_MS / 2, ..log_config() });

    for hour in 1..=4 {
        append_undated(&mut running, &log);
        pass_an_hour(&sim, &mut running, hour * HOUR_MS);
        assert_eq!(log.borrow().log_start_offset(), KafkaOffset::ZERO);
    }

    (5..=6).for_each(|hour| pass_an_hour(&sim, &mut running, hour * HOUR_MS));
    assert_eq!(log.borrow().log_start_offset(), KafkaOffset(4));
}

/// Three segments of one record without a timestamp, which are created after one, two and three hours.
fn begin_undated() -> (SimDisk, Running, LogRef) {
    let sim = SimDisk::new(1);
    sim.set_wall_clock(NOW);
    let mut running = Running::open(&sim);
    let log = running.create(1);
    log.borrow_mut().set_config(LogConfig { segment_ms: HOUR_MS / 2, ..log_config() });

    for hour in 1..=3 {
        pass_an_hour(&sim, &mut running, hour * HOUR_MS);
        append_undated(&mut running, &log);
        running.run(running.store.clone().checkpoint()).unwrap();
    }

    let hours: Vec<i64> = log.borrow().segments.iter().map(|segment| (segment.created.0 - NOW.0) / HOUR_MS).collect();
    assert_eq!(hours, [1, 2, 3]);
    (sim, running, log)
}

#[test]
fn parts_of_a_segment_without_timestamps_expire_together() {
    let (sim, mut running, log) = begin_undated();
    log.borrow_mut().set_config(LogConfig { retention_ms: 3 * HOUR_MS / 2, ..log_config() });

    // The state after a repair has split one segment in two.
    for part in log.borrow_mut().segments.iter_mut().take(2) {
        part.created = TimestampMs(NOW.0 + HOUR_MS);
        part.rewritten.generation = 1;
        part.rewritten.in_place = true;
    }

    tick_after_an_hour(&sim, &mut running, 4 * HOUR_MS);
    assert_eq!(log.borrow().unreplicated_log_start(), None);

    tick_after_an_hour(&sim, &mut running, 5 * HOUR_MS);
    assert_eq!(log.borrow().unreplicated_log_start(), Some(KafkaOffset(3)));
}

#[test]
fn records_without_timestamps_get_their_whole_compaction_lag() {
    let (sim, _running, log) = begin_undated();
    let now = Moment { instant: sim.instant(), date: TimestampMs(NOW.0 + 3 * HOUR_MS), is_agreed: true };

    let is_cleanable = |min_compaction_lag_ms| {
        log.borrow_mut().set_config(LogConfig { compact_enabled: true, min_compaction_lag_ms, ..log_config() });
        log.borrow().cleanable(now).is_some()
    };
    assert!(!is_cleanable(3 * HOUR_MS / 2), "the first segment was active an hour ago");
    assert!(is_cleanable(HOUR_MS / 2));
}
