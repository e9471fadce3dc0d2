//! The life of a group's readies: taken, written, persisted, applied.

use std::mem;

use raft::{Ready, eraftpb};
use thalweg_protocol::Few;
use thalweg_raft_types::{EntryKind, Limit, LogEntry, RaftIndex, Term};

use super::receipts::is_acceptance;
use super::{Applying, Group, Unpersisted};
use crate::convert;
use crate::membership::{Membership, MembershipChange, SoleVoter};
use crate::message::{PeerMessage, PeerMessageKind};
use crate::queue::pop_front_if;
use crate::ready::{GroupReady, GroupSnapshot, ReadyNumber};

/// The capacity with which a queue begins.
const QUEUE_KEPT: usize = 4;

/// Whether this is a heartbeat response that does not confirm quiescence.
fn is_plain_heartbeat_response(message: &PeerMessage) -> bool {
    message.kind == PeerMessageKind::HeartbeatResponse && message.index == RaftIndex::ZERO
}

impl Group {
    /// For a leader without a transfer. Returns false if the library has dropped the entry.
    pub(crate) fn propose(&mut self, entry: eraftpb::Entry) -> bool {
        let raft = &mut self.node.raft;
        // A message would only add the checks of a membership change, and that of a removed leader, which has stepped down.
        if entry.get_entry_type() == eraftpb::EntryType::EntryNormal {
            let is_appended = raft.append_entry(&mut [entry]);
            self.has_unsent_proposals |= is_appended;
            return is_appended;
        }

        let mut message = eraftpb::Message::default();
        message.set_msg_type(eraftpb::MessageType::MsgPropose);
        message.from = raft.id;
        message.set_entries(vec![entry].into());
        raft.step(message).is_ok()
    }

    /// Takes all pending effects of this group.
    pub(crate) fn take(&mut self) -> GroupReady {
        let mut out = GroupReady::empty(self.id);
        out.messages = mem::take(&mut self.released);
        if mem::take(&mut self.has_unsent_proposals) && self.is_leader() {
            self.send_proposals();
        }
        if self.node.has_ready() {
            self.take_library_ready(&mut out);
        }
        self.report_proofs(&mut out);
        out.messages.iter_mut().for_each(|message| message.incarnation = self.incarnation);
        self.report_receipts(&mut out);
        out.membership = mem::take(&mut self.membership_changes);
        (out.read_entries, out.snapshot_wanted) = self.node.mut_store().take_requests();
        out
    }

    /// A turn's proposals share an append to each follower, as far as they fit one.
    fn send_proposals(&mut self) {
        let raft = &mut self.node.raft;
        let last = raft.raft_log.last_index();
        let followers: Few<u64> = raft.prs().iter().map(|(id, _)| *id).filter(|id| *id != raft.id).collect();
        for follower in followers {
            let mut previous = 0;
            // A follower that is paused, probed or far behind makes no progress here.
            while let Some(next) = raft.prs().get(follower).map(|progress| progress.next_idx)
                && (previous + 1..=last).contains(&next)
            {
                raft.send_append(follower);
                previous = next;
            }
        }
    }

    fn take_library_ready(&mut self, out: &mut GroupReady) {
        Limit::AppendsInFlight.count_if(|| self.node.raft.prs().iter().any(|(_, progress)| progress.ins.full()));
        let mut ready = self.node.ready();
        out.number = ReadyNumber(ready.number());
        out.must_persist = ready.must_sync();
        out.snapshot = self.take_snapshot(&ready);
        out.hard_state = ready.hs().map(convert::hard_state);
        let term_and_vote = out.hard_state.map_or(self.term_and_vote, |state| (state.term, state.vote));
        let changes_term = term_and_vote != self.term_and_vote;
        self.term_and_vote = term_and_vote;
        out.commit_only = !changes_term;
        for entry in ready.take_entries() {
            let entry = convert::log_entry(entry);
            if entry.kind != EntryKind::Batch {
                self.last_raft_only = entry.index.0;
            }
            if entry.kind == EntryKind::Membership {
                self.receipts.last_change = entry.index.0;
            }
            self.node.mut_store().append(entry.clone());
            out.entries.push(entry);
        }
        out.committed = ready.take_committed_entries().into_iter().map(convert::log_entry).collect();
        let mut immediate = convert::peer_messages(ready.take_messages());
        let mut held = convert::peer_messages(ready.take_persisted_messages());
        self.tag_heartbeats_with_round(&mut immediate);
        self.tag_heartbeats_with_round(&mut held);
        // A heartbeat response depends only on a durable term, so it need not wait for entries to be written. Otherwise
        // a follower with a stalled drive would look dead to its leader.
        immediate.extend(held.extract_if(.., |message| is_plain_heartbeat_response(message)));
        self.add_receipt(&held, &mut immediate);
        self.node.advance_append_async(ready);

        self.queue_apply(out);
        self.route_messages(out, immediate, held, changes_term);
        self.apply_up_to(0);
        let now = (self.node.raft.state, self.node.raft.term, self.node.raft.leader_id);
        if now != self.reported_role {
            self.reported_role = now;
            out.role = Some(self.role_change());
        }
    }

