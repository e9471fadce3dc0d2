//! The task of one async connection. It writes requests, and passes each response to the oldest request in flight.
//!
//! Callers only wait on channels, so a cancelled call leaves the stream intact.

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use bytes::{BufMut as _, Bytes};
use thalweg_protocol::Request;
use thalweg_protocol::messages::ApiKey;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, ReadHalf, WriteHalf};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep_until, timeout, timeout_at};

use super::{ResponseMemory, Stream, lock};
use crate::frame::{self, PREFIX_BYTES, RESPONSE_SIZE_MAX_BYTES};
use crate::security::{Login, Step, Ticket, nonce, renewal_time};
use crate::{Connector, Error, Result, Versions};

/// Further requests wait before they are written.
pub(super) const IN_FLIGHT_MAX: usize = 16;
const READ_BYTES: usize = 64 << 10;

/// The state that a connection's task shares with its callers.
pub(super) struct Line {
    pub(super) peer: String,
    pub(super) connector: Connector,
    timeout: Duration,
    correlation_id: AtomicI32,
    /// The end of the last throttle time (KIP-219). The broker does not read the connection until then.
    throttled_until: Mutex<Instant>,
    /// The reason for the connection's end.
    failure: OnceLock<Error>,
}

/// A request to write.
pub(super) struct Call {
    pub(super) frame: Bytes,
    pub(super) awaited: Awaited,
}

/// A response to read.
pub(super) struct Awaited {
    api_key: i16,
    /// The time for which the broker may hold the request, in addition to the timeout.
    pub(super) wait: Duration,
    pub(super) size_max_bytes: usize,
    /// For a caller that decides whether a large response is read.
    pub(super) announce: Option<oneshot::Sender<Announcement>>,
    reply: oneshot::Sender<Bytes>,
}

/// A response that has begun to arrive. It is skipped if `admit` is dropped.
pub(super) struct Announcement {
    pub(super) size_bytes: usize,
    pub(super) admit: oneshot::Sender<()>,
}

impl Call {
    /// Also returns the receiver of the response's frame, without its size prefix.
    pub(super) fn new(api_key: i16, frame: Bytes) -> (Self, oneshot::Receiver<Bytes>) {
        let (reply, response) = oneshot::channel();
        let awaited =
            Awaited { api_key, wait: Duration::ZERO, size_max_bytes: RESPONSE_SIZE_MAX_BYTES, announce: None, reply };
        (Self { frame, awaited }, response)
    }
}

impl Line {
    pub(super) fn new(peer: String, connector: Connector, timeout: Duration) -> Self {
        let throttled_until = Mutex::new(Instant::now());
        Self { peer, connector, timeout, correlation_id: AtomicI32::new(1), throttled_until, failure: OnceLock::new() }
    }

    pub(super) fn next_correlation_id(&self) -> i32 {
        self.correlation_id.fetch_add(1, Ordering::Relaxed)
    }

    /// A request's frame, and its correlation id.
    pub(super) fn encode<Q: Request>(&self, request: &Q, version: i16) -> Result<(Bytes, i32)> {
        let correlation_id = self.next_correlation_id();
        Ok((frame::encode(request, version, correlation_id, &self.connector.client_id)?, correlation_id))
    }

    /// Decodes a response, and notes its throttle time.
    pub(super) fn decode<Q: Request>(&self, frame: Bytes, version: i16, correlation_id: i32) -> Result<Q::Response> {
        let (response, throttle_ms) = frame::decode_with_throttle::<Q>(frame, version, correlation_id)?;
        self.throttle(throttle_ms);
        Ok(response)
    }

    pub(super) fn throttle(&self, throttle_ms: i32) {
        if let Ok(ms @ 1..) = u64::try_from(throttle_ms) {
            let mut until = lock(&self.throttled_until);
            *until = (Instant::now() + Duration::from_millis(ms)).max(*until);
        }
    }

    pub(super) fn throttled_until(&self) -> Instant {
        *lock(&self.throttled_until)
    }

    pub(super) async fn await_throttle(&self) {
        while let Some(until) = Some(self.throttled_until()).filter(|until| *until > Instant::now()) {
            sleep_until(until.into()).await;
        }
    }

