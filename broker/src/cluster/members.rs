//! The way from a group's members to those that its partition shall have: one step at a time, each following from the members
//! and the target alone, so that a new leader goes on where the old one was (ADR 0012).
//!
//! Sans-IO: `reactor/members.rs` has the clock, and talks to the controller.

use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_raft::{Member, MemberChange, Membership, MembershipChange, MultiRaft, node_id, raft_id};
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::store::Store;
use uuid::Uuid;

use crate::partition::{Partition, propose_members};

/// What the next step follows from, as the group's leader sees it.
pub struct Situation<'a, Up, Directory> {
    pub me: i32,
    pub info: &'a PartitionInfo,
    pub members: &'a Membership,
    /// How far each member's log is known to go.
    pub matched: &'a [(u64, RaftIndex)],
    /// What was committed a moment ago: who has it keeps up.
    pub goal: RaftIndex,
    pub is_up: Up,
    /// The data directory that a node has now, as it registered.
    pub directory: Directory,
}

/// What is to be done next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Members and target agree.
    Agreed,
    /// Something is under way, or somebody has to catch up first.
    Wait,
    Propose(MembershipChange),
    /// The controller is to give the node a seat in this directory; the group has no such member.
    Reseat(i32, Uuid),
    /// The controller is to hear that the group took the node in.
    Admit(i32, Uuid),
    /// The controller is to hear that the target is reached.
    Finish,
    /// This node is to go, and somebody else must lead for that.
    HandOver(u64),
}

/// What a node is to do next for the members of a partition; `None` where somebody else leads it, or its topic is gone.
pub fn next_step(
    partition: &Partition,
    raft: &MultiRaft,
    image: &ClusterImage,
    me: i32,
    goal: RaftIndex,
    is_up: impl Fn(NodeId) -> bool,
) -> Option<Step> {
    let info = image.partition_of_group(partition.group).filter(|_| partition.leads())?;
    if !partition.serves() {
        // Until an entry of its own term is applied there may be changes that it does not know of.
        return Some(Step::Wait);
    }
    let (members, matched) = (raft.membership(partition.group)?, raft.matched(partition.group));
    let directory = |node: i32| image.brokers.get(&node).map(|broker| broker.directory_id);
    let situation = Situation { me, info, members: &members, matched: &matched, goal, is_up, directory };
    Some(situation.next())
}

impl Step {
    /// Does what the group's own Raft can do; gives what the controller is to be told.
    pub fn carry_out(
        self,
        raft: &mut MultiRaft,
        store: &Store,
        image: &ClusterImage,
        group: GroupId,
    ) -> Option<Command> {
        let (topic, index) = image.groups.get(&group)?;
        let topic = image.topic(topic)?;
        let (id, partition, info) = (topic.id, index.0, topic.partition(*index)?);
        tracing::debug!(topic = %topic.name, partition, step = ?self, "a step towards the replicas that there shall be");
        match self {
            Self::Agreed | Self::Wait => None,
            Self::Propose(change) => {
                // One that is under way comes first: it is tried again at the next look.
                match propose_members(raft, store, group, &change) {
                    Ok(index) => {
                        tracing::info!(topic = %topic.name, partition, %index, changes = ?change.changes, "changing members");
                    }
                    Err(error) => tracing::debug!(%group, %error, "the members stay as they are for now"),
                }
                None
            }
            Self::HandOver(to) => {
                if let Err(error) = raft.transfer_leader(group, to) {
                    tracing::debug!(%group, %error, "leadership stays here");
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
    pub fn next(&self) -> Step {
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

    /// A replica that was lost with its directory goes before it comes back: Raft must forget how far its log went, and it
    /// must not vote meanwhile.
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

    /// Replicas that are missing become learners, and are made when the group has taken them in.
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

    /// All at once, as soon as those that come keep up, and most of all that shall be there: one that stays and is down must not keep others from
    /// taking its place elsewhere. A leader that is to go does so last, and not by itself.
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
