//! Reads a peer connection: the handshake, then frames.

use std::cell::Cell;
use std::io;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use thalweg_model::limits::{FRAME_GROWTH_MAX_BYTES, IDLE_READ_BYTES, LARGE_FRAME_BYTES};
use thalweg_raft::MessageLimits;
use thalweg_transport::{Transport, idle_room};

use super::frame::{Frame, FrameError, HEAD_BYTES, Head};
use super::handshake::{self, HandshakeError, PREFIX_BYTES};

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("closed by the other side")]
    Closed,
    #[error("closed by the other side in the middle of a message")]
    Midway,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the TLS handshake failed: {0}")]
    Tls(io::Error),
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
    #[error(transparent)]
    Frame(#[from] FrameError),
}

/// A connection's receive progress, for timeouts.
pub(super) struct Progress {
    /// When data last arrived.
    pub(super) received: Cell<Instant>,
    /// When the current incomplete message began.
    pub(super) began: Cell<Option<Instant>>,
    /// This node has paused reading.
    pub(super) held_up: Cell<bool>,
    pub(super) bytes: Cell<u64>,
}

impl Default for Progress {
    fn default() -> Self {
        Self {
            received: Cell::new(Instant::now()),
            began: Cell::default(),
            held_up: Cell::default(),
            bytes: Cell::default(),
        }
    }
}

/// A buffered connection. Above [`LARGE_FRAME_BYTES`], the buffer grows with the received bytes, not the claimed
/// length.
pub(super) struct Wire {
    pub(super) transport: Transport,
    pub(super) buffer: BytesMut,
}

impl Wire {
    pub(super) fn new(transport: Transport, buffer: BytesMut) -> Self {
        Self { transport, buffer }
    }

    pub(super) async fn introduce(&self, message: &impl Serialize) -> Result<(), Ended> {
        Ok(self.transport.send(vec![Bytes::from(handshake::encode(message)?)]).await?)
    }

    pub(super) async fn introduction<T: DeserializeOwned>(&mut self, progress: &Progress) -> Result<T, Ended> {
        let prefix = self.take(PREFIX_BYTES, progress).await?;
        let prefix = prefix.as_ref().try_into().map_err(|_| HandshakeError::Magic)?;
        let (len, checksum) = handshake::prefix(prefix)?;
        let text = self.take(len, progress).await?;
        progress.began.set(None);
        Ok(handshake::decode(&text, checksum)?)
    }

    /// The head of the next frame.
    pub(super) async fn head(&mut self, frame_max_bytes: usize, progress: &Progress) -> Result<Head, Ended> {
        let head = self.take(HEAD_BYTES, progress).await?;
        let head = head.as_ref().try_into().map_err(|_| FrameError::Lengths)?;
        Ok(Head::read(head, frame_max_bytes)?)
    }

    /// Reads the rest of a frame after its header.
    pub(super) async fn frame(
        &mut self,
        head: &Head,
        limits: &MessageLimits,
        progress: &Progress,
    ) -> Result<Frame, Ended> {
        // Reserve space once the first bytes arrive, to avoid copies as the buffer grows.
        self.buffer_up_to(head.rest.min(IDLE_READ_BYTES), progress).await?;
        if self.buffer.len() < head.rest {
            self.buffer.reserve((head.rest - self.buffer.len()).min(LARGE_FRAME_BYTES) + IDLE_READ_BYTES);
        }
        let rest = self.take(head.rest, progress).await?;
        progress.began.set(None);
        Ok(Frame::decode(head, rest, limits)?)
    }

    /// Receives until at least `length` bytes are there.
    pub(super) async fn buffer_up_to(&mut self, length: usize, progress: &Progress) -> Result<(), Ended> {
        while self.buffer.len() < length {
            if !self.buffer.is_empty() && progress.began.get().is_none() {
                progress.began.set(Some(Instant::now()));
            }
            let room = (length - self.buffer.len()).clamp(idle_room(&self.buffer), FRAME_GROWTH_MAX_BYTES);
            let (received, buffer) = self.transport.receive(std::mem::take(&mut self.buffer), room, false).await;
            self.buffer = buffer;
            let received = received?;
            if received == 0 {
                let between = self.buffer.is_empty() && progress.began.get().is_none();
                return Err(if between { Ended::Closed } else { Ended::Midway });
            }
            let now = Instant::now();
            progress.received.set(now);
            progress.bytes.set(progress.bytes.get() + received as u64);
            if progress.began.get().is_none() {
                progress.began.set(Some(now));
            }
        }
        Ok(())
    }

    async fn take(&mut self, length: usize, progress: &Progress) -> Result<Bytes, Ended> {
        self.buffer_up_to(length, progress).await?;
        if self.buffer.is_empty() && length == 0 {
            return Ok(Bytes::new());
        }
        Ok(self.buffer.split_to(length).freeze())
    }
}
