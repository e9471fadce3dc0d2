//! TCP sockets.

use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::{FromRawFd as _, OwnedFd};
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::call::Patience;
use crate::executor::Local;
use crate::ops::{Address, Message, PIECES_MAX, SharedFd, set_low_watermark};
use crate::outgoing::Outgoing;

/// The limit on one send operation. The kernel copies the bytes within the reactor's system call, at a few GiB/s, so a
/// large response sent at once would stall the core for milliseconds.
const SEND_MAX_BYTES: usize = 256 << 10;
/// The limit while no other task runs. It sends a quarter more bytes per second.
const SEND_ALONE_MAX_BYTES: usize = 1 << 20;
/// The pause between polls of a full socket whose peer has closed its sending side.
const HALF_CLOSED_PAUSE: Duration = Duration::from_millis(10);

/// A listening socket of this core.
pub struct Listener {
    fd: SharedFd,
}

impl Listener {
    /// # Errors
    /// The kernel's.
    pub fn new(listener: TcpListener) -> io::Result<Self> {
        // A ring's accept must wait instead of failing with EAGAIN. With epoll the core itself calls accept.
        listener.set_nonblocking(Local::current().driver.ring().is_none())?;
        Ok(Self { fd: Rc::new(listener.into()) })
    }

    /// Gives the listener up, for another core. Connections wait in its backlog meanwhile.
    ///
    /// # Errors
    /// The kernel's.
    pub fn into_inner(self) -> io::Result<TcpListener> {
        Stream { fd: self.fd }.into_inner().map(|socket| OwnedFd::from(socket).into())
    }

    /// Accepts a connection, which may be sent to another core.
    ///
    /// # Errors
    /// The kernel's.
    pub async fn accept(&self) -> io::Result<TcpStream> {
        let op = Local::current().driver.accept(&self.fd);
        let descriptor = op.await.0?;
        #[expect(unsafe_code, reason = "the kernel gives a descriptor as a number")]
        // SAFETY: it is a socket that the kernel has just opened for us.
        let fd = unsafe { OwnedFd::from_raw_fd(descriptor as i32) };
        Ok(TcpStream::from(fd))
    }
}

/// A connection of this core; clones are the same connection.
#[derive(Clone)]
pub struct Stream {
    fd: SharedFd,
}

impl Stream {
    pub fn new(stream: TcpStream) -> Self {
        Self { fd: Rc::new(stream.into()) }
    }

