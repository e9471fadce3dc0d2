//! The operations of a reactor. Each owns the memory that it points to.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::buffer::AlignedBuffer;
use crate::call::{Call, DriveId, FileCall, Patience, SocketCall};
use crate::driver::{Driver, Op};
use crate::slots::ResultKind;

/// A descriptor that stays open while an operation uses it.
pub(crate) type SharedFd = Rc<OwnedFd>;
/// The same for a file. Worker threads share it, because a duplicate could fail for lack of descriptors.
pub(crate) type FileFd = Arc<OpenFile>;

pub(crate) struct OpenFile {
    pub(crate) fd: OwnedFd,
    pub(crate) drive: DriveId,
}

/// The largest count of pieces in one message: the kernel's UIO_MAXIOV.
pub(crate) const PIECES_MAX: usize = 1024;

/// The limit on one transfer, because the kernel's counts have 32 bits. Longer transfers take several operations.
const TRANSFER_MAX_BYTES: usize = 1 << 30;

fn on_file(file: &OpenFile, call: FileCall) -> Call {
    Call::File(file.fd.as_raw_fd(), file.drive, call)
}

fn on_socket(socket: &OwnedFd, call: SocketCall) -> Call {
    Call::Socket(socket.as_raw_fd(), call)
}

#[expect(unsafe_code, reason = "the kernel is given pointers into what the operation owns")]
impl Driver {
    /// Writes the buffer from `skip` on to `position + skip`.
    pub(crate) fn write(
        self: &Rc<Self>,
        file: &FileFd,
        position: u64,
        buffer: AlignedBuffer,
        skip: usize,
        is_urgent: bool,
    ) -> Op<(FileFd, AlignedBuffer)> {
        let rest = buffer.as_slice().get(skip..).unwrap_or_default();
        let len = rest.len().min(TRANSFER_MAX_BYTES) as u32;
        let call =
            on_file(file, FileCall::Write { from: rest.as_ptr(), len, position: position + skip as u64, is_urgent });
        // SAFETY: the memory is the buffer's own allocation, which does not move with it.
        unsafe { self.submit(call, (Arc::clone(file), buffer), ResultKind::Count) }
    }

    /// Reads up to `len` bytes at `position`, or as many as the buffer has room for.
    pub(crate) fn read(
        self: &Rc<Self>,
        file: &FileFd,
        position: u64,
        mut buffer: AlignedBuffer,
        len: usize,
    ) -> Op<(FileFd, AlignedBuffer)> {
        let len = buffer.capacity().min(len).min(TRANSFER_MAX_BYTES) as u32;
        let call = on_file(file, FileCall::Read { into: buffer.as_mut_ptr(), len, position });
        // SAFETY: the memory is the buffer's own allocation, which does not move with it.
        unsafe { self.submit(call, (Arc::clone(file), buffer), ResultKind::Count) }
    }

    pub(crate) fn fdatasync(self: &Rc<Self>, file: &FileFd) -> Op<FileFd> {
        let call = on_file(file, FileCall::Fdatasync);
        // SAFETY: it has no pointers.
        unsafe { self.submit(call, Arc::clone(file), ResultKind::Count) }
    }

    /// Appends up to `room` received bytes to the buffer, in its spare capacity.
    pub(crate) fn receive(
        self: &Rc<Self>,
        socket: &SharedFd,
        mut buffer: BytesMut,
        room: usize,
        patience: Patience,
    ) -> Op<(SharedFd, BytesMut)> {
        let spare = buffer.spare_capacity_mut();
        let len = spare.len().min(room).min(TRANSFER_MAX_BYTES) as u32;
        let call = on_socket(socket, SocketCall::Receive { into: spare.as_mut_ptr().cast(), len, patience });
        // SAFETY: the spare capacity is on the heap, belongs to this handle alone, and does not move with it.
        unsafe { self.submit(call, (Rc::clone(socket), buffer), ResultKind::Count) }
    }

    pub(crate) fn send(self: &Rc<Self>, socket: &SharedFd, bytes: Bytes, patience: Patience) -> Op<(SharedFd, Bytes)> {
        let len = bytes.len().min(TRANSFER_MAX_BYTES) as u32;
        let call = on_socket(socket, SocketCall::Send { from: bytes.as_ptr(), len, patience });
        // SAFETY: the bytes are shared, immutable and do not move with their handle.
        unsafe { self.submit(call, (Rc::clone(socket), bytes), ResultKind::Count) }
    }

    pub(crate) fn send_message(
        self: &Rc<Self>,
        socket: &SharedFd,
        message: Box<Message>,
        patience: Patience,
    ) -> Op<(SharedFd, Box<Message>)> {
        let call = on_socket(socket, SocketCall::SendMessage { header: &raw const message.header, patience });
        // SAFETY: header and pieces are in the box, the pieces' bytes are shared and immutable: none moves with it.
        unsafe { self.submit(call, (Rc::clone(socket), message), ResultKind::Count) }
    }

