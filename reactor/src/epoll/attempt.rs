//! One operation on a socket, as a series of system calls that never block.
//!
//! Connections stay in blocking mode, as with io_uring. Each transfer passes MSG_DONTWAIT instead.
#![expect(unsafe_code, reason = "the kernel is given pointers")]

use std::os::fd::{BorrowedFd, RawFd};
use std::ptr::null_mut;
use std::task::Poll;

use rustix::event::epoll::EventFlags;
use rustix::io::{Errno, ioctl_fionbio};

use super::system_call;
use crate::call::{OpKey, Patience, SocketCall};

const SEND_FLAGS: i32 = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;

type Outcome = Result<u32, Errno>;

pub(super) struct Attempt {
    pub(super) key: OpKey,
    socket: RawFd,
    call: SocketCall,
    /// At most the call's length.
    transferred_bytes: u32,
}

impl Attempt {
    /// # Safety
    /// The descriptor and the call's pointers must outlive the attempt.
    pub(super) unsafe fn new(key: OpKey, socket: RawFd, call: SocketCall) -> Self {
        Self { key, socket, call, transferred_bytes: 0 }
    }

    pub(super) fn socket(&self) -> BorrowedFd<'_> {
        // SAFETY: see `new`.
        unsafe { BorrowedFd::borrow_raw(self.socket) }
    }

    /// The events that let it continue.
    pub(super) fn interest(&self) -> EventFlags {
        let wanted = match self.call {
            SocketCall::Receive { .. } | SocketCall::Accept => EventFlags::IN,
            SocketCall::Send { .. } | SocketCall::SendMessage { .. } | SocketCall::Connect { .. } => EventFlags::OUT,
            // poll and epoll use the same bits.
            SocketCall::Poll { events } => EventFlags::from_bits_retain(events),
        };
        wanted | EventFlags::ERR | EventFlags::HUP
    }

    /// The first step, before any event.
    pub(super) fn begin(&mut self) -> Poll<Outcome> {
        match self.call {
            // These usually wait, so a first try would be wasted. A ready socket is reported within the same turn.
            SocketCall::Receive { patience: Patience::FirstByte, .. }
            | SocketCall::Poll { .. }
            | SocketCall::Accept => Poll::Pending,
            SocketCall::Connect { address, len } => {
                ioctl_fionbio(self.socket(), true)?;
                // SAFETY: see `new`.
                let outcome = system_call(|| unsafe { libc::connect(self.socket, address, len) } as isize);
                ioctl_fionbio(self.socket(), false)?;
                if outcome == Err(Errno::INPROGRESS) { Poll::Pending } else { Poll::Ready(outcome) }
            }
            SocketCall::Receive { .. } | SocketCall::Send { .. } | SocketCall::SendMessage { .. } => {
                self.resume(self.interest())
            }
        }
    }

    /// The next step, after the socket has reported these events.
    pub(super) fn resume(&mut self, events: EventFlags) -> Poll<Outcome> {
        let events = events & self.interest();
        if events.is_empty() {
            return Poll::Pending;
        }

        let socket = self.socket;
        let skip = self.transferred_bytes as usize;
        match self.call {
            SocketCall::Receive { into, len, patience } => {
                let rest = len as usize - skip;
                // SAFETY: see `new`. The range is the end of the call's memory.
                let receive = || unsafe { libc::recv(socket, into.add(skip).cast(), rest, libc::MSG_DONTWAIT) };
                self.advance(system_call(receive), len, patience)
            }
            SocketCall::Send { from, len, patience } => {
                let rest = len as usize - skip;
                // SAFETY: see `new`. The range is the end of the call's memory.
                let send = || unsafe { libc::send(socket, from.add(skip).cast(), rest, SEND_FLAGS) };
                self.advance(system_call(send), len, patience)
            }
            SocketCall::SendMessage { header, patience } => {
                // SAFETY: see `new`.
                match system_call(|| unsafe { libc::sendmsg(socket, header, SEND_FLAGS) }) {
                    Err(Errno::AGAIN) if patience != Patience::None => Poll::Pending,
                    outcome => Poll::Ready(outcome),
                }
            }
            SocketCall::Accept => {
                // SAFETY: it has no pointers.
                let accept = || unsafe { libc::accept4(socket, null_mut(), null_mut(), libc::SOCK_CLOEXEC) } as isize;
                match system_call(accept) {
                    Err(Errno::AGAIN) => Poll::Pending,
                    outcome => Poll::Ready(outcome),
                }
            }
            SocketCall::Poll { .. } => Poll::Ready(Ok(events.bits())),
            SocketCall::Connect { .. } => Poll::Ready(self.outcome_of_connect()),
        }
    }

    /// Counts one part of a transfer of `len` bytes. As with MSG_WAITALL, an error after some bytes gives their count.
    fn advance(&mut self, part: Outcome, len: u32, patience: Patience) -> Poll<Outcome> {
        match part {
            Err(Errno::AGAIN) if patience != Patience::None => return Poll::Pending,
            Err(error) if self.transferred_bytes == 0 => return Poll::Ready(Err(error)),
            Err(_) | Ok(0) => return Poll::Ready(Ok(self.transferred_bytes)),
            Ok(bytes) => self.transferred_bytes += bytes,
        }
        assert!(self.transferred_bytes <= len, "the kernel transferred more than {len} bytes");

        if patience == Patience::AllBytes && self.transferred_bytes < len {
            return Poll::Pending;
        }
        Poll::Ready(Ok(self.transferred_bytes))
    }

    fn outcome_of_connect(&self) -> Outcome {
        let mut code: libc::c_int = 0;
        let mut len = size_of_val(&code) as libc::socklen_t;
        // SAFETY: the code has this length, and both outlive the call.
        system_call(|| unsafe {
            libc::getsockopt(self.socket, libc::SOL_SOCKET, libc::SO_ERROR, (&raw mut code).cast(), &raw mut len) as _
        })?;
        if code == 0 { Ok(0) } else { Err(Errno::from_raw_os_error(code)) }
    }
}
