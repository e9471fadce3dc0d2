//! TCP sockets, through the ring.

use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::{FromRawFd as _, OwnedFd};
use std::rc::Rc;

use bytes::{Buf as _, Bytes, BytesMut};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::executor::Local;
use crate::ops::{Address, Message, PIECES_MAX, SharedFd};

/// The limit on one send operation. The kernel copies the bytes within the reactor's system call, at a few GiB/s, so a
/// large response sent at once would stall the core for milliseconds.
const SEND_MAX_BYTES: usize = 256 << 10;
/// The limit while no other task runs. It sends a quarter more bytes per second.
const SEND_ALONE_MAX_BYTES: usize = 1 << 20;

/// A listening socket of this core.
pub struct Listener {
    fd: SharedFd,
}

impl Listener {
    /// # Errors
    /// The kernel's.
    pub fn new(listener: TcpListener) -> io::Result<Self> {
        // Accept must wait for a connection instead of failing with EAGAIN.
        listener.set_nonblocking(false)?;
        Ok(Self { fd: Rc::new(listener.into()) })
    }

    /// Accepts a connection, which may be sent to another core.
    ///
    /// # Errors
    /// The kernel's.
    pub async fn accept(&self) -> io::Result<TcpStream> {
        let op = Local::current().ring.accept(&self.fd);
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
        let op = Local::current().ring.connect(&fd, address);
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
        let held = buffer.len();
        let op = Local::current().ring.receive(&self.fd, buffer, room, whole);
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
    pub async fn send(&self, pieces: Vec<Bytes>) -> io::Result<()> {
        self.send_and_tell(pieces, || ()).await
    }

    /// Like [`Self::send`], but calls `on_progress` before each portion, so that the caller can tell a slow reader from
    /// a stalled one.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub async fn send_and_tell(&self, pieces: Vec<Bytes>, on_progress: impl Fn()) -> io::Result<()> {
        let (mut pieces, mut room_bytes) = (VecDeque::from(pieces), SEND_MAX_BYTES);
        loop {
            let (mut portion, runs) = (next_portion(&mut pieces, room_bytes), Local::current().runs.get());
            on_progress();
            match portion.len() {
                0 => return Ok(()),
                1 => self.send_piece(portion.swap_remove(0)).await?,
                _ => self.send_pieces(portion).await?,
            }
            let is_alone = Local::current().runs.get() <= runs + 1;
            room_bytes = if is_alone { SEND_ALONE_MAX_BYTES } else { SEND_MAX_BYTES };
        }
    }

    async fn send_piece(&self, mut piece: Bytes) -> io::Result<()> {
        while !piece.is_empty() {
            let op = Local::current().ring.send(&self.fd, piece);
            let (sent, (_, bytes)) = op.await;
            piece = bytes;
            piece.advance(progress(sent?)?);
        }
        Ok(())
    }

    async fn send_pieces(&self, mut pieces: Vec<Bytes>) -> io::Result<()> {
        while !pieces.is_empty() {
            let op = Local::current().ring.send_message(&self.fd, Message::new(pieces.clone()));
            let mut sent = progress(op.await.0?)?;
            // The kernel rarely sends less than all.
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
