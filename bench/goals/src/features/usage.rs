//! The resource usage of a broker's threads and child processes.

use std::collections::HashMap;
use std::ffi::OsString;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

/// The CPU time of each running thread of these processes, to the nanosecond.
pub(super) fn thread_times(pids: &[u32]) -> Result<HashMap<OsString, Duration>> {
    let mut times = HashMap::new();
    for pid in pids {
        for thread in std::fs::read_dir(format!("/proc/{pid}/task")).context("a broker has ended")?.flatten() {
            let stat = std::fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            let time = stat.split(' ').next().and_then(|time_ns| time_ns.parse().ok()).map(Duration::from_nanos);
            times.extend(time.map(|time| (thread.file_name(), time)));
        }
    }
    ensure!(!times.is_empty(), "the kernel has no /proc/PID/schedstat");
    Ok(times)
}

/// The sum of a figure over a process and its running children, such as a broker's decoders.
pub(super) fn with_children(pid: u32, figure: fn(u32) -> Option<f64>) -> Option<f64> {
    let parent_line = format!("\nPPid:\t{pid}\n");
    let is_child = |other: &u32| {
        std::fs::read_to_string(format!("/proc/{other}/status")).is_ok_and(|status| status.contains(&parent_line))
    };
    let all = std::fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Some(figure(pid)? + all.filter(is_child).filter_map(figure).sum::<f64>())
}
