//! Decides whether small writes are paced (docs/adr/0026). Sans-IO: the writer passes the time.
//!
//! Each period starts with an unpaced sample. The rest of the period is paced if the sample's writes were frequent,
//! small, slow and overlapping. Pacing stops if the byte rate falls, because clients that wait for each response send
//! less when paced.
//!
//! Periods follow the wall clock, so all cores and nodes sample together. Otherwise one would measure a rate that
//! another's pacing has lowered.

use std::time::Duration;

use thalweg_protocol::TimestampMs;

const PERIOD_MS: i64 = 2000;
const SAMPLE_MS: i64 = 100;

const INTERVAL_MAX: Duration = Duration::from_millis(1);
/// The interval, as a multiple of the mean write time.
const WRITE_TIMES_PER_INTERVAL: u32 = 6;
/// A faster device has no cache to flush, and takes overlapping writes at no cost.
const WRITE_TIME_MIN: Duration = Duration::from_micros(100);
/// Larger writes gain nothing from being combined.
const SMALL_WRITE_BYTES: u64 = 32 << 10;
/// At least one write in this many must overlap another.
const OVERLAP_ONE_IN: u32 = 50;
/// The share of the sample's rate that paced writes must keep.
const RATE_MIN_PERCENT: u64 = 85;
/// The maximum number of periods without an attempt, after pacing has lowered the rate repeatedly.
const REST_PERIODS_MAX: i64 = 3;

/// One finished write.
#[derive(Clone, Copy)]
pub(super) struct Written {
    pub(super) payload_bytes: u64,
    pub(super) time: Duration,
    /// Another one was in flight when it began.
    pub(super) overlapped: bool,
}

#[derive(Default)]
pub(super) struct Pace {
    period: i64,
    sample: Sample,
    /// The bytes written after the sample.
    later_bytes: u64,
    /// The previous period was paced to its end. The clients therefore do not wait for each response, even if no writes
    /// overlap in this sample.
    is_proven: bool,
    gave_up: bool,
    /// Consecutive attempts that lowered the rate.
    failures: i64,
    /// The period of the last such attempt.
    failed_in: i64,
}

#[derive(Default)]
struct Sample {
    writes: u32,
    overlapped: u32,
    bytes: u64,
    time: Duration,
}

impl Sample {
    fn interval(&self, is_proven: bool) -> Option<Duration> {
        let write_time = self.time.checked_div(self.writes)?;
        let interval = (write_time * WRITE_TIMES_PER_INTERVAL).min(INTERVAL_MAX);
        let are_many = interval * self.writes > Duration::from_millis(SAMPLE_MS.unsigned_abs());
        let are_small = self.bytes < SMALL_WRITE_BYTES * u64::from(self.writes);
        let overlap = is_proven || self.overlapped * OVERLAP_ONE_IN >= self.writes;
        (are_many && are_small && overlap && write_time >= WRITE_TIME_MIN).then_some(interval)
    }
}

impl Pace {
    /// Counts a write, and returns the minimum time between the starts of the next writes.
    pub(super) fn note(&mut self, written: Written, now: TimestampMs) -> Duration {
        let period = now.0.div_euclid(PERIOD_MS);
        if period != self.period {
            self.begin(period);
        }
        let Ok(later_ms) = u64::try_from(now.0.rem_euclid(PERIOD_MS) - SAMPLE_MS) else {
            self.sample.writes += 1;
            self.sample.overlapped += u32::from(written.overlapped);
            self.sample.bytes += written.payload_bytes;
            self.sample.time += written.time;
            return Duration::ZERO;
        };
        self.later_bytes += written.payload_bytes;
        let Some(interval) = self.interval() else { return Duration::ZERO };
        let sample_ms = SAMPLE_MS.unsigned_abs();
        if later_ms >= sample_ms && self.later_bytes * sample_ms * 100 < self.sample.bytes * later_ms * RATE_MIN_PERCENT
        {
            (self.gave_up, self.failures, self.failed_in) = (true, self.failures + 1, period);
            return Duration::ZERO;
        }
        interval
    }

    fn interval(&self) -> Option<Duration> {
        self.sample.interval(self.is_proven).filter(|_| !self.gave_up)
    }

    fn begin(&mut self, period: i64) {
        let is_proven = period == self.period + 1 && self.interval().is_some();
        let failures = if self.gave_up { self.failures } else { 0 };
        let rests = (1..failures.min(REST_PERIODS_MAX + 1)).contains(&(period - self.failed_in));
        *self = Self { period, is_proven, gave_up: rests, failures, failed_in: self.failed_in, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUSY: Written = Written { payload_bytes: 1000, time: Duration::from_micros(300), overlapped: true };

    /// Per cent of a minute in which writes are paced. Four writes a millisecond become one, with `paced_bytes`.
    fn paced_percent(written: Written, paced_bytes: u64) -> i64 {
        let (mut pace, mut interval, mut paced_ms) = (Pace::default(), Duration::ZERO, 0);
        for now in (0..60_000).map(TimestampMs) {
            if interval.is_zero() {
                (0..4).for_each(|_| interval = pace.note(written, now));
            } else {
                paced_ms += 1;
                interval = pace.note(Written { payload_bytes: paced_bytes, overlapped: false, ..written }, now);
            }
        }
        paced_ms / 600
    }

    #[test]
    fn a_steady_load_of_small_writes_is_paced_between_samples() {
        assert_eq!(paced_percent(BUSY, 4000), 94);
    }

    #[test]
    fn clients_that_wait_for_each_response_are_rarely_paced() {
        assert_eq!(paced_percent(BUSY, 2000), 1);
    }

    #[test]
    fn lone_large_and_fast_writes_never_wait() {
        assert_eq!(paced_percent(Written { overlapped: false, ..BUSY }, 4000), 0);
        assert_eq!(paced_percent(Written { payload_bytes: 50_000, ..BUSY }, 200_000), 0);
        assert_eq!(paced_percent(Written { time: Duration::from_micros(60), ..BUSY }, 4000), 0);
    }
}