    /// Connects to a peer. The kernel may take minutes to time out; dropping the future cancels the attempt.
    ///
    /// # Errors
    /// The kernel's, such as ECONNREFUSED.
    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        let address = Address::new(address);
        let fd: SharedFd = Rc::new(address.socket()?);
        let op = Local::current().driver.connect(&fd, address);
        op.await.0?;
        let stream = TcpStream::from(fd.try_clone()?);
        // Without it, a small message waits for the acknowledgement of the one before.
        stream.set_nodelay(true)?;
        Ok(Self { fd })
    }

    /// Unwraps the connection, so that it can be sent to another core.
    ///
    /// # Errors
    /// When operations are still in flight and the descriptor cannot be duplicated.
    pub fn into_inner(self) -> io::Result<TcpStream> {
        Local::current().driver.release(&self.fd);
        let fd = Rc::try_unwrap(self.fd).or_else(|shared| shared.try_clone())?;
        Ok(TcpStream::from(fd))
    }

    /// Whether the peer has closed its side, even if unread data remains.
    pub fn is_hung_up(&self) -> bool {
        let mut polled = [PollFd::new(&self.fd, PollFlags::RDHUP)];
        let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
        poll(&mut polled, Some(&at_once)).is_ok_and(|ready| ready > 0)
    }

    /// Appends up to `room` received bytes to the buffer, in its spare capacity. With `whole`, waits for all of them. A
    /// result of 0, or of less than `room` with `whole`, means that the peer has closed its side.
    pub async fn receive(&self, buffer: BytesMut, room: usize, whole: bool) -> (io::Result<usize>, BytesMut) {
        self.receive_with(buffer, room, if whole { Patience::AllBytes } else { Patience::FirstByte }).await
    }

    /// Like [`Self::receive`], for the bytes that have already arrived. Fails with `WouldBlock` if there are none.
    pub async fn receive_arrived(&self, buffer: BytesMut, room: usize) -> (io::Result<usize>, BytesMut) {
        self.receive_with(buffer, room, Patience::None).await
    }

    /// Waits until the kernel holds `bytes` for a receive. Returns earlier if the kernel can hold no more, at the end
    /// of the stream, and at the first byte of a Unix socket or in gVisor.
    ///
    /// # Errors
    /// The kernel's.
    pub async fn readable(&self, bytes: usize) -> io::Result<()> {
        let _watermark = LowWatermark::raise(&self.fd, bytes)?;
        let op = Local::current().driver.poll(&self.fd, libc::POLLIN);
        op.await.0.map(drop)
    }

    /// Waits until the socket takes bytes again.
    ///
    /// # Errors
    /// When the connection has ended.
    pub async fn writable(&self) -> io::Result<()> {
        loop {
            let op = Local::current().driver.poll(&self.fd, libc::POLLOUT);
            let events = op.await.0?;
            if events & (libc::POLLERR | libc::POLLHUP) as u32 != 0 {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            if events & libc::POLLOUT as u32 != 0 {
                return Ok(());
            }
            // The ring also reports a peer that has closed only its sending side, and would do so again at once.
            crate::sleep(HALF_CLOSED_PAUSE).await;
        }
    }

    /// Sends as much as the socket takes without waiting for the peer. If the future is dropped, the connection must end.
    ///
    /// # Errors
    /// The kernel's.
    pub async fn offer(&self, outgoing: &mut Outgoing) -> io::Result<()> {
        let mut room_bytes = SEND_MAX_BYTES;
        while !outgoing.is_sent() {
            let runs = Local::current().runs.get();
            let (offered_bytes, sent) = self.offer_portion(outgoing, room_bytes).await;
            let taken_bytes = match sent {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
                sent => progress(sent?)?,
            };
            outgoing.advance(taken_bytes);
            if taken_bytes < offered_bytes {
                break;
            }
            room_bytes = room_after(runs);
        }
        Ok(())
    }

    /// Returns the bytes that it offered, and the kernel's result.
    async fn offer_portion(&self, outgoing: &mut Outgoing, room_bytes: usize) -> (usize, io::Result<u32>) {
        if let Some(piece) = outgoing.only_piece(room_bytes) {
            // The operation borrows the piece, because its first clone would allocate.
            let op = Local::current().driver.send(&self.fd, std::mem::take(piece), Patience::None);
            let (sent, (_, returned)) = op.await;
            *piece = returned;
            return (piece.len(), sent);
        }
        if let Some(piece) = outgoing.joined() {
            let offered_bytes = piece.len();
            let op = Local::current().driver.send(&self.fd, piece, Patience::None);
            return (offered_bytes, op.await.0);
        }

        let portion = outgoing.portion(room_bytes, PIECES_MAX);
        let offered_bytes = portion.iter().map(Bytes::len).sum();
        let op = Local::current().driver.send_message(&self.fd, Message::new(portion), Patience::None);
        (offered_bytes, op.await.0)
    }

    async fn receive_with(&self, buffer: BytesMut, room: usize, patience: Patience) -> (io::Result<usize>, BytesMut) {
        let held = buffer.len();
        let op = Local::current().driver.receive(&self.fd, buffer, room, patience);
        let (received, (_, mut buffer)) = op.await;
        if let Ok(received) = received {
            #[expect(unsafe_code, reason = "the kernel filled the buffer")]
            // SAFETY: the kernel wrote this many bytes after the first `held`.
            unsafe {
                buffer.set_len(held + received as usize);
            }
        }
        (received.map(|received| received as usize), buffer)
    }

    /// Sends all pieces in order, without copying them in user space.
    ///
    /// # Errors
    /// The kernel's. How much was sent is then unknown.
    pub async fn send(&self, mut pieces: Vec<Bytes>) -> io::Result<()> {
        if matches!(pieces.as_slice(), [only] if only.len() <= SEND_MAX_BYTES) {
            return self.send_piece(pieces.swap_remove(0)).await;
        }
        let (mut pieces, mut room_bytes) = (VecDeque::from(pieces), SEND_MAX_BYTES);
        loop {
            let (mut portion, runs) = (next_portion(&mut pieces, room_bytes), Local::current().runs.get());
            match portion.len() {
                0 => return Ok(()),
                1 => self.send_piece(portion.swap_remove(0)).await?,
                _ => self.send_pieces(portion).await?,
            }
            room_bytes = room_after(runs);
        }
    }

    async fn send_piece(&self, mut piece: Bytes) -> io::Result<()> {
        while !piece.is_empty() {
            let op = Local::current().driver.send(&self.fd, piece, Patience::AllBytes);
            let (sent, (_, bytes)) = op.await;
            piece = bytes;
            piece.advance(progress(sent?)?);
        }
        Ok(())
    }

    async fn send_pieces(&self, mut pieces: Vec<Bytes>) -> io::Result<()> {
        while !pieces.is_empty() {
            let op = Local::current().driver.send_message(&self.fd, Message::new(pieces.clone()), Patience::AllBytes);
            let mut sent = progress(op.await.0?)?;
            // A ring rarely sends less than all, and epoll whenever the socket fills.
            pieces.retain_mut(|piece| {
                let gone = sent.min(piece.len());
                piece.advance(gone);
                sent -= gone;
                !piece.is_empty()
            });
        }
        Ok(())
    }
}

