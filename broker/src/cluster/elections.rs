//! Moving leadership: because somebody asks for it (ElectLeaders), or because a preferred replica is back.
//!
//! Only the leader of a partition can give it away, by Raft's transfer: the successor gets what it lacks, and stands for election at
//! once. Meanwhile, for about as long as one write takes, the partition takes no records. Nothing of it goes through the
//! controller.

use std::rc::Rc;
use std::time::Instant;

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_AT_ONCE_MAX, PEER_ANSWER_TIME_MAX};
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;

use super::question::{Question, Reply};
use crate::controller::GROUP;
use crate::cores::Core;

/// A partition, and who shall lead it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Election {
    pub group: u64,
    pub to: i32,
}

impl Core {
    /// Has another node, or this one, give partitions away that it leads; the answers are in their order. Those that it does not
    /// lead, and all if it is not reached, are NOT_LEADER_OR_FOLLOWER: ask again.
    pub(crate) async fn ask_to_elect(self: &Rc<Self>, node: NodeId, elections: Vec<Election>) -> Vec<ErrorCode> {
        if node == self.shared.config.node_id {
            return self.elect(elections).await;
        }
        let count = elections.len();
        match self.ask_question(node, Question::Elect(elections), PEER_ANSWER_TIME_MAX).await {
            Ok(Reply::Codes(codes)) if codes.len() == count => {
                codes.iter().map(|code| ErrorCode::from_code(*code).unwrap_or(ErrorCode::UnknownServerError)).collect()
            }
            _ => vec![ErrorCode::NotLeaderOrFollower; count],
        }
    }

    pub(super) async fn elect(self: &Rc<Self>, elections: Vec<Election>) -> Vec<ErrorCode> {
        let moved = elections.into_iter().map(|Election { group, to }| {
            let group = GroupId(group);
            self.on(self.owner(group), move |core| async move { core.give_leadership(group, NodeId(to)).await })
        });
        join_all(moved).await.into_iter().map(|moved| moved.unwrap_or(ErrorCode::NotLeaderOrFollower)).collect()
    }

    /// On the owner's core: gives a partition that it leads to another replica, and waits until that one leads.
    async fn give_leadership(self: &Rc<Self>, group: GroupId, to: NodeId) -> ErrorCode {
        if self.with_partition(group, |partition| partition.leads()) != Some(true) {
            return ErrorCode::NotLeaderOrFollower;
        }
        if to == self.shared.config.node_id {
            return ErrorCode::ElectionNotNeeded;
        }
        if !self.may_take_over(group, to) {
            return ErrorCode::PreferredLeaderNotAvailable;
        }
        if let Err(error) = self.replicas.raft.borrow_mut().transfer_leader(group, raft_id(to)) {
            tracing::debug!(%group, %error, "leadership stays here");
            return ErrorCode::NotLeaderOrFollower;
        }
        self.replicas.turn.raise();
        match within(ELECTION_TIME_MAX, self.await_leader(group, to)).await {
            Some(()) => ErrorCode::None,
            None => ErrorCode::PreferredLeaderNotAvailable,
        }
    }

    pub(crate) async fn await_leader(&self, group: GroupId, to: NodeId) {
        let mut seen = self.replicas.progress.count();
        while self.with_partition(group, |partition| partition.leader().node) != Some(Some(to)) {
            seen = self.replicas.progress.wait(seen).await;
        }
    }

    /// Whether a replica is another node's that is up and may lead, has what this leader has, and votes.
    pub(super) fn may_take_over(&self, group: GroupId, to: NodeId) -> bool {
        let votes = || {
            let members = self.replicas.raft.borrow().membership(group).unwrap_or_default();
            members.voters.contains(&raft_id(to))
        };
        let may_lead = to != self.shared.config.node_id && self.is_up(to) && self.image().may_lead(to);
        may_lead && self.keeps_up(group, to) && votes()
    }

    pub(super) fn keeps_up(&self, group: GroupId, node: NodeId) -> bool {
        if group != GROUP {
            return self.with_partition(group, |partition| partition.in_sync().contains(&node.0)) == Some(true);
        }
        // Nobody reads from the controller's group, so nobody keeps who is in sync there.
        let raft = self.replicas.raft.borrow();
        let committed = raft.status(group).map(|status| status.commit).unwrap_or_default();
        raft.matched(group).iter().any(|(id, matched)| *id == raft_id(node) && *matched >= committed)
    }

    /// `auto.leader.rebalance.enable`: each leader looks by itself whether the preferred replicas of what it leads are back.
    pub(crate) async fn run_rebalance(self: Rc<Self>) {
        let Some(interval) = self.shared.config.leader_rebalance_interval else { return };
        let mut seen = 0;
        loop {
            seen = within(interval, self.leadership.preferred.wait(seen)).await.unwrap_or(seen);
            self.rebalance().await;
        }
    }

    async fn rebalance(self: &Rc<Self>) {
        self.give_all(self.led_for_others()).await;
    }

    /// Gives away what this core leads, so many at a time.
    pub(super) async fn give_all(self: &Rc<Self>, wanted: Vec<(GroupId, NodeId)>) {
        if wanted.is_empty() {
            return;
        }
        let (count, began) = (wanted.len(), Instant::now());
        let moved = stream::iter(wanted).map(|(group, to)| async move { self.give_leadership(group, to).await });
        let codes: Vec<ErrorCode> = moved.buffer_unordered(ELECTIONS_AT_ONCE_MAX).collect().await;
        let given = codes.iter().filter(|code| **code == ErrorCode::None).count();
        tracing::info!(given, of = count, took = ?began.elapsed(), "leadership goes to other replicas");
    }

    /// What this core leads although its preferred replica could.
    fn led_for_others(&self) -> Vec<(GroupId, NodeId)> {
        let partitions = self.replicas.partitions.borrow();
        let preferred = partitions.iter().filter_map(|(group, partition)| {
            let partition = partition.borrow();
            let first = NodeId(*partition.replicas().first()?);
            (partition.serves() && first != self.shared.config.node_id).then_some((*group, first))
        });
        let preferred: Vec<_> = preferred.collect();
        drop(partitions);
        preferred.into_iter().filter(|(group, to)| self.may_take_over(*group, *to)).collect()
    }
}
