//! Sends requests to peers and matches their responses.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::oneshot;
use thalweg_model::CoreId;
use thalweg_model::limits::{PEER_ANSWER_MAX_BYTES, PEER_REQUESTS_MAX};
use thalweg_protocol::NodeId;
use thalweg_raft::MessageLimits;
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;

use super::LOGGER;
use super::dial::{CallError, call};
use super::envelope::{RequestEnvelope, ResponseEnvelope};
use super::frame::{self, Frame, FrameError, Kind};
use super::handshake::Purpose;
use super::wire::{Ended, Progress, Wire};
use crate::generations::Subject;
use crate::peer::PeerHost;

/// Why a request got no response.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AskError {
    /// The request had no effect.
    #[error("too many requests to the node are in flight, or a node is adopting recovered metadata")]
    Busy,
    /// The request had no effect.
    #[error("{0}")]
    Unreached(String),
    /// The request had no effect, and fails until an operator fixes the stated cause.
    #[error("{0}")]
    Refused(String),
    /// The outcome is unknown.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// The outcome is unknown.
    #[error("the connection closed before the response arrived")]
    Broken,
    /// The outcome is unknown.
    #[error("{0}")]
    Malformed(String),
}

/// A lane's pending requests.
#[derive(Default)]
pub(super) struct PendingRequests {
    waiting: RefCell<HashMap<u64, oneshot::Sender<Bytes>>>,
    next: Cell<u64>,
}

impl PendingRequests {
    fn expect(&self) -> Option<(u64, oneshot::Receiver<Bytes>)> {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.len() >= PEER_REQUESTS_MAX {
            return None;
        }
        let id = self.next.get();
        self.next.set(id + 1);
        let (sender, receiver) = oneshot::channel();
        waiting.insert(id, sender);
        Some((id, receiver))
    }

    pub(super) fn answered(&self, id: u64, body: Bytes) {
        if let Some(sender) = self.waiting.borrow_mut().remove(&id) {
            // The requester may have timed out.
            let _ = sender.send(body);
        }
    }

    fn forget(&self, id: u64) {
        self.waiting.borrow_mut().remove(&id);
    }

    pub(super) fn fail_all(&self) {
        self.waiting.borrow_mut().clear();
    }
}

/// Reads the next frame from a connection that receives only responses.
pub(super) async fn receive(wire: &mut Wire, progress: &Progress) -> Result<Frame, Ended> {
    let none = MessageLimits { entries_max: 0, entry_size_max_bytes: 0, snapshot_size_max_bytes: 0 };
    let head = wire.head(PEER_ANSWER_MAX_BYTES, progress).await?;
    wire.frame(&head, &none, progress).await
}

/// Sends a request to a peer's first core.
pub async fn ask(
    host: &impl PeerHost,
    to: NodeId,
    request: RequestEnvelope,
    time_max: Duration,
) -> Result<ResponseEnvelope, AskError> {
    ask_core(host, to, CoreId::FIRST, request, time_max).await
}

/// Sends a request to one core of a peer, modulo the peer's core count.
pub async fn ask_core(
    host: &impl PeerHost,
    to: NodeId,
    target: CoreId,
    request: RequestEnvelope,
    time_max: Duration,
) -> Result<ResponseEnvelope, AskError> {
    // The peer would close the lane, with all other messages on it.
    let body = request.encode();
    let size_bytes: usize = body.iter().map(Bytes::len).sum();
    if size_bytes > host.node().config.peer_frame_max_bytes() {
        return Err(AskError::Refused(format!("the request of {size_bytes} bytes exceeds the limit between nodes")));
    }

    let lane = host.peers().lane(to, target.0).ok_or(AskError::Busy)?;
    let (id, answer) = lane.pending.expect().ok_or(AskError::Busy)?;
    if lane.post(frame::plain(Kind::Request, id, body)).is_err() {
        lane.pending.forget(id);
        return Err(AskError::Unreached(lane.complaint()));
    }
    let answer = within(time_max, answer).await;
    lane.pending.forget(id);
    let body = answer.ok_or(AskError::TimedOut(time_max))?.map_err(|_| AskError::Broken)?;
    understood(body)
}

/// Sends a request to the peer core that owns a group.
pub async fn ask_owner(
    host: &impl PeerHost,
    to: NodeId,
    group: GroupId,
    request: RequestEnvelope,
    time_max: Duration,
) -> Result<ResponseEnvelope, AskError> {
    if !host.node().generations.may_send(Subject::of(group)) {
        return Err(AskError::Busy);
    }
    ask_core(host, to, CoreId(host.peers().owner_at(to, group)), request, time_max).await
}

/// Sends a request over a one-off connection to the first core of a node whose id is not known yet.
pub async fn ask_address(
    host: &impl PeerHost,
    address: String,
    request: RequestEnvelope,
    time_max: Duration,
) -> Result<ResponseEnvelope, AskError> {
    let asked = async {
        let between = (host.core_id().0, CoreId::FIRST.0);
        let called = call(&host.peers().inner, address.clone(), Purpose::Question, between).await;
        let (mut wire, _) = called.map_err(|error| host.peers().unreached(&address, &error))?;
        let sent = wire.transport.send(frame::plain(Kind::Request, 0, request.encode())).await;
        sent.map_err(|_| AskError::Broken)?;
        match receive(&mut wire, &Progress::default()).await {
            Ok(Frame::Response(0, body)) => understood(body),
            Ok(_) => Err(AskError::Malformed("expected a response frame".to_owned())),
            Err(Ended::Frame(error)) => Err(AskError::Malformed(error.to_string())),
            Err(_) => Err(AskError::Broken),
        }
    };
    within(time_max, asked).await.unwrap_or(Err(AskError::TimedOut(time_max)))
}

/// Whether a node completes a handshake. Unlike a lane, this has no backoff and needs no pulse from the node.
pub(crate) async fn answers_at_its_address(host: &impl PeerHost, node: NodeId, time_max: Duration) -> bool {
    let peers = &host.peers().inner;
    let Some(address) = peers.local.directory.get(node) else { return false };
    let between = (host.core_id().0, CoreId::FIRST.0);
    let called = within(time_max, call(peers, address, Purpose::Question, between)).await;
    called.and_then(Result::ok).is_some_and(|(_, facts)| facts.id() == node)
}

fn understood(body: Bytes) -> Result<ResponseEnvelope, AskError> {
    match ResponseEnvelope::decode(body) {
        Ok(ResponseEnvelope::Busy) => Err(AskError::Busy),
        Ok(response) => Ok(response),
        Err(error) => Err(AskError::Malformed(FrameError::to_string(&error))),
    }
}

impl super::Peers {
    /// Converts a connection error, and logs it if it needs an operator.
    fn unreached(&self, address: &str, error: &CallError) -> AskError {
        let line = format!("{address} refuses this node's connection: {error}");
        if !error.is_lasting() {
            return AskError::Unreached(error.to_string());
        }
        if self.inner.recent_lines.is_news(&line, std::time::Instant::now()) {
            tracing::error!(target: LOGGER, "{line}");
        }
        AskError::Refused(error.to_string())
    }
}
