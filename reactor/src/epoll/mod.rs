//! The back end for hosts that deny io_uring: epoll for sockets, and threads for files (ADR 0052).
//!
//! It behaves as a ring does. An operation proceeds whether or not its future is polled, and its result arrives with a
//! later turn. So a task whose socket is always ready still yields.
//!
//! It holds three descriptors, as many as a ring: the epoll instance, the alarm and the inbox's eventfd.

mod alarm;
mod attempt;
mod files;
mod sockets;

use std::io;
use std::os::fd::{AsFd as _, OwnedFd, RawFd};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rustix::buffer::spare_capacity;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::io::Errno;

use self::alarm::Alarm;
use self::files::Files;
use self::sockets::Sockets;
use crate::call::{Call, Completion, OpKey};
use crate::driver::Wait;
use crate::wake::Inbox;

/// The most events of one turn. The kernel reports the others first in the next one.
const EVENTS_MAX: usize = 256;
/// The pause between attempts to start a thread, while the process may have no more.
const NO_THREAD_PAUSE: Duration = Duration::from_millis(20);

/// The tokens of events that belong to no socket. A socket's token is its descriptor.
const TOKEN_EVENTFD: u64 = u64::MAX;
const TOKEN_ALARM: u64 = u64::MAX - 1;

pub(crate) struct Epoll {
    instance: Rc<OwnedFd>,
    alarm: Alarm,
    sockets: Sockets,
    files: Files,
    /// Empty between turns, and kept to reuse its allocation.
    events: Vec<Event>,
}

impl Epoll {
    pub(crate) fn new(inbox: &Arc<Inbox>) -> io::Result<Self> {
        let instance = Rc::new(epoll::create(CreateFlags::CLOEXEC)?);
        let alarm = Alarm::new()?;

        // Each signal and each expiry is an edge, so neither descriptor is ever read.
        for (source, token) in [(inbox.eventfd(), TOKEN_EVENTFD), (alarm.as_fd(), TOKEN_ALARM)] {
            epoll::add(&instance, source, EventData::new_u64(token), EventFlags::IN | EventFlags::ET)?;
        }

        Ok(Self {
            sockets: Sockets::new(Rc::clone(&instance)),
            files: Files::new(Arc::clone(inbox)),
            events: Vec::with_capacity(EVENTS_MAX),
            instance,
            alarm,
        })
    }

    /// # Safety
    /// The call's descriptor and pointers must stay valid until [`Self::next_completion`] has returned its key.
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    pub(crate) unsafe fn start(&mut self, key: OpKey, call: Call) {
        // SAFETY: the caller's guarantee is passed on.
        unsafe {
            match call {
                Call::File(file, drive, call) => self.files.start(key, file, drive, call),
                Call::Socket(socket, call) => self.sockets.start(key, socket, call),
            }
        }
    }

    /// Completes an operation with ECANCELED, unless it has ended or a thread has begun it.
    pub(crate) fn cancel(&mut self, key: OpKey) {
        self.sockets.cancel(key);
        self.files.cancel(key);
    }

    pub(crate) fn release(&self, socket: &OwnedFd) {
        self.sockets.release(socket);
    }

    /// Sleeps as `wait` allows, and continues the operations whose sockets are ready.
    ///
    /// # Errors
    /// When the epoll instance or the alarm has failed.
    pub(crate) fn enter(&mut self, wait: Wait) -> io::Result<()> {
        if !self.files.start_missing_threads() {
            self.alarm.ring_within(NO_THREAD_PAUSE)?;
        }

        // The inbox is marked as asleep by now, so a thread that finishes after this look signals the eventfd.
        let sleeps = match wait {
            Wait::No | Wait::For(Some(Duration::ZERO)) => false,
            Wait::For(_) if self.has_completions() => false,
            Wait::For(None) => true,
            Wait::For(Some(limit)) => {
                self.alarm.ring_within(limit)?;
                true
            }
        };
        if !sleeps && !self.sockets.has_waiters() {
            return Ok(());
        }

        let timeout = if sleeps { None } else { Some(&Timespec { tv_sec: 0, tv_nsec: 0 }) };
        match epoll::wait(&self.instance, spare_capacity(&mut self.events), timeout) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }

        for Event { flags, data, .. } in self.events.drain(..) {
            match data.u64() {
                TOKEN_EVENTFD => {}
                TOKEN_ALARM => self.alarm.note_rung(),
                socket => self.sockets.resume(socket as RawFd, flags),
            }
        }
        Ok(())
    }

    pub(crate) fn has_completions(&self) -> bool {
        self.files.has_completions() || self.sockets.has_completions()
    }

    pub(crate) fn next_completion(&mut self) -> Option<Completion> {
        self.files.next_completion().or_else(|| self.sockets.next_completion())
    }
}

/// Makes a system call, again if a signal interrupts it.
fn system_call(mut call: impl FnMut() -> isize) -> Result<u32, Errno> {
    rustix::io::retry_on_intr(|| {
        u32::try_from(call()).map_err(|_| Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO))
    })
}

fn completion(key: OpKey, outcome: Result<u32, Errno>) -> Completion {
    Completion { key, result: outcome.map_or_else(|error| -error.raw_os_error(), u32::cast_signed) }
}
