//! The state of one Raft group. Each flow has a file in `group/`:
//! - `open.rs`: restoring the group from stored state;
//! - `flow.rs`: taking, persisting and applying readies;
//! - `quiesce.rs`: stopping the ticks and heartbeats of an idle group;
//! - `dormant.rs`: the small form of an idle group without other members;
//! - `failover.rs`: staggered elections after the leader's node fails;
//! - `proof.rs`: the leader's proof that it has no successor, for reads;
//! - `receipts.rs`: what followers have in memory, for write caching;
//! - `replacement.rs`: resetting the progress of a replica that replaced another;
//! - `sole_voter.rs`: forced recovery from a lost majority.

pub(crate) mod dormant;
pub(crate) mod failover;
mod flow;
mod open;
mod proof;
pub(crate) mod quiesce;
mod receipts;
pub(crate) mod replacement;
mod sole_voter;

use std::collections::VecDeque;

use raft::{RawNode, StateRole};
use thalweg_raft_types::{GroupId, Incarnation, LogEntry, RaftIndex, Term};

use crate::convert;
use crate::membership::Membership;
use crate::message::PeerMessage;
use crate::ready::{GroupStatus, RoleChange};
use crate::tail::Tail;
use crate::timeout::ElectionTimeouts;

/// Owned by one core's [`crate::MultiRaft`].
pub(crate) struct Group {
    pub(crate) id: GroupId,
    pub(crate) incarnation: Incarnation,
    pub(crate) node: RawNode<Tail>,
    /// Readies that were taken and await a write, oldest first. The first always has `must_persist`, because a ready
    /// with nothing to wait for completes at once.
    unpersisted: VecDeque<Unpersisted>,
    /// The number of those that change the term or the vote.
    unpersisted_terms: usize,
    /// Committed entries that were handed out, but that the library does not count as applied yet. Oldest first.
    applying: VecDeque<Applying>,
    /// The highest commit index known to be durable.
    durable_commit: u64,
    /// Membership changes applied since the last ready.
    membership_changes: Vec<(RaftIndex, Membership)>,
    /// Messages that wait for no write any longer. The next ready carries them.
    released: Vec<PeerMessage>,
    /// The number of elections that this node started. It varies the election timeout between attempts.
    election_attempts: u64,
    /// The index of the last applied membership change. An older snapshot would carry the wrong membership.
    membership_index: u64,
    /// The role, term and leader last reported in a ready.
    reported_role: (StateRole, u64, u64),
    /// The term and the vote in the last hard state that was handed out.
    term_and_vote: (Term, u64),
    /// See [`crate::GroupRestore::votes_from`].
    votes_from: u64,
    /// See [`crate::GroupRestore::lost_log_term`].
    lost_log_term: u64,
    /// See [`crate::GroupRestore::unreadable`].
    unreadable: Option<(RaftIndex, Term)>,
    /// See [`crate::GroupRestore::torn_up_to`].
    pub(crate) torn_up_to: RaftIndex,
    quiescence: quiesce::Quiescence,
    failover: failover::Failover,
    receipts: receipts::Receipts,
    /// `None` unless reads wait.
    proofs: Option<Box<proof::Proofs>>,
    /// See [`crate::MultiRaft::delay_commit_notices`].
    pub(crate) delays_commit_notices: bool,
    /// The last entry that is not a batch.
    last_raft_only: u64,
    /// The next ready sends them.
    has_unsent_proposals: bool,
    pub(crate) is_dirty: bool,
}

struct Unpersisted {
    number: u64,
    must_persist: bool,
    /// The term or the vote changed. No message of the new term may be sent before the write, not even a leader's.
    changes_term: bool,
    /// The commit index that becomes durable with this ready.
    commit: u64,
    /// Messages held until this ready and all earlier ones are durable.
    messages: Vec<PeerMessage>,
}

/// Committed entries that wait for the library's applied index to advance.
///
/// A membership change takes effect only once a commit index that covers it is durable. Without this rule, a node could
/// restart with the change in its log but not known to be committed. It would campaign in the old configuration, whose
/// majority need not overlap the current one: a single founder would elect itself. For all other entries, the stored
/// commit index is only a hint.
struct Applying {
    /// The ready that must be durable first; 0 for none.
    after: u64,
    changes: Vec<LogEntry>,
    last: u64,
}

