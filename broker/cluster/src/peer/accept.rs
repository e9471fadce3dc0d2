//! The peer listener (`thalweg.rpc.listener`): accepts connections, runs the handshake and passes each connection to
//! its target core.
//!
//! An unauthenticated caller gets little time and memory. When too many handshakes are in flight, the oldest is
//! aborted, so a connection flood cannot lock peers out for long.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::BytesMut;
use futures::channel::oneshot;
use futures::future::abortable;
use thalweg_model::CoreId;
use thalweg_model::limits::PEER_HANDSHAKE_TIME_MAX;
use thalweg_model::security::Principal;
use thalweg_reactor::{Class, Stream, spawn_in, within};
use thalweg_transport::TlsSession;

use super::LOGGER;
use super::handshake::{Answer, Call, Purpose, Refusal, check};
use super::secret::demand;
use super::serve::{Arrival, serve};
use super::wire::{Ended, Progress, Wire};
use super::{Life, secure};
use crate::peer::{PeerHost, pulse};

/// The connection of another node's service, after its handshake.
pub struct ServiceConnection<S> {
    pub service: S,
    pub stream: TcpStream,
    pub session: Option<Box<TlsSession>>,
    /// The bytes that came after the handshake.
    pub received: BytesMut,
}

/// Accepts connections for as long as the core runs.
pub async fn run_accept<H: PeerHost>(host: H, listener: TcpListener) {
    let take = async |host: &H, accepted: TcpStream| {
        // A connection that is already closed has no address.
        if let Ok(address) = accepted.peer_addr() {
            begin(host, accepted, address);
        }
        ControlFlow::Continue(())
    };
    crate::accepting::accept_in_turns(host, Class::Raft, listener, take).await;
}

fn begin(host: &impl PeerHost, accepted: TcpStream, address: SocketAddr) {
    let this = host.clone();
    let greeting = within(PEER_HANDSHAKE_TIME_MAX, async move { greet(&this, accepted, address).await });
    let (greeting, abort) = abortable(greeting);
    let (id, another_went) = host.node().greetings.begin(abort, host.node().config.file_shares().peer_handshakes);
    if another_went {
        host.node().figures.peer_refused.add(1);
    }
    let host = host.clone();
    spawn_in(Class::Raft, async move {
        let greeted = greeting.await;
        host.node().greetings.end(id);
        match greeted {
            Ok(Some(Ok(Some(Greeted::Node(arrival, to))))) => {
                host.tell(CoreId::FIRST, move |first| hand_on(&first, arrival, to));
            }
            Ok(Some(Ok(Some(Greeted::Service(connection))))) => host.serve_service(*connection),
            Ok(Some(Ok(None))) => host.node().figures.peer_refused.add(1),
            Ok(Some(Err(Ended::Closed))) => {}
            Ok(Some(Err(error))) => turned_away(&host, address, &error.to_string()),
            Ok(None) => turned_away(&host, address, "the handshake timed out"),
            // Evicted by a newer handshake, and counted then.
            Err(_) => {}
        }
    })
    .detach();
}

/// The first core keeps the peers' liveness, and every core must learn of a process before it gets its messages.
fn hand_on(first: &impl PeerHost, arrival: Box<Arrival>, to: CoreId) {
    if arrival.lane.is_some() {
        pulse::met(first, &arrival.facts);
        first.peers().inner.note_generation(&first.node().facts(), &arrival.facts);
    }
    first.tell(to, move |host| spawn_in(Class::Raft, serve(host, *arrival)).detach());
}

/// A connection after its handshake.
enum Greeted<S> {
    Node(Box<Arrival>, CoreId),
    Service(Box<ServiceConnection<S>>),
}