    /// Replaces the log in memory with the ready's snapshot, if any. The application does the same before `persisted`.
    fn take_snapshot(&mut self, ready: &Ready) -> Option<GroupSnapshot> {
        let snapshot = ready.snapshot();
        if snapshot.is_empty() {
            return None;
        }
        let meta = snapshot.get_metadata();
        self.node.mut_store().restart_at(meta.index, meta.term);
        self.membership_index = meta.index;
        self.receipts.last_change = meta.index;
        Some(GroupSnapshot {
            index: RaftIndex(meta.index),
            term: Term(meta.term),
            membership: Membership::from_library(meta.get_conf_state()),
            data: snapshot.data.clone(),
            from: self.node.raft.leader_id,
        })
    }

    /// Decides which messages are sent now, and which wait for a write.
    ///
    /// A leader may send appends before its own write (Raft thesis, 10.2.1), with one exception: a single voter becomes
    /// leader in the step that raises its term. If a learner received an append of that term and a crash then lost the
    /// term, the node would lead the same term again with a different log.
    fn route_messages(
        &mut self,
        out: &mut GroupReady,
        immediate: Vec<PeerMessage>,
        mut held: Vec<PeerMessage>,
        changes_term: bool,
    ) {
        if changes_term || self.unpersisted_terms > 0 {
            held.extend(immediate);
        } else if out.messages.is_empty() {
            out.messages = immediate;
        } else {
            out.messages.extend(immediate);
        }
        if !out.must_persist && self.unpersisted.is_empty() {
            out.messages.extend(held);
            self.node.on_persist_ready(out.number.0);
            return;
        }
        // A leader's entries are written before their ready is taken, so a commit index in that ready may become
        // durable later than they do.
        let commit_may_lag = out.must_persist && out.commit_only;
        self.unpersisted_terms += usize::from(changes_term);
        self.unpersisted.push_back(Unpersisted {
            number: out.number.0,
            must_persist: out.must_persist,
            changes_term,
            commit: if commit_may_lag { 0 } else { out.hard_state.map_or(0, |state| state.commit.0) },
            messages: held,
        });
    }

    /// Queues the ready's committed entries for applying. A membership change among them forces a write of the hard
    /// state, unless a durable commit index already covers it.
    fn queue_apply(&mut self, out: &mut GroupReady) {
        let Some(last) = out.committed.last().map(|entry| entry.index.0) else { return };
        let changes: Vec<_> =
            out.committed.iter().filter(|entry| entry.kind == EntryKind::Membership).cloned().collect();
        let waits = changes.last().is_some_and(|change| change.index.0 > self.durable_commit);
        if waits {
            (out.must_persist, out.commit_only) = (true, false);
            out.hard_state = Some(convert::hard_state(&self.node.raft.hard_state()));
        }
        self.applying.push_back(Applying { after: if waits { out.number.0 } else { 0 }, changes, last });
    }

