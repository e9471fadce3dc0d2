//! One client connection. A reader splits the stream into frames and starts requests in order. A writer sends the
//! responses in the same order, each as soon as it is ready.

use std::cell::OnceCell;
use std::net::{SocketAddr, TcpStream};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Buf as _, Bytes, BytesMut};
use futures::future::{self, Either};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::limits::{CONNECTION_REQUESTS_IN_FLIGHT_MAX, FRAME_GROWTH_MAX_BYTES, IDLE_READ_BYTES};
use thalweg_model::security::Principal;
use thalweg_protocol::frame::{FrameLimits, frame_len};
use thalweg_reactor::{Stream, within};
use thalweg_service::Caller;
use thalweg_transport::{SPARE_MIN_BYTES, Secured, TlsSession, Transport, idle_room};

use super::intake::Intake;
use super::pipeline::{ReaderEnd, pipeline};
use super::writer::{Awaited, InFlight, write_answers};
use crate::clients::placement::Placement;
use crate::clients::{Client, ConnectionState, Origin, Software};
use crate::cores::{Core, review_logins};
use crate::dispatch::{self, Started};
use crate::metrics::Recorder;
use crate::request::{RequestMemory, Starting};
use crate::security::sasl;
use crate::timeline::Timeline;

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("closed by the client")]
    ByClient,
    #[error("closed in the middle of a request")]
    InRequest,
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Frame(#[from] thalweg_protocol::frame::FrameError),
    #[error("{0}")]
    Request(String),
    #[error("TLS: {0}")]
    Tls(String),
    #[error(
        "its request of {0} bytes arrives too slowly for thalweg.request.receive.max.ms, and others need the memory"
    )]
    TooSlow(usize),
}

/// A connection handed to a core, either just accepted or moved from another core.
pub struct Arrival {
    stream: TcpStream,
    address: SocketAddr,
    origin: Origin,
    /// The number of times the connection has moved between cores.
    moves: u32,
    /// Bytes received after the last request.
    received: BytesMut,
    /// The TLS session of a connection that has moved, or that came through the peer listener.
    session: Option<Box<TlsSession>>,
    carried_state: ConnectionState,
}

impl Arrival {
    pub fn new(stream: TcpStream, address: SocketAddr, listener: usize) -> Self {
        // With Nagle's algorithm, a small response would wait for the TCP acknowledgement of the previous one.
        let _ = stream.set_nodelay(true);
        Self::with(stream, address, Origin::Listener(listener), Principal::anonymous())
    }

    pub(crate) fn of_service(stream: TcpStream, origin: Origin, caller: Caller) -> Self {
        Self::with(stream, caller.address, origin, caller.principal)
    }

    /// Continues a connection after its peer handshake.
    pub(crate) fn after_handshake(self, session: Option<Box<TlsSession>>, received: BytesMut) -> Self {
        Self { received, session, ..self }
    }

    fn with(stream: TcpStream, address: SocketAddr, origin: Origin, principal: Principal) -> Self {
        let carried_state = ConnectionState {
            name: None,
            opened: Instant::now(),
            client_id: OnceCell::new(),
            principal: Arc::new(principal),
            sasl: None,
            software: Software::default(),
            share_session: None,
            usage: OnceCell::new(),
        };
        Self { stream, address, origin, moves: 0, received: BytesMut::new(), session: None, carried_state }
    }
}

/// How a connection leaves this core without an error.
enum Left {
    Closed,
    /// All responses are sent, and the connection continues on another core.
    Moves {
        to: CoreId,
        stream: TcpStream,
        session: Option<Box<TlsSession>>,
        received: BytesMut,
    },
}

