//! Replaces a log with an empty one, after a snapshot or after damage.

use std::rc::Rc;

use bytes::Bytes;

use super::segment::Files;
use super::transactions::Transactions;
use super::{LogDescriptor, LogPoint, PartitionLog, ProducerState};
use crate::stride::in_one_step;
use crate::types::{HardState, RaftIndex, Term};

impl PartitionLog {
    /// The point at which the log starts for both Raft and consumers, with the membership at that point. A replica that
    /// is further behind can start from it. `None` if the log has its whole history, or if that replica needs
    /// the segments' files.
    pub fn snapshot_point(&self) -> Option<(LogPoint, Option<(RaftIndex, Bytes)>)> {
        let start = self.compacted;
        let needs_files = self.has_records_before_entries() || self.may_abort_remote_records();
        (start.index > RaftIndex::ZERO && !needs_files).then(|| (start, self.members_at(start.index)))
    }

    /// The producers and open transactions that a replica needs if its log starts at `start`.
    pub fn producers_at(&self, start: LogPoint) -> ProducerState {
        self.committed_producers().before(start.next_offset)
    }

    /// Gives an empty log the producers of the records before its start.
    pub(crate) fn inherit(&mut self, producers: ProducerState) {
        let open = producers.open_transactions();
        self.flushed_producers = in_one_step(producers.newest_before(self.flushed.next_offset, &open));
        self.flushed_transactions = Transactions::begun(&open);
        self.transactions = self.flushed_transactions.clone();
        self.producers = producers;
    }

    /// Whether compaction left records before Raft's first entry.
    pub(super) fn has_records_before_entries(&self) -> bool {
        self.segments.front().is_some_and(|segment| segment.base_offset < self.compacted.next_offset)
    }

    /// Returns an empty log that starts after the snapshot at `start`, in the same directory, and ends this log. The
    /// old files are removed before the new log writes its first segment. That write happens only after the snapshot's
    /// record is durable.
    pub(crate) fn restart_at_snapshot(&mut self, start: LogPoint, members: Bytes) -> Self {
        let descriptor = LogDescriptor { start, ..self.descriptor.as_ref().clone() };
        let mut log = Self::new(self.group, descriptor, Rc::clone(&self.config), Rc::clone(&self.shared));
        log.hard_state = HardState { commit: self.hard_state.commit.max(start.index), ..self.hard_state };
        log.note_members(start.index, members);
        self.pass_directory_to(&mut log);
        log
    }

    /// Returns an empty log that replaces this damaged one and is refilled by replication. It keeps the term and the
    /// vote.
    pub(crate) fn reset_log(&mut self, descriptor: LogDescriptor) -> Self {
        let mut log = Self::new(self.group, descriptor, Rc::clone(&self.config), Rc::clone(&self.shared));
        log.hard_state = HardState { commit: RaftIndex::ZERO, ..self.hard_state };
        self.pass_directory_to(&mut log);
        log
    }

    /// The descriptor of the empty log that replaces this one. It records this log's last entry, or that of an earlier
    /// lost log if this one had not caught up with it. Until the new log reaches that entry, the replica refuses to
    /// vote for a candidate with a shorter log. The term stays zero if the limit came from an earlier replica on this
    /// node, whose log is unknown.
    pub(crate) fn descriptor_after_reset(&self) -> LogDescriptor {
        let old = &self.descriptor;
        let (last, last_term) = (self.last_index(), self.term_at(self.last_index()).unwrap_or(Term::ZERO));
        let (lost_log_term, votes_from) = if self.commit >= old.votes_from {
            (last_term, last)
        } else if old.lost_log_term > Term::ZERO {
            // Compare term and index as a pair, as Raft does. The highest term combined with the highest index may name
            // an entry that no log ever has.
            (last_term, last).max((old.lost_log_term, old.votes_from))
        } else {
            (Term::ZERO, last.max(old.votes_from))
        };
        LogDescriptor { start: LogPoint::default(), votes_from, lost_log_term, ..old.as_ref().clone() }
    }

    /// Hands this log's directory over to `log`, and ends this log.
    pub(super) fn pass_directory_to(&mut self, log: &mut Self) {
        // The shared gate makes the new log wait for a running flush of the old one.
        log.writing = self.writing.clone();
        log.direct.allowed = self.direct.allowed;
        log.disk_state.incomplete = true;
        log.disk_state.lost = self.disk_state.lost && log.descriptor.dir == self.descriptor.dir;
        self.end();
    }

    /// Ends all reads and writes through this log. Its files stay.
    pub(crate) fn end(&mut self) {
        self.disk_state.removed = true;
        // Reads in flight must not put the old log's data back into the caches.
        self.segments.iter().for_each(|segment| segment.identity.retire(Files::Over));
        let dir = &self.descriptor.dir;
        self.shared.files.close_dir(dir);
        self.shared.windows.forget(self.group, |_| true);
        self.shared.indexes.forget(self.group, |_| true);
    }
}
