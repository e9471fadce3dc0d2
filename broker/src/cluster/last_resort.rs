//! Unclean elections: a partition that lost its majority continues from one surviving replica. Records that this
//! replica lacks are lost.
//!
//! The controller's log names the survivor (`keep_replica`). The survivor leads without the votes of the other members
//! and removes them from the group. A returning node finds its replica unlisted and deletes it. The previous assignment
//! is restored once all its nodes are up.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_SETTLE_INTERVAL, PEER_ANSWER_TIME_MAX};
use thalweg_model::metadata::{ClusterLevel, Command, PartitionInfo, Topic};
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::{LeftReplica, Leftover};
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::{MEMBERS_MAX, Member, MemberChange, MembershipChange, node_id, raft_id};
use thalweg_raft_types::{GroupId, Term};
use thalweg_reactor::join_all;

use super::question::{Question, Reply};
use crate::controller::GROUP;
use crate::cores::Core;
use crate::partition::propose_members;

/// The interval between checks for `unclean.leader.election.enable`. A partition must be leaderless in two consecutive
/// checks; an ordinary election takes less time.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The end of a log, ordered by term and then by index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct End {
    term: u64,
    index: u64,
    offset: i64,
}

impl Core {
    /// The local log ends of these groups; `None` for a group without a replica here.
    pub(super) async fn ends_here(self: &Rc<Self>, groups: Vec<u64>) -> Vec<Option<End>> {
        let ends = groups.into_iter().map(|group| {
            let group = GroupId(group);
            self.on(self.owner(group), move |core| {
                let end = core.store.log(group).map(|log| {
                    let log = log.borrow();
                    let term = log.term_at(log.last_index()).unwrap_or(Term::ZERO);
                    End { term: term.0, index: log.last_index().0, offset: log.next_offset().0 }
                });
                std::future::ready(end)
            })
        });
        join_all(ends).await.into_iter().map(|end| end.ok().flatten()).collect()
    }

    /// The log end of each replica whose node responds.
    async fn ends(self: &Rc<Self>, info: &PartitionInfo) -> Vec<(i32, Option<End>)> {
        let asked = info.replicas.iter().map(|node| async move {
            let groups = vec![info.group.0];
            let ends = if *node == self.shared.config.node_id.0 {
                self.ends_here(groups).await
            } else if self.is_up(NodeId(*node)) {
                match self.ask_question(NodeId(*node), Question::Ends(groups), PEER_ANSWER_TIME_MAX).await {
                    Ok(Reply::Ends(ends)) => ends,
                    _ => Vec::new(),
                }
            } else {
                Vec::new()
            };
            (*node, ends.first().copied().flatten())
        });
        join_all(asked).await
    }

    /// The leaderless partitions and their surviving replicas.
    pub(crate) async fn leftovers(self: &Rc<Self>) -> Vec<Leftover> {
        let image = self.image();
        let mut leftovers = Vec::new();
        for topic in image.topics.values() {
            for (info, partition) in topic.partitions.iter().zip(0..) {
                if self.leader_of(info).node.is_some() {
                    continue;
                }
                let replica = |(node, end): (i32, Option<End>)| LeftReplica {
                    node,
                    epoch: end.map(|end| Term(end.term).leader_epoch().0),
                    end_offset: end.map(|end| end.offset),
                };
                let replicas = self.ends(info).await.into_iter().map(replica).collect();
                leftovers.push(Leftover { topic: topic.name.to_string(), partition, replicas });
            }
        }
        leftovers
    }

    /// Elects the most up-to-date surviving replica, accepting data loss.
    pub(crate) async fn elect_uncleanly(self: &Rc<Self>, group: GroupId, until: Instant) -> ErrorCode {
        let image = self.image();
        let Some(info) = image.partition_of_group(group) else { return ErrorCode::UnknownTopicOrPartition };
        let left = self.ends(info).await.into_iter().filter_map(|(node, end)| Some((end?, node)));
        // Ties go to the first in the replica list.
        match left.reduce(|best, one| if one.0 > best.0 { one } else { best }) {
            Some((_, node)) => self.keep(group, node, until).await,
            None => ErrorCode::EligibleLeadersNotAvailable,
        }
    }