/// Serves a connection until either side ends it, or it moves to another core.
pub async fn serve(core: Core, arrival: Arrival) {
    let Arrival { stream, address, origin, moves, received, session, mut carried_state } = arrival;
    let listener = origin.listener();
    if moves == 0 && listener.is_some_and(|listener| core.shared.config.sasl.of(listener).is_some()) {
        carried_state.sasl = Some(sasl::Session::new(Instant::now()));
    }
    let is_tls = session.is_some() || listener.is_some_and(|listener| core.shared.tls.is_for(listener));
    let transport = Transport::new(Stream::new(stream), is_tls, session);
    let secured = transport.secured().map(Rc::clone);
    let (abort, registration) = futures::future::AbortHandle::new_pair();
    let placement = Placement::new(core.id, moves);
    let client = core.clients.connections.open(address, origin.clone(), placement, carried_state, abort);
    if moves > 0 {
        // Between two cores, the connection was in the list of neither.
        review_logins(&core, [client.as_ref()]);
    }
    let metrics = &core.shared.metrics;
    if moves == 0 { &metrics.connections_opened } else { &metrics.connections_moved }.add(1);
    let both = run(core.clone(), Rc::clone(&client), Frames { transport, buffer: received }, moves == 0);
    let ended = futures::future::Abortable::new(both, registration).await;
    core.clients.connections.close(client.id);
    match ended {
        Ok(Ok(Left::Moves { to, stream, session, received })) => {
            if listener.is_some() {
                core.shared.admission.move_to(core.id.0, to.0);
            }
            let moves = client.placement.moves_after();
            let carried_state = client.carried_state();
            let arrival = Arrival { stream, address, origin, moves, received, session, carried_state };
            core.tell(to, move |core| thalweg_reactor::spawn(serve(core, arrival)).detach());
            return;
        }
        Ok(Err(
            ended @ (Ended::InRequest | Ended::Frame(_) | Ended::Request(_) | Ended::Tls(_) | Ended::TooSlow(_)),
        )) => {
            tracing::warn!(client = %address, "closing the connection: {ended}");
        }
        _ => {}
    }
    if let Some(secured) = secured {
        secured.say_goodbye().await;
    }
    if let Some(member) = client.carried_state().share_session {
        crate::handlers::share::end_session(&core, member, client.name);
    }
    if listener.is_some() {
        core.shared.admission.release(core.id.0, address.ip());
    }
}

async fn run(core: Core, client: Rc<Client>, mut frames: Frames, is_new: bool) -> Result<Left, Ended> {
    if is_new && let Some((listener, secured)) = client.origin.listener().zip(frames.transport.secured()) {
        let greeted = greet(&core, &client, listener, secured).await;
        if !matches!(greeted, Err(Ended::ByClient)) {
            core.recorder.note_login(Recorder::TLS, greeted.is_ok());
        }
        core.audit_tls(&client, if let Err(Ended::Tls(why)) = &greeted { Some(why) } else { None });
        greeted?;
    }
    let (queue, queued) = pipeline();
    // The writer is a separate task, so responses are sent while the reader waits for bytes.
    let writer =
        thalweg_reactor::spawn(write_answers(core.clone(), Rc::clone(&client), frames.transport.clone(), queued));
    let to = match read_requests(&core, &client, &mut frames, queue).await {
        Ok(core) => Some(core),
        Err(Ended::ByClient) => None,
        Err(ended) => return Err(ended),
    };
    // Requests read before a half-close or a move still get their responses.
    match (writer.await, to) {
        (Err(error), _) => Err(Ended::Io(error)),
        (Ok(()), Some(to)) => {
            let (stream, session) = frames.transport.into_inner()?;
            Ok(Left::Moves { to, stream, session, received: frames.buffer })
        }
        _ => Ok(Left::Closed),
    }
}

/// Performs the TLS handshake with a new client and derives the principal from its certificate. The timeout is
/// `thalweg.request.receive.max.ms`.
async fn greet(core: &Core, client: &Client, listener: usize, secured: &Secured) -> Result<(), Ended> {
    let Some(tls) = core.shared.tls.of(listener) else { return Err(Ended::ByClient) };
    let time_max = core.shared.config.request_receive_max;
    match within(time_max, secured.accept(&tls.server, &core.budgets.handshakes)).await {
        Some(Ok(true)) => {}
        Some(Ok(false)) => return Err(Ended::ByClient),
        Some(Err(error)) if error.to_string().contains("UnsupportedCertVersion") => {
            return Err(Ended::Tls("its certificate is of X.509 version 1: issue one of version 3".to_owned()));
        }
        Some(Err(error)) => return Err(Ended::Tls(format!("the handshake failed: {error}"))),
        None => return Err(Ended::Tls(format!("the handshake did not complete within {time_max:?}"))),
    }
    client.touch();
    // On a SASL listener, the SASL exchange sets the principal.
    if !tls.protocol.has_sasl() {
        let principal = tls.principal(secured.peer_certificate().as_ref()).map_err(Ended::Tls)?;
        tracing::debug!(client = %client.address, %principal, "accepted a TLS connection");
        client.authenticate(Arc::new(principal));
    }
    Ok(())
}

