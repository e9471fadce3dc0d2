//! The handshake between a reactor that goes to sleep and the threads that give it work.

// `tests/loom` compiles this file below a module that has its own atomics.
use super::{AtomicBool, Ordering, fence};

/// Set while the reactor sleeps or is about to.
#[derive(Default)]
pub(super) struct SleepFlag(AtomicBool);

impl SleepFlag {
    /// The reactor must look for work once more after this, before it sleeps.
    pub(super) fn raise(&self) {
        self.0.store(true, Ordering::Relaxed);
        fence(Ordering::SeqCst);
    }

    pub(super) fn lower(&self) {
        self.0.store(false, Ordering::Relaxed);
    }

    /// For a thread that has queued work. Returns whether it must wake the reactor.
    pub(super) fn take(&self) -> bool {
        // Pairs with the fence in `raise`: either this thread sees the flag, or the reactor sees the work.
        fence(Ordering::SeqCst);
        self.0.load(Ordering::Relaxed) && self.0.swap(false, Ordering::AcqRel)
    }
}
