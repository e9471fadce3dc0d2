//! The choice between io_uring and epoll. It is made once, for all reactors of the process.

use std::io::{self, ErrorKind};
use std::sync::OnceLock;

use crate::ring::try_rings;

static CHOICE: OnceLock<BackendChoice> = OnceLock::new();

/// The kernel interface that carries out a reactor's operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Backend {
    IoUring,
    /// epoll for sockets, and threads for files.
    Epoll,
}

impl Backend {
    /// Its name in settings, logs and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::IoUring => "io_uring",
            Self::Epoll => "epoll",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        [Self::IoUring, Self::Epoll].into_iter().find(|backend| backend.name() == name)
    }

    /// The back end of this process, if it has chosen one.
    pub fn chosen() -> Option<Self> {
        CHOICE.get().map(|choice| choice.backend)
    }
}

/// The back end of this process, and the reason for it.
#[derive(Debug)]
pub struct BackendChoice {
    pub backend: Backend,
    /// The kernel's refusal of io_uring, if that decided for epoll.
    pub refusal: Option<io::Error>,
}

/// Chooses the back end. Without a demand that is io_uring, unless the kernel [refuses](is_ring_refusal) it. A process
/// that has not chosen does so with its first reactor.
///
/// # Errors
/// When io_uring is demanded and refused, a ring lacks memory or descriptors, or the other back end is already chosen.
pub fn choose_backend(demand: Option<Backend>) -> io::Result<&'static BackendChoice> {
    let choice = match CHOICE.get() {
        Some(choice) => choice,
        None => {
            let choice = decide(demand, || try_rings(1))?;
            CHOICE.get_or_init(|| choice)
        }
    };

    if demand.is_some_and(|demanded| demanded != choice.backend) {
        return Err(io::Error::other(format!("this process already uses {}", choice.backend.name())));
    }
    Ok(choice)
}

/// Whether this error of a new ring means that io_uring is forbidden (EPERM, EACCES), absent (ENOSYS, and EINVAL in
/// gVisor) or too old. A shortage does not count: it passes, and would leave a node on the slower back end by chance.
pub fn is_ring_refusal(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported | ErrorKind::InvalidInput)
}

fn decide(demand: Option<Backend>, try_ring: impl FnOnce() -> io::Result<()>) -> io::Result<BackendChoice> {
    // Some seccomp filters kill a process for the mere attempt.
    if demand == Some(Backend::Epoll) {
        return Ok(BackendChoice { backend: Backend::Epoll, refusal: None });
    }

    match try_ring() {
        Ok(()) => Ok(BackendChoice { backend: Backend::IoUring, refusal: None }),
        Err(error) if demand.is_none() && is_ring_refusal(&error) => {
            Ok(BackendChoice { backend: Backend::Epoll, refusal: Some(error) })
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_error(demand: Option<Backend>, code: i32) -> Option<Backend> {
        decide(demand, || Err(io::Error::from_raw_os_error(code))).ok().map(|choice| choice.backend)
    }

    #[test]
    fn only_a_refusal_without_a_demand_leads_to_epoll() {
        for code in [libc::EPERM, libc::EACCES, libc::ENOSYS, libc::EINVAL] {
            assert_eq!(after_error(None, code), Some(Backend::Epoll));
            assert_eq!(after_error(Some(Backend::IoUring), code), None);
        }
        for code in [libc::ENOMEM, libc::EMFILE, libc::ENFILE] {
            assert_eq!(after_error(None, code), None);
        }
    }

    #[test]
    fn a_demand_for_epoll_tries_no_ring() {
        assert!(decide(Some(Backend::Epoll), || panic!("a ring was tried")).is_ok());
    }
}
