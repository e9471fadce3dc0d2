//! A lane: the send queue and connection from one core to one core of a peer.
//!
//! The connection opens on demand, and reopens after a failure.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use futures::future::{AbortHandle, Either, select};
use thalweg_model::limits::{PEER_IDLE_TIME_MAX, PEER_WRITE_TIME_MAX};
use thalweg_protocol::NodeId;
use thalweg_raft::PeerMessage;
use thalweg_raft_types::GroupId;
use thalweg_reactor::Signal;

use super::LOGGER;
use super::dial::{CallError, call};
use super::frame::{self, Frame, Kind};
use super::handshake::{Facts, Purpose};
use super::outbox::{Dropped, Outbox};
use super::pending::PendingRequests;
use super::send_memory::LaneShare;
use super::wire::{Ended, Progress, Wire};
use super::{Event, Inner};
use crate::node::NodeTraffic;

/// Owned by one core.
pub(super) struct PeerLane {
    pub(super) node: NodeId,
    /// The peer's core.
    pub(super) core: usize,
    outbox: RefCell<Outbox>,
    /// The lane is listed for the end of the turn.
    pub(super) awaits_seal: Cell<bool>,
    /// Raised when there is something to send.
    filled: Signal,
    pub(super) pending: PendingRequests,
    traffic: Arc<NodeTraffic>,
    /// Ends the connection, if there is one.
    connection: RefCell<Option<AbortHandle>>,
    /// The incarnation of the connected process.
    incarnation: Cell<u64>,
    /// When the pending write began.
    writing_since: Cell<Option<Instant>>,
    /// The time of the last keep-alive.
    kept: Cell<Option<Instant>>,
    /// The last connection error, as logged.
    complaint: RefCell<Option<String>>,
}

impl PeerLane {
    pub(super) fn new(node: NodeId, core: usize, traffic: Arc<NodeTraffic>, share: LaneShare) -> Self {
        Self {
            node,
            core,
            outbox: RefCell::new(Outbox::new(share)),
            awaits_seal: Cell::default(),
            filled: Signal::default(),
            pending: PendingRequests::default(),
            traffic,
            connection: RefCell::default(),
            incarnation: Cell::default(),
            writing_since: Cell::default(),
            kept: Cell::default(),
            complaint: RefCell::default(),
        }
    }

    /// Queues a Raft message until the end of the turn.
    pub(super) fn push(&self, group: GroupId, message: PeerMessage) -> Result<(), Dropped> {
        let pushed = self.outbox.borrow_mut().push(group, message, Instant::now());
        if pushed.is_err() {
            self.traffic.dropped_messages.add(1);
        }
        pushed
    }

    /// Flushes the queued messages at the end of a turn.
    pub(super) fn seal(&self) {
        self.awaits_seal.set(false);
        if self.outbox.borrow_mut().seal() {
            self.filled.raise();
        }
    }

    /// Sends a frame at once.
    pub(super) fn post(&self, pieces: Vec<Bytes>) -> Result<(), Dropped> {
        self.outbox.borrow_mut().post(pieces, Instant::now())?;
        self.filled.raise();
        Ok(())
    }

    /// Sends a pulse if the lane is idle. Any other frame also proves liveness.
    pub(super) fn pulse(&self) {
        if self.outbox.borrow().is_quiet() {
            // The pulse is dropped during reconnect backoff, when the peer is unreachable anyway.
            let _ = self.post(frame::plain(Kind::Pulse, 0, Vec::new()));
        }
    }

    /// Sends keep-alives, so that the peer does not close a connection whose groups are all resting.
    pub(super) fn keep_open(&self, now: Instant) {
        let is_due = |kept| now.saturating_duration_since(kept) > PEER_IDLE_TIME_MAX / 4;
        if self.connection.borrow().is_some() && self.kept.get().is_none_or(is_due) {
            self.kept.set(Some(now));
            self.pulse();
        }
    }

    /// Closes the connection. The next send reopens it.
    pub(super) fn cut(&self) {
        if let Some(connection) = self.connection.borrow_mut().take() {
            connection.abort();
        }
    }

    /// Resets the backoff, and closes a connection to another incarnation.
    pub(super) fn node_is_up(&self, incarnation: u64) {
        if self.incarnation.get() != incarnation {
            self.cut();
        }
        self.outbox.borrow_mut().hurry();
    }

    /// Closes the connection if a write has timed out.
    pub(super) fn cut_if_stuck(&self, now: Instant) {
        let stuck = |since| now.saturating_duration_since(since) > PEER_WRITE_TIME_MAX;
        if self.writing_since.get().is_some_and(stuck) {
            tracing::warn!(
                target: LOGGER,
                node = self.node.0,
                "closing a peer connection: a write was blocked for {PEER_WRITE_TIME_MAX:?}"
            );
            self.cut();
        }
    }

    fn is_empty(&self) -> bool {
        self.outbox.borrow().is_empty()
    }

    pub(super) fn complaint(&self) -> String {
        let complaint = self.complaint.borrow();
        complaint.clone().unwrap_or_else(|| "the send queue for the node is full".to_owned())
    }
}