/// Starts requests in order until the connection ends or must move. Returns the destination core of the move.
async fn read_requests(
    core: &Core,
    client: &Rc<Client>,
    frames: &mut Frames,
    queue: ReaderEnd<InFlight>,
) -> Result<CoreId, Ended> {
    loop {
        queue.drain_to(CONNECTION_REQUESTS_IN_FLIGHT_MAX - 1).await?;
        let length = match frames.prefix(client).await? {
            // A raw message of GSSAPI can be empty.
            Some([0, 0, 0, 0]) if client.sasl().is_some_and(|session| session.borrow().takes_bare_messages()) => 0,
            Some(prefix) => frame_len(prefix, &limits(&core.shared.config, client))?,
            None => return Err(Ended::ByClient),
        };
        let began = client.frame_began.get();
        let permit = Intake { core, client, frames, length }.receive().await?;
        let frame = frames.take(length);
        client.frame_began.set(None);
        let now = client.touch();
        if core.shared.is_stopping() {
            // Drop the request: the client retries later or elsewhere. Earlier requests still get their responses.
            return Err(Ended::ByClient);
        }
        core.shared.metrics.request_bytes.add(length as u64 + 4);
        let memory = Rc::new(RequestMemory::new(permit));
        let timeline = Rc::new(Timeline::new(began.unwrap_or(now), now, length + 4));
        let started = dispatch::start(core, client, frame, Rc::clone(&memory), Rc::clone(&timeline));
        let Started { starting, in_order } = started.map_err(Ended::Request)?;
        let answer = match starting {
            Starting::Ordered(answer) => answer,
            Starting::Ordering(ordering) => ordering.await,
        };
        client.requests_in_flight.set(client.requests_in_flight.get() + 1);
        queue.push(InFlight { answer: Awaited::new(answer, memory, !in_order), timeline });
        if in_order {
            await_answer(client, &frames.transport, &queue).await?;
        }
        client.wait_out_pause(&core.clients.quotas).await;
        if let Some(core) = client.placement.destination() {
            return Ok(core);
        }
    }
}

/// Waits until the response is sent. Abandons the request if the client disconnects, because the wait can be long.
async fn await_answer(client: &Client, transport: &Transport, queue: &ReaderEnd<InFlight>) -> Result<(), Ended> {
    let mut seen = client.looks.count();
    loop {
        match future::select(pin!(queue.drain_to(0)), pin!(client.looks.wait(seen))).await {
            Either::Left((answered, _)) => return Ok(answered?),
            Either::Right((looks, _)) if !transport.is_hung_up() => seen = looks,
            Either::Right(_) => return Err(Ended::Io(std::io::ErrorKind::ConnectionAborted.into())),
        }
    }
}

/// The frame size limit, which is lower until the client completes SASL authentication.
fn limits(config: &Config, client: &Client) -> FrameLimits {
    let known = config.socket_request_max_bytes;
    let request_size_max_bytes =
        if client.is_stranger() { known.min(config.sasl.receive_size_max_bytes) } else { known };
    FrameLimits { request_size_max_bytes }
}

/// Splits a byte stream into frames. Small requests that arrive together share one read. For a large frame, the buffer
/// grows to hold the whole frame.
pub(super) struct Frames {
    pub(super) transport: Transport,
    pub(super) buffer: BytesMut,
}

impl Frames {
    /// Reads the 4-byte length prefix. Returns `None` if the client closed the connection between frames.
    async fn prefix(&mut self, client: &Client) -> Result<Option<[u8; 4]>, Ended> {
        if !self.buffer.is_empty() && client.frame_began.get().is_none() {
            client.frame_began.set(Some(Instant::now()));
        }
        while self.buffer.len() < 4 {
            if !self.receive(idle_room(&self.buffer), false).await? {
                return if self.buffer.is_empty() { Ok(None) } else { Err(Ended::InRequest) };
            }
            client.frame_began.set(Some(Instant::now()));
        }
        Ok(Some(self.buffer.get_u32().to_be_bytes()))
    }

    /// Reserves space up front, so a frame of typical size is not copied as the buffer grows.
    pub(super) fn make_room(&mut self, length: usize) {
        self.buffer.reserve(length.saturating_sub(self.buffer.len()));
    }

    fn take(&mut self, length: usize) -> Bytes {
        let frame = self.buffer.split_to(length).freeze();
        // Small requests share a buffer while it has room for another of their size.
        let is_reused = (SPARE_MIN_BYTES + length..IDLE_READ_BYTES).contains(&self.buffer.capacity());
        if self.buffer.is_empty() && !is_reused {
            // Let go of the frame's allocation, so a waiting, throttled or idle connection holds little memory.
            self.buffer = BytesMut::new();
        }
        frame
    }

    /// Receives until the buffer holds at least `length` bytes.
    pub(super) async fn buffer_up_to(&mut self, length: usize) -> Result<(), Ended> {
        while self.buffer.len() < length {
            let missing = (length - self.buffer.len()).min(FRAME_GROWTH_MAX_BYTES);
            if !self.receive(missing, true).await? {
                return Err(Ended::InRequest);
            }
        }
        Ok(())
    }

    /// Appends up to `room` bytes to the buffer, or exactly `room` with `whole`. Returns false at end of stream.
    async fn receive(&mut self, room: usize, whole: bool) -> Result<bool, Ended> {
        let (received, buffer) = self.transport.receive(std::mem::take(&mut self.buffer), room, whole).await;
        self.buffer = buffer;
        Ok(received? > 0)
    }
}
