//! Checks of io_uring. They create real rings, because no setting shows what a seccomp filter or a security module
//! denies, or whether this kernel counts a ring as locked memory.

use std::io::{self, ErrorKind};

use thalweg_reactor::{Backend, RING_LOCKED_BYTES, is_ring_refusal};

use crate::credentials::Credentials;
use crate::{Finding, Host, Limits};

const RAISE_LOCKED: &str = "raise it with `ulimit -l` or LimitMEMLOCK=, or lower thalweg.cores";
const ALLOW_CALLS: &str = "allow io_uring_setup, io_uring_enter and io_uring_register in the seccomp profile or security \
                           module; run Docker or Podman with `--security-opt seccomp=FILE` and the Helm chart's \
                           profile, packaging/helm/thalweg/files/seccomp.json";
const CHANGE_KERNEL: &str = "use Linux 5.11 or newer with CONFIG_IO_URING, outside a sandbox such as gVisor";
const NAME_GROUP: &str = "add the broker's user to the group in kernel.io_uring_group, or run \
                          `sysctl kernel.io_uring_group=$(id -g thalweg)` and put the same in /etc/sysctl.d";

/// The reason why a process gets no io_uring.
#[derive(Debug)]
pub struct RingObstacle {
    pub cause: String,
    pub remedy: &'static str,
}

impl RingObstacle {
    /// Explains the kernel's refusal of a ring.
    pub fn of(host: &Host, refusal: &io::Error) -> Self {
        let cannot_use = format!("this process cannot use io_uring: {refusal}");
        match Policy::of(host) {
            Policy::Forbidden => Self::forbidden(),
            _ if has_seccomp_filter(host) => Self {
                cause: format!("io_uring is denied to this process, which has a seccomp filter: {refusal}"),
                remedy: ALLOW_CALLS,
            },
            _ if refusal.kind() != ErrorKind::PermissionDenied => Self { cause: cannot_use, remedy: CHANGE_KERNEL },
            Policy::OneGroup => Self { cause: cannot_use, remedy: NAME_GROUP },
            Policy::Allowed => Self { cause: cannot_use, remedy: ALLOW_CALLS },
        }
    }

    fn forbidden() -> Self {
        Self {
            cause: "this kernel forbids io_uring".to_owned(),
            remedy: "allow it with `sysctl kernel.io_uring_disabled=0`",
        }
    }

    /// Its consequence under the host's `thalweg.io.backend`.
    pub(crate) fn judge(self, host: &Host) -> Finding {
        let Self { cause, remedy } = self;
        match host.demanded_backend {
            None => Finding::warning(format!("{cause}; the broker uses epoll"), remedy),
            Some(Backend::IoUring) => Finding::failed(cause, format!("{remedy}; or set thalweg.io.backend=auto")),
            Some(Backend::Epoll) => Finding::ok(format!("{cause}; the broker uses epoll")),
        }
    }
}

/// `kernel.io_uring_disabled`
#[derive(Clone, Copy, PartialEq, Eq)]
enum Policy {
    Allowed,
    OneGroup,
    Forbidden,
}

impl Policy {
    fn of(host: &Host) -> Self {
        match host.read("proc/sys/kernel/io_uring_disabled").as_deref() {
            Some("1") => Self::OneGroup,
            Some("2") => Self::Forbidden,
            _ => Self::Allowed,
        }
    }
}

/// Access to io_uring is a security policy, so it is never tuned.
pub(crate) fn io_uring(host: &Host) -> Finding {
    if host.demanded_backend == Some(Backend::Epoll) {
        return Finding::ok("not tried; the broker uses epoll, as thalweg.io.backend demands");
    }
    let policy = Policy::of(host);
    if policy == Policy::Forbidden {
        return RingObstacle::forbidden().judge(host);
    }

    // A lack of memory is the subject of `locked_memory`.
    let failure = (host.try_rings)(1).err().filter(|error| error.kind() != ErrorKind::OutOfMemory);
    // The operator who runs the check need not be in the broker's group.
    let may_lack_group = policy == Policy::OneGroup && !has_seccomp_filter(host);
    match failure {
        Some(error) if may_lack_group && error.kind() == ErrorKind::PermissionDenied => restricted(host, false),
        Some(error) if is_ring_refusal(&error) => RingObstacle::of(host, &error).judge(host),
        Some(error) => Finding::failed(
            format!("cannot create an io_uring: {error}"),
            "remove the cause, or set thalweg.io.backend=epoll",
        ),
        None if policy == Policy::OneGroup => restricted(host, true),
        None => {
            Finding::ok("allowed for this process; the broker uses io_uring unless its container or unit denies it")
        }
    }
}

fn has_seccomp_filter(host: &Host) -> bool {
    let status = host.read("proc/self/status").unwrap_or_default();
    status.lines().any(|line| line.strip_prefix("Seccomp:").is_some_and(|mode| mode.trim() == "2"))
}

/// Judges `kernel.io_uring_disabled=1`. `has_ring` is the kernel's own verdict on this process.
fn restricted(host: &Host, has_ring: bool) -> Finding {
    // -1 names no group.
    let group = host.read("proc/sys/kernel/io_uring_group").and_then(|id| id.parse::<u32>().ok());
    let broker = if host.is_seen_from_outside { Credentials::of_broker(host) } else { None };
    let is_allowed = broker.as_ref().map_or(has_ring, |broker| broker.may_use_rings(group));
    let Some(Credentials { owner, groups, .. }) = broker.or_else(|| Credentials::own(host)) else {
        return restricted_for_unknown_user(group);
    };
    if is_allowed {
        return Finding::ok(format!(
            "allowed for {owner}; the broker uses io_uring unless its container or unit denies it"
        ));
    }

    let cause = match group {
        Some(group) => {
            format!("io_uring needs CAP_SYS_ADMIN or the group {group}, and {owner} has only the groups {groups:?}")
        }
        None => format!("io_uring needs CAP_SYS_ADMIN, which {owner} lacks"),
    };
    RingObstacle { cause, remedy: NAME_GROUP }.judge(host)
}

fn restricted_for_unknown_user(group: Option<u32>) -> Finding {
    match group {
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
    let may_use_rings = host.demanded_backend != Some(Backend::Epoll);
    if is_low
        && may_use_rings
        && (host.try_rings)(host.cores).is_err_and(|error| error.kind() == ErrorKind::OutOfMemory)
    {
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
