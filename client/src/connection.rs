//! One blocking connection to one broker.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader};
use std::net::TcpStream;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use thalweg_messages::admin::{self, AdminReply, AdminRequest};
use thalweg_protocol::{Request, StrBytes};

use crate::driver::ResponseMemory;
use crate::error::{Error, Result};
use crate::security::{Security, Step, nonce, renewal_time};
use crate::{Transport, Versions, frame};

const READ_BYTES: usize = 64 << 10;
/// A node reads no further requests of a connection while so many are in flight.
const WINDOW_REQUESTS_MAX: usize = 64;
/// The sockets' buffers take so much, so a write cannot block on a broker that waits for its responses to be read.
const WINDOW_MAX_BYTES: usize = 32 << 10;

/// A client's identity and security settings. It opens connections.
#[derive(Clone, Debug)]
pub struct Connector {
    /// The software name in ApiVersions (KIP-511).
    pub software: &'static str,
    pub client_id: StrBytes,
    pub security: Security,
    /// Limits the large responses of async connections.
    pub response_memory: Option<ResponseMemory>,
}

impl Connector {
    /// The program's name is also its client id.
    pub const fn new(software: &'static str, security: Security) -> Self {
        Self { software, client_id: StrBytes::from_static_str(software), security, response_memory: None }
    }

    /// Connects to `host:port` and authenticates. `timeout` also limits every later read and write.
    ///
    /// Without SASL, no request is sent yet.
    pub fn open(&self, peer: &str, timeout: Duration) -> Result<Connection> {
        let transport = Transport::connect(peer, timeout, self.security.tls())?;
        let mut connection = Connection {
            stream: BufReader::with_capacity(READ_BYTES, transport),
            peer: peer.to_owned(),
            connector: self.clone(),
            versions: None,
            correlation_id: 0,
            reauthenticate_at: None,
            throttled_until: None,
            is_broken: false,
        };
        connection.authenticate()?;
        Ok(connection)
    }
}

/// The `call` methods send one request and wait for its response. [`send`](Self::send) and [`receive`](Self::receive)
/// allow several requests in flight, but neither renew a SASL session nor wait for the end of a throttle time.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<Transport>,
    peer: String,
    connector: Connector,
    /// Requested on first use.
    versions: Option<Arc<Versions>>,
    correlation_id: i32,
    reauthenticate_at: Option<Instant>,
    throttled_until: Option<Instant>,
    is_broken: bool,
}

impl Connection {
    /// The broker's `host:port`.
    pub fn peer(&self) -> &str {
        &self.peer
    }

    /// The socket, for its options.
    pub fn socket(&self) -> &TcpStream {
        self.stream.get_ref().socket()
    }

    pub fn set_read_timeout(&self, timeout: Duration) -> Result<()> {
        self.socket()
            .set_read_timeout(Some(timeout))
            .map_err(|error| Error::Connect { peer: self.peer.clone(), error: error.into() })
    }

    /// The authenticated stream, for reads without a copy and for callers with their own event loop. No response to
    /// an earlier [`send`](Self::send) may be unread.
    pub fn transport(&mut self) -> &mut Transport {
        self.stream.get_mut()
    }

    pub fn has_buffered_output(&self) -> bool {
        self.stream.get_ref().has_buffered_output()
    }

    pub fn versions(&mut self) -> Result<&Arc<Versions>> {
        let versions = match self.versions.take() {
            Some(versions) => versions,
            None => {
                let (request, version) = Versions::request(self.connector.software);
                let response = self.call_in(&request, version)?;
                Arc::new(Versions::from_response(&self.peer, &response)?)
            }
        };
        Ok(self.versions.insert(versions))
    }

    /// The version that [`call`](Self::call) uses.
    pub fn version<Q: Request>(&mut self) -> Result<i16> {
        self.versions()?.newest::<Q>()
    }

    /// Calls in the newest version that both sides support.
    pub fn call<Q: Request>(&mut self, request: &Q) -> Result<Q::Response> {
        let version = self.version::<Q>()?;
        self.call_in(request, version)
    }

    /// Calls in the newest of `versions` that the broker serves.
    pub fn call_within<Q: Request>(&mut self, request: &Q, versions: RangeInclusive<i16>) -> Result<Q::Response> {
        let version = self.versions()?.common(Q::KEY, versions)?;
        self.call_in(request, version)
    }

