//! Predicts the size and the memory of a read without I/O, so that a fetch can be admitted before it reads.

use std::ops::Range;

use thalweg_protocol::KafkaOffset;

use super::cache::read_memory_bytes;
use super::{READ_SIZE_MIN_BYTES, window_len};
use crate::log::PartitionLog;

/// The prediction for one read. It is exact in the tail. In a segment it assumes records of equal size.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Extent {
    /// The likely size of the result.
    pub size_bytes: usize,
    /// A size limit that is unlikely to cut the result.
    pub size_max_bytes: usize,
    /// The size of the first batch; 0 if it is unknown.
    pub first_batch_bytes: usize,
    /// The memory of the window that the result is a slice of; 0 in the tail.
    pub window_bytes: usize,
    /// More records follow than one read returns.
    pub is_cut: bool,
}

impl Extent {
    /// The memory for the first batch alone.
    pub fn memory_min_bytes(&self) -> usize {
        self.window_bytes.max(self.first_batch_bytes)
    }

    /// The memory for the whole result.
    pub fn memory_bytes(&self) -> usize {
        self.memory_min_bytes().max(self.size_max_bytes)
    }
}

impl PartitionLog {
    /// The extent of [`super::read`] with these parameters. `None` if it would return no batch.
    pub fn extent(&self, from: KafkaOffset, up_to: KafkaOffset, size_max_bytes: usize) -> Option<Extent> {
        if from >= up_to {
            return None;
        }
        let readable = self.next_unread(from).map_or(up_to, |unread| unread.header.base_offset.min(up_to));
        if from < readable && self.tail.covers(from) {
            let (first_batch_bytes, all_bytes) = self.tail.measure(from, readable)?;
            let size_bytes = all_bytes.min(size_max_bytes).max(first_batch_bytes);
            let is_cut = size_bytes < all_bytes;
            return Some(Extent { size_bytes, size_max_bytes: size_bytes, first_batch_bytes, window_bytes: 0, is_cut });
        }
        let windows = &self.shared.windows;
        let cached = windows.peek(self.group, from, |window| {
            let extent = estimate(from..up_to, size_max_bytes, window.from..window.up_to, window.bytes.len());
            Extent { window_bytes: window.held_bytes, ..extent }
        });
        Some(cached.unwrap_or_else(|| self.extent_on_disk(from..up_to, size_max_bytes)))
    }

    fn extent_on_disk(&self, wanted: Range<KafkaOffset>, size_max_bytes: usize) -> Extent {
        let (from, windows) = (wanted.start, &self.shared.windows);
        if let Some(remote) = self.remote_segment_for(from) {
            let offsets = remote.base_offset()..remote.next_offset();
            let bytes = remote.size_bytes() as usize;
            let window_bytes = bytes.clamp(1, crate::object::BLOCK_BYTES);
            return Extent {
                window_bytes,
                ..estimate(wanted, size_max_bytes.min(window_bytes), offsets, bytes.max(1))
            };
        }
        // Without a segment the read reports the error.
        let (offsets, bytes) = self.segment_holding(from).map_or((wanted.clone(), 1), |segment| {
            (segment.base_offset..segment.content.next_offset, segment.content.size_bytes as usize)
        });
        let left_bytes = estimate(from..offsets.end, usize::MAX, offsets.clone(), bytes).size_max_bytes;
        let len = window_len(&self.shared.limits, size_max_bytes, windows.has_ending_at(self.group, from));
        let (len, first_batch_bytes) = (len.min(left_bytes), windows.large_batch(self.group, from));
        let extent = estimate(wanted, size_max_bytes.min(len), offsets, bytes);
        Extent { first_batch_bytes, window_bytes: read_memory_bytes(len.max(first_batch_bytes)), ..extent }
    }
}

/// The extent of `wanted` within `bytes` that hold the offsets `held`.
pub(super) fn estimate(
    wanted: Range<KafkaOffset>,
    size_max_bytes: usize,
    held: Range<KafkaOffset>,
    bytes: usize,
) -> Extent {
    let count = |offsets: Range<KafkaOffset>| u128::try_from(offsets.end.0 - offsets.start.0).unwrap_or(0);
    let within = count(wanted.start.max(held.start)..wanted.end.min(held.end));
    let likely_bytes = (bytes as u128 * within).div_ceil(count(held.clone()).max(1)) as usize;
    let ample_bytes = (2 * likely_bytes).max(READ_SIZE_MIN_BYTES).min(bytes);
    Extent {
        size_bytes: likely_bytes.min(size_max_bytes).max(1),
        size_max_bytes: ample_bytes.min(size_max_bytes),
        is_cut: likely_bytes > size_max_bytes || held.end < wanted.end,
        ..Extent::default()
    }
}