/// Runs the accepting side of the handshake. Returns `None` if the caller was refused.
async fn greet<H: PeerHost>(
    host: &H,
    stream: TcpStream,
    address: SocketAddr,
) -> Result<Option<Greeted<H::Service>>, Ended> {
    stream.set_nodelay(true)?;
    let (transport, verdict) = secure::accept(&host.peers().inner, Stream::new(stream)).await?;
    let mut wire = Wire::new(transport, BytesMut::new());
    if let Err(why) = verdict {
        wire.introduce(&refuse(host, address, Refusal::Wrong(why))).await?;
        return Ok(None);
    }
    let call: Call = wire.introduction(&Progress::default()).await?;
    let me = host.node().facts();
    // Before the proof, because 0.1.0 knows no secret.
    if me.is_kin(&call.facts) {
        host.node().old_peer.note_handshake(call.facts.id(), call.facts.levels, Instant::now());
    }
    let proven = demand(&mut wire, &call, host.node().node_secrets.as_ref()).await?;
    let twin = live_twin(host, &call).await?;
    let checked = proven.map_err(Refusal::Wrong).and_then(|proof| {
        check(&me, &call, twin)?;
        Ok((proof, admit_service(host, &call.purpose)?))
    });
    let (welcome, service) = match checked {
        Ok((Some(proof), service)) => (Answer::Proven { facts: me.clone(), proof }, service),
        Ok((None, service)) => (Answer::Welcome(me.clone()), service),
        Err(refusal) => {
            wire.introduce(&refuse(host, address, refusal)).await?;
            return Ok(None);
        }
    };
    wire.introduce(&welcome).await?;
    let Call { facts, purpose, from_core, to_core, .. } = call;
    let lane = (purpose == Purpose::Lane).then_some((from_core, to_core));
    let is_kin = me.is_kin(&facts);
    let (stream, session) = wire.transport.into_inner()?;
    if let Some(service) = service {
        let connection = ServiceConnection { service, stream, session, received: wire.buffer };
        return Ok(Some(Greeted::Service(Box::new(connection))));
    }
    let arrival = Arrival { stream, session, address, received: wire.buffer, facts, lane, is_kin };
    Ok(Some(Greeted::Node(Box::new(arrival), CoreId(to_core % host.node().cores))))
}

/// `None` for a connection with another purpose.
fn admit_service<H: PeerHost>(host: &H, purpose: &Purpose) -> Result<Option<H::Service>, Refusal> {
    let Purpose::Service { name, principal, groups, address } = purpose else { return Ok(None) };
    if !host.node().ready.load(Ordering::Acquire) || host.is_stopping() {
        return Err(Refusal::Later("the node is starting or stopping".to_owned()));
    }
    let principal =
        Principal::parse(principal).ok_or_else(|| Refusal::Wrong("a service's principal has no type".to_owned()))?;
    host.admit_service(name, principal.with_groups(groups), *address).map(Some).map_err(Refusal::Later)
}

/// Another process with the caller's node id that is up and still connected.
async fn live_twin(host: &impl PeerHost, call: &Call) -> Result<Option<Life>, Ended> {
    let node = call.facts.id();
    let incarnation = call.facts.incarnation;
    // This spares the first core all lanes of a process but its first ones.
    if host.peers().life(node).is_some_and(|life| life.incarnation == incarnation) {
        return Ok(None);
    }

    let (answer, answered) = oneshot::channel();
    host.tell(CoreId::FIRST, move |first| {
        let peers = &first.peers().inner;
        let other = peers.liveness.borrow().life(node).filter(|life| life.incarnation != incarnation);
        let _timed_out = answer.send(other.filter(|life| peers.callers.has(node, life.incarnation)));
    });
    answered.await.map_err(|oneshot::Canceled| Ended::Closed)
}

/// Logs a line unless it is recent. One core decides that for all.
fn log_once(host: &impl PeerHost, line: String, log: impl FnOnce(&str) + Send + 'static) {
    host.tell(CoreId::FIRST, move |first| {
        if first.peers().inner.recent_lines.is_news(&line, Instant::now()) {
            log(&line);
        }
    });
}

fn refuse(host: &impl PeerHost, address: SocketAddr, refusal: Refusal) -> Answer {
    match refusal {
        Refusal::Wrong(why) => {
            log_once(
                host,
                why.clone(),
                move |why| tracing::error!(target: LOGGER, from = %address.ip(), "refusing a node: {why}"),
            );
            Answer::Refused(why)
        }
        Refusal::Later(why) => {
            tracing::debug!(target: LOGGER, from = %address.ip(), "refusing a node for now: {why}");
            Answer::Later(why)
        }
    }
}

fn turned_away(host: &impl PeerHost, address: SocketAddr, why: &str) {
    host.node().figures.peer_refused.add(1);
    let line = format!("closing a connection from {} to thalweg.rpc.listener: {why}", address.ip());
    log_once(host, line, |line| tracing::warn!(target: LOGGER, "{line}"));
}