    /// Calls in exactly this version.
    pub fn call_in<Q: Request>(&mut self, request: &Q, version: i16) -> Result<Q::Response> {
        self.await_throttle();
        self.renew_session()?;
        let correlation_id = self.send(request, version)?;
        self.receive::<Q>(version, correlation_id)
    }

    /// Calls Thalweg's own admin API. Returns `None` if the broker lacks it.
    pub fn call_admin(&mut self, request: &AdminRequest) -> Result<Option<AdminReply>> {
        if !self.versions()?.serves(admin::API_KEY) {
            return Ok(None);
        }
        self.renew_session()?;
        let correlation_id = self.next_correlation_id();
        let frame = frame::encode_admin(request, correlation_id)?;
        let response = self.exchange(&frame).map_err(|error| self.no_response(admin::API_KEY, error))?;
        frame::decode_admin(response, correlation_id).map(Some)
    }

    /// Calls in the newest version, with several requests in flight. The responses have the order of the requests.
    pub(crate) fn call_all<Q: Request>(&mut self, requests: &[Q]) -> Result<Vec<Q::Response>> {
        let version = self.version::<Q>()?;
        let client_id = self.connector.client_id.clone();
        self.pipeline(
            Q::KEY,
            requests,
            |request, correlation_id| frame::encode(request, version, correlation_id, &client_id),
            |response, correlation_id| frame::decode_with_throttle::<Q>(response, version, correlation_id),
        )
    }

    /// Like [`Self::call_admin`], with several requests in flight.
    pub(crate) fn call_admin_all(&mut self, requests: &[AdminRequest]) -> Result<Option<Vec<AdminReply>>> {
        if !self.versions()?.serves(admin::API_KEY) {
            return Ok(None);
        }
        let decode = |response, correlation_id| Ok((frame::decode_admin(response, correlation_id)?, 0));
        self.pipeline(admin::API_KEY, requests, frame::encode_admin, decode).map(Some)
    }

    /// Sends a window of requests, reads their responses, and repeats. `decode` also returns the throttle time.
    fn pipeline<Q, R>(
        &mut self,
        api_key: i16,
        requests: &[Q],
        encode: impl Fn(&Q, i32) -> Result<Bytes>,
        decode: impl Fn(Bytes, i32) -> Result<(R, i32)>,
    ) -> Result<Vec<R>> {
        let mut frames = VecDeque::new();
        for request in requests {
            let correlation_id = self.next_correlation_id();
            frames.push_back((correlation_id, encode(request, correlation_id)?));
        }

        let mut responses = Vec::new();
        while !frames.is_empty() {
            for correlation_id in self.send_window(api_key, &mut frames)? {
                let frame = self.receive_frame().map_err(|error| self.no_response(api_key, error))?;
                let (response, throttle_ms) = decode(frame, correlation_id).inspect_err(|_| self.is_broken = true)?;
                self.throttle(throttle_ms);
                responses.push(response);
            }
        }
        Ok(responses)
    }

    /// Sends the first of `frames`, and further ones that fit the window. Returns their correlation ids.
    fn send_window(&mut self, api_key: i16, frames: &mut VecDeque<(i32, Bytes)>) -> Result<Vec<i32>> {
        self.await_throttle();
        self.renew_session()?;

        let mut correlation_ids = Vec::new();
        let mut window = Vec::new();
        for (correlation_id, frame) in frames.iter().take(WINDOW_REQUESTS_MAX) {
            if !window.is_empty() && window.len() + frame.len() > WINDOW_MAX_BYTES {
                break;
            }
            correlation_ids.push(*correlation_id);
            window.extend_from_slice(frame);
        }
        frames.drain(..correlation_ids.len());

        self.send_bytes(&window).map_err(|error| self.no_response(api_key, error))?;
        Ok(correlation_ids)
    }

    /// Sends a request and returns its correlation id.
    pub fn send<Q: Request>(&mut self, request: &Q, version: i16) -> Result<i32> {
        let correlation_id = self.next_correlation_id();
        let frame = frame::encode(request, version, correlation_id, &self.connector.client_id)?;
        self.send_bytes(&frame).map_err(|error| self.no_response(Q::KEY, error))?;
        Ok(correlation_id)
    }

