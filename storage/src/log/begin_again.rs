//! A log that is replaced by a snapshot: empty, it goes on from a later place.

use std::rc::Rc;

use bytes::Bytes;

use super::segment::Files;
use super::transactions::Transactions;
use super::{LogDescriptor, LogPoint, PartitionLog, ProducerState};
use crate::types::{HardState, RaftIndex, Term};

impl PartitionLog {
    /// Where this log begins for Raft and for readers alike, and who belonged to the group there: what a replica that is
    /// further behind may begin with. `None` for a log with its whole history, and where compaction left records that are
    /// no entries of Raft's any more.
    pub fn beginning(&self) -> Option<(LogPoint, Option<(RaftIndex, Bytes)>)> {
        let start = self.compacted;
        (start.index > RaftIndex::ZERO && !self.has_records_before_entries())
            .then(|| (start, self.members_at(start.index)))
    }

    /// The producers and open transactions that a replica needs if its log starts at `start`.
    pub fn producers_at(&self, start: LogPoint) -> ProducerState {
        self.committed_producers().before(start.next_offset)
    }

    /// Gives an empty log the producers of the records before its start.
    pub(crate) fn inherit(&mut self, producers: ProducerState) {
        let open = producers.open_transactions();
        self.flushed_producers = producers.newest_before(self.flushed.next_offset, &open);
        self.flushed_transactions = Transactions::begun(&open);
        self.transactions = self.flushed_transactions.clone();
        self.producers = producers;
    }

    /// Whether compaction left records before Raft's first entry.
    pub(super) fn has_records_before_entries(&self) -> bool {
        self.segments.front().is_some_and(|segment| segment.base_offset < self.compacted.next_offset)
    }

    /// The log that takes this one's place, in the same directory. This one is over: its files go before the first segment of
    /// the new one is written, which only writes what is behind the snapshot's record on the device.
    pub(crate) fn begin_again(&mut self, start: LogPoint, members: Bytes) -> Self {
        let descriptor = LogDescriptor { start, ..self.descriptor.as_ref().clone() };
        let mut log = Self::new(self.group, descriptor, Rc::clone(&self.config), Rc::clone(&self.shared));
        log.hard_state = HardState { commit: self.hard_state.commit.max(start.index), ..self.hard_state };
        log.note_members(start.index, members);
        self.give_way(&mut log);
        log
    }

    /// The log that takes this one's place when its files are damaged: empty, to be read again from the group. Term and vote stay.
    pub(crate) fn begin_anew(&mut self, descriptor: LogDescriptor) -> Self {
        let mut log = Self::new(self.group, descriptor, Rc::clone(&self.config), Rc::clone(&self.shared));
        log.hard_state = HardState { commit: RaftIndex::ZERO, ..self.hard_state };
        self.give_way(&mut log);
        log
    }

    /// What a log that begins anew says of itself. It remembers how far this one went, or the one before it where this one had not read as
    /// much again: until it has, it votes for nobody who has less. What an earlier replica promised it cannot know.
    pub(crate) fn descriptor_anew(&self) -> LogDescriptor {
        let old = &self.descriptor;
        let (last, last_term) = (self.last_index(), self.term_at(self.last_index()).unwrap_or(Term::ZERO));
        let (remembers, votes_from) = if self.commit >= old.votes_from {
            (last_term, last)
        } else if old.remembers > Term::ZERO {
            // Both of one log: a later term with an earlier index is further, and no log may ever have the later one of each.
            (last_term, last).max((old.remembers, old.votes_from))
        } else {
            (Term::ZERO, last.max(old.votes_from))
        };
        LogDescriptor { start: LogPoint::default(), votes_from, remembers, ..old.as_ref().clone() }
    }

    /// `log` goes on in this one's directory.
    pub(super) fn give_way(&mut self, log: &mut Self) {
        // A flush of the old one that is under way ends first.
        log.writing = self.writing.clone();
        log.direct.allowed = self.direct.allowed;
        log.disk_state.incomplete = true;
        self.end();
    }

    /// Nothing is read or written through this log any more. Its files stay.
    pub(crate) fn end(&mut self) {
        self.disk_state.removed = true;
        // Whoever waits for the disk to read the old one must leave nothing of it in the caches.
        self.segments.iter().for_each(|segment| segment.identity.retire(Files::Over));
        let dir = &self.descriptor.dir;
        self.shared.files.close_matching(|open| open.starts_with(dir));
        self.shared.windows.forget(self.group, |_| true);
        self.shared.indexes.forget(self.group, |_| true);
    }
}
