//! Appends entries to the log, and truncates uncommitted entries on a conflict.

use std::time::Instant;

use thalweg_protocol::records::{BatchHeader, RecordError};
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId};

use super::producers::Superseded;
use super::shared::{add, subtract};
use super::tail::TailEntry;
use super::transactions::{Control, Part};
use super::{PartitionLog, Stamp};
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

/// Why an entry cannot follow the log's last entry. This means a bug if the entry came from a live leader, and damage
/// if it came from a file.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AppendError {
    #[error("entry {index} would leave a gap after entry {last}")]
    Gap { index: RaftIndex, last: RaftIndex },
    #[error("entry {index} is committed and cannot be replaced (commit index {commit})")]
    Committed { index: RaftIndex, commit: RaftIndex },
    #[error("entry {index} has term {term}, below the last entry's term {last}")]
    TermBackwards { index: RaftIndex, term: Term, last: Term },
    #[error("the batch of entry {index} begins at offset {base_offset} instead of {expected}")]
    WrongOffset { index: RaftIndex, base_offset: KafkaOffset, expected: KafkaOffset },
    #[error("entry {index} is not a valid batch: {source}")]
    NotABatch { index: RaftIndex, source: RecordError },
    #[error("entry {index} holds {len} bytes, its batch has {expected}")]
    WrongLength { index: RaftIndex, len: usize, expected: usize },
    /// A leader sends such an entry only after the rewind is committed.
    #[error("entry {index} follows the rewind in entry {rewind}, which this replica has not carried out")]
    AwaitsRewind { index: RaftIndex, rewind: RaftIndex },
}

impl PartitionLog {
    /// Appends an entry. If its index is already in the log (a Raft conflict), that entry and all later ones are
    /// replaced.
    ///
    /// # Panics
    /// When the entry cannot follow the log. That is a bug, because the leader stamps batches with this log's
    /// `next_offset`.
    pub fn append(&mut self, entry: LogEntry) {
        if let Err(error) = self.try_append(entry) {
            panic!("group {}: {error}", self.group);
        }
    }

    /// Like [`Self::append`], for entries from a file or a peer. A failure leaves the log unchanged.
    ///
    /// # Errors
    /// When the entry cannot follow.
    pub fn try_append(&mut self, entry: LogEntry) -> Result<(), AppendError> {
        let header = self.check_append(&entry)?;
        let control = check_control(header.as_ref(), &entry)?;
        self.truncate(entry.index);
        let (base_offset, is_batch) = (self.next_offset(), header.is_some());
        let next_offset = header.map_or(base_offset, |header| header.next_offset());
        let undo = header.and_then(|header| match header.leader_epoch == entry.term.leader_epoch() {
            true => self.producers.record(&header, control, self.shared.now()),
            false => self.producers.record_mirrored(&header, control, self.shared.now()),
        });
        if let (Some(header), Some(undo)) = (&header, &undo)
            && header.attributes.is_transactional()
        {
            self.producers.note_for_aborts(header, control, undo, || self.shared.disk.instant());
        }
        let part = header.and_then(|header| Part::of(&header, control));
        self.terms.note(entry.term, entry.index, base_offset);
        if let Some(header) = header {
            let stamp = Stamp { epoch: header.leader_epoch, index: entry.index, offset: base_offset };
            self.terms.note_batch(entry.term, stamp);
        }
        self.rewinding.note(&entry);
        let entry = TailEntry { entry, base_offset, next_offset, undo, part };
        add(&self.shared.memory.unflushed_bytes, entry.size_bytes());
        self.tail.push(entry);
        // Only batches change the files: they hold no Raft-only entries and no terms without records.
        self.disk_state.incomplete |= is_batch;
        self.assert_order();
        Ok(())
    }

    /// Notes the connection of a request of a producer that keeps its epoch. This leader was elected at `elected_at`.
    ///
    /// # Errors
    /// If the request may belong to an aborted transaction.
    pub fn admit_connection(
        &mut self,
        id: ProducerId,
        epoch: ProducerEpoch,
        connected_at: Instant,
        elected_at: Option<Instant>,
    ) -> Result<(), Superseded> {
        if Some(connected_at) < self.installed_at {
            return Err(Superseded);
        }
        self.producers.admit_connection(id, epoch, connected_at, elected_at)
    }

    fn check_append(&self, entry: &LogEntry) -> Result<Option<BatchHeader>, AppendError> {
        let index = entry.index;
        if index <= self.last_committed() {
            return Err(AppendError::Committed { index, commit: self.last_committed() });
        }
        if index > self.last_index().next() {
            return Err(AppendError::Gap { index, last: self.last_index() });
        }
        let last = self.term_at(index.previous()).unwrap_or(Term::ZERO);
        if entry.term < last {
            return Err(AppendError::TermBackwards { index, term: entry.term, last });
        }
        let is_of_raft = matches!(entry.kind, EntryKind::Noop | EntryKind::Membership);
        if let Some(rewind) = self.rewind_index().filter(|rewind| *rewind < index && !is_of_raft) {
            return Err(AppendError::AwaitsRewind { index, rewind });
        }
        if entry.kind != EntryKind::Batch {
            return Ok(None);
        }
        self.check_batch(entry).map(Some)
    }

    fn check_batch(&self, entry: &LogEntry) -> Result<BatchHeader, AppendError> {
        let index = entry.index;
        let header = BatchHeader::parse(&entry.data).map_err(|source| AppendError::NotABatch { index, source })?;
        if header.size_bytes() != entry.data.len() {
            return Err(AppendError::WrongLength { index, len: entry.data.len(), expected: header.size_bytes() });
        }
        let expected = self.tail.get(index).map_or_else(|| self.next_offset(), |replaced| replaced.base_offset);
        if header.base_offset != expected || header.last_offset_delta < 0 {
            return Err(AppendError::WrongOffset { index, base_offset: header.base_offset, expected });
        }
        Ok(header)
    }

    /// Removes the entries from `index` on. They must be uncommitted.
    pub(super) fn truncate(&mut self, index: RaftIndex) {
        assert!(index > self.last_committed(), "{}: truncating committed entry {index}", self.group);
        if self.last_index() >= index {
            self.direct.truncate(index);
        }
        while self.last_index() >= index {
            let Some(gone) = self.tail.pop_back() else { break };
            subtract(&self.shared.memory.unflushed_bytes, gone.size_bytes());
            if let Some(undo) = gone.undo {
                self.producers.undo(undo);
            }
        }
        self.terms.truncate(index);
        self.rewinding.truncate(index);
        self.exposed = self.exposed.min(self.next_offset());
    }

    /// Releases the whole tail and subtracts it from the core's memory use.
    pub(super) fn forget_tail(&mut self) {
        while let Some(entry) = self.tail.pop_back() {
            let memory = &self.shared.memory;
            let held =
                if entry.entry.index > self.flushed.index { &memory.unflushed_bytes } else { &memory.cached_bytes };
            subtract(held, entry.size_bytes());
            if (self.flushed.index.next()..=self.commit).contains(&entry.entry.index) {
                subtract(&memory.committed_bytes, entry.size_bytes());
            }
        }
        self.flushable_bytes = 0;
    }
}

/// Parses a control batch. Returns `None` for any other entry.
fn check_control(header: Option<&BatchHeader>, entry: &LogEntry) -> Result<Option<Control>, AppendError> {
    let Some(header) = header else { return Ok(None) };
    Control::of(header, &entry.data).map_err(|source| AppendError::NotABatch { index: entry.index, source })
}
