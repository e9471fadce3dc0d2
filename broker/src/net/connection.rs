//! One connection: a reader that takes frames apart and starts requests in order, and a writer that sends the answers in
//! the same order, whenever each is there.

use std::net::{SocketAddr, TcpStream};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use futures::channel::{mpsc, oneshot};
use futures::future::{self, Either, LocalBoxFuture, abortable};
use futures::{SinkExt as _, StreamExt as _};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::limits::{
    CONNECTION_REQUESTS_IN_FLIGHT_MAX, FRAME_GROWTH_MAX_BYTES, FRAME_ROOM_BYTES, IDLE_READ_BYTES, LARGE_FRAME_BYTES,
    READ_BUFFER_BYTES,
};
use thalweg_model::security::Principal;
use thalweg_protocol::frame::{FrameLimits, frame_len};
use thalweg_reactor::{Permit, Stream, within};

use super::placement::Placement;
use super::request_memory::RequestMemory;
use super::session::Session;
use super::transport::{Secured, Transport};
use super::{Client, Luggage, Software};
use crate::cores::Core;
use crate::dispatch::{self, Answer, Started, Starting};
use crate::security::sasl;

/// A request on its way: its answer, and the memory it holds until that answer is sent.
struct InFlight {
    answer: LocalBoxFuture<'static, Answer>,
    memory: Rc<RequestMemory>,
    /// The reader waits for this before it starts the next request (all but Produce).
    done: Option<oneshot::Sender<()>>,
}

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
enum Ended {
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
}

/// A connection that comes to a core: new, or from another core.
pub struct Arrival {
    stream: TcpStream,
    address: SocketAddr,
    listener: usize,
    /// How often it has moved.
    moves: u32,
    /// What was received behind its last request.
    received: BytesMut,
    /// Of a connection that has moved and speaks TLS.
    session: Option<Box<Session>>,
    luggage: Luggage,
}

impl Arrival {
    pub fn new(stream: TcpStream, address: SocketAddr, listener: usize) -> Self {
        // Without it, a small answer waits for the acknowledgement of the one before.
        let _ = stream.set_nodelay(true);
        let principal = Arc::new(Principal::anonymous());
        let luggage = Luggage { name: None, principal, sasl: None, software: Software::default(), share_session: None };
        Self { stream, address, listener, moves: 0, received: BytesMut::new(), session: None, luggage }
    }
}

/// Why a connection is no longer served here, without an error.
enum Left {
    Closed,
    /// All that was asked is answered; it goes on elsewhere.
    Moves {
        to: CoreId,
        stream: TcpStream,
        session: Option<Box<Session>>,
        received: BytesMut,
    },
}

/// Serves a connection until either side ends it, or it moves to another core.
pub async fn serve(core: Rc<Core>, arrival: Arrival) {
    let Arrival { stream, address, listener, moves, received, session, mut luggage } = arrival;
    if moves == 0 && core.shared.config.sasl.of(listener).is_some() {
        luggage.sasl = Some(sasl::Session::new(Instant::now()));
    }
    let transport = Transport::new(Stream::new(stream), core.shared.tls.is_for(listener), session);
    let secured = transport.secured().map(Rc::clone);
    let (abort, registration) = futures::future::AbortHandle::new_pair();
    let placement = Placement::new(core.id, moves);
    let client = core.clients.connections.open(address, listener, placement, luggage, abort);
    let metrics = &core.shared.metrics;
    if moves == 0 { &metrics.connections_opened } else { &metrics.connections_moved }.add(1);
    let both = run(Rc::clone(&core), Rc::clone(&client), Frames { transport, buffer: received }, moves == 0);
    let ended = futures::future::Abortable::new(both, registration).await;
    core.clients.connections.close(client.id);
    match ended {
        Ok(Ok(Left::Moves { to, stream, session, received })) => {
            core.shared.admission.move_to(core.id.0, to.0);
            let moves = client.placement.moves_after();
            let luggage = client.luggage();
            let arrival = Arrival { stream, address, listener, moves, received, session, luggage };
            core.tell(to, move |core| thalweg_reactor::spawn(serve(core, arrival)).detach());
            return;
        }
        Ok(Err(ended @ (Ended::InRequest | Ended::Frame(_) | Ended::Request(_) | Ended::Tls(_)))) => {
            tracing::warn!(client = %address, "closing the connection: {ended}");
        }
        _ => {}
    }
    if let Some(secured) = secured {
        secured.say_goodbye().await;
    }
    if let Some(member) = client.luggage().share_session {
        core.end_share_session(member, client.name);
    }
    core.shared.admission.release(core.id.0, address.ip());
}

