//! A core's event loop: one thread and one io_uring, with tasks, timers, files and sockets.
//!
//! A *reactor* runs tasks that never leave their thread. Each round it runs the ready tasks, then submits all new
//! operations and reaps all completions in **one** system call. It sleeps in that call if no task is ready. Other
//! threads reach it only by waking a task, which signals it only if it sleeps, or through a [`queue`] between two
//! cores.
//!
//! An operation owns the memory that the kernel reads or writes until it completes. Dropping its future cancels the
//! operation, and the ring keeps the memory until the completion arrives. Unsafe code serves only this purpose
//! ([`ops`], [`buffer`]) and the system calls in [`ring`].
//!
//! **Invariant:** a reactor waits only in [`ring::Ring::enter`]. Blocking calls go to [`unblock`]'s threads.

mod budget;
mod buffer;
mod executor;
mod file;
mod histogram;
mod join;
mod load;
mod ops;
mod outgoing;
pub mod queue;
mod ring;
mod signal;
mod socket;
mod timer;
mod wake;

pub use self::budget::{Budget, Permit};
pub use self::buffer::{ALIGNMENT_BYTES, AlignedBuffer};
pub use self::executor::{Task, Thread, poll_before_sleep, run, spawn, spawn_thread, yield_now};
pub use self::file::File;
pub use self::histogram::Histogram;
pub use self::join::{join_all, join_at_most, join_bounded};
pub use self::load::{Load, load};
pub use self::outgoing::Outgoing;
pub use self::ring::{RING_LOCKED_BYTES, try_rings};
pub use self::signal::Signal;
pub use self::socket::{Listener, Stream};
pub use self::timer::{sleep, within};

/// Runs blocking work on a worker thread, and returns its result to the caller's core.
pub async fn unblock<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // Boxed, so that the task is compiled once for each type of result.
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    blocking::unblock(work).await
}
