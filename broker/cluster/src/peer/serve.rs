//! Serves an inbound peer connection until it closes.

use std::net::{SocketAddr, TcpStream};
use std::rc::Rc;
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use futures::future::{AbortHandle, Abortable, Either, select};
use thalweg_model::CoreId;
use thalweg_model::limits::{LARGE_FRAME_BYTES, PEER_ANSWERING_MAX, PEER_QUESTION_MAX_BYTES, READ_BUFFER_BYTES};
use thalweg_model::metadata::Generation;
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, RaftError, raft_id};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Permit, Stream, spawn, yield_now};
use thalweg_replica::settings;
use thalweg_transport::{TlsSession, Transport};

use super::LOGGER;
use super::callers::{Caller, LaneEnds, Opening, size_of_reply};
use super::envelope::{RequestEnvelope, ResponseEnvelope};
use super::frame::{self, Frame, FrameError, Head, Kind};
use super::handshake::Facts;
use super::wire::{Ended, Wire};
use super::{Life, route};
use crate::generations::Subject;
use crate::peer::{PeerHost, pulse};

/// How many messages of one frame are handled before yielding.
const MESSAGES_BEFORE_YIELD: usize = 256;

/// A connection that completed its handshake and is moving to its target core.
pub(super) struct Arrival {
    pub(super) stream: TcpStream,
    /// Set if peers use TLS.
    pub(super) session: Option<Box<TlsSession>>,
    pub(super) address: SocketAddr,
    /// The bytes received after the handshake.
    pub(super) received: BytesMut,
    pub(super) facts: Facts,
    pub(super) lane: Option<LaneEnds>,
    pub(super) is_kin: bool,
}

/// The sender of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Asker {
    pub node: NodeId,
    pub life: Life,
    /// Whether it belongs to this node's cluster. Others may send only [`RequestEnvelope::Hello`] and
    /// [`RequestEnvelope::Join`].
    pub is_member: bool,
    /// The generation of its metadata.
    pub generation: Generation,
}

