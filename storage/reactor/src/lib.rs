//! A core's event loop: one thread, one io_uring, and everything on it.
//!
//! A *reactor* runs tasks that never leave their thread. Each round it runs what is ready, hands all new operations to
//! the kernel and takes all completions in **one** system call, which is also where it sleeps when nothing is ready. Other
//! threads reach it only by waking a task (an eventfd, and only while it sleeps) or through a [`queue`] between two cores.
//!
//! Memory that the kernel reads or writes is owned by the operation until its completion: dropping a future cancels the
//! operation and leaves its memory with the ring until the kernel has let go of it. That is what [`ops`] and [`buffer`]
//! guard; they and the sleeping in [`ring`] are the only unsafe code.
//!
//! **Invariant:** nothing here waits except in [`ring::Ring::enter`]; what blocks goes to [`unblock`]'s threads.

mod budget;
mod buffer;
mod executor;
mod file;
mod histogram;
mod join;
mod load;
mod ops;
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
pub use self::join::join_all;
pub use self::load::{Load, load};
pub use self::ring::{RING_LOCKED_BYTES, try_rings};
pub use self::signal::Signal;
pub use self::socket::{Listener, Stream};
pub use self::timer::{sleep, within};

/// Runs what may block on a thread of its own, and gives its result back to the caller's core.
pub async fn unblock<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // Boxed, so that the task is compiled once for each type of result.
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    blocking::unblock(work).await
}
