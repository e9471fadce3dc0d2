//! A process's memory and CPU time, from `/proc`. They are unknown while the node has no descriptor left.

use std::fs::read_to_string;
use std::time::Duration;

use rustix::param::{clock_ticks_per_second, page_size};

/// Without the program's own pages, which the node shares.
pub(crate) fn resident_bytes(pid: u32) -> Option<usize> {
    let statm = read_to_string(format!("/proc/{pid}/statm")).ok()?;
    let mut pages = statm.split(' ').skip(1).map_while(|count| count.parse::<usize>().ok());
    let resident = pages.next()?;
    let of_files = pages.next()?;
    Some(resident.saturating_sub(of_files) * page_size())
}

pub(crate) fn cpu_time(pid: u32) -> Option<Duration> {
    /// The fields between the name and `utime` (proc_pid_stat(5)).
    const BEFORE_TIMES: usize = 11;

    let stat = read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, fields) = stat.rsplit_once(") ")?;
    let ticks: Option<u64> = fields.split(' ').skip(BEFORE_TIMES).take(2).map(|ticks| ticks.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(ticks? * 1000 / clock_ticks_per_second()))
}
