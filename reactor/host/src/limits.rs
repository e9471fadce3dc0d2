//! Checks of a process's resource limits.

use std::path::Path;

use crate::{Finding, Host, processes, read};

const FILES_MIN: u64 = 1024;
/// Enough for 32 768 connections.
const FILES_AMPLE: u64 = 65_536;

/// Hard limits, to which the broker raises its soft ones. `u64::MAX` is unlimited.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub open_files: u64,
    pub locked_bytes: u64,
    /// The process that has them, for messages.
    pub owner: &'static str,
}

impl Limits {
    /// Those of a running `thalwegd`, because a service's limits differ from a shell's. Otherwise this process's.
    pub fn of_broker_or_own() -> Self {
        let mut brokers = processes(Path::new("/")).filter(|(_, name)| name == "thalwegd");
        let of_broker = brokers.find_map(|(dir, _)| Self::read(&dir, "the running broker"));
        let unlimited = Self { open_files: u64::MAX, locked_bytes: u64::MAX, owner: "an unknown process" };
        of_broker.or_else(|| Self::read(Path::new("/proc/self"), "this shell")).unwrap_or(unlimited)
    }

    fn read(process: &Path, owner: &'static str) -> Option<Self> {
        let text = read(&process.join("limits"))?;
        let hard = |name: &str| {
            let limit = text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().nth(1)?;
            Some(limit.parse().unwrap_or(u64::MAX))
        };
        Some(Self { open_files: hard("Max open files")?, locked_bytes: hard("Max locked memory")?, owner })
    }
}

pub(crate) fn open_files(host: &Host) -> Finding {
    const HOW: &str = "raise it with `ulimit -n` or LimitNOFILE=";
    let Limits { open_files, owner, .. } = host.limits;
    match open_files {
        ..FILES_MIN => Finding::failed(
            format!("the limit on open files is {open_files}, and at least {FILES_MIN} are needed"),
            HOW,
        ),
        FILES_MIN..FILES_AMPLE => Finding::warning(
            format!("{open_files} for {owner}, which allows up to {} connections", open_files / 2),
            HOW,
        ),
        _ => Finding::ok(format!("{open_files} for {owner}")),
    }
}