/// Why a connection is closed.
#[derive(Debug, thiserror::Error)]
enum Closed {
    #[error(transparent)]
    Ended(#[from] Ended),
    #[error("a Raft message has the wrong sender or recipient")]
    Misdirected,
    #[error("invalid Raft message: {0}")]
    Raft(RaftError),
    #[error("a Raft message or a pulse on a connection for requests")]
    NotALane,
    #[error("a request that only members of the cluster may send")]
    Stranger,
    #[error("unexpected response")]
    Answer,
}

impl From<FrameError> for Closed {
    fn from(error: FrameError) -> Self {
        Self::Ended(Ended::Frame(error))
    }
}

pub(super) async fn serve(host: impl PeerHost, arrival: Arrival) {
    let Arrival { stream, session, address, received, facts, lane, is_kin } = arrival;
    if host.is_stopping() {
        return;
    }
    let (abort, registration) = AbortHandle::new_pair();
    let traffic = host.node().figures.peers.of(facts.id());
    let opening = Opening { facts, lane, is_kin, address, traffic, abort };
    let caller = host.peers().inner.callers.open(opening);
    let wire = Wire::new(Transport::new(Stream::new(stream), session.is_some(), session), received);
    let writing = write_answers(&caller, wire.transport.clone());
    let both = select(Box::pin(read_frames(&host, &caller, wire)), Box::pin(writing));
    let ended = Abortable::new(both, registration).await;
    host.peers().inner.callers.close(&caller);
    // Discard responses that complete later.
    caller.cut();
    if let Some((_, wanted)) = caller.lane {
        lane_ended(&host, &caller, wanted);
    }
    let closed = match ended {
        Ok(Either::Left((closed, _)) | Either::Right((closed, _))) => closed,
        Err(_) => return,
    };
    if !matches!(closed, Closed::Ended(Ended::Closed | Ended::Midway | Ended::Io(_))) {
        let line = format!("closing a connection from node {} at {}: {closed}", caller.facts.node, address.ip());
        if host.peers().inner.recent_lines.is_news(&line, Instant::now()) {
            tracing::warn!(target: LOGGER, "{line}");
        }
    }
}

fn lane_ended(host: &impl PeerHost, caller: &Caller, wanted: usize) {
    let node = caller.facts.id();
    if wanted != CoreId::FIRST.0 && !route::is_relayed(caller.facts.cores, host.node().cores) {
        return host.peer_missed(node);
    }
    // This lane may have carried messages for all cores: as a relay, or before the peer knew the core count.
    host.cores().for_each(|core| report_missed(host, core, node));
}

/// A report makes the core scan its groups, and a peer's lanes end together. So reports that wait count once.
fn report_missed(host: &impl PeerHost, core: CoreId, sender: NodeId) {
    if let Some(relayed) = host.node().relayed.get(core.0).cloned()
        && relayed.note_missed(sender)
    {
        host.tell(core, move |host| relayed.take_missed().into_iter().for_each(|node| host.peer_missed(node)));
    }
}

async fn write_answers(caller: &Caller, transport: Transport) -> Closed {
    let mut seen = 0;
    loop {
        while let Some(pieces) = caller.next_reply() {
            let (bytes, counted) = (pieces.iter().map(Bytes::len).sum(), size_of_reply(&pieces));
            caller.writing_since.set(Some(Instant::now()));
            if let Err(error) = transport.send(pieces).await {
                return Closed::Ended(Ended::Io(error));
            }
            caller.writing_since.set(None);
            caller.sent(bytes, counted);
        }
        seen = caller.replied.wait(seen).await;
    }
}

async fn read_frames(host: &impl PeerHost, caller: &Rc<Caller>, mut wire: Wire) -> Closed {
    loop {
        if let Err(closed) = take_frame(host, caller, &mut wire).await {
            return closed;
        }
    }
}

async fn take_frame(host: &impl PeerHost, caller: &Rc<Caller>, wire: &mut Wire) -> Result<(), Closed> {
    let config = &host.node().config;
    let frame_max_bytes = if caller.lane.is_some() { config.peer_frame_max_bytes() } else { PEER_QUESTION_MAX_BYTES };
    let head = wire.head(frame_max_bytes, &caller.progress).await?;
    if caller.lane.is_none() && matches!(head.kind, Kind::Raft | Kind::Pulse) {
        return Err(Closed::NotALane);
    }
    let _permit = admit(host, caller, wire, &head).await?;
    let frame = wire.frame(&head, &settings::message_limits(config), &caller.progress).await?;
    caller.traffic.received_bytes.add(caller.progress.bytes.take());
    caller.traffic.received_frames.add(1);
    if host.core_id() == CoreId::FIRST && caller.lane.is_some() {
        pulse::heard(host, &caller.facts);
    }
    match frame {
        Frame::Pulse => Ok(()),
        Frame::Raft(messages) => take_messages(host, caller, messages).await,
        Frame::Request(id, body) => answer(host, caller, id, RequestEnvelope::decode(body)?),
        Frame::Response(..) => Err(Closed::Answer),
    }
}

/// Reserves a large frame's memory after its first bytes arrive, so a header alone reserves nothing.
async fn admit(host: &impl PeerHost, caller: &Caller, wire: &mut Wire, head: &Head) -> Result<Option<Permit>, Closed> {
    if head.rest <= LARGE_FRAME_BYTES {
        return Ok(None);
    }
    wire.buffer_up_to(READ_BUFFER_BYTES, &caller.progress).await?;
    caller.progress.held_up.set(true);
    let permit = host.peers().inner.memory.take(head.rest).await;
    caller.progress.held_up.set(false);
    caller.progress.began.set(Some(Instant::now()));
    Ok(Some(permit))
}

async fn take_messages(
    host: &impl PeerHost,
    caller: &Caller,
    messages: Vec<(GroupId, PeerMessage)>,
) -> Result<(), Closed> {
    let (from, to) = (raft_id(caller.facts.id()), raft_id(host.node().config.node_id));
    for (number, (group, message)) in messages.into_iter().enumerate() {
        if message.from != from || message.to != to {
            return Err(Closed::Misdirected);
        }
        take_message(host, caller, group, message)?;
        if number % MESSAGES_BEFORE_YIELD == MESSAGES_BEFORE_YIELD - 1 {
            yield_now().await;
        }
    }
    Ok(())
}

fn take_message<H: PeerHost>(host: &H, caller: &Caller, group: GroupId, message: PeerMessage) -> Result<(), Closed> {
    let (sender, lane) = (caller.facts.id(), caller.lane);
    let generation = caller.facts.generation;
    let step = move |host: &H, message| {
        if !host.node().generations.accepts(Subject::of(group), generation) {
            return Ok(());
        }
        if let Some((from_core, _)) = lane.filter(|_| host.replicas().get(group).is_some()) {
            host.peers().heard_from(sender, group, from_core);
        }
        is_in_order(host.peer_message(group, message))
    };
    let owner = host.owner(group);
    if owner == host.core_id() {
        return step(host, message).map_err(Closed::Raft);
    }
    // This core is a relay, or the peer did not know how many cores this node has, or that the replica has migrated.
    let Some(relayed) = host.node().relayed.get(owner.0).cloned() else { return Ok(()) };
    let entries_bytes: usize = message.entries.iter().map(|entry| size_of_val(entry) + entry.data.len()).sum();
    let size_bytes =
        size_of_val(&message) + entries_bytes + message.snapshot.as_ref().map_or(0, |offer| offer.data.len());
    if !relayed.admit(size_bytes) {
        report_missed(host, owner, sender);
        return Ok(());
    }

    let (here, node) = (host.core_id(), message.from);
    host.tell(owner, move |host| {
        relayed.release(size_bytes);
        if let Err(error) = step(&host, message) {
            tracing::warn!(target: LOGGER, %group, %error, "closing a peer's connections: invalid Raft message");
            host.tell(here, move |host| host.peers().inner.callers.cut_node(node));
        }
    });
    Ok(())
}

/// Tolerates late and early messages. Only an invalid one is the sender's fault.
fn is_in_order(stepped: Result<(), RaftError>) -> Result<(), RaftError> {
    match stepped {
        Err(error @ RaftError::BadMessage { .. }) => Err(error),
        Err(error) => {
            tracing::debug!(target: LOGGER, %error, "ignoring a Raft message");
            Ok(())
        }
        Ok(()) => Ok(()),
    }
}

/// Handles a request. Responses return on the same connection, in order of completion.
fn answer(host: &impl PeerHost, caller: &Rc<Caller>, id: u64, request: RequestEnvelope) -> Result<(), Closed> {
    if request.is_for_members() && !caller.is_kin {
        return Err(Closed::Stranger);
    }
    if caller.answering.get() >= PEER_ANSWERING_MAX {
        caller.reply(frame::plain(Kind::Response, id, ResponseEnvelope::Busy.encode()));
        return Ok(());
    }
    caller.answering.set(caller.answering.get() + 1);
    let (host, caller) = (host.clone(), Rc::clone(caller));
    spawn(async move {
        let asker = Asker {
            node: caller.facts.id(),
            life: caller.facts.life(),
            is_member: caller.is_kin,
            generation: caller.facts.generation,
        };
        let response = host.answer(asker, request).await;
        caller.answering.set(caller.answering.get() - 1);
        caller.reply(frame::plain(Kind::Response, id, response.encode()));
    })
    .detach();
    Ok(())
}