    /// The error of a request whose connection has ended.
    pub(super) fn failure(&self, api_key: i16) -> Error {
        match self.failure.get() {
            Some(Error::NoResponse { error, .. }) => {
                self.broken(api_key, io::Error::new(error.kind(), Arc::clone(error)))
            }
            Some(other) => other.clone(),
            None => self.broken(api_key, ErrorKind::ConnectionAborted.into()),
        }
    }

    fn broken(&self, api_key: i16, error: io::Error) -> Error {
        Error::no_response(&self.peer, api_key, error)
    }
}

/// Negotiates versions, authenticates, reports that to `opened`, and then serves `calls` until they end or an error
/// occurs.
pub(super) async fn run(
    stream: Box<dyn Stream>,
    line: Arc<Line>,
    opened: oneshot::Sender<Arc<Versions>>,
    mut calls: mpsc::Receiver<Call>,
) {
    let (input, output) = tokio::io::split(stream);
    // The reader holds one more.
    let (in_flight, awaited) = mpsc::channel(IN_FLIGHT_MAX - 1);
    // These outlive the futures below, so that a caller finds the failure when its channel closes.
    let mut reader = Reader { input: BufReader::with_capacity(READ_BYTES, input), awaited, oldest: None, line: &line };
    let (mut writer, mut opened) = (Writer { output, in_flight, line: &line }, Some(opened));
    let ended = tokio::select! {
        written = writer.run(&mut opened, &mut calls) => written,
        Err(error) = reader.run() => Err(error),
    };
    if let Err(error) = ended {
        let _ = line.failure.set(error);
    }
    calls.close();
}

struct Writer<'a> {
    output: WriteHalf<Box<dyn Stream>>,
    in_flight: mpsc::Sender<Awaited>,
    line: &'a Line,
}

impl Writer<'_> {
    async fn run(
        &mut self,
        opened: &mut Option<oneshot::Sender<Arc<Versions>>>,
        calls: &mut mpsc::Receiver<Call>,
    ) -> Result<()> {
        let (request, version) = Versions::request(self.line.connector.software);
        let versions = Arc::new(Versions::from_response(&self.line.peer, &self.call_in(&request, version).await?)?);
        let mut renew_at = self.authenticate(&versions).await?;
        if let Some(opened) = opened.take() {
            // The caller may have given up, which also ends `calls`.
            let _ = opened.send(Arc::clone(&versions));
        }
        while let Some(call) = calls.recv().await {
            self.line.await_throttle().await;
            if renew_at.is_some_and(|at| at <= Instant::now()) {
                renew_at = self.authenticate(&versions).await?;
            }
            self.send(call).await?;
        }
        Ok(())
    }

    /// The reader's timeout also ends a write that stalls.
    async fn send(&mut self, Call { frame, awaited }: Call) -> Result<()> {
        let api_key = awaited.api_key;
        self.in_flight.send(awaited).await.map_err(|_| self.line.failure(api_key))?;
        self.output.write_all(&frame).await.map_err(|error| self.line.broken(api_key, error))?;
        self.output.flush().await.map_err(|error| self.line.broken(api_key, error))
    }

    async fn call_in<Q: Request>(&mut self, request: &Q, version: i16) -> Result<Q::Response> {
        let (frame, correlation_id) = self.line.encode(request, version)?;
        let (call, response) = Call::new(Q::KEY, frame);
        self.send(call).await?;
        self.line.decode::<Q>(response.await.map_err(|_| self.line.failure(Q::KEY))?, version, correlation_id)
    }

    async fn call<Q: Request>(&mut self, request: &Q, versions: &Versions) -> Result<Q::Response> {
        self.call_in(request, versions.newest::<Q>()?).await
    }

    async fn ticket(&mut self, login: &Login) -> Result<Option<Ticket>> {
        let (login, peer) = (login.clone(), self.line.peer.clone());
        let ticket = tokio::task::spawn_blocking(move || login.ticket(&peer)).await;
        ticket.map_err(|_| self.line.failure(ApiKey::SaslAuthenticate as i16))?
    }

    /// Returns the time to authenticate again (KIP-368). Earlier requests may still be in flight.
    async fn authenticate(&mut self, versions: &Versions) -> Result<Option<Instant>> {
        let Some(login) = self.line.connector.security.login() else { return Ok(None) };
        let ticket = if login.needs_tickets() { self.ticket(login).await? } else { None };
        let shaken = self.call(&login.handshake(), versions).await?;
        let shaken_at = Instant::now();

        let mut step = login.start(&shaken, ticket, &nonce(), SystemTime::now())?;
        loop {
            match step {
                Step::Send(request, exchange) => step = exchange.handle(&self.call(&request, versions).await?)?,
                Step::Done { session_lifetime } => return Ok(renewal_time(shaken_at, session_lifetime)),
            }
        }
    }
}

