//! What a client used lately, summed over all cores without a lock.
//!
//! Kafka keeps `quota.window.num` samples of `quota.window.size.seconds` each and sums them up (`SampledStat`, `Rate`). Here all that was
//! ever used is one number, and each window remembers what that number was when it began: using is one addition, the sum of all
//! windows one subtraction.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// `quota.window.num` and `quota.window.size.seconds`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Windows {
    count: u64,
    size: Duration,
}

/// Windows that are really kept; where more are wanted, each is longer.
const COUNT_MAX: u64 = 128;

impl Windows {
    pub fn new(count: usize, size: Duration) -> Self {
        let count = (count as u64).max(1);
        let size = size.max(Duration::from_millis(1));
        let merged = count.div_ceil(COUNT_MAX);
        Self { count: count.div_ceil(merged), size: size.saturating_mul(u32::try_from(merged).unwrap_or(u32::MAX)) }
    }

    /// The time that all of them cover.
    pub fn total(self) -> Duration {
        self.size.saturating_mul(self.count as u32)
    }

    /// One of them.
    pub const fn size(self) -> Duration {
        self.size
    }

    /// What can be used within all windows without ever being over the quota (`getMaxValueInQuotaWindow`).
    pub fn allowance(self, per_second: f64) -> f64 {
        per_second * self.size.as_secs_f64() * self.count.saturating_sub(1) as f64
    }

    /// The window that `now` is in. They count from 1, so that 0 is none.
    pub(crate) fn at(self, now: Duration) -> u64 {
        let number = now.as_nanos() / self.size.as_nanos().max(1);
        u64::try_from(number).unwrap_or(u64::MAX - 1) + 1
    }

    /// Time since the oldest window began: all but one are always counted as whole, as in Kafka.
    fn elapsed(self, now: Duration) -> Duration {
        let within = now.as_nanos() % self.size.as_nanos().max(1);
        let within = Duration::from_nanos(u64::try_from(within).unwrap_or(u64::MAX));
        (self.size.saturating_mul(self.count as u32 - 1) + within).max(Duration::from_millis(1))
    }
}

/// Bytes, nanoseconds or connections. `now` is since any moment that all cores agree on.
pub struct Rate {
    windows: Windows,
    total: AtomicU64,
    /// The newest window in which something was used.
    newest: AtomicU64,
    /// What `total` was when each window began, by its number.
    began: Box<[AtomicU64]>,
}

impl Rate {
    pub fn new(windows: Windows) -> Self {
        let began = (0..windows.count).map(|_| AtomicU64::new(0)).collect();
        Self { windows, total: AtomicU64::new(0), newest: AtomicU64::new(0), began }
    }

    /// Counts what was used, and says how long to use nothing until the quota is kept again.
    pub fn record(&self, now: Duration, used: u64, per_second: f64) -> Duration {
        self.begin_windows(now);
        self.total.fetch_add(used, Relaxed);
        self.excess(now, per_second)
    }

    /// Takes back what did not come about.
    pub fn take_back(&self, used: u64) {
        self.total.fetch_sub(used, Relaxed);
    }

    /// O, the rate observed over W, comes down to T in (O - T) / T * W (`QuotaUtils.throttleTime`).
    fn excess(&self, now: Duration, per_second: f64) -> Duration {
        let sum = self.sum(now) as f64;
        let wait = sum / per_second - self.windows.elapsed(now).as_secs_f64();
        // A wait of less than half a millisecond is none, as the client is told milliseconds.
        if wait < 0.0005 { Duration::ZERO } else { Duration::try_from_secs_f64(wait).unwrap_or(Duration::MAX) }
    }

    /// What was used in all windows.
    fn sum(&self, now: Duration) -> u64 {
        let oldest = (self.windows.at(now) + 1).saturating_sub(self.windows.count);
        let before = self.slot(oldest).map_or(0, |began| began.load(Relaxed));
        // What another core takes back in this moment may make it less than nothing.
        let sum = self.total.load(Relaxed).wrapping_sub(before);
        if sum > u64::MAX / 2 { 0 } else { sum }
    }

    /// Notes where each window that nothing was used in yet begins. Two cores that do so at once note the same, but for what a
    /// third one used in between.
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

    /// Whether all that was used is forgotten.
    pub fn is_idle(&self, now: Duration) -> bool {
        self.windows.at(now) >= self.newest.load(Relaxed) + self.windows.count
    }
}
