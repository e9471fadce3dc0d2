//! The token bucket for topic and partition mutations (KIP-599, Kafka's `TokenBucket`).
//!
//! A large request throttles a client only until the bucket has refilled by its cost.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The bucket gains `per_second` tokens for each second after `empty_at`, for at most `burst`. `now` is relative to an
/// origin shared by all cores.
#[derive(Default)]
pub struct Tokens {
    /// In microseconds. It is in the future while the bucket is in debt.
    empty_at: AtomicU64,
}

impl Tokens {
    /// Takes tokens and returns the time needed to repay any debt. With `strict`, it fails if the bucket is already in
    /// debt, and otherwise grants any count without delay.
    pub fn take(
        &self,
        now: Duration,
        count: usize,
        per_second: f64,
        burst: Duration,
        strict: bool,
    ) -> Result<Duration, Duration> {
        let now = micros(now);
        let cost = Duration::try_from_secs_f64(count as f64 / per_second).map_or(u64::MAX / 2, micros);
        let taken = self.empty_at.try_update(Relaxed, Relaxed, |empty_at| {
            let owes = empty_at > now;
            (!strict || !owes).then(|| empty_at.max(now.saturating_sub(micros(burst))).saturating_add(cost))
        });
        match taken {
            Ok(before) => {
                let after = before.max(now.saturating_sub(micros(burst))).saturating_add(cost);
                Ok(if strict { Duration::ZERO } else { Duration::from_micros(after.saturating_sub(now)) })
            }
            Err(empty_at) => Err(Duration::from_micros(empty_at.saturating_sub(now))),
        }
    }

    /// Whether the bucket is full again.
    pub fn is_idle(&self, now: Duration, burst: Duration) -> bool {
        self.empty_at.load(Relaxed) <= micros(now.saturating_sub(burst))
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX / 2)
}
