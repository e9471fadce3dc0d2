//! Keeps each leader's in-sync replicas current, and chooses successors among them.

use thalweg_protocol::NodeId;
use thalweg_raft::{Membership, MultiRaft, node_id, raft_id};
use thalweg_raft_types::{GroupId, RaftIndex};

use super::{Event, ReplicaHost};
use crate::partition::Moment;

/// Recomputes the in-sync replicas of a partition that this core leads.
pub fn check(host: &impl ReplicaHost, group: GroupId) {
    let replicas = host.replicas();
    let Some(partition) = replicas.get(group).filter(|partition| partition.borrow().leads()) else { return };
    // A leader that has yet to process its demotion has no match indexes.
    let Some((members, matched)) = voters(&replicas.raft.borrow(), group) else { return };
    let image = host.metadata();
    let info = image.partition_of_group(group);
    // A replica lost with its data directory is out of sync, whatever its match index.
    let is_up = |node| host.is_node_up(node) && info.is_none_or(|info| !image.is_lost(info, node));
    let moment = Moment { now: host.instant(), lag_max: host.settings().replica_lag_time_max, is_up };
    if partition.borrow_mut().check_followers(&members, &matched, &moment) {
        host.notify(group, Event::NoticeChanged);
    }
}

pub fn check_all(host: &impl ReplicaHost) {
    let (replicas, now) = (host.replicas(), host.instant());
    for group in replicas.groups_where(|partition| partition.leads() && partition.group != GroupId::CONTROLLER) {
        if replicas.with(group, |partition| partition.is_alone()) == Some(true) {
            replicas.with(group, |partition| partition.check_progress(now));
        } else {
            check(host, group);
        }
    }
}

/// Handles a peer's change of state. A restarted peer is reported as not up, and then as up.
pub fn peer_changed(host: &impl ReplicaHost, node: NodeId, is_up: bool) {
    let replicas = host.replicas();
    replicas.gate.note_peer(node, is_up);
    if is_up {
        replicas.raft.borrow_mut().node_up(raft_id(node));
    } else {
        replicas.raft.borrow_mut().node_down(raft_id(node));
        replicas.shipments.forget_node(node);
        replicas.partitions.borrow().values().for_each(|partition| partition.borrow_mut().forget_follower(node));
    }
    replicas.turn.raise();
    check_all(host);
}

/// Passes the match indexes to the partition if acks=all needs more replicas than a majority.
pub(super) fn count_copies(host: &impl ReplicaHost, group: GroupId) {
    let replicas = host.replicas();
    replicas.with(group, |partition| {
        if partition.leads()
            && partition.asks_for_more_than_majority()
            && let Some((_, matched)) = voters(&replicas.raft.borrow(), group)
        {
            partition.note_matched(&matched);
        }
    });
}

/// The membership, and the match index of each voter. `None` unless Raft leads the group.
fn voters(raft: &MultiRaft, group: GroupId) -> Option<(Membership, Vec<(u64, RaftIndex)>)> {
    let (members, mut matched) = (raft.membership(group)?, raft.matched(group));
    matched.retain(|(id, _)| members.voters.contains(id) || members.voters_outgoing.contains(id));
    (!matched.is_empty()).then_some((members, matched))
}

/// The best other voter to lead: a live one, and if possible on quick drives, eligible, up to date and in sync.
pub fn successor(host: &impl ReplicaHost, group: GroupId) -> Option<NodeId> {
    let (replicas, image) = (host.replicas(), host.metadata());
    let (raft, in_sync) = (replicas.raft.borrow(), replicas.with(group, |partition| partition.in_sync())?);
    let (voters, committed) = (raft.membership(group)?.voters, raft.status(group)?.commit);
    let others = raft.matched(group).into_iter().filter(|(id, _)| voters.contains(id));
    let others = others.filter_map(|(id, matched)| Some((node_id(id)?, matched)));
    let rank = |(node, matched): &(NodeId, RaftIndex)| {
        let is_ready = *matched >= committed && image.may_lead(*node);
        (is_ready, !replicas.avoids(*node), in_sync.contains(&node.0), *matched)
    };
    others.filter(|(node, _)| *node != replicas.node && host.is_node_up(*node)).max_by_key(rank).map(|(node, _)| node)
}

/// Starts a leadership transfer. Returns false if this replica does not lead.
pub fn transfer(host: &impl ReplicaHost, group: GroupId, to: NodeId) -> bool {
    let started = host.replicas().raft.borrow_mut().transfer_leader(group, raft_id(to));
    host.replicas().turn.raise();
    started.inspect_err(|error| tracing::debug!(%group, %error, "cannot transfer leadership")).is_ok()
}
