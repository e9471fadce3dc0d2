//! Who stands for election when the leader's node is known to be down: one voter after the other, in an order that all of them find by
//! themselves. Drawn at random, two would now and then stand at once, split the votes, and the group would wait for a whole election
//! timeout.

use thalweg_raft_types::GroupId;

use super::Group;
use crate::timeout::mix;

/// From one voter's turn to the next one's: longer than asking for votes takes.
const TURN_TICKS: usize = 2;

/// How often a voter stands again in its turn, before it waits as others do. Those whom it asks may hear of the leader's end a little
/// later, and refuse until then.
const TURNS_AGAIN_MAX: usize = 3;

/// Of a replica whose leader's node is down; nothing is due on others.
#[derive(Default)]
pub(crate) struct Succession {
    /// It stands after so many ticks from now.
    due: Option<usize>,
    again_after: usize,
    again: usize,
}

impl Group {
    /// The leader's node is known to be down: its lease is over, and this replica stands when its turn comes. If it is not, its next
    /// message makes this a follower again.
    pub(crate) fn leader_down(&mut self) {
        self.wake();
        let raft = &mut self.node.raft;
        let gone = std::mem::replace(&mut raft.leader_id, raft::INVALID_ID);
        let order = |voter: u64| (place(self.id, raft.term, voter), voter);
        let voters = raft.prs().conf().voters().ids();
        let heirs = voters.iter().filter(|voter| *voter != gone && *voter != raft.id);
        let (before, others) = heirs
            .fold((0, 0), |(before, others), heir| (before + usize::from(order(heir) < order(raft.id)), others + 1));
        self.succession = Succession {
            due: Some(1 + before * TURN_TICKS),
            again_after: (others + 1) * TURN_TICKS,
            again: TURNS_AGAIN_MAX,
        };
    }

    /// Before a tick: with a leader, there is nothing to succeed to.
    pub(super) fn forget_succession(&mut self) {
        if self.node.raft.leader_id != raft::INVALID_ID {
            self.succession = Succession::default();
        }
    }

    /// It stood, and is not the leader yet.
    pub(super) fn stands_again(&mut self) {
        let it = &mut self.succession;
        if it.again > 0 {
            it.again -= 1;
            it.due = Some(it.again_after);
        }
    }

    /// When the timeout is known from which Raft counts: sets its clock so that the turn comes when it is due.
    pub(super) fn settle_succession(&mut self) {
        if let Some(due) = self.succession.due.take() {
            let raft = &mut self.node.raft;
            raft.election_elapsed = raft.randomized_election_timeout().saturating_sub(due);
        }
    }
}

/// Differs from group to group and from term to term, so that what one node led is spread over the others.
fn place(group: GroupId, term: u64, voter: u64) -> u64 {
    mix(group.0 ^ mix(term ^ mix(voter)))
}
