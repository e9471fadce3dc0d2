//! Staggered elections after the leader's node is reported down. The voters campaign one after another, in an order
//! that each computes on its own. With random timeouts, two voters would sometimes campaign at once and split the vote,
//! which costs a whole election timeout.

use thalweg_raft_types::GroupId;

use super::Group;
use crate::timeout::mix;

/// The delay between the campaigns of two voters. It is longer than a round of voting.
const STAGGER_TICKS: usize = 2;

/// The number of staggered retries before a voter returns to the normal election timeout. Other voters may learn of the
/// failure slightly later, and refuse their votes until then.
const RETRIES_MAX: usize = 3;

/// The campaign schedule of a replica whose leader's node is down. Empty on other replicas.
#[derive(Default)]
pub(crate) struct Failover {
    /// The delay of the next campaign, until it is applied to the election timer.
    campaign_in_ticks: Option<usize>,
    retry_ticks: usize,
    retries_left: usize,
}

impl Group {
    /// Ends the lease of a leader whose node is reported down, and schedules this replica's campaign. If the report is
    /// wrong, the leader's next message makes this replica its follower again.
    pub(crate) fn leader_down(&mut self) {
        self.wake();
        let raft = &mut self.node.raft;
        let old_leader = std::mem::replace(&mut raft.leader_id, raft::INVALID_ID);
        let order = |voter: u64| (campaign_rank(self.id, raft.term, voter), voter);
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

    /// Clears the schedule once a leader is known. Called before each tick.
    pub(super) fn cancel_failover_if_led(&mut self) {
        if self.node.raft.leader_id != raft::INVALID_ID {
            self.failover = Failover::default();
        }
    }

    /// Schedules another campaign, in case the one just started fails.
    pub(super) fn schedule_failover_retry(&mut self) {
        let failover = &mut self.failover;
        if failover.retries_left > 0 {
            failover.retries_left -= 1;
            failover.campaign_in_ticks = Some(failover.retry_ticks);
        }
    }

    /// Advances the election timer so that it expires after the scheduled delay. The randomized timeout must be set
    /// first.
    pub(super) fn apply_failover_delay(&mut self) {
        if let Some(ticks) = self.failover.campaign_in_ticks.take() {
            let raft = &mut self.node.raft;
            raft.election_elapsed = raft.randomized_election_timeout().saturating_sub(ticks);
        }
    }
}

/// A voter's rank in the campaign order. It varies by group and term, which spreads a failed node's leaderships over
/// the other nodes.
pub fn campaign_rank(group: GroupId, term: u64, voter: u64) -> u64 {
    mix(group.0 ^ mix(term ^ mix(voter)))
}
