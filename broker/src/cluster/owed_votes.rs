//! A node that lost its data directory loses its vote on the metadata as it comes back, and is given it again when it has read everything:
//! the next node that dies must not take the majority with it.

use std::rc::Rc;
use std::time::Duration;

use thalweg_model::metadata::{ClusterLevel, Command};
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::NodeState;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::raft_id;

use super::voters::{Placing, Standing};
use crate::controller::GROUP;
use crate::cores::Core;

/// Between two looks for nodes that are to vote again.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl Core {
    /// On the controller's leader, before a voter without its data is taken in again.
    pub(super) async fn owe_vote(self: &Rc<Self>, node: NodeId) {
        let votes = self
            .replicas
            .raft
            .borrow()
            .membership(GROUP)
            .is_some_and(|members| members.voters.contains(&raft_id(node)));
        let is_known = self.image().brokers.contains_key(&node.0);
        if votes && is_known && self.image().level >= ClusterLevel::FULL_NODES {
            self.note_owed(node.0, true).await;
        }
    }

    async fn note_owed(self: &Rc<Self>, node_id: i32, is_owed: bool) {
        let command = Command::OweVote { node_id, is_owed };
        if let Err(error) = Rc::clone(self).propose_commands(vec![command]).await {
            tracing::warn!(node = node_id, %error, "it is not known for good that this node is to vote again");
        }
    }

    /// On the first core: gives votes back while this node leads the controller's group.
    pub(crate) async fn run_owed_votes(self: Rc<Self>) {
        loop {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            if self.with_partition(GROUP, |partition| partition.serves()) != Some(true) {
                continue;
            }
            let image = self.image();
            let owed = image.brokers.values().filter(|broker| broker.is_owed_vote);
            for broker in owed {
                let is_leaving = broker.state == NodeState::Decommissioning;
                if is_leaving || self.give_vote(broker.node_id).await {
                    self.note_owed(broker.node_id, false).await;
                }
            }
        }
    }

    /// Whether the node votes. One that is down, or still reads, is looked at again.
    async fn give_vote(self: &Rc<Self>, node: i32) -> bool {
        if !self.keeps_up(GROUP, NodeId(node)) || !self.is_up(NodeId(node)) {
            return false;
        }
        let directory = self.image().brokers.get(&node).map(|broker| broker.directory_id);
        let placed = self.place(Placing { node, directory, standing: Standing::Voter }).await;
        matches!(placed, ErrorCode::None | ErrorCode::DuplicateVoter)
    }
}
