//! One TLS connection without its socket: encrypted bytes in and out, and what they mean. It belongs to no core, so it moves with its
//! connection, and its handshake can be computed elsewhere.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, IoSlice, Write as _};
use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

/// Bytes that are encrypted at a time: some dozen microseconds, in which nobody else on this core is served.
const PORTION_BYTES: usize = 64 << 10;

/// Pieces that go into one portion.
const PIECES_MAX: usize = 64;

pub(crate) struct Session {
    tls: Connection,
    /// Received and not decrypted yet: what is decrypted finds no room.
    received: BytesMut,
}

/// How far a handshake is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Handshake {
    UnderWay,
    Done,
}

impl Session {
    /// Our side of a connection that somebody made to us.
    pub(crate) fn accept(config: &Arc<ServerConfig>) -> io::Result<Self> {
        Ok(Self::new(ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?.into()))
    }

    /// Our side of a connection that we made to the host of this name.
    pub(crate) fn connect(config: &Arc<ClientConfig>, host: ServerName<'static>) -> io::Result<Self> {
        Ok(Self::new(ClientConnection::new(Arc::clone(config), host).map_err(io::Error::other)?.into()))
    }

    fn new(mut tls: Connection) -> Self {
        tls.set_buffer_limit(Some(2 * PORTION_BYTES));
        Self { tls, received: BytesMut::new() }
    }

    /// What the other side has shown of itself, its own certificate first.
    pub(crate) fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.tls.peer_certificates()?.first()
    }

    /// Encrypted bytes came in. They are looked at when somebody asks for what they mean.
    pub(crate) fn take_in(&mut self, received: BytesMut) {
        if self.received.is_empty() {
            self.received = received;
        } else {
            self.received.extend_from_slice(&received);
        }
    }

    /// Goes on with the handshake as far as what was received allows; this is what costs milliseconds.
    pub(crate) fn shake_hands(&mut self) -> io::Result<Handshake> {
        while self.tls.is_handshaking() && !self.received.is_empty() {
            self.decrypt()?;
        }
        Ok(if self.tls.is_handshaking() { Handshake::UnderWay } else { Handshake::Done })
    }

    /// Decrypts up to `room` bytes behind what the buffer has. `None` where the other side has said that there is no more, and 0
    /// where more must be received first.
    pub(crate) fn read(&mut self, buffer: &mut BytesMut, room: usize) -> io::Result<Option<usize>> {
        let mut read = 0;
        while read < room {
            match self.tls.reader().fill_buf() {
                Ok([]) => return Ok(if read > 0 { Some(read) } else { None }),
                Ok(text) => {
                    let text = text.get(..room - read).unwrap_or(text);
                    buffer.extend_from_slice(text);
                    let taken = text.len();
                    self.tls.reader().consume(taken);
                    read += taken;
                }
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                Err(_) if self.received.is_empty() => break,
                Err(_) => self.decrypt()?,
            }
        }
        Ok(Some(read))
    }

    /// One step: the library takes some of what was received.
    fn decrypt(&mut self) -> io::Result<()> {
        let taken = self.tls.read_tls(&mut self.received.as_ref())?;
        self.received.advance(taken);
        if self.received.is_empty() {
            // An idle connection holds nothing of the request before.
            self.received = BytesMut::new();
        }
        self.tls.process_new_packets().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if taken == 0 {
            // The other side said goodbye and went on talking.
            self.received.clear();
        }
        Ok(())
    }

    /// Encrypts the next portion of `pieces`, and takes it away from them.
    pub(crate) fn write(&mut self, pieces: &mut VecDeque<Bytes>) -> io::Result<Bytes> {
        let mut room = PORTION_BYTES;
        let mut slices = Vec::with_capacity(pieces.len().min(PIECES_MAX));
        for piece in pieces.iter().take(PIECES_MAX) {
            let part = piece.get(..room).unwrap_or(piece);
            slices.push(IoSlice::new(part));
            room -= part.len();
            if room == 0 {
                break;
            }
        }
        let mut written = self.tls.writer().write_vectored(&slices)?;
        if written == 0 && slices.iter().any(|slice| !slice.is_empty()) {
            return Err(io::ErrorKind::WriteZero.into());
        }
        // With headers and tags, so that the records are not copied again as their buffer grows.
        let encrypted_bytes = written + written / 256 + 64;
        while let Some(piece) = pieces.front_mut() {
            let gone = written.min(piece.len());
            piece.advance(gone);
            written -= gone;
            if !piece.is_empty() {
                break;
            }
            pieces.pop_front();
        }
        self.outgoing_in(encrypted_bytes)
    }

    /// What is to be sent: handshakes, alerts, and what was encrypted.
    pub(crate) fn outgoing(&mut self) -> io::Result<Bytes> {
        self.outgoing_in(0)
    }

    fn outgoing_in(&mut self, room: usize) -> io::Result<Bytes> {
        if !self.tls.wants_write() {
            return Ok(Bytes::new());
        }
        let mut out = Vec::with_capacity(room);
        while self.tls.wants_write() {
            self.tls.write_tls(&mut out)?;
        }
        Ok(Bytes::from(out))
    }

    /// Says that nothing more will come, so that the other side can tell an end from a cut.
    pub(crate) fn say_goodbye(&mut self) {
        self.tls.send_close_notify();
    }
}
