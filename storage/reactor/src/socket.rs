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

/// Bytes that one operation sends. The kernel copies them within the reactor's own system call, at some GiB/s: a large answer
/// that went out in one piece would hold up everybody else on this core for milliseconds.
const SEND_MAX_BYTES: usize = 256 << 10;

/// A listening socket of this core.
pub struct Listener {
    fd: SharedFd,
}

impl Listener {
    /// # Errors
    /// The kernel's.
    pub fn new(listener: TcpListener) -> io::Result<Self> {
        // The kernel is to wait for a connection, not to say that there is none.
        listener.set_nonblocking(false)?;
        Ok(Self { fd: Rc::new(listener.into()) })
    }

    /// The next connection. It may be sent to the core that is to have it.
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

    /// Connects to a peer. The kernel may take minutes to give up on one that does not answer: whoever is less patient drops
    /// the future, which ends the attempt.
    ///
    /// # Errors
    /// The kernel's; refused where nobody listens.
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

    /// The connection itself, to be sent to another core.
    ///
    /// # Errors
    /// The kernel's, where operations are still under way and a second descriptor cannot be had.
    pub fn into_inner(self) -> io::Result<TcpStream> {
        let fd = Rc::try_unwrap(self.fd).or_else(|shared| shared.try_clone())?;
        Ok(TcpStream::from(fd))
    }

    /// Whether the peer has closed its side, whatever it sent before that.
    pub fn is_hung_up(&self) -> bool {
        let mut polled = [PollFd::new(&self.fd, PollFlags::RDHUP)];
        let at_once = Timespec { tv_sec: 0, tv_nsec: 0 };
        poll(&mut polled, Some(&at_once)).is_ok_and(|ready| ready > 0)
    }

    /// Receives up to `room` bytes behind what the buffer has, into capacity that it has already; with `whole` it waits for
    /// all of them. 0 means that the peer has closed its side, and fewer than `room` with `whole` that it did so meanwhile.
    pub async fn receive(&self, buffer: BytesMut, room: usize, whole: bool) -> (io::Result<usize>, BytesMut) {
        let held = buffer.len();
        let op = Local::current().ring.receive(&self.fd, buffer, room, whole);
        let (received, (_, mut buffer)) = op.await;
        if let Ok(received) = received {
            #[expect(unsafe_code, reason = "the kernel filled the buffer")]
            // SAFETY: the kernel wrote this many bytes behind the first `held`.
            unsafe {
                buffer.set_len(held + received as usize);
            }
        }
        (received.map(|received| received as usize), buffer)
    }

    /// Sends the pieces in order, all of them, from where they lie.
    ///
    /// # Errors
    /// The kernel's. How much was sent is then unknown.
    pub async fn send(&self, pieces: Vec<Bytes>) -> io::Result<()> {
        self.send_and_tell(pieces, || ()).await
    }

    /// The same; `on_progress` is called before each portion, so that one who reads slowly can be told from one who does not read.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub async fn send_and_tell(&self, pieces: Vec<Bytes>, on_progress: impl Fn()) -> io::Result<()> {
        let mut pieces = VecDeque::from(pieces);
        loop {
            let mut portion = next_portion(&mut pieces);
            on_progress();
            match portion.len() {
                0 => return Ok(()),
                1 => self.send_piece(portion.swap_remove(0)).await?,
                _ => self.send_pieces(portion).await?,
            }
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

/// What one operation is to send: as many pieces as a message takes, and no more bytes than the kernel copies in a moment.
fn next_portion(pieces: &mut VecDeque<Bytes>) -> Vec<Bytes> {
    let (mut portion, mut room) = (Vec::with_capacity(pieces.len().min(PIECES_MAX)), SEND_MAX_BYTES);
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
        let portions = std::iter::from_fn(|| Some(next_portion(&mut pieces)).filter(|portion| !portion.is_empty()));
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
