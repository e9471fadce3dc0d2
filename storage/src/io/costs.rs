//! A drive's costs of the two paths of a batch, from the writes that it gets anyway: bytes in the write-ahead log, or a
//! direct append's sync. Only the quickest operations count, because the others have waited in a queue. Sans-IO.

use std::time::Duration;

/// A smaller write's time says little about its bytes.
const LARGE_MIN_BYTES: usize = 128 << 10;
/// The syncs of a round overlap and share their flushes, so each adds about this part of its own time.
const SYNC_SHARE: f64 = 0.5;

#[derive(Clone, Copy, Default)]
pub(super) struct WriteCosts {
    sync_time: Option<Duration>,
    log_bytes_per_s: Option<f64>,
}

impl WriteCosts {
    pub(super) fn after_durable_write(mut self, bytes: usize, time: Duration) -> Self {
        if bytes >= LARGE_MIN_BYTES {
            let rate = bytes as f64 / time.as_secs_f64();
            self.log_bytes_per_s = Some(self.log_bytes_per_s.map_or(rate, |most| most.max(rate)));
        }
        self
    }

    pub(super) fn after_sync(self, time: Duration) -> Self {
        Self { sync_time: Some(self.sync_time.map_or(time, |least| least.min(time))), ..self }
    }

    /// The bytes for which both paths cost the same.
    pub(super) fn break_even_bytes(self) -> Option<usize> {
        Some((SYNC_SHARE * self.sync_time?.as_secs_f64() * self.log_bytes_per_s?).round() as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_that_have_waited_change_nothing() {
        let micros = Duration::from_micros;
        let mut costs = WriteCosts::default();
        assert_eq!(costs.break_even_bytes(), None);
        for (write_us, sync_us, bytes) in
            [(1000, 200, 50_000), (9000, 9000, 50_000), (250, 200, 200_000), (250, 20, 20_000)]
        {
            costs = costs.after_durable_write(500_000, micros(write_us)).after_sync(micros(sync_us));
            assert_eq!(costs.break_even_bytes(), Some(bytes));
        }
    }
}
