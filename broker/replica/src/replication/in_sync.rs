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
    partition.borrow_mut().count_lagging(|node| is_up(node) && !image.is_full(node));
}

/// Like [`check`], for any group, and cheaper for a sole replica.
pub(super) fn review(host: &impl ReplicaHost, group: GroupId) {
    let Some(partition) = host.replicas().get(group) else { return };
    if group == GroupId::CONTROLLER || !partition.borrow().leads() {
        return;
    }

    if partition.borrow().is_alone() {
        partition.borrow_mut().check_progress(host.instant());
    } else {
        check(host, group);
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
        replicas.segment_transfers.forget_node(node);
        replicas.partitions.borrow().values().for_each(|partition| partition.borrow_mut().forget_follower(node));
    }
    replicas.turn.raise();

    let led = replicas.raft.borrow().groups_led_with(raft_id(node));
    let task_host = host.clone();
    host.spawn(async move { super::walk(led, &mut |group| review(&task_host, group)).await });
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

/// The best other voter to lead: a live one, and if possible on quick drives, eligible, up to date, in sync and
/// preferred.
pub fn successor(host: &impl ReplicaHost, group: GroupId) -> Option<NodeId> {
    let (replicas, image) = (host.replicas(), host.metadata());
    let (raft, in_sync) = (replicas.raft.borrow(), replicas.with(group, |partition| partition.in_sync())?);
    let (voters, committed) = (raft.membership(group)?.voters, raft.status(group)?.commit);
    let others = raft.matched(group).into_iter().filter(|(id, _)| voters.contains(id));
    let others = others.filter_map(|(id, matched)| Some((node_id(id)?, matched)));
    let mut live: Vec<_> = others.filter(|(node, _)| *node != replicas.node && host.is_node_up(*node)).collect();

    let preferred = preferred_leaders(host, group);
    let rank = |(node, matched): &(NodeId, RaftIndex)| {
        let is_ready = *matched >= committed && image.may_lead(*node);
        // The uncommitted entries are on their way to every follower that is ready.
        (is_ready, !replicas.avoids(*node), in_sync.contains(&node.0), committed.min(*matched))
    };
    let best = live.iter().map(rank).max()?;
    live.retain(|voter| rank(voter) == best);
    choose_heir(group, &preferred, &live.iter().map(|(node, _)| *node).collect::<Vec<_>>())
}

/// The replicas that should lead, best first.
pub fn preferred_leaders(host: &impl ReplicaHost, group: GroupId) -> Vec<NodeId> {
    let image = host.metadata();
    let preferred = host
        .replicas()
        .with(group, |partition| image.preferred_leaders(partition.replicas(), &partition.config.leader_racks));
    preferred.unwrap_or_default()
}

/// Chooses among equally fit successors. Without a preferred one, a node's leaderships spread over all.
pub fn choose_heir(group: GroupId, preferred: &[NodeId], heirs: &[NodeId]) -> Option<NodeId> {
    // Group ids follow the order of placement, so their remainders would favour one node.
    let turn = (crc32c::crc32c(&group.0.to_le_bytes()) as usize).checked_rem(heirs.len())?;
    preferred.iter().find(|node| heirs.contains(node)).or(heirs.get(turn)).copied()
}

/// Starts a leadership transfer. Returns false if this replica does not lead.
pub fn transfer(host: &impl ReplicaHost, group: GroupId, to: NodeId) -> bool {
    let started = host.replicas().raft.borrow_mut().transfer_leader(group, raft_id(to));
    host.replicas().turn.raise();
    started.inspect_err(|error| tracing::debug!(%group, %error, "cannot transfer leadership")).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successors_share_the_groups_unless_one_is_preferred() {
        let heirs = [NodeId(1), NodeId(2)];
        for stride in [1, 2, 3, 12, 64] {
            let taken = |preferred: &[NodeId]| {
                (0..200).filter(|at| choose_heir(GroupId(at * stride), preferred, &heirs) == Some(NodeId(2))).count()
            };
            assert!((80..=120).contains(&taken(&[NodeId(3)])), "every {stride}th group");
            assert_eq!(taken(&[NodeId(3), NodeId(2), NodeId(1)]), 200);
        }
    }
}
