//! The changes that only recovery makes to a log.
//!
//! A crash can end the write-ahead log after any record, so no record may rely on a later one.

use std::path::Path;
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;

use super::PartitionLog;
use crate::io::PlantedBug;
use crate::types::{HardState, RaftIndex};

impl PartitionLog {
    /// Applies a recorded hard state. The checkpoint may be newer than the record, so a term or a vote is never undone.
    pub(crate) fn replay_hard_state(&mut self, state: HardState) {
        let known = self.hard_state;
        let forgets_vote = state.term == known.term && state.vote == 0 && known.vote != 0;
        if state.term >= known.term && !forgets_vote {
            self.hard_state = state;
        }
    }

    /// Raises the term to that of the last entry or snapshot, whose record precedes the hard state's. The replica has
    /// no vote in that term, because Raft sends a vote only after the hard state is durable.
    pub(crate) fn adopt_last_term(&mut self) {
        let term = self.last_term();
        if term > self.hard_state.term && !self.shared.disk.has_planted(PlantedBug::EntriesWithoutTerms) {
            self.hard_state = HardState { term, vote: 0, ..self.hard_state };
        }
    }

    /// Applies a recorded log start. It proves that every batch with an earlier offset was committed, but not the
    /// Raft-only entries that follow those.
    pub(crate) fn replay_log_start(&mut self, offset: KafkaOffset) {
        let before = self.tail.iter().take_while(|entry| entry.base_offset < offset);
        let reached = before.filter(|entry| entry.is_batch()).last();
        if let Some(index) = reached.map(|entry| entry.entry.index)
            && index > self.commit
        {
            self.commit(index);
        }
        self.start_at_least_at(offset);
    }

    /// Advances the log start towards `offset`, as far as entries are committed.
    pub(super) fn start_at_least_at(&mut self, offset: KafkaOffset) {
        self.log_start = self.log_start.max(offset.min(self.high_watermark));
        self.drop_segments_below_start();
    }

    /// Applies the commit hint, up to the entry `last`.
    pub(super) fn commit_hinted(&mut self, last: RaftIndex) {
        let hint = self.hard_state.commit.min(self.last_index()).min(last);
        if hint > self.commit {
            self.commit(hint);
        }
    }

    /// Applies the last commit hint, after all records.
    pub(crate) fn finish_replay(&mut self) {
        self.adopt_last_term();
        self.commit_hinted(self.last_index());
        // The checkpoint may list segments below the log start that were deleted afterwards.
        self.drop_segments_below_start();
    }

    /// Whether any batch is only in the log's files.
    pub(crate) fn needs_files(&self) -> bool {
        self.segments.iter().any(|segment| segment.file_bytes() > 0) || !self.direct.unread.is_empty()
    }

    /// Follows a data directory whose path has changed.
    pub(crate) fn relocate(&mut self, log_dir: &Path) {
        let dir = log_dir.join(self.descriptor.dir.file_name().unwrap_or_default());
        if dir != self.descriptor.dir {
            Rc::make_mut(&mut self.descriptor).dir = dir;
        }
    }
}
