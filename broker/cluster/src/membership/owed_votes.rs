//! Restores lost votes. A controller voter that lost its data directory rejoins as a learner and is promoted once it
//! has caught up. Otherwise the next node failure could cost the majority.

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

/// The interval between checks for nodes to promote.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The same while such a node is up.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(50);

impl Core {
    /// Records that a voter must regain its vote. Runs on the controller's leader before the node rejoins.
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
            tracing::warn!(node = node_id, %error, "cannot record whether the node must become a voter again");
        }
    }

    /// On the first core: gives votes back while this node leads the controller's group.
    pub(crate) async fn run_owed_votes(self: Rc<Self>) {
        let mut seen = 0;
        loop {
            // The group has a voter less meanwhile, so a node that is back must not wait for the next check.
            let is_back = self.image().brokers.values().any(|it| it.is_owed_vote && self.is_up(NodeId(it.node_id)));
            let pause = if is_back { CATCH_UP_INTERVAL } else { LOOK_INTERVAL };
            seen = thalweg_reactor::within(pause, self.view.adopted.wait(seen)).await.unwrap_or(seen);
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

    /// Returns whether the node is now a voter. A node that is down or catching up is retried later.
    async fn give_vote(self: &Rc<Self>, node: i32) -> bool {
        if !self.keeps_up(GROUP, NodeId(node)) || !self.is_up(NodeId(node)) {
            return false;
        }
        let directory = self.image().brokers.get(&node).map(|broker| broker.directory_id);
        let placed = self.place(Placing { node, directory, standing: Standing::Voter }).await;
        matches!(placed, ErrorCode::None | ErrorCode::DuplicateVoter)
    }
}
