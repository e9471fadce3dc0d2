//! Moves a Raft group's membership towards its partition's assignment, one step at a time. Each step depends only on
//! the members and the target, so a new leader can resume the work (ADR 0012).
//!
//! Sans-IO: `mod.rs` has the timers and calls the controller.

use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_raft::{Member, MemberChange, Membership, MembershipChange, MultiRaft, node_id, raft_id};
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::store::Store;
use uuid::Uuid;

use crate::partition::Partition;
use crate::replication::ready::propose_members;

/// The inputs for the next step, as the group's leader sees them.
pub(super) struct Situation<'a, Up, Directory> {
    pub(super) me: i32,
    pub(super) info: &'a PartitionInfo,
    pub(super) members: &'a Membership,
    /// Each member's match index.
    pub(super) matched: &'a [(u64, RaftIndex)],
    /// A recent commit index. A member that has reached it counts as caught up.
    pub(super) goal: RaftIndex,
    pub(super) is_up: Up,
    /// Returns a node's registered directory id.
    pub(super) directory: Directory,
}

/// The leader's next action.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// Members and target agree.
    Agreed,
    /// A change is in flight, or a replica must catch up first.
    Wait,
    Propose(MembershipChange),
    /// Request a seat for the node in this directory from the controller. The node is not a member of the group.
    Reseat(i32, Uuid),
    /// Report to the controller that the group added the node.
    Admit(i32, Uuid),
    /// Report to the controller that the target is reached.
    Finish,
    /// Transfer leadership, so that the next leader can remove this node.
    HandOver(u64),
}

/// The next membership step for a partition. `None` if this node does not lead it or the topic was deleted.
pub(super) fn next_step(
    partition: &Partition,
    raft: &MultiRaft,
    image: &ClusterImage,
    me: i32,
    goal: RaftIndex,
    is_up: impl Fn(NodeId) -> bool,
) -> Option<Step> {
    let info = image.partition_of_group(partition.group).filter(|_| partition.leads())?;
    if info.recovery.incarnation != partition.incarnation() {
        // The target belongs to another history, and reconciliation is about to act on that.
        return None;
    }
    if !partition.serves() {
        // The leader may not know all membership changes until it applies an entry of its own term.
        return Some(Step::Wait);
    }
    let (members, matched) = (raft.membership(partition.group)?, raft.matched(partition.group));
    let directory = |node: i32| image.brokers.get(&node).map(|broker| broker.directory_id);
    let situation = Situation { me, info, members: &members, matched: &matched, goal, is_up, directory };
    Some(situation.next())
}

impl Step {
    /// Performs a Raft step directly. For other steps, returns the command for the controller.
    pub(super) fn carry_out(
        self,
        raft: &mut MultiRaft,
        store: &Store,
        image: &ClusterImage,
        group: GroupId,
    ) -> Option<Command> {
        let (topic, index) = image.groups.get(&group)?;
        let topic = image.topic(topic)?;
        let (id, partition, info) = (topic.id, index.0, topic.partition(*index)?);
        tracing::debug!(topic = %topic.name, partition, step = ?self, "next step towards the target replicas");
        match self {
            Self::Agreed | Self::Wait => None,
            Self::Propose(change) => {
                // If another change is pending, the next check retries this one.
                match propose_members(raft, store, group, &change) {
                    Ok(index) => {
                        tracing::info!(topic = %topic.name, partition, %index, changes = ?change.changes, "changing members");
                    }
                    Err(error) => tracing::debug!(%group, %error, "membership change postponed"),
                }
                None
            }
            Self::HandOver(to) => {
                if let Err(error) = raft.transfer_leader(group, to) {
                    tracing::debug!(%group, %error, "leadership transfer failed");
                }
                None
            }
            Self::Reseat(node_id, directory_id) => {
                Some(Command::ReseatReplica { id, partition, node_id, directory_id })
            }
            Self::Admit(node_id, directory_id) => {
                let index = raft.status(group)?.commit.0;
                Some(Command::AdmitReplica { id, partition, node_id, directory_id, index })
            }
            Self::Finish => Some(Command::FinishReassignment { id, partition, assigned: info.assigned }),
        }
    }
}