struct Reader<'a> {
    input: BufReader<ReadHalf<Box<dyn Stream>>>,
    awaited: mpsc::Receiver<Awaited>,
    oldest: Option<Awaited>,
    line: &'a Line,
}

impl Reader<'_> {
    async fn run(&mut self) -> Result<Infallible> {
        loop {
            let next = self.next_awaited().await.map_err(|error| self.line.broken(ApiKey::Metadata as i16, error))?;
            let Awaited { api_key, wait, size_max_bytes, .. } = *self.oldest.insert(next);
            let frame = self.frame(wait, size_max_bytes).await.map_err(|error| self.line.broken(api_key, error))?;
            if let Some((awaited, frame)) = self.oldest.take().zip(frame) {
                // The call may have been cancelled.
                let _ = awaited.reply.send(frame);
            }
        }
    }

    /// Also watches an idle stream, because brokers close those.
    async fn next_awaited(&mut self) -> io::Result<Awaited> {
        tokio::select! {
            biased;
            Some(awaited) = self.awaited.recv() => Ok(awaited),
            input = self.input.fill_buf() => match input? {
                [] => Err(ErrorKind::UnexpectedEof.into()),
                _ => self.awaited.try_recv().map_err(|_| frame::not_kafka()),
            },
        }
    }

    /// `None` if its caller has no room for it.
    async fn frame(&mut self, wait: Duration, size_max_bytes: usize) -> io::Result<Option<Bytes>> {
        let prefix = self.read(PREFIX_BYTES, wait).await?;
        let size = frame::size(prefix.try_into().map_err(|_| frame::not_kafka())?, size_max_bytes)?;
        if size <= READ_BYTES {
            return Ok(Some(self.read(size, Duration::ZERO).await?.into()));
        }
        if self.is_admitted(size).await {
            return self.large_frame(size).await.map(Some);
        }

        for start in (0..size).step_by(READ_BYTES) {
            self.read(READ_BYTES.min(size - start), Duration::ZERO).await?;
        }
        Ok(None)
    }

    async fn large_frame(&mut self, size: usize) -> io::Result<Bytes> {
        let line = self.line;
        let is_counted = self.oldest.as_ref().is_some_and(|oldest| ResponseMemory::counts(oldest.api_key));
        let Some(memory) = line.connector.response_memory.as_ref().filter(|_| is_counted) else {
            return Ok(self.read(size, Duration::ZERO).await?.into());
        };

        let full = |_| io::Error::new(ErrorKind::OutOfMemory, "other large responses have taken all memory for them");
        let share = timeout(line.timeout, memory.take(size)).await.map_err(full)?;
        Ok(share.cover(self.read(size, Duration::ZERO).await?))
    }

    async fn is_admitted(&mut self, size_bytes: usize) -> bool {
        let Some(announce) = self.oldest.as_mut().and_then(|oldest| oldest.announce.take()) else { return true };
        let (admit, admitted) = oneshot::channel();
        drop(announce.send(Announcement { size_bytes, admit }));
        admitted.await.is_ok()
    }

    /// Arriving bytes and throttle times extend the deadline.
    async fn read(&mut self, size: usize, wait: Duration) -> io::Result<Vec<u8>> {
        let (mut bytes, mut active) = (Vec::new(), Instant::now());
        while bytes.len() < size {
            let missing = size - bytes.len();
            // The buffer grows as bytes arrive, so a wrong prefix costs little memory.
            if bytes.len() == bytes.capacity() {
                bytes.reserve_exact(missing.min((4 * bytes.len()).max(16 * READ_BYTES)));
            }
            let deadline = active + self.line.timeout + wait;
            match timeout_at(deadline.into(), self.input.read_buf(&mut (&mut bytes).limit(missing))).await {
                Ok(Ok(0)) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(read) => active = read.map(|_| Instant::now())?,
                Err(_) if self.line.throttled_until() > active => active = self.line.throttled_until(),
                Err(_) => return Err(ErrorKind::TimedOut.into()),
            }
        }
        Ok(bytes)
    }
}
