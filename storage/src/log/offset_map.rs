//! Maps Raft indexes to Kafka offsets. A Raft-only entry takes an index but no offset.
//!
//! Such entries are few (new leaders, membership changes and log starts). They are kept here in full, so that segments
//! hold only batches.

use std::collections::VecDeque;

use thalweg_protocol::KafkaOffset;

use crate::types::{EntryKind, LogEntry, RaftIndex};

/// A Raft-only entry, and the offset of the first record after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RaftOnly {
    pub(crate) entry: LogEntry,
    pub(crate) offset: KafkaOffset,
}

/// The Raft-only entries up to the flushed index, in order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct OffsetMap {
    raft_only: VecDeque<RaftOnly>,
}

impl OffsetMap {
    pub(crate) fn from_entries(raft_only: impl IntoIterator<Item = RaftOnly>) -> Self {
        Self { raft_only: raft_only.into_iter().collect() }
    }

    pub(crate) fn entries(&self) -> impl ExactSizeIterator<Item = &RaftOnly> {
        self.raft_only.iter()
    }

    pub(super) fn push(&mut self, entry: LogEntry, offset: KafkaOffset) {
        debug_assert!(self.raft_only.back().is_none_or(|last| last.entry.index < entry.index));
        self.raft_only.push_back(RaftOnly { entry, offset });
    }

    pub(super) fn get(&self, index: RaftIndex) -> Option<&RaftOnly> {
        let at = self.raft_only.binary_search_by_key(&index, |held| held.entry.index).ok()?;
        self.raft_only.get(at)
    }

    /// Drops the entry of a rewind that was carried out.
    pub(super) fn rewind(&mut self, offset: KafkaOffset) {
        self.raft_only.retain(|held| held.entry.kind != EntryKind::Rewind);
        self.raft_only.iter_mut().for_each(|held| held.offset = held.offset.min(offset));
    }

    /// Drops the entries before `index`. A rewind and the membership changes after `noted` stay, because their results
    /// are not recorded yet.
    pub(super) fn compact(&mut self, index: RaftIndex, noted: RaftIndex) {
        let stays = |entry: &LogEntry| {
            entry.kind == EntryKind::Rewind || entry.kind == EntryKind::Membership && entry.index > noted
        };
        self.raft_only.retain(|held| held.entry.index >= index || stays(&held.entry));
    }
}
