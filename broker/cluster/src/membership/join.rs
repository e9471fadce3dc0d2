//! Join requests, handled by the controller's leader.
//!
//! A node that lost its data may have been a voter, and has forgotten its votes and log. The leader first removes it
//! from the group, then adds it as a learner that reads the whole log.

use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, PEER_ANSWER_TIME_MAX};
use thalweg_protocol::NodeId;
use thalweg_raft::{Member, MemberChange, MembershipChange, ProposeError, raft_id};
use thalweg_raft_types::RaftIndex;
use thalweg_reactor::within;
use thalweg_replica::replication::ready::propose_members;

use crate::controller::{ClusterHost, GROUP, recovery};
use crate::gate;
use crate::identity::ClusterIdentity;
use crate::membership::owed_votes;
use crate::peer::ask_peer;
use crate::requests::members::Joining;
use crate::requests::{PeerRequest, PeerResponse};

/// Handles a join request on the first core, or forwards it to the controller's leader.
pub async fn take_in(host: &impl ClusterHost, joining: Joining) -> PeerResponse {
    let Some(cluster) = host.node().identity() else { return PeerResponse::NotController };
    if host.generations().is_outlived() || cluster.generation < joining.generation {
        return PeerResponse::NotController;
    }
    // The recovery is about to remove all former members, this one included.
    if recovery::is_recovering(host) {
        return PeerResponse::NotController;
    }
    // A log below the gate cannot record that a wiped voter must regain its vote.
    if !host.metadata_controller().is_some_and(|controller| gate::is_open(controller.level())) {
        return PeerResponse::NotController;
    }
    let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
    match leader {
        Some(node) if node == host.node().config.node_id => {
            if let Some(other) = who_listens_at(host, &joining) {
                let Joining { node_id, address, .. } = joining;
                return PeerResponse::Refused(format!(
                    "{address} is the address of node {other}: check thalweg.rpc.listener of node {node_id}"
                ));
            }
            // A voter is removed below, and would stay an observer without this record.
            if owed_votes::owe_vote(host, NodeId(joining.node_id)).await.is_err() {
                return PeerResponse::NotController;
            }
            let taken = within(PEER_ANSWER_TIME_MAX, add_learner(host, NodeId(joining.node_id))).await;
            if matches!(taken, Some(Ok(_))) {
                host.note_joined(&joining);
            }
            match taken {
                Some(Ok(index)) => PeerResponse::Joined(ClusterIdentity { joined_at: index.0, ..cluster }),
                Some(Err(ProposeError::NotLeader { .. })) | None => PeerResponse::NotController,
                Some(Err(error)) => PeerResponse::Refused(error.to_string()),
            }
        }
        Some(node) => {
            let asked = ask_peer(host, node, PeerRequest::Join(joining), PEER_ANSWER_TIME_MAX).await;
            asked.unwrap_or(PeerResponse::NotController)
        }
        None => PeerResponse::NotController,
    }
}

/// Another live node with the joining node's address. Down nodes are ignored, because they may have been replaced.
fn who_listens_at(host: &impl ClusterHost, joining: &Joining) -> Option<i32> {
    let image = host.metadata();
    let mut others = image.brokers.values().filter(|broker| broker.node_id != joining.node_id);
    let there =
        others.find(|broker| broker.rpc.as_ref() == Some(&joining.address) && host.is_node_up(NodeId(broker.node_id)));
    there.map(|broker| broker.node_id)
}

/// Returns the index of the entry that adds the node.
async fn add_learner(host: &impl ClusterHost, node: NodeId) -> Result<RaftIndex, ProposeError> {
    let id = raft_id(node);
    let members = || host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    if members().voters.contains(&id) || members().learners.contains(&id) {
        change_members(host, id, Member::Remove).await?;
    }
    let index = change_members(host, id, Member::Learner).await?;
    tracing::info!(node = node.0, %index, "a node joins the cluster");
    Ok(index)
}

/// Proposes one membership change in the controller's group and waits until it is applied.
pub(crate) async fn change_members(host: &impl ClusterHost, id: u64, to: Member) -> Result<RaftIndex, ProposeError> {
    let change = MembershipChange { changes: vec![MemberChange { id, to }] };
    let index = loop {
        let proposed = propose_members(&mut host.replicas().raft.borrow_mut(), host.store(), GROUP, &change);
        match proposed {
            Ok(index) => break index,
            // Raft allows one change at a time. Wait for the pending one.
            Err(ProposeError::ChangePending(_)) => thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await,
            Err(error) => return Err(error),
        }
    };
    host.replicas().turn.raise();
    let mut seen = host.replicas().progress.count();
    loop {
        let status = host.replicas().raft.borrow().status(GROUP);
        let status = status.ok_or(ProposeError::UnknownGroup(GROUP))?;
        if status.leader != Some(raft_id(host.node().config.node_id)) {
            return Err(ProposeError::NotLeader { leader: status.leader, term: status.term });
        }
        if status.applied >= index {
            return Ok(index);
        }
        seen = host.replicas().progress.wait(seen).await;
    }
}
