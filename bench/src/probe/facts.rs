//! The load that other processes put on the host.

use std::fs;
use std::time::Instant;

use crate::host::{seconds, used_ticks};

/// Measures the CPU time of other processes and of other guests on the same host.
pub(super) struct Others {
    at: Instant,
    ticks: u64,
}

impl Others {
    pub(super) fn watch() -> Self {
        Self { at: Instant::now(), ticks: ticks_of_others() }
    }

    /// Their share of all CPUs since this value was created, in per cent.
    #[expect(clippy::cast_precision_loss, reason = "a number of cores")]
    pub(super) fn percent(&self) -> f64 {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let busy_s = seconds(ticks_of_others().saturating_sub(self.ticks));
        (busy_s / self.at.elapsed().as_secs_f64() / cores as f64 * 1000.0).round() / 10.0
    }
}

fn ticks_of_others() -> u64 {
    let all = fs::read_to_string("/proc/stat").unwrap_or_default();
    let own = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    busy_ticks(&all).saturating_sub(used_ticks(&own).unwrap_or(0))
}

/// User, nice, system and steal time. Idle time, I/O wait and interrupts are excluded.
fn busy_ticks(stat: &str) -> u64 {
    let fields: Vec<u64> =
        stat.lines().next().unwrap_or_default().split_whitespace().skip(1).flat_map(str::parse).collect();
    [0, 1, 2, 7].iter().filter_map(|field| fields.get(*field)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_cpu_time_excludes_this_process() {
        assert_eq!(busy_ticks("cpu  100 20 30 4000 500 6 7 8 0 0\ncpu0 1 1 1"), 158);
        assert_eq!(busy_ticks(""), 0);
    }
}
