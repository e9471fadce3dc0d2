//! A drive's cost for a durable write and for its bytes, from the writes that it gets anyway. Only the quickest count,
//! because the others have waited in a queue. Sans-IO.

use std::time::Duration;

const SMALL_MAX_BYTES: usize = 8 << 10;
const LARGE_MIN_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, Default)]
pub(super) struct WriteCosts {
    small_time: Option<Duration>,
    large_bytes_per_s: Option<f64>,
}

impl WriteCosts {
    pub(super) fn after_write(mut self, bytes: usize, time: Duration) -> Self {
        if bytes <= SMALL_MAX_BYTES {
            self.small_time = Some(self.small_time.map_or(time, |least| least.min(time)));
        } else if bytes >= LARGE_MIN_BYTES {
            let rate = bytes as f64 / time.as_secs_f64();
            self.large_bytes_per_s = Some(self.large_bytes_per_s.map_or(rate, |most| most.max(rate)));
        }
        self
    }

    /// The bytes that cost as much as one more durable write.
    pub(super) fn break_even_bytes(self) -> Option<usize> {
        Some((self.small_time?.as_secs_f64() * self.large_bytes_per_s?).round() as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_that_have_waited_change_nothing() {
        let mut costs = WriteCosts::default();
        for (bytes, time_us, expected) in [
            (4096, 100, None),
            (500_000, 1000, Some(50_000)),
            (4096, 9000, Some(50_000)),
            (500_000, 9000, Some(50_000)),
            (500_000, 250, Some(200_000)),
        ] {
            costs = costs.after_write(bytes, Duration::from_micros(time_us));
            assert_eq!(costs.break_even_bytes(), expected);
        }
    }
}