/// A socket's raised `SO_RCVLOWAT`. It is reset on drop, because it would also delay ordinary receives.
struct LowWatermark<'a>(&'a OwnedFd);

impl<'a> LowWatermark<'a> {
    fn raise(socket: &'a OwnedFd, bytes: usize) -> io::Result<Self> {
        set_low_watermark(socket, bytes.max(1))?;
        Ok(Self(socket))
    }
}

impl Drop for LowWatermark<'_> {
    fn drop(&mut self) {
        // The same call has just succeeded on this socket.
        let _ = set_low_watermark(self.0, 1);
    }
}

/// The limit on the next send. `runs` is the reactor's count of task runs before the previous one.
fn room_after(runs: u64) -> usize {
    let is_alone = Local::current().runs.get() <= runs + 1;
    if is_alone { SEND_ALONE_MAX_BYTES } else { SEND_MAX_BYTES }
}

/// Takes the pieces for one send operation, up to [`PIECES_MAX`] and `room` bytes.
fn next_portion(pieces: &mut VecDeque<Bytes>, mut room: usize) -> Vec<Bytes> {
    let mut portion = Vec::with_capacity(pieces.len().min(PIECES_MAX));
    while room > 0
        && portion.len() < PIECES_MAX
        && let Some(piece) = pieces.front_mut()
    {
        let part = piece.split_to(piece.len().min(room));
        if piece.is_empty() {
            pieces.pop_front();
        }
        room -= part.len();
        if !part.is_empty() {
            portion.push(part);
        }
    }
    portion
}

fn progress(sent: u32) -> io::Result<usize> {
    if sent == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(sent as usize) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn portions(sizes: &[usize]) -> Vec<Vec<usize>> {
        let mut pieces: VecDeque<Bytes> = sizes.iter().map(|size| Bytes::from(vec![7; *size])).collect();
        let portions = std::iter::from_fn(|| {
            Some(next_portion(&mut pieces, SEND_MAX_BYTES)).filter(|portion| !portion.is_empty())
        });
        portions.map(|portion| portion.iter().map(Bytes::len).collect()).collect()
    }

    #[test]
    fn a_send_is_split_into_portions() {
        const MAX: usize = SEND_MAX_BYTES;
        assert_eq!(portions(&[]), Vec::<Vec<usize>>::new());
        assert_eq!(portions(&[0, 5, 0, 7, 0]), [[5, 7]]);
        assert_eq!(portions(&[MAX]), [[MAX]]);
        assert_eq!(portions(&[10, 2 * MAX, 10]), [vec![10, MAX - 10], vec![MAX], vec![10, 10]]);
        let many = portions(&[1; PIECES_MAX + 1]);
        assert_eq!(many.iter().map(Vec::len).collect::<Vec<_>>(), [PIECES_MAX, 1]);
    }
}
