//! Changes to topics and partitions, counted by a bucket of tokens (KIP-599, Kafka's `TokenBucket`): a large request is not held against a
//! client longer than it takes to earn it.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The bucket has `per_second` tokens for each second since `empty_at`, and at most those of `burst`. `now` is since any moment that
/// all cores agree on.
#[derive(Default)]
pub struct Tokens {
    /// Microseconds; in the future where tokens are owed.
    empty_at: AtomicU64,
}

impl Tokens {
    /// Takes tokens, and says how long it takes to earn what is owed then. A strict bucket gives none where any are owed before, and
    /// else as many as are wanted.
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
        let taken = self.empty_at.fetch_update(Relaxed, Relaxed, |empty_at| {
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
