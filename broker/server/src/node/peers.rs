//! The broker's three entry points for peer input: Raft messages, liveness changes and requests.

use std::rc::Rc;

use thalweg_model::metadata::Generation;
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, RaftError};
use thalweg_raft_types::GroupId;

use super::liveness::{Life, PeerState};
use super::request::{PeerRequest, PeerResponse};
use crate::append::own;
use crate::controller::recovery::Subject;
use crate::controller::{GROUP, snapshot};
use crate::cores::Core;

/// The sender of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Asker {
    pub node: NodeId,
    pub life: Life,
    /// Whether it belongs to this node's cluster. Others ask [`PeerRequest::Hello`] and [`PeerRequest::Join`] only.
    pub is_member: bool,
    /// The generation of its metadata.
    pub generation: Generation,
}

impl Core {
    /// A Raft message of another node, for a group of this core.
    ///
    /// # Errors
    /// [`RaftError::BadMessage`] closes the connection that it came over; others are late or early messages.
    pub(crate) fn peer_message(self: &Rc<Self>, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
        if group == GROUP && message.snapshot.is_some() {
            snapshot::receive(self, message);
            return Ok(());
        }
        self.receive_message(group, message)
    }

    /// Handles a peer's state change on every core. [`Peers::is_up`](super::Peers::is_up) already reflects it.
    pub(crate) fn peer_state(self: &Rc<Self>, node: NodeId, state: PeerState) {
        self.peer_changed(node, state);
    }

    /// Handles a peer's request on the core that received it.
    pub(crate) async fn answer(self: &Rc<Self>, asker: Asker, request: PeerRequest) -> PeerResponse {
        match request {
            PeerRequest::Hello(_) | PeerRequest::Join(_) | PeerRequest::Question(_) => {
                self.answer_request(&request, asker.generation).await
            }
            _ if !self.shared.generations.accepts(Subject::Partitions, asker.generation) => PeerResponse::Busy,
            PeerRequest::Replica(request) => self.answer_for_replica(asker.node, request).await,
            PeerRequest::Kafka(request) => own::answer(self, request).await,
        }
    }
}
