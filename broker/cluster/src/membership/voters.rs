//! Describes the controller's quorum and changes its voters (KIP-853).
//!
//! Changes are log entries, made one at a time. Non-voters also replicate the log, because every node needs the image.

use std::time::Instant;

use thalweg_model::CoreId;
use thalweg_model::limits::{
    CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX, ELECTION_TIME_MAX, FAULT_TOLERANT_COPIES,
    PEER_ANSWER_TIME_MAX, VOTER_TIME_MAX,
};
use thalweg_model::metadata::{ClusterLevel, Command};
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::{Member, ProposeError, node_id, raft_id};
use thalweg_reactor::within;

use crate::controller::{ClusterHost, ControllerError, GROUP, propose, publish};
use crate::leadership::elections;
use crate::membership::join;
use crate::peer::ask_peer;
use crate::requests::members::{Placing, Standing};
use crate::requests::metadata::QuorumState;
use crate::requests::{PeerRequest, PeerResponse};

/// The controller's group as its leader sees it.
pub async fn ask_quorum(host: &impl ClusterHost) -> Option<QuorumState> {
    let asked = host.on(CoreId::FIRST, |host| async move { find_quorum(&host).await });
    asked.await.ok().flatten()
}

async fn find_quorum(host: &impl ClusterHost) -> Option<QuorumState> {
    let until = Instant::now() + PEER_ANSWER_TIME_MAX;
    loop {
        let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
        let state = match leader {
            Some(node) if node == host.node().config.node_id => publish::look_at_quorum(host),
            Some(node) => match ask_peer(host, node, PeerRequest::Quorum, PEER_ANSWER_TIME_MAX).await {
                Ok(PeerResponse::Quorum(state)) => Some(state),
                _ => None,
            },
            None => None,
        };
        if state.is_some() || Instant::now() > until || host.is_stopping() {
            return state;
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
}

/// Requests a role change from the controller's leader. Returns NOT_CONTROLLER if no leader is reachable.
pub async fn ask_to_place(host: &impl ClusterHost, placing: Placing) -> ErrorCode {
    let asked = host.on(CoreId::FIRST, move |host| async move { find_placer(&host, placing).await });
    asked.await.unwrap_or(ErrorCode::NotController)
}

async fn find_placer(host: &impl ClusterHost, placing: Placing) -> ErrorCode {
    let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
    loop {
        let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
        let code = match leader {
            Some(node) if node == host.node().config.node_id => place(host, placing).await,
            Some(node) => match ask_peer(host, node, PeerRequest::Place(placing), PEER_ANSWER_TIME_MAX).await {
                Ok(PeerResponse::Codes(codes)) => {
                    let code = codes.first().copied().and_then(ErrorCode::from_code);
                    code.unwrap_or(ErrorCode::UnknownServerError)
                }
                _ => ErrorCode::NotController,
            },
            None => ErrorCode::NotController,
        };
        if code != ErrorCode::NotController || Instant::now() > until || host.is_stopping() {
            return code;
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
}

/// On the first core of the group's leader.
pub async fn place(host: &impl ClusterHost, placing: Placing) -> ErrorCode {
    let (node, id) = (NodeId(placing.node), raft_id(NodeId(placing.node)));
    if host.replicas().with(GROUP, |partition| partition.serves()) != Some(true) {
        return ErrorCode::NotController;
    }
    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    let (votes, reads) = (members.voters.contains(&id), members.learners.contains(&id));
    let image = host.metadata();
    let directory = image.brokers.get(&placing.node).map(|broker| broker.directory_id);
    let is_meant = placing.directory.is_none_or(|meant| Some(meant) == directory);
    let to = match placing.standing {
        Standing::Voter if votes => return ErrorCode::DuplicateVoter,
        Standing::Voter if !(reads && is_meant) => return ErrorCode::InvalidRequest,
        Standing::Learner if !(votes && is_meant) => return ErrorCode::VoterNotFound,
        Standing::Out if !votes && !reads => return ErrorCode::None,
        Standing::Out if host.is_node_up(node) => return ErrorCode::InvalidRequest,
        Standing::Voter => Member::Voter,
        Standing::Learner => Member::Learner,
        Standing::Out => Member::Remove,
    };
    if !would_decide(host, &members.voters, id, to) {
        return ErrorCode::InvalidRequest;
    }
    if node == host.node().config.node_id {
        // A leader that demoted itself would keep leading, so its successor makes the change.
        leave_office(host, &members.voters).await;
        return ErrorCode::NotController;
    }
    if record_choice(host, node, to, members.voters.len()).await.is_err() {
        return ErrorCode::NotController;
    }
    let changed = async {
        if to == Member::Voter {
            await_all_read(host, node).await;
        }
        join::change_members(host, id, to).await
    };
    match within(VOTER_TIME_MAX, changed).await {
        Some(Ok(index)) => {
            tracing::info!(node = placing.node, standing = ?placing.standing, %index, "the controller's members changed");
            ErrorCode::None
        }
        Some(Err(ProposeError::NotLeader { .. } | ProposeError::Transferring { .. })) => ErrorCode::NotController,
        Some(Err(_)) => ErrorCode::InvalidRequest,
        None => ErrorCode::RequestTimedOut,
    }
}

/// Records that an operator leaves fewer than three voters although there are nodes for them, or restores the third.
/// It precedes the change, which `more_voters` would otherwise undo.
async fn record_choice(
    host: &impl ClusterHost,
    node: NodeId,
    to: Member,
    voters: usize,
) -> Result<(), ControllerError> {
    let image = host.metadata_controller().ok_or(ControllerError::NotController)?.image();
    let stays = image.staying_nodes().any(|broker| broker.node_id == node.0);
    let has_enough_nodes = image.staying_nodes().count() >= FAULT_TOLERANT_COPIES;
    let are_chosen = match to {
        Member::Learner if voters <= FAULT_TOLERANT_COPIES && stays && has_enough_nodes => true,
        Member::Voter if voters + 1 >= FAULT_TOLERANT_COPIES => false,
        _ => image.are_voters_chosen,
    };

    if are_chosen != image.are_voters_chosen && image.level >= ClusterLevel::SAFEGUARDS {
        propose::propose_commands(host, vec![Command::ChooseVoters { are_chosen }]).await?;
    }
    Ok(())
}

/// Whether a majority of the voters would be up after a change. The old voters commit the change, and without a new
/// majority it could not be undone.
fn would_decide(host: &impl ClusterHost, voters: &[u64], id: u64, to: Member) -> bool {
    let mut after: Vec<u64> = voters.iter().copied().filter(|voter| *voter != id).collect();
    if to == Member::Voter {
        after.push(id);
    }
    let up = after.iter().filter(|voter| node_id(**voter).is_some_and(|node| host.is_node_up(node))).count();
    up > after.len() / 2
}

/// Waits until the node has all committed entries. A lagging voter would delay commits.
async fn await_all_read(host: &impl ClusterHost, node: NodeId) {
    while !elections::keeps_up(host, GROUP, node) {
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
}

async fn leave_office(host: &impl ClusterHost, voters: &[u64]) {
    let me = raft_id(host.node().config.node_id);
    let successor = {
        let raft = host.replicas().raft.borrow();
        let others = raft.matched(GROUP).into_iter().filter(|(id, _)| *id != me && voters.contains(id));
        others.max_by_key(|(_, matched)| *matched)
    };
    if let Some((successor, _)) = successor {
        // The requester retries and reaches the new leader.
        let _ = host.replicas().raft.borrow_mut().transfer_leader(GROUP, successor);
        host.replicas().turn.raise();
        let mut seen = host.replicas().progress.count();
        let gone = async {
            while host.replicas().with(GROUP, |partition| partition.leads()) == Some(true) {
                seen = host.replicas().progress.wait(seen).await;
            }
        };
        let _ = within(ELECTION_TIME_MAX, gone).await;
    }
}
