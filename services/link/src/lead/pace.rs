//! Keeps a link's questions about topics, cuts and offsets within half of its bandwidth. Sans-IO.

use std::time::{Duration, Instant};

/// Unused bandwidth of this long may be spent at once.
const BURST: Duration = Duration::from_secs(2);

pub(super) struct Pace {
    bytes_per_second: Option<u64>,
    counted_bytes: u64,
    /// The time by which the counted bytes are within the rate.
    paid_at: Instant,
}

impl Pace {
    pub(super) fn new(bandwidth: Option<u64>, now: Instant) -> Self {
        Self { bytes_per_second: bandwidth.map(|rate| rate.div_ceil(2)), counted_bytes: 0, paid_at: now }
    }

    /// Takes the total so far, and returns the time to wait before the next question.
    pub(super) fn spend(&mut self, received_bytes: u64, now: Instant) -> Duration {
        let Some(rate) = self.bytes_per_second else { return Duration::ZERO };
        let bytes = received_bytes.saturating_sub(self.counted_bytes);
        self.counted_bytes = received_bytes;

        let unused_since = now.checked_sub(BURST).unwrap_or(now);
        self.paid_at = self.paid_at.max(unused_since) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        self.paid_at.saturating_duration_since(now)
    }

    /// The first cut has all offsets. The later ones must not wait for minutes because of it.
    pub(super) fn forgive(&mut self, received_bytes: u64, now: Instant) {
        self.counted_bytes = received_bytes;
        self.paid_at = self.paid_at.min(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_answer_delays_the_next_question() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut pace = Pace::new(Some(2000), start);

        assert_eq!(pace.spend(10_000, at(0)), Duration::from_secs(10));
        assert_eq!(pace.spend(10_000, at(4)), Duration::from_secs(6));
        assert_eq!(pace.spend(15_000, at(100)), Duration::from_secs(3), "only two idle seconds count");
        assert_eq!(Pace::new(None, start).spend(u64::MAX, start), Duration::ZERO);
    }
}
