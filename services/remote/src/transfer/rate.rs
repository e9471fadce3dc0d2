//! A limit on bytes per second that may change at any time. Sans-IO.

use std::time::{Duration, Instant};

/// Timers are no finer. A shorter wait is left to a later transfer.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// A transfer begins once the earlier ones are paid for. The debt is in bytes, so no wait outlasts its limit.
#[derive(Default)]
pub(super) struct Rate {
    debt_bytes: f64,
    paid_at: Option<Instant>,
}

impl Rate {
    /// Fails with the time to wait at this rate.
    pub(super) fn try_spend(&mut self, bytes: usize, bytes_per_second: usize, now: Instant) -> Result<(), Duration> {
        let bytes_per_second = bytes_per_second.max(1) as f64;
        let elapsed = now - self.paid_at.replace(now).unwrap_or(now);
        self.debt_bytes = (self.debt_bytes - elapsed.as_secs_f64() * bytes_per_second).max(0.0);

        let wait = Duration::from_secs_f64(self.debt_bytes / bytes_per_second);
        if wait >= WAIT_MIN {
            return Err(wait);
        }

        // Bytes that cost no time at their own rate must not be charged at a later, lower one.
        let costs_time = !Duration::from_secs_f64(bytes as f64 / bytes_per_second).is_zero();
        if costs_time {
            self.debt_bytes += bytes as f64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_wait_follows_the_present_limit() {
        let start = Instant::now();
        let mut rate = Rate::default();
        assert_eq!(rate.try_spend(32 << 20, usize::MAX, start), Ok(()));
        assert_eq!(rate.try_spend(9000, 1000, start), Ok(()));
        assert_eq!(rate.try_spend(1, 1000, start + SECOND), Err(8 * SECOND));
        assert_eq!(rate.try_spend(1, 4000, start + SECOND), Err(2 * SECOND));
        assert_eq!(rate.try_spend(1, 1 << 40, start + SECOND), Ok(()));
    }

    #[test]
    fn idle_time_earns_no_burst() {
        let start = Instant::now();
        let mut rate = Rate::default();
        assert_eq!(rate.try_spend(1000, 1000, start), Ok(()));
        assert_eq!(rate.try_spend(1000, 1000, start + 60 * SECOND), Ok(()));
        assert_eq!(rate.try_spend(1000, 1000, start + 60 * SECOND), Err(SECOND));
    }
}
