//! The operations that wait for their sockets.
//!
//! **Invariant:** a socket is armed only while an operation waits for it, and that operation keeps it open. Each event
//! disarms it (EPOLLONESHOT). So no event names a descriptor that was closed, reused or moved to another core, although
//! a registration outlives its descriptor if that has a duplicate.

use std::collections::VecDeque;
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::rc::Rc;
use std::task::Poll;

use rustc_hash::FxHashMap;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::Errno;

use super::attempt::Attempt;
use super::completion;
use crate::call::{Completion, OpKey, SocketCall};

pub(super) struct Sockets {
    instance: Rc<OwnedFd>,
    /// For each armed socket, oldest first. A connection may have a receive and a send.
    waiters: FxHashMap<RawFd, Vec<Attempt>>,
    socket_of_waiter: FxHashMap<OpKey, RawFd>,
    completions: VecDeque<Completion>,
}

impl Sockets {
    pub(super) fn new(instance: Rc<OwnedFd>) -> Self {
        Self {
            instance,
            waiters: FxHashMap::default(),
            socket_of_waiter: FxHashMap::default(),
            completions: VecDeque::new(),
        }
    }

    /// # Safety
    /// As for [`super::Epoll::start`].
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    pub(super) unsafe fn start(&mut self, key: OpKey, socket: RawFd, call: SocketCall) {
        // SAFETY: every attempt is dropped before its completion is taken.
        let mut attempt = unsafe { Attempt::new(key, socket, call) };
        if let Poll::Ready(outcome) = attempt.begin() {
            return self.complete(key, outcome);
        }

        self.socket_of_waiter.insert(key, socket);
        let mut waiters = self.waiters.remove(&socket).unwrap_or_default();
        waiters.push(attempt);
        self.arm(waiters);
    }

    /// Continues the operations of a socket that has reported these events.
    pub(super) fn resume(&mut self, socket: RawFd, events: EventFlags) {
        let mut waiters = self.waiters.remove(&socket).unwrap_or_default();
        debug_assert!(!waiters.is_empty(), "socket {socket} was armed without an operation");

        waiters.retain_mut(|attempt| match attempt.resume(events) {
            Poll::Pending => true,
            Poll::Ready(outcome) => {
                self.complete(attempt.key, outcome);
                false
            }
        });
        self.arm(waiters);
    }

    pub(super) fn cancel(&mut self, key: OpKey) {
        let Some(socket) = self.socket_of_waiter.get(&key) else { return };
        let mut waiters = self.waiters.remove(socket).unwrap_or_default();
        if let [last] = waiters.as_slice() {
            // It cannot fail: the socket is open and registered.
            let _ = epoll::delete(&self.instance, last.socket());
        }

        waiters.retain(|attempt| attempt.key != key);
        self.complete(key, Err(Errno::CANCELED));
        self.arm(waiters);
    }

    /// Removes the disarmed registration of a socket that leaves this core. An armed one goes with its last operation's
    /// cancellation.
    pub(super) fn release(&self, socket: &OwnedFd) {
        if !self.waiters.contains_key(&socket.as_raw_fd()) {
            // It fails for a socket that has never waited.
            let _ = epoll::delete(&self.instance, socket);
        }
    }

    pub(super) fn has_waiters(&self) -> bool {
        !self.waiters.is_empty()
    }

    pub(super) fn has_completions(&self) -> bool {
        !self.completions.is_empty()
    }

    pub(super) fn next_completion(&mut self) -> Option<Completion> {
        self.completions.pop_front()
    }

    /// Lets all operations of one socket wait. They fail if the kernel cannot watch another socket.
    fn arm(&mut self, waiters: Vec<Attempt>) {
        let Some(socket) = waiters.first().map(Attempt::socket) else { return };
        let token = EventData::new_u64(socket.as_raw_fd() as u64);
        let interest = waiters.iter().fold(EventFlags::ONESHOT, |all, attempt| all | attempt.interest());

        let armed = match epoll::modify(&self.instance, socket, token, interest) {
            Err(Errno::NOENT) => epoll::add(&self.instance, socket, token, interest),
            modified => modified,
        };
        match armed {
            Ok(()) => drop(self.waiters.insert(socket.as_raw_fd(), waiters)),
            Err(error) => waiters.iter().for_each(|attempt| self.complete(attempt.key, Err(error))),
        }
    }

    fn complete(&mut self, key: OpKey, outcome: Result<u32, Errno>) {
        self.socket_of_waiter.remove(&key);
        self.completions.push_back(completion(key, outcome));
    }
}
