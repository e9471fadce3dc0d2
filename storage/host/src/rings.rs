//! Checks of io_uring. They create real rings, because no setting shows what a seccomp filter or a security module
//! denies, or whether this kernel counts a ring as locked memory.

use std::io::{self, ErrorKind};

use thalweg_reactor::RING_LOCKED_BYTES;

use crate::{Finding, Host, Limits};

const RAISE_LOCKED: &str = "raise it with `ulimit -l` or LimitMEMLOCK=, or lower thalweg.cores";
const ALLOW_CALLS: &str = "allow io_uring_setup, io_uring_enter and io_uring_register in the seccomp profile or security \
                           module; Docker and Podman deny them unless run with `--security-opt seccomp=unconfined`";
const NAME_GROUP: &str = "sysctl kernel.io_uring_group=$(id -g thalweg), and the same in /etc/sysctl.d";

/// Access to io_uring is a security policy, so it is never tuned.
pub(crate) fn io_uring(host: &Host) -> Finding {
    let disabled = host.read("proc/sys/kernel/io_uring_disabled");
    if disabled.as_deref() == Some("2") {
        return Finding::failed("this kernel forbids io_uring", "allow it with `sysctl kernel.io_uring_disabled=0`");
    }
    let is_restricted = disabled.as_deref() == Some("1");
    // A lack of memory is the subject of `locked_memory`.
    let refusal = (host.try_rings)(1).err().filter(|error| error.kind() != ErrorKind::OutOfMemory);
    match refusal {
        Some(error) if has_seccomp_filter(host) => Finding::failed(
            format!("io_uring is denied to this process, which has a seccomp filter: {error}"),
            ALLOW_CALLS,
        ),
        // The operator who runs the check need not be in the broker's group.
        Some(error) if is_restricted && error.kind() == ErrorKind::PermissionDenied => restricted(host),
        Some(error) => Finding::failed(format!("this process cannot use io_uring: {error}"), ALLOW_CALLS),
        None if is_restricted => restricted(host),
        None => Finding::ok("allowed"),
    }
}

fn has_seccomp_filter(host: &Host) -> bool {
    let status = host.read("proc/self/status").unwrap_or_default();
    status.lines().any(|line| line.strip_prefix("Seccomp:").is_some_and(|mode| mode.trim() == "2"))
}

fn restricted(host: &Host) -> Finding {
    match host.read("proc/sys/kernel/io_uring_group").filter(|group| group != "-1") {
        Some(group) => Finding::ok(format!("allowed for root and the group with id {group}")),
        None => Finding::warning("only root may use io_uring", NAME_GROUP),
    }
}

pub(crate) fn locked_memory(host: &Host) -> Finding {
    let Limits { locked_bytes, owner, .. } = host.limits;
    if locked_bytes == u64::MAX {
        return Finding::ok(format!("unlimited for {owner}"));
    }
    let is_low = locked_bytes < RING_LOCKED_BYTES * host.cores as u64;
    if is_low && (host.try_rings)(host.cores).is_err_and(|error| error.kind() == ErrorKind::OutOfMemory) {
        return Finding::failed(shortage(locked_bytes, host.cores), RAISE_LOCKED);
    }
    Finding::ok(format!("{} KiB for {owner}", locked_bytes / 1024))
}

fn shortage(locked_bytes: u64, cores: usize) -> String {
    let needed_kib = RING_LOCKED_BYTES * cores as u64 / 1024;
    format!("the limit on locked memory is {} KiB, and {cores} core(s) need {needed_kib}", locked_bytes / 1024)
}

/// The likely cause of a reactor's failure to start, and its remedy. `locked_bytes` is the process's limit.
pub fn explain_ring_error(error: &io::Error, locked_bytes: u64, cores: usize) -> String {
    match error.kind() {
        ErrorKind::OutOfMemory if locked_bytes == u64::MAX => {
            format!("{error}; free some memory, or lower thalweg.cores")
        }
        ErrorKind::OutOfMemory => format!(
            "{error}: {}, beside what this user's other processes have locked; {RAISE_LOCKED}",
            shortage(locked_bytes, cores)
        ),
        ErrorKind::PermissionDenied => {
            format!("{error}; with kernel.io_uring_disabled=1 this user must be in kernel.io_uring_group")
        }
        _ => format!("{error}; `thalweg host check` examines the host"),
    }
}
