//! Receipts, for write caching (ADR 0034). A follower tells its leader at once which entries it
//! has in memory. Match indexes, the commit index, terms and votes count only what is durable, as always.
//!
//! An entry of the leader's term that **all** voters have received outlives the crash of any minority. Every majority
//! then includes a voter that still has the entry, and that votes for no candidate without it. A mere majority of
//! receipts is unsafe: one of them crashes, and joins the voters that never had the entry.
//!
//! An election among *earlier* voters would break that guarantee. Their majority may consist of a removed voter and
//! the crashed ones. Two rules prevent such an election:
//! - A follower sends no receipt until it would restart with every membership of its log in effect.
//! - After a change, a leader reports none until it has committed an entry that the removed voters never get. They may
//!   not learn of their removal. A voter that became a learner would get it, but only the controller's group has those.

use thalweg_raft_types::RaftIndex;

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};
use crate::ready::GroupReady;

#[derive(Default)]
pub(crate) struct Receipts {
    /// `None` until this replica proposes a cached entry as leader, and again in the next term.
    leader: Option<Box<Leader>>,
    /// The flags of the last append that this follower got.
    is_wanted: bool,
    may_defer: bool,
    /// An append without `may_defer` arrived after the last ready.
    is_hurried: bool,
    /// The last entry or snapshot with a membership. It counts as applied once its commit is durable.
    pub(super) last_change: u64,
    /// The first entry that was appended with the present membership in effect.
    pub(super) first_after_change: u64,
}

struct Leader {
    term: u64,
    /// The last run of consecutive cached entries.
    cached_from: u64,
    cached_to: u64,
    /// Each follower's last receipt.
    received: Vec<(u64, u64)>,
    /// The last index that a ready reported as received by all.
    reported: u64,
}

impl Group {
    fn caching_leader(&self) -> Option<&Leader> {
        self.receipts.leader.as_deref().filter(|leader| self.is_leader() && leader.term == self.node.raft.term)
    }

    /// Marks the entry that was just proposed as cached. Returns whether its write may be deferred.
    pub(crate) fn note_cached(&mut self, index: RaftIndex) -> bool {
        let (term, index) = (self.node.raft.term, index.0);
        self.receipts.leader.take_if(|leader| leader.term != term);
        let fresh =
            || Box::new(Leader { term, cached_from: index, cached_to: 0, received: Vec::new(), reported: index - 1 });
        let leader = self.receipts.leader.get_or_insert_with(fresh);
        if leader.cached_to + 1 != index {
            leader.cached_from = index;
        }
        leader.cached_to = index;
        self.leader_defers()
    }

    pub(crate) fn note_receipt(&mut self, from: u64, index: RaftIndex) {
        let Some(progress) = self.node.raft.mut_prs().get_mut(from) else { return };
        // The window of messages in flight would otherwise stay full until the follower's deferred write.
        let was_paused = progress.is_paused();
        progress.ins.free_to(index.0);
        if was_paused && !progress.is_paused() {
            self.node.raft.send_append(from);
        }
        let term = self.node.raft.term;
        if let Some(leader) = self.receipts.leader.as_mut().filter(|leader| leader.term == term) {
            match leader.received.iter_mut().find(|(id, _)| *id == from) {
                Some((_, received)) => *received = index.0.max(*received),
                None => leader.received.push((from, index.0)),
            }
        }
    }

    /// Called when a follower may have lost its memory.
    pub(crate) fn forget_receipt(&mut self, follower: u64) {
        self.receipts.leader.iter_mut().for_each(|leader| leader.received.retain(|(id, _)| *id != follower));
    }

    /// Records what a message of the current term says about receipts, before the library steps it.
    pub(crate) fn note_message(&mut self, message: &PeerMessage) {
        match message.kind {
            _ if message.term.0 < self.node.raft.term => {}
            PeerMessageKind::Append => {
                (self.receipts.is_wanted, self.receipts.may_defer) = (message.wants_receipt, message.may_defer);
                self.receipts.is_hurried |= !message.may_defer;
            }
            PeerMessageKind::AppendResponse if message.reject => self.forget_receipt(message.from),
            _ => {}
        }
    }

