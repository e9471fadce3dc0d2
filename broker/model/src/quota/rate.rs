//! A client's recent usage, summed across all cores without a lock.
//!
//! Kafka sums `quota.window.num` samples of `quota.window.size.seconds` each (`SampledStat`, `Rate`). Here one counter
//! holds the running total, and each window stores the total at its start. Recording is one addition, and the sum over
//! all windows is one subtraction.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// `quota.window.num` and `quota.window.size.seconds`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Windows {
    count: u64,
    size: Duration,
}

/// The maximum number of stored windows. A larger count is merged into longer windows.
const COUNT_MAX: u64 = 128;

impl Windows {
    pub fn new(count: usize, size: Duration) -> Self {
        let count = (count as u64).max(1);
        let size = size.max(Duration::from_millis(1));
        let merged = count.div_ceil(COUNT_MAX);
        Self { count: count.div_ceil(merged), size: size.saturating_mul(u32::try_from(merged).unwrap_or(u32::MAX)) }
    }

    /// The total length of all windows.
    pub fn total(self) -> Duration {
        self.size.saturating_mul(self.count as u32)
    }

    /// The length of one window.
    pub const fn size(self) -> Duration {
        self.size
    }

    /// The largest usage across all windows that never exceeds the quota (`getMaxValueInQuotaWindow`).
    pub fn allowance(self, per_second: f64) -> f64 {
        per_second * self.size.as_secs_f64() * self.count.saturating_sub(1) as f64
    }

    /// The number of the window that contains `now`. Numbers start at 1, so 0 means none.
    pub(crate) fn at(self, now: Duration) -> u64 {
        let number = now.as_nanos() / self.size.as_nanos().max(1);
        u64::try_from(number).unwrap_or(u64::MAX - 1) + 1
    }

    /// Time since the oldest window began. As in Kafka, all windows but the current one count in full.
    fn elapsed(self, now: Duration) -> Duration {
        let within = now.as_nanos() % self.size.as_nanos().max(1);
        let within = Duration::from_nanos(u64::try_from(within).unwrap_or(u64::MAX));
        (self.size.saturating_mul(self.count as u32 - 1) + within).max(Duration::from_millis(1))
    }
}

/// A rate of bytes, nanoseconds or connections. `now` is relative to an origin shared by all cores.
pub struct Rate {
    windows: Windows,
    total: AtomicU64,
    /// The newest window with any usage.
    newest: AtomicU64,
    /// The value of `total` at the start of each window, by window number.
    began: Box<[AtomicU64]>,
}

impl Rate {
    pub fn new(windows: Windows) -> Self {
        let began = (0..windows.count).map(|_| AtomicU64::new(0)).collect();
        Self { windows, total: AtomicU64::new(0), newest: AtomicU64::new(0), began }
    }

    pub(super) const fn windows(&self) -> Windows {
        self.windows
    }

    /// Records usage. Returns the throttle time that brings the rate back within the quota.
    pub fn record(&self, now: Duration, used: u64, per_second: f64) -> Duration {
        self.begin_windows(now);
        self.total.fetch_add(used, Relaxed);
        self.excess(now, per_second)
    }

    /// Reverts recorded usage that did not happen.
    pub fn take_back(&self, used: u64) {
        self.total.fetch_sub(used, Relaxed);
    }

    /// A rate O observed over time W falls to the quota T after (O - T) / T * W (`QuotaUtils.throttleTime`).
    fn excess(&self, now: Duration, per_second: f64) -> Duration {
        let sum = self.sum(now) as f64;
        let wait = sum / per_second - self.windows.elapsed(now).as_secs_f64();
        // Throttle times are reported in milliseconds, so less than 0.5 ms rounds to zero.
        if wait < 0.0005 { Duration::ZERO } else { Duration::try_from_secs_f64(wait).unwrap_or(Duration::MAX) }
    }

    /// The usage across all windows.
    fn sum(&self, now: Duration) -> u64 {
        let oldest = (self.windows.at(now) + 1).saturating_sub(self.windows.count);
        let before = self.slot(oldest).map_or(0, |began| began.load(Relaxed));
        // A concurrent `take_back` on another core can make the difference negative.
        let sum = self.total.load(Relaxed).wrapping_sub(before);
        if sum > u64::MAX / 2 { 0 } else { sum }
    }

    /// Stores the starting total of each window that began after the last use. Two racing cores store the same value,
    /// apart from usage that a third records in between.
    fn begin_windows(&self, now: Duration) {
        let (newest, current) = (self.newest.load(Relaxed), self.windows.at(now));
        if current <= newest {
            return;
        }
        let total = self.total.load(Relaxed);
        let first = (newest + 1).max((current + 1).saturating_sub(self.windows.count));
        for number in first..=current {
            if let Some(began) = self.slot(number) {
                began.store(total, Relaxed);
            }
        }
        self.newest.fetch_max(current, Relaxed);
    }

    fn slot(&self, number: u64) -> Option<&AtomicU64> {
        self.began.get(usize::try_from(number % self.windows.count).ok()?)
    }

    /// Whether all recorded usage has expired.
    pub fn is_idle(&self, now: Duration) -> bool {
        self.windows.at(now) >= self.newest.load(Relaxed) + self.windows.count
    }
}