impl Group {
    pub(crate) fn status(&self) -> GroupStatus {
        let raft = &self.node.raft;
        GroupStatus {
            role: convert::role(raft.state),
            term: Term(raft.term),
            leader: convert::leader(raft.leader_id),
            commit: RaftIndex(raft.raft_log.committed),
            last: RaftIndex(raft.raft_log.last_index()),
            applied: RaftIndex(raft.raft_log.applied),
            persisted: RaftIndex(raft.raft_log.persisted),
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    fn role_change(&self) -> RoleChange {
        let GroupStatus { role, term, leader, .. } = self.status();
        RoleChange { role, term, leader }
    }

    /// Whether the whole log is durable. The library asserts this when a node becomes leader.
    pub(crate) fn log_is_persisted(&self) -> bool {
        self.node.raft.raft_log.persisted == self.node.raft.raft_log.last_index()
    }

    /// Raft allows any rise of the term. The campaign is that of a transfer, so the followers' leases do not delay it.
    pub(crate) fn campaign_above(&mut self, term: Term) {
        let raft = &self.node.raft;
        let is_idle = self.log_is_persisted() && raft.raft_log.applied == raft.raft_log.last_index();
        if !self.is_leader() || !is_idle || raft.term > term.0 {
            return;
        }
        self.wake();
        let raft = &mut self.node.raft;
        raft.become_follower(raft.term.max(term.0), raft::INVALID_ID);
        let mut message = raft::eraftpb::Message::default();
        message.set_msg_type(raft::eraftpb::MessageType::MsgTimeoutNow);
        (message.from, message.term) = (raft.id, raft.term);
        // A follower's step fails only for a proposal.
        let _ = raft.step(message);
    }

    /// Whether this replica may lack entries that it, or an earlier replica on this node, acknowledged. It must not
    /// become leader then.
    pub(crate) fn may_lack_entries(&self) -> bool {
        let log = &self.node.raft.raft_log;
        log.committed < self.votes_from && !self.covers_lost_log(RaftIndex(log.last_index()), Term(log.last_term()))
    }

    pub(crate) fn may_campaign(&self) -> bool {
        let raft = &self.node.raft;
        let blocks_followers = self.unreadable.is_some_and(|(index, term)| {
            raft.raft_log.committed < index.0 && raft.raft_log.match_term(index.0, term.0) && !raft.prs().is_singleton()
        });
        !self.may_lack_entries() && !blocks_followers
    }

    /// Whether a candidate's log has every entry that this replica may have acknowledged. A replica that cannot tell
    /// votes for no candidate.
    pub(crate) fn may_vote_for(&self, last: RaftIndex, last_term: Term) -> bool {
        !self.may_lack_entries() || self.covers_lost_log(last, last_term)
    }

    /// Whether a log with this last entry is at least as up to date as the log that this replica lost. The lost entries
    /// need not be committed: after the leader fails, only an election commits them, and this replica may be the only
    /// one that can win it.
    fn covers_lost_log(&self, last: RaftIndex, last_term: Term) -> bool {
        self.lost_log_term > 0 && (last_term.0, last.0) >= (self.lost_log_term, self.votes_from)
    }

    /// A quiescent group needs no ticks. Neither does a leader without other members, which has no heartbeat to send
    /// and no quorum to check. Ten thousand such groups cost no CPU. Waiting reads need ticks for their timeout.
    pub(crate) fn needs_ticks(&self) -> bool {
        self.proofs.is_some()
            || !self.is_quiescent() && (!self.is_leader() || self.node.raft.prs().iter().nth(1).is_some())
    }

    pub(crate) fn has_work(&self) -> bool {
        self.node.has_ready()
            || !self.released.is_empty()
            || !self.membership_changes.is_empty()
            || self.node.store().has_requests()
            || self.unreported_receipt().is_some()
            || self.proofs.as_ref().is_some_and(|proofs| proofs.has_news)
    }

    pub(crate) fn tick(&mut self) {
        self.tick_proofs();
        if self.is_quiescent() {
            return;
        }
        if !self.may_campaign() {
            self.node.raft.election_elapsed += 1;
            return self.tick_quiescence();
        }
        if !self.is_leader() && !self.log_is_persisted() {
            // A node with writes in flight does not campaign. Its vote requests would wait for the write anyway, and a
            // single voter would become leader at once, with entries that a crash could lose.
            return;
        }
        self.cancel_failover_if_led();
        self.node.tick();
        if !self.is_leader() && self.node.raft.election_elapsed == 0 {
            self.election_attempts += 1;
            self.schedule_failover_retry();
        }
        self.tick_quiescence();
    }

    /// Restores this crate's invariants after any call into the library.
    pub(crate) fn restore_invariants(&mut self, timeouts: ElectionTimeouts) {
        let raft = &mut self.node.raft;
        // A leader has no election timeout.
        if raft.state != StateRole::Leader {
            raft.set_randomized_election_timeout(timeouts.ticks(self.id, raft.term, self.election_attempts));
        }
        self.apply_failover_delay();
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader {
            raft.skip_bcast_commit(self.delays_commit_notices && self.last_raft_only <= raft.raft_log.committed);
            // tikv/raft-rs#557: 0.7.0 may leave `next_idx` at or below `matched`.
            for (_, progress) in raft.mut_prs().iter_mut() {
                progress.next_idx = progress.next_idx.max(progress.matched + 1);
            }
        }
        let log = &self.node.raft.raft_log;
        assert!(log.applied <= log.committed.min(log.persisted), "group {}: applied before it was persisted", self.id);
        assert!(log.committed <= log.last_index(), "group {}: commit index is past the last entry", self.id);
    }
}