    /// The last entry that every voter has, in memory or on its drive.
    fn received_by_all(&self, leader: &Leader) -> u64 {
        let raft = &self.node.raft;
        let voters = raft.prs().conf().voters();
        let followers = raft.prs().iter().filter(|(id, _)| **id != raft.id && voters.contains(**id));
        let received = followers.map(|(id, progress)| {
            let receipt = leader.received.iter().find(|(from, _)| from == id);
            receipt.map_or(0, |(_, index)| *index).max(progress.matched)
        });
        received.min().unwrap_or_else(|| raft.raft_log.last_index())
    }

    /// Whether only this leader's present voters can win the next election.
    fn are_voters_settled(&self) -> bool {
        let raft = &self.node.raft;
        !raft.has_pending_conf() && raft.raft_log.committed >= self.receipts.first_after_change
    }

    /// Writes are deferred only while receipts answer the producers sooner than commits do.
    fn leader_defers(&self) -> bool {
        let raft = &self.node.raft;
        self.caching_leader().is_some_and(|leader| {
            let is_undisturbed = raft.lead_transferee.is_none() && self.are_voters_settled();
            let keeps_up = self.received_by_all(leader) >= raft.raft_log.committed;
            leader.cached_to == raft.raft_log.last_index() && is_undisturbed && keeps_up
        })
    }

    /// The index that the next ready reports.
    pub(super) fn unreported_receipt(&self) -> Option<u64> {
        let leader = self.caching_leader().filter(|leader| leader.reported < leader.cached_to)?;
        let received = self.received_by_all(leader).min(leader.cached_to);
        (received > leader.reported && self.are_voters_settled()).then_some(received)
    }

    /// Adds a follower's receipt to `immediate`, for the last append that its `held` responses accept.
    pub(super) fn add_receipt(&mut self, held: &[PeerMessage], immediate: &mut Vec<PeerMessage>) {
        // A rejection or a vote waits for the writes before it.
        self.receipts.is_hurried |= !held.iter().all(is_acceptance);
        if self.node.raft.raft_log.applied < self.receipts.last_change {
            self.receipts.is_hurried = true;
            return;
        }

        let is_current = |message: &&PeerMessage| is_acceptance(message) && message.term.0 == self.node.raft.term;
        if let Some(last) = held.iter().rfind(is_current).filter(|_| self.receipts.is_wanted) {
            let receipt = PeerMessage::new(PeerMessageKind::Receipt, last.from, last.to, last.term);
            immediate.push(PeerMessage { index: last.index, ..receipt });
        }
    }

    /// Completes a ready with the flags of its appends, and with what the application must know of receipts.
    pub(super) fn report_receipts(&mut self, out: &mut GroupReady) {
        let is_hurried = std::mem::take(&mut self.receipts.is_hurried);
        let Some(leader) = self.caching_leader() else {
            let is_led = !self.is_leader() && self.node.raft.leader_id != raft::INVALID_ID;
            out.may_defer = self.receipts.may_defer && is_led && !is_hurried;
            return;
        };
        out.may_defer = self.leader_defers();
        let wants_receipt = leader.cached_to > self.node.raft.raft_log.committed;
        for append in out.messages.iter_mut().filter(|message| message.kind == PeerMessageKind::Append) {
            append.wants_receipt = wants_receipt;
            append.may_defer = wants_receipt && out.may_defer && append.index.0 + 1 >= leader.cached_from;
        }
        out.received = self.unreported_receipt().map(RaftIndex);
        if let Some((leader, received)) = self.receipts.leader.as_mut().zip(out.received) {
            leader.reported = received.0;
        }
    }
}

pub(super) fn is_acceptance(message: &PeerMessage) -> bool {
    message.kind == PeerMessageKind::AppendResponse && !message.reject
}
