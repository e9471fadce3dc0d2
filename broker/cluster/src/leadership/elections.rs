//! Leadership transfers, for ElectLeaders and for preferred replicas that return.
//!
//! The partition's leader runs a Raft transfer: it brings the successor up to date, and the successor campaigns at
//! once. The partition accepts no records meanwhile, for about the duration of one write. The controller is not
//! involved.

use std::rc::Rc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_AT_ONCE_MAX, PEER_ANSWER_TIME_MAX};
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, join_at_most, within};

use super::question::{Question, Reply};
use crate::controller::GROUP;
use crate::cores::Core;

/// A partition and its intended leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Election {
    pub group: u64,
    pub to: i32,
}

impl Core {
    /// Requests leadership transfers from `node`, which may be this node. Returns one code per election, in order. The
    /// code is the retriable NOT_LEADER_OR_FOLLOWER if the node is unreachable or does not lead the partition.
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

    /// Transfers leadership to another replica and waits until it leads. Runs on the owner.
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
            tracing::debug!(%group, %error, "leadership transfer failed");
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

    /// Whether `to` is another node that is up, allowed to lead, on quick drives, in sync and a voter.
    pub(super) fn may_take_over(&self, group: GroupId, to: NodeId) -> bool {
        let votes = || {
            let members = self.replicas.raft.borrow().membership(group).unwrap_or_default();
            members.voters.contains(&raft_id(to))
        };
        let may_lead = to != self.shared.config.node_id && self.is_up(to) && self.image().may_lead(to);
        may_lead && !self.replicas.avoids(to) && self.keeps_up(group, to) && votes()
    }

    pub(super) fn keeps_up(&self, group: GroupId, node: NodeId) -> bool {
        if group != GROUP {
            return self.with_partition(group, |partition| partition.in_sync().contains(&node.0)) == Some(true);
        }
        // The controller's group has no consumers, so it tracks no ISR.
        let raft = self.replicas.raft.borrow();
        let committed = raft.status(group).map(|status| status.commit).unwrap_or_default();
        raft.matched(group).iter().any(|(id, matched)| *id == raft_id(node) && *matched >= committed)
    }

    /// `auto.leader.rebalance.enable`: each leader checks whether its preferred replica can take over.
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

    /// Transfers these leaderships, up to `ELECTIONS_AT_ONCE_MAX` at a time.
    pub(super) async fn give_all(self: &Rc<Self>, wanted: Vec<(GroupId, NodeId)>) {
        if wanted.is_empty() {
            return;
        }
        let (count, began) = (wanted.len(), Instant::now());
        let moved = wanted.into_iter().map(|(group, to)| async move { self.give_leadership(group, to).await });
        let codes = join_at_most(ELECTIONS_AT_ONCE_MAX, moved).await;
        let given = codes.iter().filter(|code| **code == ErrorCode::None).count();
        tracing::info!(given, of = count, took = ?began.elapsed(), "transferred leadership to other replicas");
    }

    /// The partitions that this core leads although their preferred replica could.
    fn led_for_others(&self) -> Vec<(GroupId, NodeId)> {
        let (image, me) = (self.image(), self.shared.config.node_id);
        let successor = |group: GroupId| {
            let preferred =
                self.with_partition(group, |it| image.preferred_leaders(it.replicas(), &it.config.leader_racks))?;
            let mut better = preferred.into_iter().take_while(|node| *node != me);
            Some((group, better.find(|to| self.may_take_over(group, *to))?))
        };
        self.replicas.groups_where(|partition| partition.serves()).into_iter().filter_map(successor).collect()
    }
}
