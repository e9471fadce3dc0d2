//! Decides whether a leader on slow drives hands over, and to whom. Sans-IO.

use std::time::Duration;

use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;

use super::gauge::Delay;
use super::watch::Outlook;
use crate::replication::in_sync::choose_heir;

/// An election takes a write of the candidate and then one of each voter, and times out after a second.
const VOTE_DELAY_MAX: Duration = Duration::from_millis(500);

/// Another voter of the group, as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Voter {
    pub(super) node: NodeId,
    pub(super) is_up: bool,
    /// It may lead, is in sync, and lacks no entry that the leader would have to read from a drive.
    pub(super) is_eligible: bool,
}

impl Outlook {
    /// `None` if the group is best left with this leader.
    pub(super) fn heir(&self, group: GroupId, others: &[Voter], preferred: &[NodeId]) -> Option<NodeId> {
        // A transfer deposes the leader. Without a majority that can write its votes, consumers would lose it too.
        let own_vote = usize::from(self.own.delay.worst < VOTE_DELAY_MAX);
        let votes = own_vote + others.iter().filter(|voter| self.can_vote(voter)).count();
        if votes * 2 <= others.len() + 1 {
            return None;
        }

        let heirs = others.iter().filter(|voter| voter.is_eligible && self.can_vote(voter) && self.is_better(voter));
        choose_heir(group, preferred, &heirs.map(|voter| voter.node).collect::<Vec<_>>())
    }

    fn can_vote(&self, voter: &Voter) -> bool {
        let is_prompt = |delay: Delay| {
            delay.worst < VOTE_DELAY_MAX || delay.sustained < VOTE_DELAY_MAX && self.own.delay.is_outpaced_by(delay)
        };
        voter.is_up && self.peers.get(&voter.node).is_some_and(|report| is_prompt(report.delay))
    }

    fn is_better(&self, voter: &Voter) -> bool {
        let Some(report) = self.peers.get(&voter.node) else { return false };
        let own = self.own.delay;
        own.is_outpaced_by(report.delay) && (!report.stands_back || own.hangs())
    }
}
