//! A histogram with fixed buckets. One core owns it, so recording needs no atomics.

use std::time::Duration;

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000_000_000;

#[rustfmt::skip]
const NANOSECONDS: [u64; 19] = [
    25 * MICROSECOND, 50 * MICROSECOND, 100 * MICROSECOND, 250 * MICROSECOND, 500 * MICROSECOND,
    MILLISECOND, 2_500 * MICROSECOND, 5 * MILLISECOND, 10 * MILLISECOND, 25 * MILLISECOND, 50 * MILLISECOND,
    100 * MILLISECOND, 250 * MILLISECOND, 500 * MILLISECOND,
    SECOND, 2_500 * MILLISECOND, 5 * SECOND, 10 * SECOND, 30 * SECOND,
];

const BYTES: [u64; 10] = [64, 256, 1 << 10, 4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20, 16 << 20];

/// Counts durations or sizes.
#[derive(Clone, Debug)]
pub struct Histogram {
    /// Inclusive upper bounds. One more bucket counts the larger values.
    bounds: &'static [u64],
    /// The number of recorded units in a second or a byte.
    units: f64,
    /// The nanoseconds of 10 000 waiting fetches would overflow a `u64` in three weeks.
    sum: u128,
    counts: [u64; NANOSECONDS.len() + 1],
}

impl Histogram {
    /// For durations, with buckets from 25 µs to 30 s.
    pub const SECONDS: Self = Self { bounds: &NANOSECONDS, units: SECOND as f64, sum: 0, counts: [0; _] };
    /// For sizes, with buckets from 64 bytes to 16 MiB.
    pub const BYTES: Self = Self { bounds: &BYTES, units: 1.0, sum: 0, counts: [0; _] };

    #[inline]
    pub fn record_time(&mut self, time: Duration) {
        self.record(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
    }

    #[inline]
    pub fn record(&mut self, value: u64) {
        self.sum += u128::from(value);
        // Most values are small, so a linear search ends early.
        let bucket = self.bounds.iter().take_while(|bound| **bound < value).count();
        if let Some(count) = self.counts.get_mut(bucket) {
            *count += 1;
        }
    }

    /// Adds zeros until there are `count` values.
    pub fn pad(&mut self, count: u64) {
        self.counts[0] += count.saturating_sub(self.count());
    }

    pub fn merge(&mut self, other: &Self) {
        debug_assert_eq!(self.bounds, other.bounds);
        self.sum += other.sum;
        self.counts.iter_mut().zip(other.counts).for_each(|(count, more)| *count += more);
    }

    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// In seconds or bytes.
    pub fn sum(&self) -> f64 {
        self.sum as f64 / self.units
    }

    /// Each bucket's upper bound in seconds or bytes, and its own count. The last bound is infinite.
    pub fn buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        self.bounds.iter().map(|bound| *bound as f64 / self.units).chain([f64::INFINITY]).zip(self.counts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_inclusive_and_the_last_bucket_takes_the_rest() {
        let (mut first, mut second) = (Histogram::SECONDS, Histogram::SECONDS);
        first.record_time(Duration::from_millis(250));
        first.record_time(Duration::from_millis(375));
        second.record_time(Duration::from_secs(31));
        first.merge(&second);
        first.pad(5);
        let used: Vec<_> = first.buckets().filter(|(_, count)| *count > 0).collect();
        assert_eq!(used, [(0.000_025, 2), (0.25, 1), (0.5, 1), (f64::INFINITY, 1)]);
        assert_eq!(first.sum(), 31.625);
    }
}
