//! Restores lost votes. A controller voter that lost its data directory rejoins as a learner and is promoted once it
//! has caught up. Otherwise the next node failure could cost the majority.

use std::time::Duration;

use thalweg_messages::admin::NodeState;
use thalweg_model::metadata::Command;
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::raft_id;

use crate::controller::{ClusterHost, ControllerError, GROUP, propose};
use crate::leadership::elections;
use crate::membership::voters;
use crate::requests::members::{Placing, Standing};

/// The interval between checks for nodes to promote.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The same while such a node is up.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(50);

/// Records that a voter must regain its vote. Runs on the controller's leader before the node rejoins.
///
/// The log decides whether the node is registered, because a leader that is still starting has no image yet.
pub(crate) async fn owe_vote(host: &impl ClusterHost, node: NodeId) -> Result<(), ControllerError> {
    let members = host.replicas().raft.borrow().membership(GROUP);
    if members.is_some_and(|members| members.voters.contains(&raft_id(node))) {
        note_owed(host, node.0, true).await?;
    }
    Ok(())
}

async fn note_owed(host: &impl ClusterHost, node_id: i32, is_owed: bool) -> Result<(), ControllerError> {
    propose::propose_commands(host, vec![Command::OweVote { node_id, is_owed }]).await.map(drop)
}

/// On the first core: gives votes back while this node leads the controller's group.
pub async fn run_owed_votes(host: impl ClusterHost) {
    let mut seen = 0;
    loop {
        // The group has a voter less meanwhile, so a node that is back must not wait for the next check.
        let is_back = host.metadata().brokers.values().any(|it| it.is_owed_vote && host.is_node_up(NodeId(it.node_id)));
        let pause = if is_back { CATCH_UP_INTERVAL } else { LOOK_INTERVAL };
        seen = thalweg_reactor::within(pause, host.adopted().wait(seen)).await.unwrap_or(seen);
        if host.replicas().with(GROUP, |partition| partition.serves()) != Some(true) {
            continue;
        }
        let image = host.metadata();
        let owed = image.brokers.values().filter(|broker| broker.is_owed_vote);
        for broker in owed {
            let is_leaving = broker.state == NodeState::Decommissioning;
            let is_settled = is_leaving || give_vote(&host, broker.node_id).await;
            if is_settled && let Err(error) = note_owed(&host, broker.node_id, false).await {
                tracing::warn!(node = broker.node_id, %error, "cannot record that the node is owed no vote");
            }
        }
    }
}

/// Returns whether the node is now a voter. A node that is down or catching up is retried later.
pub(super) async fn give_vote(host: &impl ClusterHost, node: i32) -> bool {
    if !elections::keeps_up(host, GROUP, NodeId(node)) || !host.is_node_up(NodeId(node)) {
        return false;
    }
    let directory = host.metadata().brokers.get(&node).map(|broker| broker.directory_id);
    let placed = voters::place(host, Placing { node, directory, standing: Standing::Voter }).await;
    matches!(placed, ErrorCode::None | ErrorCode::DuplicateVoter)
}