    /// Completes when the socket has one of these events, an error, or a hang-up.
    pub(crate) fn poll(self: &Rc<Self>, socket: &SharedFd, events: libc::c_short) -> Op<SharedFd> {
        let call = on_socket(socket, SocketCall::Poll { events: events as u32 });
        // SAFETY: it has no pointers.
        unsafe { self.submit(call, Rc::clone(socket), ResultKind::Count) }
    }

    pub(crate) fn connect(self: &Rc<Self>, socket: &SharedFd, address: Box<Address>) -> Op<(SharedFd, Box<Address>)> {
        let (pointer, len) = address.parts();
        let call = on_socket(socket, SocketCall::Connect { address: pointer, len });
        // SAFETY: the address is in the box, and does not move with it.
        unsafe { self.submit(call, (Rc::clone(socket), address), ResultKind::Count) }
    }

    /// The result is the new socket's descriptor.
    pub(crate) fn accept(self: &Rc<Self>, listener: &SharedFd) -> Op<SharedFd> {
        let call = on_socket(listener, SocketCall::Accept);
        // SAFETY: it has no pointers.
        unsafe { self.submit(call, Rc::clone(listener), ResultKind::Descriptor) }
    }
}

/// Makes a TCP socket readable only from this many bytes on. The kernel enlarges its buffer to hold them.
#[expect(unsafe_code, reason = "the kernel is given a pointer")]
pub(crate) fn set_low_watermark(socket: &OwnedFd, bytes: usize) -> io::Result<()> {
    let value = libc::c_int::try_from(bytes).unwrap_or(libc::c_int::MAX);
    let pointer = (&raw const value).cast();
    let len = size_of_val(&value) as libc::socklen_t;
    // SAFETY: the value has this length, and outlives the call.
    let result = unsafe { libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_RCVLOWAT, pointer, len) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// A socket address in the kernel's format.
pub(crate) enum Address {
    V4(libc::sockaddr_in),
    V6(libc::sockaddr_in6),
}

impl Address {
    pub(crate) fn new(address: SocketAddr) -> Box<Self> {
        Box::new(match address {
            SocketAddr::V4(address) => Self::V4(libc::sockaddr_in {
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: address.port().to_be(),
                sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(address.ip().octets()) },
                sin_zero: [0; 8],
            }),
            SocketAddr::V6(address) => Self::V6(libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: address.port().to_be(),
                sin6_flowinfo: address.flowinfo(),
                sin6_addr: libc::in6_addr { s6_addr: address.ip().octets() },
                sin6_scope_id: address.scope_id(),
            }),
        })
    }

    /// A TCP socket of this address's family.
    ///
    /// # Errors
    /// When the process has no descriptor left.
    #[expect(unsafe_code, reason = "the kernel gives a descriptor as a number")]
    pub(crate) fn socket(&self) -> io::Result<OwnedFd> {
        let family = match self {
            Self::V4(_) => libc::AF_INET,
            Self::V6(_) => libc::AF_INET6,
        };
        // SAFETY: it has no pointers.
        let descriptor = unsafe { libc::socket(family, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0) };
        if descriptor < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: it is a socket that the kernel has just opened for us.
        Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
    }

    fn parts(&self) -> (*const libc::sockaddr, libc::socklen_t) {
        match self {
            Self::V4(address) => ((&raw const *address).cast(), size_of_val(address) as libc::socklen_t),
            Self::V6(address) => ((&raw const *address).cast(), size_of_val(address) as libc::socklen_t),
        }
    }
}

/// The `msghdr` of a vectored send, with the memory that it points to.
pub(crate) struct Message {
    header: libc::msghdr,
    /// `header` points to these.
    vectors: Vec<libc::iovec>,
    /// `vectors` point to these.
    _pieces: Vec<Bytes>,
}

impl Message {
    /// At most [`PIECES_MAX`] pieces.
    pub(crate) fn new(pieces: Vec<Bytes>) -> Box<Self> {
        let vectors =
            pieces.iter().map(|piece| libc::iovec { iov_base: piece.as_ptr().cast_mut().cast(), iov_len: piece.len() });
        let vectors: Vec<_> = vectors.collect();
        #[expect(unsafe_code, reason = "a msghdr has private padding on some systems")]
        // SAFETY: all fields of a msghdr may be zero.
        let header = unsafe { std::mem::zeroed::<libc::msghdr>() };
        let mut message = Box::new(Self { header, vectors, _pieces: pieces });
        message.header.msg_iov = message.vectors.as_mut_ptr();
        // The type differs between glibc and musl.
        message.header.msg_iovlen = message.vectors.len() as _;
        message
    }
}