impl<Up, Directory> Situation<'_, Up, Directory>
where
    Up: Fn(NodeId) -> bool,
    Directory: Fn(i32) -> Option<Uuid>,
{
    pub(super) fn next(&self) -> Step {
        if !self.members.voters_outgoing.is_empty() {
            return Step::Wait;
        }
        let settled = self.replace_lost().or_else(|| self.take_in());
        settled.unwrap_or_else(|| self.change_voters())
    }

    fn is_voter(&self, node: i32) -> bool {
        self.members.voters.contains(&raft_id(NodeId(node)))
    }

    fn is_member(&self, node: i32) -> bool {
        self.is_voter(node) || self.members.learners.contains(&raft_id(NodeId(node)))
    }

    fn keeps_up(&self, node: i32) -> bool {
        let has_it = |(id, matched): &(u64, RaftIndex)| *id == raft_id(NodeId(node)) && *matched >= self.goal;
        node == self.me || (self.is_up)(NodeId(node)) && self.matched.iter().any(has_it)
    }

    /// Removes a replica that lost its directory before adding it again. Raft must forget its match index, and it must
    /// not vote meanwhile.
    fn replace_lost(&self) -> Option<Step> {
        let lost = self.info.replicas.iter().zip(&self.info.seats).find_map(|(node, seat)| {
            let directory = (self.directory)(*node)?;
            (!seat.is_home(directory)).then_some((*node, directory))
        });
        let (node, directory) = lost?;
        if node != self.me && self.is_member(node) {
            return Some(propose([(node, Member::Remove)]));
        }
        Some(Step::Reseat(node, directory))
    }

    /// Adds missing replicas as learners. Their nodes create them after the group has added them.
    fn take_in(&self) -> Option<Step> {
        let target = self.info.target();
        let missing: Vec<_> = target.iter().filter(|node| !self.is_member(**node)).collect();
        if !missing.is_empty() {
            return Some(propose(missing.into_iter().map(|node| (*node, Member::Learner))));
        }
        let seats = target.iter().filter_map(|node| Some((*node, self.info.seat(*node)?)));
        let waiting = seats.into_iter().find(|(_, seat)| seat.votes_from.is_none());
        waiting.map(|(node, seat)| Step::Admit(node, seat.home))
    }

    /// Changes all voters at once, when the new ones and a majority of the target have caught up. Waiting for the whole
    /// target would let one down replica block the change. A leaving leader is removed last, by its successor.
    fn change_voters(&self) -> Step {
        let target = self.info.target();
        let members = self.members.voters.iter().chain(&self.members.learners);
        let gone: Vec<i32> =
            members.filter_map(|id| Some(node_id(*id)?.0)).filter(|node| !target.contains(node)).collect();
        let new: Vec<i32> = target.iter().filter(|node| !self.is_voter(**node)).copied().collect();
        if gone.is_empty() && new.is_empty() {
            return if self.info.is_reassigning() { Step::Finish } else { Step::Agreed };
        }
        let spares_voters = new.is_empty() && !gone.iter().any(|node| self.is_voter(*node));
        let ready = target.iter().filter(|node| self.keeps_up(**node)).count();
        let can_go_on = new.iter().all(|node| self.keeps_up(*node)) && ready > target.len() / 2;
        if !spares_voters && !can_go_on {
            return Step::Wait;
        }
        let leave = gone.iter().filter(|node| **node != self.me).map(|node| (*node, Member::Remove));
        let changes: Vec<_> = new.iter().map(|node| (*node, Member::Voter)).chain(leave).collect();
        if !changes.is_empty() {
            return propose(changes);
        }
        let heir = target.iter().find(|node| self.keeps_up(**node));
        heir.map_or(Step::Wait, |node| Step::HandOver(raft_id(NodeId(*node))))
    }
}

fn propose(changes: impl IntoIterator<Item = (i32, Member)>) -> Step {
    let changes = changes.into_iter().map(|(node, to)| MemberChange { id: raft_id(NodeId(node)), to });
    Step::Propose(MembershipChange { changes: changes.collect() })
}

#[cfg(test)]
mod tests;