    /// Waits for the response to the oldest request in flight.
    pub fn receive<Q: Request>(&mut self, version: i16, correlation_id: i32) -> Result<Q::Response> {
        let frame = self.receive_frame().map_err(|error| self.no_response(Q::KEY, error))?;
        let decoded = frame::decode_with_throttle::<Q>(frame, version, correlation_id);
        let (response, throttle_ms) = decoded.inspect_err(|_| self.is_broken = true)?;
        self.throttle(throttle_ms);
        Ok(response)
    }

    /// Sends an encoded frame and waits for the next frame.
    pub fn exchange(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        self.send_bytes(frame)?;
        self.receive_frame()
    }

    /// Sends bytes as they are.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.get_mut().send(bytes).inspect_err(|_| self.is_broken = true)
    }

    /// The next frame, without its size prefix.
    pub fn receive_frame(&mut self) -> io::Result<Bytes> {
        frame::read(&mut self.stream).inspect_err(|_| self.is_broken = true)
    }

    /// Waits until a frame begins or the stream ends. Unlike [`Self::receive_frame`], it may be repeated after a timeout.
    pub fn await_frame(&mut self) -> io::Result<()> {
        self.stream.fill_buf().map(drop)
    }

    /// Whether an idle connection can carry another request. Brokers close connections that stay idle.
    pub fn is_usable(&mut self) -> bool {
        if self.is_broken || self.socket().set_nonblocking(true).is_err() {
            return false;
        }
        let is_quiet = self.stream.fill_buf().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        self.socket().set_nonblocking(false).is_ok() && is_quiet
    }

    /// Notes a response's throttle time. The broker does not read the connection until it ends (KIP-219), so an earlier
    /// request could time out here and still take effect there.
    pub(crate) fn throttle(&mut self, throttle_ms: i32) {
        let time = u64::try_from(throttle_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        self.throttled_until = time.map(|time| Instant::now() + time).max(self.throttled_until);
    }

    /// The remaining throttle time.
    pub(crate) fn throttled_for(&self) -> Duration {
        self.throttled_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    fn await_throttle(&mut self) {
        std::thread::sleep(self.throttled_for());
        self.throttled_until = None;
    }

    /// Whether it is time to authenticate again (KIP-368).
    pub fn is_session_ending(&self) -> bool {
        self.reauthenticate_at.is_some_and(|at| at <= Instant::now())
    }

    /// Like [`Self::renew_session`], on a non-blocking socket.
    pub fn renew_polled_session(&mut self) -> Result<()> {
        if !self.is_session_ending() {
            return Ok(());
        }
        let set_nonblocking = |connection: &Self, is_so| {
            let set = connection.socket().set_nonblocking(is_so);
            set.map_err(|error| Error::Connect { peer: connection.peer.clone(), error: error.into() })
        };
        set_nonblocking(self, false)?;
        self.renew_session()?;
        set_nonblocking(self, true)
    }

    /// Authenticates again if the session is ending. No response may be outstanding.
    pub fn renew_session(&mut self) -> Result<()> {
        if self.reauthenticate_at.take_if(|at| *at <= Instant::now()).is_none() {
            return Ok(());
        }
        self.authenticate().inspect_err(|_| self.is_broken = true)
    }

    fn authenticate(&mut self) -> Result<()> {
        let Some(login) = self.connector.security.login().cloned() else { return Ok(()) };
        let ticket = login.ticket(&self.peer)?;
        let shaken = self.call(&login.handshake())?;
        let shaken_at = Instant::now();

        let mut step = login.start(&shaken, ticket, &nonce(), SystemTime::now())?;
        loop {
            match step {
                Step::Send(request, exchange) => step = exchange.handle(&self.call(&request)?)?,
                Step::Done { session_lifetime } => {
                    self.reauthenticate_at = renewal_time(shaken_at, session_lifetime);
                    return Ok(());
                }
            }
        }
    }

    const fn next_correlation_id(&mut self) -> i32 {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        self.correlation_id
    }

    fn no_response(&self, api_key: i16, error: io::Error) -> Error {
        Error::no_response(&self.peer, api_key, error)
    }
}
