//! Waking a task from another thread: the task goes into a queue, and a completion ends the reactor's sleep.
//!
//! A reactor with a ring posts that completion with its own next system call (MSG_RING). Any other thread writes to an
//! eventfd.

mod sleep_flag;

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};

use crossbeam_queue::SegQueue;
use rustix::event::{EventfdFlags, eventfd};

use self::sleep_flag::SleepFlag;
use crate::executor::Runnable;
use crate::ring::Ring;

/// The part of a reactor that other threads share.
pub(crate) struct Inbox {
    tasks: SegQueue<Runnable>,
    asleep: SleepFlag,
    eventfd: OwnedFd,
    /// The reactor's ring, if it has one and the kernel supports MSG_RING.
    ring: Option<OwnedFd>,
}

impl Inbox {
    pub(crate) fn new(ring: Option<OwnedFd>) -> io::Result<Self> {
        // Blocking, so that the ring's read waits for a signal.
        let eventfd = eventfd(0, EventfdFlags::CLOEXEC)?;
        Ok(Self { tasks: SegQueue::new(), asleep: SleepFlag::default(), eventfd, ring })
    }

    /// Queues a task from another thread. `sender` is the calling thread's ring, if it has one.
    pub(crate) fn push(self: &Arc<Self>, task: Runnable, sender: Option<&Ring>) {
        self.tasks.push(task);
        self.wake(sender);
    }

    /// Ends the reactor's sleep, after the caller has queued work that the reactor looks for before it sleeps.
    pub(crate) fn wake(self: &Arc<Self>, sender: Option<&Ring>) {
        if self.asleep.take() {
            match sender {
                Some(sender) if self.ring.is_some() => sender.send_wake_up(Arc::clone(self)),
                _ => self.signal_eventfd(),
            }
        }
    }

    pub(crate) fn signal_eventfd(&self) {
        // The write fails only if the counter is at its maximum, and then the eventfd is already readable.
        let _ = rustix::io::write(&self.eventfd, &1_u64.to_ne_bytes());
    }

    pub(crate) fn ring(&self) -> Option<BorrowedFd<'_>> {
        self.ring.as_ref().map(AsFd::as_fd)
    }

    pub(crate) fn pop(&self) -> Option<Runnable> {
        self.tasks.pop()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Marks the reactor as asleep. Returns false if a task is queued, so that it must not sleep.
    pub(crate) fn try_mark_asleep(&self) -> bool {
        self.asleep.raise();
        let may_sleep = self.tasks.is_empty();
        if !may_sleep {
            self.mark_awake();
        }
        may_sleep
    }

    pub(crate) fn mark_awake(&self) {
        self.asleep.lower();
    }

    /// Becomes readable when another thread wakes the reactor.
    pub(crate) fn eventfd(&self) -> BorrowedFd<'_> {
        self.eventfd.as_fd()
    }
}