/// Runs a lane until it is aborted or the peer state is dropped.
pub(super) async fn run(peers: Weak<Inner>, lane: Rc<PeerLane>) {
    let mut seen = 0;
    loop {
        // Read before anything is queued, so that no message travels under a later generation than its own.
        let Some(announced) = peers.upgrade().map(|peers| peers.local.generations.own()) else { return };
        while lane.is_empty() {
            seen = lane.filled.wait(seen).await;
        }
        let Some(peers) = peers.upgrade() else { return };
        lane.outbox.borrow_mut().connecting();
        match reach(&peers, &lane).await {
            // The peer would drop the messages on this connection, and those in the queue are outdated.
            Ok(_) if announced != peers.local.generations.own() => lane.broke(&peers),
            Ok((wire, facts)) => {
                lane.traffic.connects.add(1);
                lane.reached(&peers, &facts);
                let ended = connection(&lane, wire).await;
                tracing::debug!(target: LOGGER, node = lane.node.0, core = lane.core, %ended, "the connection to a node ended");
                lane.broke(&peers);
            }
            Err(error) => {
                lane.traffic.connect_failures.add(1);
                lane.failed(&peers, &error);
            }
        }
    }
}

async fn reach(peers: &Inner, lane: &PeerLane) -> Result<(Wire, Facts), CallError> {
    let address = peers.local.directory.get(lane.node).ok_or(CallError::NoAddress)?;
    let cores = (peers.me.0, lane.core);
    if !peers.local.is_past_gate() {
        // An old release would welcome the lane and count this node as up, before this node could refuse it.
        call(peers, address.clone(), Purpose::Question, cores).await?;
    }

    let (wire, facts) = call(peers, address, Purpose::Lane, cores).await?;
    if facts.id() == lane.node { Ok((wire, facts)) } else { Err(CallError::Other(facts.node)) }
}

impl PeerLane {
    fn reached(&self, peers: &Inner, facts: &Facts) {
        if let Some(complaint) = self.complaint.borrow_mut().take() {
            peers.recent_lines.forget(&complaint);
        }
        self.incarnation.set(facts.incarnation);
        peers.note_cores(self.node, facts.cores);
        self.outbox.borrow_mut().connected();
    }

    fn broke(&self, peers: &Inner) {
        self.writing_since.set(None);
        self.pending.fail_all();
        let dropped = self.outbox.borrow_mut().broke();
        // Sent messages may have been lost.
        peers.note_broken(self.node, self.core);
        peers.note_unreachable(self.node, dropped);
    }

    fn failed(&self, peers: &Inner, error: &CallError) {
        self.pending.fail_all();
        let dropped = self.outbox.borrow_mut().failed(Instant::now());
        self.traffic.dropped_messages.add(dropped.len() as u64);
        peers.note_unreachable(self.node, dropped);
        if error.is_refused_by_kernel() {
            peers.note(Event::Gone(self.node));
        }
        if error.is_of_handshake() {
            peers.local.old_peer.note_failed_handshake(self.node, Instant::now());
        }
        let complaint = format!("node {} is unreachable: {error}", self.node);
        if error.is_lasting() && peers.recent_lines.is_news(&complaint, Instant::now()) {
            tracing::error!(target: LOGGER, "{complaint}");
        }
        self.complaint.replace(Some(complaint));
    }
}

/// Sends and receives until the connection ends, or is ended.
async fn connection(lane: &PeerLane, mut wire: Wire) -> Ended {
    let (abort, registration) = AbortHandle::new_pair();
    lane.connection.replace(Some(abort));
    let transport = wire.transport.clone();
    let sending = async {
        let mut seen = 0;
        loop {
            while let Some(pieces) = lane.next_pieces() {
                lane.writing_since.set(Some(Instant::now()));
                if let Err(error) = transport.send(pieces).await {
                    return Ended::Io(error);
                }
                lane.writing_since.set(None);
                lane.written();
            }
            seen = lane.filled.wait(seen).await;
        }
    };
    let both = select(Box::pin(sending), Box::pin(receive_answers(lane, &mut wire)));
    let ended = futures::future::Abortable::new(both, registration).await;
    lane.connection.replace(None);
    match ended {
        Ok(Either::Left((ended, _)) | Either::Right((ended, _))) => ended,
        Err(_) => Ended::Closed,
    }
}

/// Receives responses, the only frames that come back on a lane.
async fn receive_answers(lane: &PeerLane, wire: &mut Wire) -> Ended {
    let progress = Progress::default();
    loop {
        match super::pending::receive(wire, &progress).await {
            Ok(Frame::Response(id, body)) => {
                lane.traffic.received_bytes.add(progress.bytes.take());
                lane.traffic.received_frames.add(1);
                lane.pending.answered(id, body);
            }
            Ok(_) => return Ended::Frame(frame::FrameError::Body("expected a response frame")),
            Err(ended) => return ended,
        }
    }
}

impl PeerLane {
    fn next_pieces(&self) -> Option<Vec<Bytes>> {
        let pieces = self.outbox.borrow_mut().take();
        (!pieces.is_empty()).then_some(pieces)
    }

    fn written(&self) {
        let (bytes, frames) = {
            let mut outbox = self.outbox.borrow_mut();
            (outbox.written(), outbox.take_frames())
        };
        self.traffic.sent_bytes.add(bytes as u64);
        self.traffic.sent_frames.add(frames);
    }
}
