//! A core's event loop: one thread with tasks, timers, files and sockets, over io_uring or epoll.
//!
//! A *reactor* runs tasks that never leave their thread. Each round it runs the ready tasks, then enters the kernel,
//! and sleeps there if no task is ready. Other threads reach it only by waking a task, which signals it only if it
//! sleeps, or through a [`queue`] between two cores. Tasks belong to [`classes`], which share the core's time.
//!
//! [`ops`] describes each operation as a [`call`], and the [`driver`] passes that to the process's [`Backend`]. A
//! [`ring`] submits all new operations and reaps all completions in **one** system call. [`epoll`] gives the same
//! completions where io_uring is denied.
//!
//! An operation owns the memory that the kernel reads or writes until it completes. Dropping its future cancels the
//! operation, and [`slots`] keeps the memory until the completion arrives. Unsafe code serves only this purpose
//! ([`ops`], [`buffer`]) and the back ends' system calls.
//!
//! **Invariant:** a reactor waits only in [`driver::Driver::enter`]. Blocking calls go to [`unblock`]'s threads.

mod backend;
mod budget;
mod buffer;
mod call;
mod classes;
mod driver;
mod epoll;
mod executor;
mod file;
mod histogram;
mod join;
mod kernel;
mod load;
mod ops;
mod outgoing;
mod pool;
pub mod queue;
mod ring;
mod signal;
mod slots;
mod socket;
mod stalls;
mod timer;
mod wake;
mod workers;

pub use self::backend::{Backend, BackendChoice, choose_backend, is_ring_refusal};
pub use self::budget::{Budget, Permit};
pub use self::buffer::{ALIGNMENT_BYTES, AlignedBuffer};
pub use self::classes::Class;
pub use self::executor::{
    Label, Task, Thread, poll_before_sleep, run, run_in, spawn, spawn_in, spawn_thread, step_time, yield_if_due,
    yield_now,
};
pub use self::file::{File, SECTOR_MAX_BYTES, sector_bytes, try_lease};
pub use self::histogram::Histogram;
pub use self::join::{join_all, join_at_most, join_bounded};
pub use self::kernel::kernel_version;
pub use self::load::{Load, count_allocation, load, stalls};
pub use self::outgoing::Outgoing;
pub use self::ring::{RING_LOCKED_BYTES, try_rings};
pub use self::signal::Signal;
pub use self::socket::{Listener, Stream};
pub use self::stalls::Stalls;
pub use self::timer::{before, sleep, within};
pub use self::workers::unblock;
