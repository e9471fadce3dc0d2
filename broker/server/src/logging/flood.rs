//! Limits the line rate of each call site with a token bucket.

use std::time::Instant;

use rustc_hash::FxHashMap;
use tracing::{Level, Metadata};

/// A quiet call site may write the lines of this many seconds at once.
const BURST_SECONDS: f64 = 30.0;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Site {
    pub(super) level: Level,
    pub(super) logger: &'static str,
    pub(super) file: &'static str,
    pub(super) line: u32,
}

impl Site {
    pub(super) fn of(metadata: &Metadata<'static>) -> Self {
        let (file, line) = (metadata.file().unwrap_or_default(), metadata.line().unwrap_or_default());
        Self { level: *metadata.level(), logger: metadata.target(), file, line }
    }
}

pub(super) struct FloodLimit {
    /// 0 means no limit.
    lines_per_second: usize,
    buckets: FxHashMap<Site, Bucket>,
}

struct Bucket {
    tokens: f64,
    filled_at: Instant,
    suppressed: u64,
}

impl FloodLimit {
    pub(super) fn new(lines_per_second: usize) -> Self {
        Self { lines_per_second, buckets: FxHashMap::default() }
    }

    pub(super) fn admit(&mut self, site: Site, now: Instant) -> bool {
        if self.lines_per_second == 0 {
            return true;
        }
        let rate = self.lines_per_second as f64;
        let burst = rate * BURST_SECONDS;
        let bucket = self.buckets.entry(site).or_insert(Bucket { tokens: burst, filled_at: now, suppressed: 0 });
        bucket.tokens = burst.min(bucket.tokens + rate * now.duration_since(bucket.filled_at).as_secs_f64());
        bucket.filled_at = now;
        if bucket.tokens < 1.0 {
            bucket.suppressed += 1;
            return false;
        }
        bucket.tokens -= 1.0;
        true
    }

    /// The lines that each site lost since the last call.
    pub(super) fn take_suppressed(&mut self) -> Vec<(Site, u64)> {
        let counts = self.buckets.iter_mut().map(|(site, bucket)| (*site, std::mem::take(&mut bucket.suppressed)));
        counts.filter(|(_, count)| *count > 0).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_site_has_its_own_burst_and_rate() {
        let site = |line| Site { level: Level::WARN, logger: "a", file: "a.rs", line };
        let (mut limit, start) = (FloodLimit::new(2), Instant::now());
        let admitted = [(1, 0), (1, 5), (2, 5), (1, 1000)].map(|(line, second)| {
            (0..100).filter(|_| limit.admit(site(line), start + Duration::from_secs(second))).count()
        });
        assert_eq!(admitted, [60, 10, 60, 60]);
        assert!(limit.take_suppressed().contains(&(site(1), 170)));
        assert_eq!(limit.take_suppressed(), []);
    }
}
