//! Commits entries. A committed entry is visible to consumers, may be flushed, and is never truncated.

use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::RemoteChange;

use super::PartitionLog;
use super::producers::{ProducerState, ProducerUndo};
use super::shared::add;
use crate::types::{EntryKind, RaftIndex};

/// Why the log cannot start at an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("offset {wanted} is not between the log's start {log_start} and its high watermark {high_watermark}")]
pub struct LogStartError {
    pub wanted: KafkaOffset,
    pub log_start: KafkaOffset,
    pub high_watermark: KafkaOffset,
}

/// The last batch that [`PartitionLog::commit_early`] has committed. It counts while it is after the commit index.
#[derive(Clone, Copy, Default)]
pub(super) struct EarlyCommit {
    pub(super) index: RaftIndex,
    pub(super) next_offset: KafkaOffset,
}

impl PartitionLog {
    /// Commits the batches up to `index` for readers, before they are durable here (ADR 0085). Flushes and
    /// checkpoints still wait for [`Self::commit`]. So does any other kind of entry, and all that follows it.
    pub fn commit_early(&mut self, index: RaftIndex) {
        let entries = self.tail.from(self.last_committed().next());
        for held in entries.take_while(|held| held.entry.index <= index && held.is_batch()) {
            if let Some(part) = held.part {
                self.transactions.commit(part, held.base_offset);
            }
            self.early_commit = EarlyCommit { index: held.entry.index, next_offset: held.next_offset };
        }
    }

    /// The last entry that is committed, early or not.
    pub fn last_committed(&self) -> RaftIndex {
        self.commit.max(self.early_commit.index)
    }

    /// Commits the entries up to `index` and returns the high watermark. An index that is already committed has no
    /// effect.
    ///
    /// # Panics
    /// When there is no such entry.
    pub fn commit(&mut self, index: RaftIndex) -> KafkaOffset {
        assert!(index <= self.last_index(), "{}: entry {index} committed, last is {}", self.group, self.last_index());
        while self.commit < index {
            self.commit = self.commit.next();
            let Some(entry) = self.tail.get_mut(self.commit) else { break };
            entry.undo = None;
            add(&self.shared.memory.committed_bytes, entry.size_bytes());
            self.high_watermark = entry.next_offset;
            if let Some(part) = entry.part.filter(|_| self.commit > self.early_commit.index) {
                self.transactions.commit(part, entry.base_offset);
            }
            if entry.is_batch() {
                self.flushable_bytes += entry.entry.data.len();
            } else if let Some(offset) = entry.entry.log_start() {
                self.commit_log_start(offset);
            } else if entry.entry.kind == EntryKind::Remote
                && let Some(change) = RemoteChange::decode(&entry.entry.data)
            {
                self.commit_remote(self.commit, change);
            }
        }
        if Limit::FlushBytes.is_reached(self.flushable_bytes, self.shared.limits.flush_bytes) {
            self.shared.want_flush(self.group);
        }
        if self.flushed.index < self.commit && !std::mem::replace(&mut self.disk_state.awaits_flush, true) {
            self.shared.unflushed.borrow_mut().push_back(self.group);
        }
        if self.shared.has_flush_backlog() {
            self.shared.work.raise();
        }
        self.assert_order();
        self.high_watermark()
    }

    /// Advances the high watermark over the uncommitted entries up to `index`, for write caching. They must be batches
    /// outside transactions.
    pub fn expose(&mut self, index: RaftIndex) {
        if let Some(entry) = self.tail.get(index) {
            self.exposed = self.exposed.max(entry.next_offset);
        }
    }

    /// Returns the high watermark to the committed entries.
    pub fn forget_exposed(&mut self) {
        self.exposed = KafkaOffset::ZERO;
    }

    fn commit_log_start(&mut self, offset: KafkaOffset) {
        let offset = offset.min(self.high_watermark);
        self.replicated_start = self.replicated_start.max(offset);
        self.log_start = self.log_start.max(offset);
        // A checkpoint's list, or a snapshot's, may include later changes.
        if self.commit > self.remote.applied {
            self.remote.forget_before(offset);
        }
        self.shared.start_moved(self.group);
        self.disk_state.incomplete = true;
        if self.has_garbage() {
            self.shared.want_retention(self.group);
        }
    }

    /// The highest log start that this replica has taken from committed entries since it was opened.
    pub fn replicated_log_start(&self) -> KafkaOffset {
        self.replicated_start
    }

    /// The log start, if it is above [`Self::replicated_log_start`].
    pub fn pending_log_start(&self) -> Option<KafkaOffset> {
        (self.log_start > self.replicated_start).then_some(self.log_start)
    }

    /// Advances the log start to `offset` (`DeleteRecords`). Returns false if the log already starts there or later.
    ///
    /// # Errors
    /// When the offset is beyond the high watermark.
    pub fn set_log_start(&mut self, offset: KafkaOffset) -> Result<bool, LogStartError> {
        if offset.0 < 0 || offset > self.high_watermark {
            let (log_start, high_watermark) = (self.log_start, self.high_watermark);
            return Err(LogStartError { wanted: offset, log_start, high_watermark });
        }
        if offset <= self.log_start {
            return Ok(false);
        }
        self.log_start = offset;
        self.shared.start_moved(self.group);
        self.disk_state.incomplete = true;
        Ok(true)
    }

    /// Adds `step_ms` to the dates up to `last`, which a clock that was behind may have given.
    pub(crate) fn correct_dates(&mut self, last: TimestampMs, step_ms: i64) {
        self.producers.correct_dates(last, step_ms);
        self.flushed_producers.correct_dates(last, step_ms);
        for segment in self.segments.iter_mut().filter(|segment| segment.created <= last) {
            segment.created = TimestampMs(segment.created.0.saturating_add(step_ms));
        }
    }

    /// The producer state at the commit index. Recovery applies the uncommitted entries to it again.
    pub(crate) fn committed_producers(&self) -> ProducerState {
        self.producers.without(&self.uncommitted_producers())
    }

    pub(super) fn uncommitted_producers(&self) -> Vec<ProducerUndo> {
        self.tail.from(self.commit.next()).filter_map(|entry| entry.undo.clone()).collect()
    }
}
