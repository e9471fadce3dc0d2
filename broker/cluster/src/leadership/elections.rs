//! Leadership transfers, for ElectLeaders and for preferred replicas that return.
//!
//! The partition's leader runs a Raft transfer: it brings the successor up to date, and the successor campaigns at
//! once. The partition accepts no records meanwhile, for about the duration of one write. The controller is not
//! involved.

use std::time::Instant;

use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_AT_ONCE_MAX, PEER_ANSWER_TIME_MAX};
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, join_at_most, within};
use thalweg_replica::replication::in_sync;
use thalweg_replica::replication::walk;

use crate::controller::{ClusterHost, GROUP};
use crate::leadership::LeadershipHost;
use crate::peer::ask_peer;
use crate::requests::{Election, PeerRequest, PeerResponse};

/// Requests leadership transfers from `node`, which may be this node. Returns one code per election, in order. The
/// code is the retriable NOT_LEADER_OR_FOLLOWER if the node is unreachable or does not lead the partition.
pub async fn ask_to_elect(host: &impl ClusterHost, node: NodeId, elections: Vec<Election>) -> Vec<ErrorCode> {
    if node == host.node().config.node_id {
        return elect(host, elections).await;
    }
    let count = elections.len();
    match ask_peer(host, node, PeerRequest::Elect(elections), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Codes(codes)) if codes.len() == count => {
            codes.iter().map(|code| ErrorCode::from_code(*code).unwrap_or(ErrorCode::UnknownServerError)).collect()
        }
        _ => vec![ErrorCode::NotLeaderOrFollower; count],
    }
}

pub async fn elect(host: &impl ClusterHost, elections: Vec<Election>) -> Vec<ErrorCode> {
    let moved = elections.into_iter().map(|Election { group, to }| {
        let group = GroupId(group);
        host.on(host.owner(group), move |host| async move { give_leadership(&host, group, NodeId(to)).await })
    });
    join_all(moved).await.into_iter().map(|moved| moved.unwrap_or(ErrorCode::NotLeaderOrFollower)).collect()
}

/// Transfers leadership to another replica and waits until it leads. Runs on the owner.
async fn give_leadership(host: &impl ClusterHost, group: GroupId, to: NodeId) -> ErrorCode {
    if host.replicas().with(group, |partition| partition.leads()) != Some(true) {
        return ErrorCode::NotLeaderOrFollower;
    }
    if to == host.node().config.node_id {
        return ErrorCode::ElectionNotNeeded;
    }
    if !may_take_over(host, group, to) {
        return ErrorCode::PreferredLeaderNotAvailable;
    }
    if let Err(error) = host.replicas().raft.borrow_mut().transfer_leader(group, raft_id(to)) {
        tracing::debug!(%group, %error, "leadership transfer failed");
        return ErrorCode::NotLeaderOrFollower;
    }
    host.replicas().turn.raise();
    match within(ELECTION_TIME_MAX, await_leader(host, group, to)).await {
        Some(()) => ErrorCode::None,
        None => ErrorCode::PreferredLeaderNotAvailable,
    }
}

pub async fn await_leader(host: &impl ClusterHost, group: GroupId, to: NodeId) {
    let mut seen = host.replicas().progress.count();
    while host.replicas().with(group, |partition| partition.leader().node) != Some(Some(to)) {
        seen = host.replicas().progress.wait(seen).await;
    }
}

/// Whether `to` is another node that is up, allowed to lead, on quick drives, in sync and a voter.
pub(crate) fn may_take_over(host: &impl ClusterHost, group: GroupId, to: NodeId) -> bool {
    let votes = || {
        let members = host.replicas().raft.borrow().membership(group).unwrap_or_default();
        members.voters.contains(&raft_id(to))
    };
    let may_lead = to != host.node().config.node_id && host.is_node_up(to) && host.metadata().may_lead(to);
    may_lead && !host.replicas().avoids(to) && keeps_up(host, group, to) && votes()
}

pub(crate) fn keeps_up(host: &impl ClusterHost, group: GroupId, node: NodeId) -> bool {
    if group != GROUP {
        return host.replicas().with(group, |partition| partition.in_sync().contains(&node.0)) == Some(true);
    }
    // The controller's group has no consumers, so it tracks no ISR.
    let raft = host.replicas().raft.borrow();
    let committed = raft.status(group).map(|status| status.commit).unwrap_or_default();
    raft.matched(group).iter().any(|(id, matched)| *id == raft_id(node) && *matched >= committed)
}

/// `auto.leader.rebalance.enable`: each leader checks whether its preferred replica can take over.
pub async fn run_rebalance(host: impl LeadershipHost) {
    let Some(interval) = host.node().config.leader_rebalance_interval else { return };
    let mut seen = 0;
    loop {
        seen = within(interval, host.leadership().preferred.wait(seen)).await.unwrap_or(seen);
        rebalance(&host).await;
    }
}

async fn rebalance(host: &impl ClusterHost) {
    give_all(host, led_for_others(host).await).await;
}

/// Transfers these leaderships, up to `ELECTIONS_AT_ONCE_MAX` at a time.
pub(crate) async fn give_all(host: &impl ClusterHost, wanted: Vec<(GroupId, NodeId)>) {
    if wanted.is_empty() {
        return;
    }
    let (count, began) = (wanted.len(), Instant::now());
    let moved = wanted.into_iter().map(|(group, to)| async move { give_leadership(host, group, to).await });
    let codes = join_at_most(ELECTIONS_AT_ONCE_MAX, moved).await;
    let given = codes.iter().filter(|code| **code == ErrorCode::None).count();
    tracing::info!(given, of = count, took = ?began.elapsed(), "transferred leadership to other replicas");
}

/// The partitions that this core leads although their preferred replica could.
async fn led_for_others(host: &impl ClusterHost) -> Vec<(GroupId, NodeId)> {
    let me = host.node().config.node_id;
    let successor = |group: GroupId| {
        let preferred = in_sync::preferred_leaders(host, group);
        let mut better = preferred.into_iter().take_while(|node| *node != me);
        Some((group, better.find(|to| may_take_over(host, group, *to))?))
    };

    let mut wanted = Vec::new();
    walk(host.replicas().groups(), &mut |group| {
        if host.replicas().serves(group) {
            wanted.extend(successor(group));
        }
    })
    .await;
    wanted
}
