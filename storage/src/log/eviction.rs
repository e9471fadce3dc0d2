//! Evicts flushed entries from a log's tail. `store/eviction.rs` chooses the logs.

use bytes::BytesMut;
use thalweg_protocol::KafkaOffset;

use super::PartitionLog;
use super::read::cache::Window;
use super::shared::subtract;
use crate::types::RaftIndex;

/// A log keeps one flushed entry for this many bytes of the tails' own budget. A longer tail would pause its core
/// when it grows or is dropped, because each entry is an allocation.
const BUDGET_BYTES_PER_ENTRY: usize = 256;

impl PartitionLog {
    /// Evicts all flushed entries.
    pub(crate) fn evict_all(&mut self) {
        self.evict_up_to(self.flushed.index);
    }

    /// Evicts the flushed entries up to `index`, so that readers get the segments' version of them.
    pub(crate) fn evict_up_to(&mut self, index: RaftIndex) {
        let evictable = index.min(self.flushed.index);
        let mut freed = 0;
        while self.tail.front().is_some_and(|entry| entry.entry.index <= evictable) {
            freed += self.tail.pop_front().map_or(0, |entry| entry.size_bytes());
        }
        self.tail.shrink();
        subtract(&self.shared.memory.cached_bytes, freed);
    }

    /// Moves the oldest entries of a long tail to the read cache, copied into windows.
    pub(crate) fn pack_long_tail(&mut self) {
        let entries_max = (self.shared.limits.tail_cache_bytes / BUDGET_BYTES_PER_ENTRY) as u64;
        while let Some(first) = self.tail.first_index()
            && self.flushed.index.0.saturating_sub(first.0) > entries_max
        {
            let (last, window) = self.pack_from(first);
            self.evict_up_to(last);
            window.into_iter().for_each(|window| self.shared.keep_window(window));
        }
    }

    /// The flushed entries from `first` on that fit one window: the last one's index, and the window. There is no
    /// window if `first` is not a batch of a segment.
    fn pack_from(&self, first: RaftIndex) -> (RaftIndex, Option<Window>) {
        let Some(from) = self.tail.get(first).filter(|entry| entry.is_batch()).map(|entry| entry.base_offset) else {
            return (first, None);
        };
        let segment = self.segment_holding(from).filter(|segment| segment.base_offset <= from);
        // An unread direct append is zeros in the tail.
        let Some(segment) = segment.filter(|_| self.next_unread(KafkaOffset::ZERO).is_none()) else {
            return (first, None);
        };
        let (mut last, mut up_to, mut size_bytes) = (first, from, 0);
        for entry in self.tail.from(first) {
            let is_beyond = entry.entry.index > self.flushed.index || entry.next_offset > segment.content.next_offset;
            if is_beyond || size_bytes >= self.shared.limits.read_ahead_bytes {
                break;
            }
            (last, up_to, size_bytes) = (entry.entry.index, entry.next_offset, size_bytes + entry.batch_bytes());
        }
        let mut bytes = BytesMut::with_capacity(size_bytes);
        let packed = self.tail.from(first).take_while(|entry| entry.entry.index <= last);
        packed.filter(|entry| entry.is_batch()).for_each(|entry| bytes.extend_from_slice(&entry.entry.data));
        (last, Some(Window::packed(self.group, segment.base_offset, from..up_to, bytes.freeze())))
    }
}
