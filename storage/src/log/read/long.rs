//! Long reads: several windows for one fetch. A distant reader would otherwise get one window per round trip.

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::batches;

use super::cache::read_memory_bytes;
use super::extent::{Extent, estimate};
use super::{READ_SIZE_MIN_BYTES, ReadResult, read_within};
use crate::error::StorageError;
use crate::log::{LogRef, PartitionLog};

impl PartitionLog {
    /// The extent of [`read_long`].
    pub fn long_extent(&self, from: KafkaOffset, up_to: KafkaOffset, size_max_bytes: usize) -> Option<Extent> {
        let first = self.extent(from, up_to, size_max_bytes)?;
        let is_long = first.window_bytes > 0 && size_max_bytes >= 2 * self.shared.limits.read_ahead_bytes;
        let is_long = is_long && self.remote_segment_for(from).is_none();
        let Some(segment) = self.segment_holding(from).filter(|_| is_long && first.is_cut) else { return Some(first) };
        let held = segment.base_offset..segment.content.next_offset;
        let all = estimate(from..up_to, size_max_bytes, held, segment.content.size_bytes as usize);
        Some(Extent {
            size_bytes: all.size_bytes.max(first.size_bytes),
            size_max_bytes: all.size_max_bytes.max(first.size_max_bytes),
            ..first
        })
    }
}

/// Like [`read_within`], and goes on with further windows while both limits leave room for one.
///
/// # Errors
/// Those of the first window. A later failure ends the result, and the next read reports it.
pub async fn read_long(
    log: &LogRef,
    from: KafkaOffset,
    up_to: KafkaOffset,
    size_max_bytes: usize,
    memory_bytes: usize,
) -> Result<ReadResult, StorageError> {
    let mut all = read_within(log, from, up_to, size_max_bytes, memory_bytes).await?;
    let window_bytes = read_memory_bytes(log.borrow().shared.limits.read_ahead_bytes);
    loop {
        let size_bytes = size_max_bytes.saturating_sub(all.size_bytes());
        let memory_bytes = memory_bytes.saturating_sub(all.held_bytes);
        if all.ahead.is_none() || size_bytes < READ_SIZE_MIN_BYTES.min(window_bytes) || memory_bytes < window_bytes {
            return Ok(all);
        }
        let Some(Ok(last)) = all.batches.last().and_then(|chunk| batches(chunk).last()) else { return Ok(all) };
        // The next window may take the remote store a long time.
        if log.borrow().remote_segment_for(last.header.next_offset()).is_some() {
            return Ok(all);
        }
        let more = read_within(log, last.header.next_offset(), up_to, size_bytes, memory_bytes).await;
        let fits = |it: &ReadResult| (1..=size_bytes).contains(&it.size_bytes()) && it.held_bytes <= memory_bytes;
        let Some(more) = more.ok().filter(fits) else { return Ok(all) };
        all.batches.extend(more.batches);
        (all.held_bytes, all.ahead) = (all.held_bytes + more.held_bytes, more.ahead);
    }
}
