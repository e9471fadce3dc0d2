//! Forced recovery: one replica continues as the only voter, after the other members were declared permanently lost.

use thalweg_raft_types::Term;

use super::Group;
use crate::membership::{Member, MemberChange, Membership, MembershipChange};

impl Group {
    /// Removes all other members from the configuration in memory. The log does not record this, so the caller must
    /// propose their removal. This replica can then be elected at once, in a term above `beyond`.
    ///
    /// Returns the removed members, voters first. Returns `None` while committed entries are unapplied or writes are in
    /// flight.
    pub(crate) fn force_sole_voter(&mut self, beyond: Term) -> Option<Vec<u64>> {
        let (me, log) = (self.node.raft.id, &self.node.raft.raft_log);
        if log.applied < log.committed || !self.log_is_persisted() {
            return None;
        }
        let others = self.make_sole_voter(me);
        (self.votes_from, self.lost_log_term) = (0, 0);
        let raft = &mut self.node.raft;
        raft.become_follower(raft.term.max(beyond.0) + 1, raft::INVALID_ID);
        Some(others)
    }

    /// Makes `voter` the only member of the configuration. Returns the removed members, voters first.
    pub(super) fn make_sole_voter(&mut self, voter: u64) -> Vec<u64> {
        let current = Membership::from_library(&self.node.raft.prs().conf().to_conf_state());
        self.leave_joint_locally();

        let all = [current.voters, current.voters_outgoing, current.learners, current.learners_next];
        let mut others: Vec<u64> = Vec::new();
        for id in all.into_iter().flatten().filter(|id| *id != voter) {
            if !others.contains(&id) {
                others.push(id);
            }
        }
        self.apply_change_locally(vec![MemberChange { id: voter, to: Member::Voter }]);
        for id in &others {
            self.apply_change_locally(vec![MemberChange { id: *id, to: Member::Remove }]);
        }
        others
    }

    /// Leaves a joint configuration that can no longer reach its quorums.
    pub(super) fn leave_joint_locally(&mut self) {
        if !self.node.raft.prs().conf().to_conf_state().voters_outgoing.is_empty() {
            self.apply_change_locally(Vec::new());
        }
    }

    fn apply_change_locally(&mut self, changes: Vec<MemberChange>) {
        // The library rejects a change without effect, which is harmless.
        let _ = self.node.apply_conf_change(&MembershipChange { changes }.library());
    }
}
