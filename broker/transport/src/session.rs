//! The state of one TLS connection, without its socket: converts between ciphertext and plaintext. A session is not
//! tied to a core, so it can move with its connection and run its handshake on another thread.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, IoSlice, Write as _};
use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};

/// The maximum bytes encrypted in one step. A step blocks the core for a few dozen microseconds.
pub(super) const PORTION_BYTES: usize = 64 << 10;

/// The maximum number of buffers encrypted in one step.
pub(super) const PIECES_MAX: usize = 64;

pub struct Session {
    tls: Connection,
    /// Received ciphertext. It stays encrypted until a read has space for the plaintext.
    received: BytesMut,
}

/// The progress of a handshake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Handshake {
    UnderWay,
    Done,
}

impl Session {
    /// Creates the server side of an incoming connection.
    pub fn accept(config: &Arc<ServerConfig>) -> io::Result<Self> {
        Ok(Self::new(ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?.into()))
    }

    /// Creates the client side of an outgoing connection to `host`.
    pub fn connect(config: &Arc<ClientConfig>, host: ServerName<'static>) -> io::Result<Self> {
        Ok(Self::new(ClientConnection::new(Arc::clone(config), host).map_err(io::Error::other)?.into()))
    }

    fn new(mut tls: Connection) -> Self {
        tls.set_buffer_limit(Some(2 * PORTION_BYTES));
        Self { tls, received: BytesMut::new() }
    }

    /// The remote side's own certificate: the first of the chain that it presented.
    pub fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        self.tls.peer_certificates()?.first()
    }

    /// Buffers received ciphertext for the next read or handshake step.
    pub fn take_in(&mut self, received: BytesMut) {
        if self.received.is_empty() {
            self.received = received;
        } else {
            self.received.extend_from_slice(&received);
        }
    }

    /// The received ciphertext that has not been passed to rustls.
    pub(super) fn received_bytes(&self) -> usize {
        self.received.len()
    }

    /// Advances the handshake as far as the received bytes allow. This can take milliseconds of CPU time.
    pub fn shake_hands(&mut self) -> io::Result<Handshake> {
        while self.tls.is_handshaking() && !self.received.is_empty() {
            self.decrypt()?;
        }
        Ok(if self.tls.is_handshaking() { Handshake::UnderWay } else { Handshake::Done })
    }

    /// Appends up to `room` decrypted bytes to `buffer` and returns their count. Returns `None` after the remote side's
    /// `close_notify`, and `Some(0)` if more ciphertext is needed.
    pub fn read(&mut self, buffer: &mut BytesMut, room: usize) -> io::Result<Option<usize>> {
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

    /// Passes one chunk of the received ciphertext to rustls.
    fn decrypt(&mut self) -> io::Result<()> {
        let taken = self.tls.read_tls(&mut self.received.as_ref())?;
        self.received.advance(taken);
        if self.received.is_empty() {
            // Drop the allocation, so an idle connection does not keep the previous request's buffer.
            self.received = BytesMut::new();
        }
        self.tls.process_new_packets().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if taken == 0 {
            // Discard data that the remote side sent after `close_notify`.
            self.received.clear();
        }
        Ok(())
    }

    /// Removes up to `PORTION_BYTES` from the front of `pieces` and returns the ciphertext.
    pub fn write(&mut self, pieces: &mut VecDeque<Bytes>) -> io::Result<Bytes> {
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
        // Allow for headers and tags, so the output buffer does not have to grow and copy the records.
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

    /// Drains the bytes to send: handshake messages, alerts and encrypted data.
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

    /// Queues `close_notify`, so the remote side can distinguish a clean close from truncation.
    pub fn say_goodbye(&mut self) {
        self.tls.send_close_notify();
    }
}
