//! The table of checks.

use crate::{Finding, Host, drives, interrupts, kernel, limits, rings, wal_drive};

/// One property of a host.
#[derive(Debug)]
pub struct Check {
    pub name: &'static str,
    /// The reason why it matters.
    pub why: &'static str,
    /// Whether its findings can carry changes.
    pub is_tunable: bool,
    /// Whether it looks for other processes, which the broker's sandbox hides.
    pub needs_processes: bool,
    run: fn(&Host) -> Vec<Finding>,
}

impl Check {
    pub fn findings(&self, host: &Host) -> Vec<Finding> {
        (self.run)(host)
    }
}

const fn check(name: &'static str, why: &'static str, run: fn(&Host) -> Vec<Finding>) -> Check {
    Check { name, why, is_tunable: false, needs_processes: false, run }
}

const fn tunable(name: &'static str, why: &'static str, run: fn(&Host) -> Vec<Finding>) -> Check {
    Check { is_tunable: true, ..check(name, why, run) }
}

/// All checks, in the order of the report.
pub static CHECKS: [Check; 16] = [
    check("kernel", "The faster back end needs the io_uring of Linux 5.11.", |host| vec![kernel::version(host)]),
    check("io-uring", "io_uring takes fewer system calls and threads than epoll.", |host| vec![rings::io_uring(host)]),
    check("open-files", "Connections may use half of the limit, and segments a sixth.", |host| {
        vec![limits::open_files(host)]
    }),
    check("locked-memory", "Some kernels count each core's ring as locked memory.", |host| {
        vec![rings::locked_memory(host)]
    }),
    Check {
        needs_processes: true,
        ..check("clock-sync", "Timestamps, retention, certificates and tokens depend on the time.", |host| {
            vec![kernel::clock_sync(host)]
        })
    },
    check("clock-source", "The broker reads the clock several times per request.", |host| {
        vec![kernel::clock_source(host)]
    }),
    tunable("cpu-governor", "A CPU that has slowed down delays the first requests of a burst.", |host| {
        vec![kernel::cpu_governor(host)]
    }),
    tunable("huge-pages", "A core stalls while the kernel compacts memory for a huge page.", |host| {
        vec![kernel::huge_pages(host)]
    }),
    tunable("swap", "A core stalls, with all its partitions, while a page returns from swap.", |host| {
        vec![kernel::swap(host)]
    }),
    Check {
        needs_processes: true,
        ..tunable("interrupts", "One CPU that takes all network interrupts delays its core.", interrupts::network)
    },
    check("mount", "Direct I/O needs ext4 or XFS, durability needs barriers, and discard stalls writes.", |host| {
        drives::each(host, drives::mount)
    }),
    check("sector-size", "The broker reads and writes whole sectors, of up to 64 KiB.", |host| {
        drives::each(host, drives::sector_size)
    }),
    tunable("io-scheduler", "A scheduler queues and reorders writes that flash takes at once.", |host| {
        drives::each(host, drives::scheduler)
    }),
    check("write-cache", "An acknowledged record must survive a power cut.", |host| {
        drives::each(host, drives::write_cache)
    }),
    check("wal-space", "Producers wait for checkpoints if the write-ahead logs cannot grow.", wal_drive::space),
    check("encryption", "Anyone who gets hold of an unencrypted drive can read its records.", |host| {
        drives::each(host, drives::encryption)
    }),
];
