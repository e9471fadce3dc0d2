//! Who stands for election when the leader's node is known to be down: one voter after the other, in an order that all of them find by
//! themselves. Drawn at random, two would now and then stand at once, split the votes, and the group would wait for a whole election
//! timeout.

use thalweg_raft_types::GroupId;

use super::Group;
use crate::timeout::mix;

/// From one voter's turn to the next one's: longer than asking for votes takes.
const STAGGER_TICKS: usize = 2;

/// How often a voter stands again in its turn, before it waits as others do. Those whom it asks may hear of the leader's end a little
/// later, and refuse until then.
const RETRIES_MAX: usize = 3;

/// Of a replica whose leader's node is down; nothing is due on others.
#[derive(Default)]
pub(crate) struct Failover {
    /// It stands after so many ticks from now.
    campaign_in_ticks: Option<usize>,
    retry_ticks: usize,
    retries_left: usize,
}

impl Group {
    /// The leader's node is known to be down: its lease is over, and this replica stands when its turn comes. If it is not, its next
    /// message makes this a follower again.
    pub(crate) fn leader_down(&mut self) {
        self.wake();
        let raft = &mut self.node.raft;
        let old_leader = std::mem::replace(&mut raft.leader_id, raft::INVALID_ID);
        let order = |voter: u64| (rank(self.id, raft.term, voter), voter);
        let voters = raft.prs().conf().voters().ids();
        let successors = voters.iter().filter(|voter| *voter != old_leader && *voter != raft.id);
        let (before, others) = successors.fold((0, 0), |(before, others), successor| {
            (before + usize::from(order(successor) < order(raft.id)), others + 1)
        });
        self.failover = Failover {
            campaign_in_ticks: Some(1 + before * STAGGER_TICKS),
            retry_ticks: (others + 1) * STAGGER_TICKS,
            retries_left: RETRIES_MAX,
        };
    }

    /// Before a tick: with a leader, there is nothing to succeed to.
    pub(super) fn cancel_failover_if_led(&mut self) {
        if self.node.raft.leader_id != raft::INVALID_ID {
            self.failover = Failover::default();
        }
    }

    /// It stood, and is not the leader yet.
    pub(super) fn schedule_failover_retry(&mut self) {
        let failover = &mut self.failover;
        if failover.retries_left > 0 {
            failover.retries_left -= 1;
            failover.campaign_in_ticks = Some(failover.retry_ticks);
        }
    }

    /// When the timeout is known from which Raft counts: sets its clock so that the turn comes when it is due.
    pub(super) fn apply_failover_delay(&mut self) {
        if let Some(ticks) = self.failover.campaign_in_ticks.take() {
            let raft = &mut self.node.raft;
            raft.election_elapsed = raft.randomized_election_timeout().saturating_sub(ticks);
        }
    }
}

/// Differs from group to group and from term to term, so that what one node led is spread over the others.
fn rank(group: GroupId, term: u64, voter: u64) -> u64 {
    mix(group.0 ^ mix(term ^ mix(voter)))
}