    /// Makes the replica on `node_id` the only one, and waits until it leads.
    pub(crate) async fn keep(self: &Rc<Self>, group: GroupId, node_id: i32, until: Instant) -> ErrorCode {
        let image = self.image();
        let (Some((name, index)), Some(info)) = (image.groups.get(&group), image.partition_of_group(group)) else {
            return ErrorCode::UnknownTopicOrPartition;
        };
        let Some(topic) = image.topic(name).filter(|_| image.level >= ClusterLevel::FULL_NODES) else {
            return ErrorCode::EligibleLeadersNotAvailable;
        };
        tracing::warn!(topic = %name, partition = index.0, node = node_id, replicas = ?info.replicas, "unclean election: keeping only this replica; records that it lacks are lost");
        let command = Command::KeepReplica { id: topic.id, partition: index.0, node_id, assigned: info.assigned };
        if let Err(error) = self.change(command).await {
            tracing::warn!(%error, "the controller did not confirm the unclean election");
            return ErrorCode::EligibleLeadersNotAvailable;
        }
        let leader = || self.image().partition_of_group(group).and_then(|info| self.leader_of(info).node);
        while leader().is_none() && Instant::now() < until && !self.shared.is_stopping() {
            thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
        if leader().is_some() { ErrorCode::None } else { ErrorCode::EligibleLeadersNotAvailable }
    }

    /// On the first core, while this node leads the controller's group: `unclean.leader.election.enable`.
    pub(crate) async fn run_unclean_elections(self: Rc<Self>) {
        let mut before: Vec<GroupId> = Vec::new();
        loop {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            let mut now = Vec::new();
            if self.with_partition(GROUP, |partition| partition.serves()) == Some(true) {
                now = self.lost_and_allowed();
            }
            for group in now.iter().filter(|group| before.contains(group)) {
                self.elect_uncleanly(*group, Instant::now() + ELECTION_TIME_MAX).await;
            }
            before = now;
        }
    }

    /// Leaderless partitions that have no live majority and whose topics allow unclean elections.
    fn lost_and_allowed(&self) -> Vec<GroupId> {
        let (image, config) = (self.image(), self.config());
        let allows = |topic: &&Arc<Topic>| config.topic_config(&topic.configs).unclean_elections;
        let is_lost = |info: &&PartitionInfo| {
            let up = info.replicas.iter().filter(|node| self.is_up(NodeId(**node))).count();
            self.leader_of(info).node.is_none() && up > 0 && up <= info.replicas.len() / 2
        };
        let has_lost = |topic: &&Arc<Topic>| topic.partitions.iter().any(|info| is_lost(&info));
        let topics = image.topics.values().filter(has_lost).filter(allows);
        topics.flat_map(|topic| &topic.partitions).filter(is_lost).map(|info| info.group).collect()
    }

    /// Makes each kept replica the only voter, then restores the previous assignment. Runs periodically on each core.
    pub(crate) async fn go_on_with_kept(self: &Rc<Self>) {
        let image = self.image();
        let me = self.shared.config.node_id.0;
        let kept = image.topics.values().flat_map(|topic| topic.partitions.iter().zip(0..).map(move |at| (topic, at)));
        let mine = kept.filter(|(_, (info, _))| {
            !info.kept_of.is_empty() && info.replicas == [me] && self.owner(info.group) == self.id
        });
        let mine: Vec<_> = mine.map(|(topic, (info, index))| (topic.id, index, info.clone())).collect();
        for (id, partition, info) in mine {
            let members = self.replicas.raft.borrow().membership(info.group).unwrap_or_default();
            if members.voters != [raft_id(NodeId(me))] {
                // The new term must exceed every known leader epoch, because clients and nodes follow the highest.
                let led_in = Term(u64::from(info.leadership.epoch().0.max(0).cast_unsigned()));
                if let Some(gone) = self.lead_alone(info.group, led_in).await {
                    self.remove_members(info.group, gone);
                }
                continue;
            }
            let is_there = |node: &i32| image.brokers.contains_key(node) && self.is_up(NodeId(*node));
            if self.with_partition(info.group, |it| it.serves()) == Some(true) && info.kept_of.iter().all(is_there) {
                let (replicas, assigned) = (Some(info.kept_of.clone()), Some(info.assigned));
                let command = Command::ReassignPartition { id, partition, replicas, assigned };
                if let Err(error) = self.command(vec![command]).await {
                    tracing::debug!(%error, "cannot restore the previous replicas; will retry");
                }
            }
        }
    }

    /// Takes leadership without the lost members and returns their ids. The log does not record their removal yet.
    /// `None` means that the caller should retry.
    pub(super) async fn lead_alone(&self, group: GroupId, led_in: Term) -> Option<Vec<u64>> {
        let gone = match self.replicas.raft.borrow_mut().go_on_alone(group, led_in) {
            Ok(gone) => gone?,
            Err(error) => {
                tracing::error!(%group, %error, "cannot make this replica the only voter");
                return None;
            }
        };
        self.campaign(group);
        // The term's first entry must commit first. That needs no peer, unless an uncommitted entry adds members back.
        let until = Instant::now() + ELECTION_TIME_MAX;
        while self.with_partition(group, |partition| partition.serves()) == Some(false) {
            if self.shared.is_stopping() || Instant::now() > until {
                return None;
            }
            thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
        Some(gone)
    }

    /// Proposes a change that makes this replica a voter and removes the lost members.
    pub(super) fn remove_members(&self, group: GroupId, gone: Vec<u64>) {
        let nodes: Vec<i32> = gone.iter().filter_map(|id| Some(node_id(*id)?.0)).collect();
        let me = MemberChange { id: raft_id(self.shared.config.node_id), to: Member::Voter };
        // Voters come first. Learners that do not fit in one change are harmless.
        let gone = gone.into_iter().map(|id| MemberChange { id, to: Member::Remove });
        let changes = std::iter::once(me).chain(gone).take(MEMBERS_MAX).collect();
        let change = MembershipChange { changes };
        match propose_members(&mut self.replicas.raft.borrow_mut(), &self.store, group, &change) {
            Ok(index) => tracing::warn!(%group, %index, gone = ?nodes, "this replica continues as the only voter"),
            Err(error) => tracing::error!(%group, %error, "cannot make this replica the only voter"),
        }
        self.replicas.turn.raise();
    }
}
