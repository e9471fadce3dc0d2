//! The newest entries of a log, in memory: the unflushed entries, preceded by flushed ones that are cached for readers.

use std::collections::VecDeque;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;

use super::producers::ProducerUndo;
use super::transactions::Part;
use crate::types::{EntryKind, LogEntry, RaftIndex};

/// Most readers are within so many entries of the log's end. Each step of a binary search would miss the CPU's cache.
const NEWEST_ENTRIES: usize = 4;

/// One entry and the offsets it covers: `base_offset..next_offset`, empty for Raft-only entries.
pub(super) struct TailEntry {
    pub(super) entry: LogEntry,
    pub(super) base_offset: KafkaOffset,
    pub(super) next_offset: KafkaOffset,
    /// Reverts the entry's change to the producer state if the entry is truncated. Cleared at commit.
    pub(super) undo: Option<ProducerUndo>,
    /// The entry's role in a transaction, if any.
    pub(super) part: Option<Part>,
}

impl TailEntry {
    pub(super) fn is_batch(&self) -> bool {
        self.entry.kind == EntryKind::Batch
    }

    pub(super) fn batch_bytes(&self) -> usize {
        if self.is_batch() { self.entry.data.len() } else { 0 }
    }

    /// The approximate memory that the entry uses, with the queue's spare capacity and the allocator's rounding.
    pub(super) fn size_bytes(&self) -> usize {
        let len = self.entry.data.len();
        // mimalloc has four size classes for each doubling, and gives large objects whole slices of 64 KiB.
        let step = (len.next_power_of_two() / 8).clamp(8, 64 << 10);
        2 * size_of::<Self>() + len.next_multiple_of(step)
    }
}

/// Entries with consecutive Raft indexes.
#[derive(Default)]
pub(super) struct Tail {
    entries: VecDeque<TailEntry>,
    /// For each entry, a running total of the batches' bytes up to its end. Differences measure a range without a walk.
    totals: VecDeque<u64>,
}

impl Tail {
    pub(super) fn iter(&self) -> impl Iterator<Item = &TailEntry> {
        self.entries.iter()
    }

    pub(super) fn first_index(&self) -> Option<RaftIndex> {
        self.entries.front().map(|entry| entry.entry.index)
    }

    pub(super) fn front(&self) -> Option<&TailEntry> {
        self.entries.front()
    }

    pub(super) fn back(&self) -> Option<&TailEntry> {
        self.entries.back()
    }

    /// The number of entries from `index` on.
    pub(super) fn len_from(&self, index: RaftIndex) -> usize {
        self.first_index().map_or(0, |first| {
            let skip = usize::try_from(index.0.saturating_sub(first.0)).unwrap_or(usize::MAX);
            self.entries.len().saturating_sub(skip)
        })
    }

    fn slot(&self, index: RaftIndex) -> Option<usize> {
        let first = self.first_index()?;
        usize::try_from(index.0.checked_sub(first.0)?).ok()
    }

    pub(super) fn get(&self, index: RaftIndex) -> Option<&TailEntry> {
        self.entries.get(self.slot(index)?)
    }

    pub(super) fn get_mut(&mut self, index: RaftIndex) -> Option<&mut TailEntry> {
        let slot = self.slot(index)?;
        self.entries.get_mut(slot)
    }

    /// The entries from `index` on that are in memory.
    pub(super) fn from(&self, index: RaftIndex) -> impl Iterator<Item = &TailEntry> {
        let first = self.first_index().unwrap_or(index);
        let skip = usize::try_from(index.0.saturating_sub(first.0)).unwrap_or(usize::MAX);
        self.entries.range(skip.min(self.entries.len())..)
    }

    pub(super) fn push(&mut self, entry: TailEntry) {
        if self.entries.capacity() == 0 {
            // An idle log has only its leader's first entry, and the default is room for four.
            self.entries.reserve_exact(1);
        }
        self.totals.push_back(self.totals.back().unwrap_or(&0) + entry.batch_bytes() as u64);
        self.entries.push_back(entry);
    }

    /// Moves the entries, which must all be Raft-only, to another offset.
    pub(super) fn rebase(&mut self, offset: KafkaOffset) {
        self.entries.iter_mut().for_each(|entry| (entry.base_offset, entry.next_offset) = (offset, offset));
    }

    pub(super) fn pop_back(&mut self) -> Option<TailEntry> {
        self.totals.pop_back();
        self.entries.pop_back()
    }

    pub(super) fn pop_front(&mut self) -> Option<TailEntry> {
        self.totals.pop_front();
        self.entries.pop_front()
    }

    /// Releases spare capacity after a burst, so that thousands of idle partitions use little memory.
    pub(super) fn shrink(&mut self) {
        if self.entries.capacity() > 16 && self.entries.len() * 4 < self.entries.capacity() {
            self.entries.shrink_to(self.entries.len() * 2);
            self.totals.shrink_to(self.entries.len() * 2);
        }
    }

    /// Whether the tail holds the batch that contains `offset`.
    pub(super) fn covers(&self, offset: KafkaOffset) -> bool {
        self.front().is_some_and(|front| front.base_offset <= offset)
            && self.back().is_some_and(|back| offset < back.next_offset)
    }

    /// The number of entries that end at or before `offset`.
    fn count_before(&self, offset: KafkaOffset) -> usize {
        let is_before = |entry: &TailEntry| entry.next_offset <= offset;
        match self.entries.iter().rev().take(NEWEST_ENTRIES).position(is_before) {
            Some(later) => self.entries.len() - later,
            None => self.entries.partition_point(is_before),
        }
    }

    /// The size of the first batch that [`Self::read`] returns, and of all that it returns without a size limit.
    pub(super) fn measure(&self, from: KafkaOffset, up_to: KafkaOffset) -> Option<(usize, usize)> {
        let first = self.count_before(from);
        let last = self.count_before(up_to).checked_sub(1)?;
        let first_bytes = self.entries.get(first).filter(|_| first <= last)?.batch_bytes();
        Some((first_bytes, first_bytes + (self.totals.get(last)? - self.totals.get(first)?) as usize))
    }

    /// Returns whole batches, from the one that contains `from` until `up_to`. The first batch may exceed
    /// `size_max_bytes`.
    pub(super) fn read(&self, from: KafkaOffset, up_to: KafkaOffset, size_max_bytes: usize) -> Vec<Bytes> {
        let start = self.count_before(from);
        let mut batches = Vec::new();
        let mut size_bytes = 0;
        for entry in self.entries.range(start..).filter(|entry| entry.is_batch()) {
            size_bytes += entry.entry.data.len();
            if entry.next_offset > up_to || (!batches.is_empty() && size_bytes > size_max_bytes) {
                break;
            }
            batches.push(entry.entry.data.clone());
        }
        batches
    }
}
