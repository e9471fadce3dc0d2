//! An idle leader without other members gives up the library's state, which takes 3 KiB. No message or tick concerns
//! such a group, and a few numbers restore it.

use raft::StateRole;
use slog::Logger;
use thalweg_raft_types::{GroupId, HardState, Incarnation, RaftIndex, Term};

use super::Group;
use crate::config::{GroupRestore, RaftConfig};
use crate::ready::GroupStatus;

/// **Invariant:** the term and the whole log are durable, committed and applied.
pub(crate) struct Dormant {
    pub(crate) status: GroupStatus,
    incarnation: Incarnation,
    vote: u64,
    /// The first one is the index before the log's first entry, with its term.
    terms: Box<[(u64, u64)]>,
    membership_index: u64,
    first_after_change: u64,
    torn_up_to: RaftIndex,
    delays_commit_notices: bool,
}

impl Group {
    /// `None` if the group has state that a [`Dormant`] would lose.
    pub(crate) fn to_dormant(&self) -> Option<Dormant> {
        let raft = &self.node.raft;
        let status = self.status();
        let is_alone = self.is_leader() && raft.prs().is_singleton() && raft.prs().iter().nth(1).is_none();
        let is_complete = status.applied == status.last && status.commit.0 >= self.votes_from;
        let is_idle =
            self.unpersisted.is_empty() && self.applying.is_empty() && self.proofs.is_none() && !self.is_dirty;
        if !(is_alone && is_complete && is_idle) {
            return None;
        }

        assert!(self.log_is_persisted() && !self.has_work(), "group {} would go dormant with work", self.id);
        Some(Dormant {
            status,
            incarnation: self.incarnation,
            vote: raft.vote,
            terms: self.node.store().term_runs().into(),
            membership_index: self.membership_index,
            first_after_change: self.receipts.first_after_change,
            torn_up_to: self.torn_up_to,
            delays_commit_notices: self.delays_commit_notices,
        })
    }

    /// Frees the memory that only a busy group needs.
    pub(crate) fn shrink(&mut self) {
        self.node.raft.raft_log.unstable.entries.shrink_to_fit();
        self.applying.shrink_to_fit();
    }
}

impl Dormant {
    /// The same leader in the same term. Its ready numbers restart, and its entries are evicted.
    #[cold]
    pub(crate) fn wake(&self, id: GroupId, config: &RaftConfig, logger: &Logger) -> Box<Group> {
        let GroupStatus { term, last, leader, .. } = self.status;
        let mut terms = self.terms.iter().map(|(index, term)| (RaftIndex(*index), Term(*term)));
        let (compacted, previous_term) = terms.next().unwrap_or_default();
        let restore = GroupRestore {
            incarnation: self.incarnation,
            hard_state: HardState { term, vote: self.vote, commit: last },
            torn_up_to: self.torn_up_to,
            voters: leader.into_iter().collect(),
            first_index: compacted.next(),
            previous_term,
            terms: terms.collect(),
            last_index: last,
            applied: last,
            ..GroupRestore::default()
        };
        let mut group = Group::open(id, restore, config, logger)
            .unwrap_or_else(|error| unreachable!("group {id} was open with this state: {error}"));

        // The library's `become_leader`, without its entry. This term has one already.
        let raft = &mut group.node.raft;
        raft.state = StateRole::Leader;
        raft.leader_id = raft.id;
        raft.mut_prs().iter_mut().for_each(|(_, own)| own.become_replicate());

        group.reported_role = (raft.state, raft.term, raft.leader_id);
        group.membership_index = self.membership_index;
        group.receipts.first_after_change = self.first_after_change;
        group.delays_commit_notices = self.delays_commit_notices;
        assert_eq!(group.status(), self.status, "group {id} has changed while it was dormant");
        Box::new(group)
    }
}
