//! A lock-free byte rate limiter that all cores share. Callers supply the time.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The maximum credit that builds up while the limiter is idle.
const BURST: Duration = Duration::from_millis(100);

/// The maximum delay that one call adds. It lets a raised rate apply soon, and keeps segment transfer requests from
/// timing out.
const COST_MAX: Duration = Duration::from_secs(10);

/// The time at which the next bytes may be sent.
#[derive(Default)]
pub(crate) struct ByteRate {
    /// Nanoseconds of the callers' clock.
    free_at: AtomicU64,
}

impl ByteRate {
    /// Reserves `bytes`, and returns the delay before they may be sent. All callers must measure `now` from the same
    /// origin.
    pub(crate) fn take(&self, now: Duration, bytes: usize, bytes_per_second: f64) -> Duration {
        let seconds = bytes as f64 / bytes_per_second.max(1.0);
        let cost = nanoseconds(Duration::from_secs_f64(seconds.min(COST_MAX.as_secs_f64())));
        let now = nanoseconds(now);
        let earliest = now.saturating_sub(nanoseconds(BURST));
        let after = |free_at: u64| Some(free_at.max(earliest).saturating_add(cost));
        let (Ok(free_at) | Err(free_at)) = self.free_at.try_update(Ordering::Relaxed, Ordering::Relaxed, after);
        Duration::from_nanos(free_at.saturating_sub(now))
    }
}

fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEGABYTE: usize = 1_000_000;

    /// Bytes that go within ten seconds, when each taker waits as it is told.
    fn within_ten_seconds(takers: usize, bytes: usize, bytes_per_second: f64) -> usize {
        let rate = ByteRate::default();
        let (mut clocks, mut gone) = (vec![Duration::from_secs(60); takers], 0);
        let end = Duration::from_secs(70);
        while let Some(clock) = clocks.iter_mut().min().filter(|clock| **clock < end) {
            *clock += rate.take(*clock, bytes, bytes_per_second);
            gone += if *clock < end { bytes } else { 0 };
            // The way to the disk and back.
            *clock += Duration::from_micros(300);
        }
        gone
    }

    #[test]
    fn however_many_share_it_the_rate_is_kept() {
        for takers in [1, 2, 8] {
            for bytes in [4_000, 262_144] {
                let gone = within_ten_seconds(takers, bytes, 10e6);
                let expected = 100 * MEGABYTE;
                assert!(gone.abs_diff(expected) < 5 * MEGABYTE, "{takers} takers of {bytes} bytes: {gone}");
            }
        }
    }

    #[test]
    fn no_limit_makes_nobody_wait_and_a_rate_of_nothing_ends() {
        let rate = ByteRate::default();
        let now = Duration::from_secs(5);
        assert!((0..1000).all(|_| rate.take(now, MEGABYTE, 9.2e18) == Duration::ZERO));
        rate.take(now, 1, 0.0);
        rate.take(now, 1, 0.0);
        assert!(rate.take(now, 1, 1e9) < 3 * COST_MAX);
    }
}