async fn run(core: Rc<Core>, client: Rc<Client>, mut frames: Frames, is_new: bool) -> Result<Left, Ended> {
    if is_new && let Some(secured) = frames.transport.secured() {
        greet(&core, &client, secured).await?;
    }
    let (queue, queued) = mpsc::channel(CONNECTION_REQUESTS_IN_FLIGHT_MAX);
    // The writer is a task of its own: answers go out while the reader waits for bytes.
    let (writer, writer_abort) = abortable(write_answers(Rc::clone(&client), frames.transport.clone(), queued));
    let writer = thalweg_reactor::spawn(writer);
    let to = match read_requests(&core, &client, &mut frames, queue).await {
        Ok(core) => Some(core),
        Err(Ended::ByClient) => None,
        Err(ended) => {
            writer_abort.abort();
            return Err(ended);
        }
    };
    // What was asked before the client closed its side, or the connection moves, is still answered.
    match (writer.await, to) {
        (Ok(Err(error)), _) => Err(Ended::Io(error)),
        (Ok(Ok(())), Some(to)) => {
            let (stream, session) = frames.transport.into_inner()?;
            Ok(Left::Moves { to, stream, session, received: frames.buffer })
        }
        _ => Ok(Left::Closed),
    }
}

/// Shakes hands with a new client of a TLS listener, and learns from its certificate who it is. It has as long as a request has.
async fn greet(core: &Core, client: &Client, secured: &Secured) -> Result<(), Ended> {
    let Some(tls) = core.shared.tls.of(client.listener) else { return Err(Ended::ByClient) };
    let time_max = core.shared.config.request_receive_max;
    match within(time_max, secured.accept(&tls.server, &core.budgets.handshakes)).await {
        Some(Ok(true)) => {}
        Some(Ok(false)) => return Err(Ended::ByClient),
        Some(Err(error)) => return Err(Ended::Tls(format!("the handshake failed: {error}"))),
        None => return Err(Ended::Tls(format!("the handshake was not done within {time_max:?}"))),
    }
    client.touch();
    // Who has SASL to do has yet to say who it is.
    if !tls.protocol.has_sasl() {
        let principal = tls.principal(secured.peer_certificate().as_ref()).map_err(Ended::Tls)?;
        tracing::debug!(client = %client.address, %principal, "a TLS connection");
        client.authenticate(Arc::new(principal));
    }
    Ok(())
}

/// Starts one request after the other, until the connection ends or is to move: then it says where to.
async fn read_requests(
    core: &Rc<Core>,
    client: &Rc<Client>,
    frames: &mut Frames,
    mut queue: mpsc::Sender<InFlight>,
) -> Result<CoreId, Ended> {
    loop {
        let length = match frames.prefix(client).await? {
            Some(prefix) => frame_len(prefix, &limits(&core.shared.config, client))?,
            None => return Err(Ended::ByClient),
        };
        frames.make_room(length.min(FRAME_ROOM_BYTES));
        // A frame takes memory from the budget only when its beginning is there: a length alone claims nothing.
        frames.buffer_up_to(length.min(READ_BUFFER_BYTES)).await?;
        let permit = admit(core, client, length).await;
        frames.make_room(length.min(LARGE_FRAME_BYTES));
        let frame = frames.body(length).await?;
        client.frame_began.set(None);
        client.touch();
        if core.shared.is_stopping() {
            // Not taken: the client asks again, elsewhere or later. What was taken before is still answered.
            return Err(Ended::ByClient);
        }
        core.shared.metrics.request_bytes.add(length as u64 + 4);
        let memory = Rc::new(RequestMemory::new(permit));
        let started = dispatch::start(core, client, frame, Rc::clone(&memory));
        let Started { starting, in_order } = started.map_err(Ended::Request)?;
        let answer = match starting {
            Starting::Ordered(answer) => answer,
            Starting::Ordering(ordering) => ordering.await,
        };
        let (done, wait) = if in_order {
            let (done, wait) = oneshot::channel();
            (Some(done), Some(wait))
        } else {
            (None, None)
        };
        client.requests_in_flight.set(client.requests_in_flight.get() + 1);
        if queue.send(InFlight { answer, memory, done }).await.is_err() {
            return Err(Ended::Io(std::io::ErrorKind::BrokenPipe.into()));
        }
        if let Some(done) = wait {
            await_answer(client, &frames.transport, done).await?;
        }
        core.wait_out(client).await;
        if let Some(core) = client.placement.destination() {
            return Ok(core);
        }
    }
}

/// Waits until a request is answered. It is given up where its client has left: what it waits for may be far away.
async fn await_answer(client: &Client, transport: &Transport, mut done: oneshot::Receiver<()>) -> Result<(), Ended> {
    let mut seen = client.looks.count();
    loop {
        match future::select(&mut done, pin!(client.looks.wait(seen))).await {
            Either::Left((answered, _)) => {
                return answered.map_err(|_| Ended::Io(std::io::ErrorKind::BrokenPipe.into()));
            }
            Either::Right((looks, _)) if !transport.is_hung_up() => seen = looks,
            Either::Right(_) => return Err(Ended::Io(std::io::ErrorKind::ConnectionAborted.into())),
        }
    }
}

