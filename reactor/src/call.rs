//! An operation as data: the contract between the driver and both back ends.
//!
//! A back end reports exactly one [`Completion`] for each call, also for a cancelled one. The call's descriptor and
//! pointers stay valid until then.

use std::os::fd::RawFd;

/// Names an operation within its reactor. It is used again after the operation's completion.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct OpKey(pub(crate) usize);

/// The device number of a file system.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct DriveId(pub(crate) u64);

#[derive(Clone, Copy)]
pub(crate) struct Completion {
    pub(crate) key: OpKey,
    /// A count, a descriptor or a set of events; or a negated error number.
    pub(crate) result: i32,
}

#[derive(Clone, Copy)]
pub(crate) enum Call {
    File(RawFd, DriveId, FileCall),
    Socket(RawFd, SocketCall),
}

#[derive(Clone, Copy)]
pub(crate) enum FileCall {
    Write { from: *const u8, len: u32, position: u64, is_urgent: bool },
    Read { into: *mut u8, len: u32, position: u64 },
    Fdatasync,
}

#[expect(unsafe_code, reason = "a thread takes the kernel's place")]
// SAFETY: the memory belongs to the operation, and its reactor does not touch it before the completion.
unsafe impl Send for FileCall {}

#[derive(Clone, Copy)]
pub(crate) enum SocketCall {
    Receive { into: *mut u8, len: u32, patience: Patience },
    Send { from: *const u8, len: u32, patience: Patience },
    SendMessage { header: *const libc::msghdr, patience: Patience },
    Poll { events: u32 },
    Connect { address: *const libc::sockaddr, len: libc::socklen_t },
    Accept,
}

/// The condition that ends a transfer on a socket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Patience {
    /// Fails with EAGAIN if no byte can be transferred.
    None,
    FirstByte,
    /// A receive is short only at the end of the stream. A send may still be short.
    AllBytes,
}