    /// Applies queued entries in order, up to the first that wait for a ready after `persisted`.
    fn apply_up_to(&mut self, persisted: u64) {
        while let Some(next) = pop_front_if(&mut self.applying, |next| next.after <= persisted) {
            for change in &next.changes {
                self.apply_membership(change);
            }
            self.node.advance_apply_to(next.last);
        }
        let raft = &mut self.node.raft;
        if raft.state == raft::StateRole::Leader && raft.prs().get(raft.id).is_none() {
            // The library does not make a removed leader step down, and later fails to find its progress.
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
    }

    /// Skips a change that is invalid in the current configuration. Every member has the same configuration at this
    /// index, and skips it too.
    pub(super) fn apply_membership(&mut self, entry: &LogEntry) {
        if let Some(SoleVoter(id)) = SoleVoter::decode(&entry.data) {
            self.make_sole_voter(id);
        } else {
            let Ok(change) = MembershipChange::decode(&entry.data) else { return };
            // Only a forced sole voter proposes this in a joint configuration, which it has left without an entry.
            if !change.changes.is_empty() {
                self.leave_joint_locally();
            }
            if self.node.apply_conf_change(&change.library()).is_err() {
                return;
            }
        }
        let members = self.node.raft.prs().conf().to_conf_state();
        self.membership_index = entry.index.0;
        self.receipts.first_after_change = self.node.raft.raft_log.last_index() + 1;
        self.node.mut_store().drop_snapshot();
        self.membership_changes.push((entry.index, Membership::from_library(&members)));
    }

    /// Records that this ready and all earlier ones are durable.
    pub(crate) fn persisted(&mut self, number: ReadyNumber) {
        let covers = |one: &Unpersisted| one.must_persist && one.number == number.0;
        if !self.unpersisted.iter().any(covers) {
            return;
        }
        let mut done = 0;
        while let Some(one) = pop_front_if(&mut self.unpersisted, |one| one.number <= number.0 || !one.must_persist) {
            done = one.number;
            if one.number <= number.0 {
                self.durable_commit = self.durable_commit.max(one.commit);
            }
            self.unpersisted_terms -= usize::from(one.changes_term);
            one.messages.into_iter().for_each(|message| self.release(message));
        }
        self.node.on_persist_ready(done);
        let snapshot = self.node.store().compacted();
        let log = &self.node.raft.raft_log;
        if log.applied < snapshot && snapshot <= log.persisted.min(log.committed) {
            self.node.advance_apply_to(snapshot);
        }
        self.apply_up_to(done);
        if self.unpersisted.is_empty() {
            // A core may hold ten thousand groups, so only those that take batches keep room for the next ready.
            let kept = if self.last_raft_only < self.node.raft.raft_log.last_index() { QUEUE_KEPT } else { 0 };
            self.unpersisted.shrink_to(kept);
            self.applying.shrink_to(kept);
        }
    }

    /// Of consecutive acceptances of one leader's appends, only the last is sent.
    fn release(&mut self, message: PeerMessage) {
        let is_covered = |last: &mut PeerMessage| {
            is_acceptance(last) && (last.to, last.term) == (message.to, message.term) && last.index <= message.index
        };
        if is_acceptance(&message) {
            self.released.pop_if(is_covered);
        }
        self.released.push(message);
    }

    /// Drops entries from memory that can be read from disk. Unapplied entries stay, because the library reads them
    /// synchronously.
    pub(crate) fn evict(&mut self, up_to: RaftIndex) {
        let up_to = up_to.0.min(self.node.raft.raft_log.applied);
        self.node.mut_store().evict(up_to);
    }

    pub(crate) fn compact(&mut self, up_to: RaftIndex) {
        let up_to = up_to.0.min(self.node.raft.raft_log.applied);
        self.node.mut_store().compact(up_to);
    }

    pub(crate) fn entries_read(&mut self, low: RaftIndex, entries: Vec<LogEntry>) {
        for context in self.node.mut_store().finish_read(low.0, entries) {
            self.node.on_entries_fetched(context);
        }
        self.node.mut_store().clear_fetched();
    }

    /// The indexes at which a snapshot may be offered: `low..=high`.
    pub(crate) fn snapshot_range(&self) -> (RaftIndex, RaftIndex) {
        let low = self.membership_index.max(self.node.store().compacted());
        (RaftIndex(low), RaftIndex(self.node.raft.raft_log.applied))
    }
}