/// Who has not said who it is may say little.
fn limits(config: &Config, client: &Client) -> FrameLimits {
    let known = config.socket_request_max_bytes;
    let request_size_max_bytes =
        if client.is_stranger() { known.min(config.sasl.receive_size_max_bytes) } else { known };
    FrameLimits { request_size_max_bytes }
}

/// Waits for a frame's memory; a spent budget leaves the rest of it in the socket. Large frames have a budget of their own,
/// so that a few of them cannot keep everybody else waiting; and so have small ones, which are here already: clients that send the rest
/// of theirs slowly must not keep others from their heartbeats. The wait is not counted against the client.
async fn admit(core: &Rc<Core>, client: &Client, length: usize) -> Permit {
    let began = client.frame_began.take();
    let budget = if length > READ_BUFFER_BYTES && client.is_stranger() {
        // Nobody else waits for one who may never say who it is.
        &core.budgets.unauthenticated
    } else if length > LARGE_FRAME_BYTES {
        &core.budgets.large_requests
    } else if length > READ_BUFFER_BYTES {
        &core.budgets.requests
    } else {
        &core.budgets.small_requests
    };
    let permit = budget.take(length).await;
    core.wait_for_room().await;
    client.frame_began.set(began.map(|_| Instant::now()));
    permit
}

async fn write_answers(
    client: Rc<Client>,
    transport: Transport,
    mut queued: mpsc::Receiver<InFlight>,
) -> std::io::Result<()> {
    while let Some(InFlight { answer, memory, done }) = queued.next().await {
        match answer.await {
            Answer::Send(pieces) => {
                transport.send_and_tell(pieces, || client.sending.set(Some(Instant::now()))).await?;
                client.sending.set(None);
            }
            Answer::Nothing => {}
            Answer::Last(pieces, why) => {
                transport.send_and_tell(pieces, || client.sending.set(Some(Instant::now()))).await?;
                tracing::warn!(client = %client.address, "closing the connection: {why}");
                client.abort.abort();
                return Ok(());
            }
            Answer::NotYet => {
                client.abort.abort();
                return Ok(());
            }
            Answer::Close(why) => {
                tracing::warn!(client = %client.address, "closing the connection: {why}");
                client.abort.abort();
                return Ok(());
            }
        }
        memory.release();
        client.touch();
        client.requests_in_flight.set(client.requests_in_flight.get() - 1);
        if let Some(done) = done {
            // The reader may be gone; its answers are sent all the same.
            let _ = done.send(());
        }
    }
    Ok(())
}

/// Cuts a byte stream into frames. What small requests follow each other closely share one read; a large frame gets memory
/// of its own, exactly as large.
struct Frames {
    transport: Transport,
    buffer: BytesMut,
}

impl Frames {
    /// The four bytes before a frame; `None` where the client closed between frames.
    async fn prefix(&mut self, client: &Client) -> Result<Option<[u8; 4]>, Ended> {
        if !self.buffer.is_empty() && client.frame_began.get().is_none() {
            client.frame_began.set(Some(Instant::now()));
        }
        while self.buffer.len() < 4 {
            if self.buffer.is_empty() {
                // An idle connection holds little, and nothing of the frame before.
                self.buffer = BytesMut::new();
            }
            if !self.receive(IDLE_READ_BYTES, false).await? {
                return if self.buffer.is_empty() { Ok(None) } else { Err(Ended::InRequest) };
            }
            client.frame_began.set(Some(Instant::now()));
        }
        let prefix = self.buffer.split_to(4);
        Ok(prefix.as_ref().try_into().ok())
    }

    /// Room for a frame of usual size at once: what was received need not be copied as it grows.
    fn make_room(&mut self, length: usize) {
        self.buffer.reserve(length.saturating_sub(self.buffer.len()));
    }

    async fn body(&mut self, length: usize) -> Result<Bytes, Ended> {
        self.buffer_up_to(length).await?;
        Ok(self.buffer.split_to(length).freeze())
    }

    /// Receives until at least `length` bytes are there.
    async fn buffer_up_to(&mut self, length: usize) -> Result<(), Ended> {
        while self.buffer.len() < length {
            let missing = (length - self.buffer.len()).min(FRAME_GROWTH_MAX_BYTES);
            if !self.receive(missing, true).await? {
                return Err(Ended::InRequest);
            }
        }
        Ok(())
    }

    /// Receives up to `room` bytes behind what is there, or exactly so many; false at the end of the stream.
    async fn receive(&mut self, room: usize, whole: bool) -> Result<bool, Ended> {
        let (received, buffer) = self.transport.receive(std::mem::take(&mut self.buffer), room, whole).await;
        self.buffer = buffer;
        Ok(received? > 0)
    }
}
