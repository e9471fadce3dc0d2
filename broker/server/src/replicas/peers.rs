//! The input from peers that concerns a core's replicas, and a core's view of their leaders.

use thalweg_cluster::leadership::leaders;
use thalweg_cluster::peer::{PeerState, ResponseEnvelope};
use thalweg_messages::admin::RefusingPartition;
use thalweg_model::metadata::PartitionInfo;
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, RaftError, raft_id};
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::{Request, in_sync, messages};

use crate::cores::Core;

impl Core {
    /// Handles a peer's Raft message for a group of this core.
    ///
    /// # Errors
    /// If a correct peer would never send the message.
    pub fn receive_message(&self, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
        let due = messages::admit(self, group, message)?.and_then(|message| self.hold_append(group, message));
        due.map_or(Ok(()), |message| messages::step(self, group, message))
    }

    /// Serves a peer's request for bytes of a replica, on the core that owns it.
    pub(crate) async fn answer_for_replica(&self, asker: NodeId, request: Request) -> ResponseEnvelope {
        let answer =
            self.on(self.owner(request.group()), move |core| async move { request.answer(&core, asker).await });
        let answer = answer.await.unwrap_or_else(|stopping| Err(stopping.to_string()));
        answer.map_or_else(ResponseEnvelope::Refused, ResponseEnvelope::Answer)
    }

    /// Partitions that this core leads, and that refuse records with acks=all or let them time out.
    pub(crate) fn refusing_partitions(&self) -> Vec<RefusingPartition> {
        let (image, partitions) = (self.image(), self.replicas.partitions.borrow());
        let refusing = partitions.iter().filter_map(|(group, partition)| {
            let reason = partition.borrow().refusal(self)?;
            let (topic, index) = image.groups.get(group)?;
            Some(RefusingPartition { topic: topic.to_string(), partition: index.0, reason })
        });
        refusing.collect()
    }

    /// Whether a partition that maps to this core has no known leader. An isolated node may still be recorded as the
    /// leader, so its replica's actual role decides.
    pub(crate) fn is_leaderless(&self, info: &PartitionInfo) -> bool {
        match self.peers.leader_of(info).node {
            Some(node) if node == self.shared.config.node_id => {
                self.with_partition(info.group, |partition| partition.leads()) != Some(true)
            }
            leader => leader.is_none(),
        }
    }

    /// Whether a node was last reported as up. Always true for this node.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.peers.is_up(node)
    }

    /// Handles the end of a peer's Raft connection. Messages may have been lost, and quiescent groups depend on receiving
    /// all of them.
    pub fn peer_missed(&self, node: NodeId) {
        self.replicas.raft.borrow_mut().messages_lost(raft_id(node));
        self.replicas.turn.raise();
    }

    /// Handles a peer that came up, went down or restarted.
    pub fn peer_changed(&self, node: NodeId, state: PeerState) {
        // A restarted process leads no groups, and may have lost state.
        if !matches!(state, PeerState::Up(_)) {
            in_sync::peer_changed(self, node, false);
        }
        if state != PeerState::Down {
            leaders::tell_all_leaders(self, node);
            in_sync::peer_changed(self, node, true);
        }
    }
}
