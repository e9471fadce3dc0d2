//! A non-blocking connection to one leader, driven by the producer's thread.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::{Buf as _, Bytes, BytesMut};
use rustix::event::PollFlags;
use thalweg_client::{Connection, Versions};

use super::backlog::Batch;
use crate::client::Access;

const TIMEOUT: Duration = Duration::from_secs(30);
const READ_BYTES: usize = 64 << 10;

/// A request in flight.
pub(super) struct InFlight {
    pub(super) correlation_id: i32,
    pub(super) sent_ns: u64,
    /// The batches, in partition order.
    pub(super) batches: Vec<Batch>,
    /// The connection's byte count at the end of this request.
    ends_at: u64,
}

pub(super) struct LeaderChannel {
    pub(super) broker: i32,
    pub(super) versions: Arc<Versions>,
    peer: String,
    /// `None` while the connection is lost.
    connection: Option<Connection>,
    out: VecDeque<Bytes>,
    queued: u64,
    written: u64,
    /// The read buffer, kept so that it is not zeroed for each read.
    buffer: Box<[u8]>,
    came: BytesMut,
    in_flight: VecDeque<InFlight>,
}

impl LeaderChannel {
    pub(super) fn open(access: &Access, broker: i32, peer: &str) -> Result<Self> {
        let mut connection = access.open(peer, TIMEOUT)?;
        let versions = Arc::clone(connection.versions()?);
        connection.socket().set_nonblocking(true)?;
        Ok(Self {
            broker,
            versions,
            peer: peer.to_owned(),
            connection: Some(connection),
            out: VecDeque::new(),
            queued: 0,
            written: 0,
            buffer: vec![0; READ_BYTES].into(),
            came: BytesMut::new(),
            in_flight: VecDeque::new(),
        })
    }

    pub(super) fn stream(&self) -> Option<&TcpStream> {
        self.connection.as_ref().map(Connection::socket)
    }

    /// A SASL session that is ending takes no request until it is renewed.
    pub(super) fn takes_requests(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| !connection.is_session_ending())
    }

    /// Renews an ending SASL session, once the requests in flight are complete.
    pub(super) fn renew_session(&mut self) -> Result<()> {
        let idle = self.connection.as_mut().filter(|_| self.in_flight.is_empty());
        Ok(idle.map_or(Ok(()), Connection::renew_polled_session)?)
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// The events to poll for.
    pub(super) fn interest(&self) -> PollFlags {
        if self.out.is_empty() && !self.has_buffered_output() { PollFlags::IN } else { PollFlags::IN | PollFlags::OUT }
    }

    /// Queues a request; [`flush`](Self::flush) sends it.
    pub(super) fn send(&mut self, frame: Bytes, correlation_id: i32, sent_ns: u64, batches: Vec<Batch>) {
        self.queued += frame.len() as u64;
        self.in_flight.push_back(InFlight { correlation_id, sent_ns, batches, ends_at: self.queued });
        self.out.push_back(frame);
    }

    /// Writes as much as the socket accepts.
    pub(super) fn flush(&mut self) -> Result<()> {
        let Some(stream) = self.connection.as_mut().map(Connection::transport) else { return Ok(()) };
        while let Some(frame) = self.out.front_mut() {
            match stream.write(frame) {
                Ok(0) => bail!("the connection to {} accepts no more data", self.peer),
                Ok(written) => {
                    self.written += written as u64;
                    frame.advance(written);
                    if frame.is_empty() {
                        self.out.pop_front();
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error).with_context(|| format!("the connection to {}: sending", self.peer)),
            }
        }
        stream.try_flush().with_context(|| format!("the connection to {}: sending", self.peer))
    }

    fn has_buffered_output(&self) -> bool {
        self.connection.as_ref().is_some_and(Connection::has_buffered_output)
    }

    /// The next fully written request. With acks=0, that completes it.
    pub(super) fn next_written(&mut self) -> Option<InFlight> {
        let written = self.in_flight.front().is_some_and(|request| request.ends_at <= self.written);
        // The last request counts only once TLS has passed all of it to the socket.
        let written = written && (self.in_flight.len() > 1 || !self.has_buffered_output());
        if written { self.in_flight.pop_front() } else { None }
    }

    /// Reads the available bytes.
    pub(super) fn receive(&mut self) -> Result<()> {
        let Some(stream) = self.connection.as_mut().map(Connection::transport) else { return Ok(()) };
        loop {
            match stream.read(&mut self.buffer) {
                Ok(0) => bail!("the connection to {}: no answer came, it was closed", self.peer),
                Ok(read) => {
                    self.came.extend_from_slice(self.buffer.get(..read).unwrap_or_default());
                    if read < self.buffer.len() && !stream.has_buffered_input() {
                        return Ok(());
                    }
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => {
                    return Err(error).with_context(|| format!("the connection to {}: no answer came", self.peer));
                }
            }
        }
    }

    /// The next complete response, with its request.
    pub(super) fn next_answer(&mut self) -> Result<Option<(InFlight, Bytes)>> {
        let frame =
            thalweg_client::frame::split(&mut self.came).with_context(|| format!("the connection to {}", self.peer))?;
        let Some(frame) = frame else { return Ok(None) };
        let request = self.in_flight.pop_front();
        let request = request.with_context(|| format!("{} sent an unexpected response", self.peer))?;
        Ok(Some((request, frame)))
    }

    pub(super) fn peer(&self) -> &str {
        &self.peer
    }

    /// Closes the connection. Returns the batches that were in flight.
    pub(super) fn give_up(&mut self) -> Vec<Batch> {
        self.connection = None;
        self.out.clear();
        self.came.clear();
        self.in_flight.drain(..).flat_map(|request| request.batches).collect()
    }
}
