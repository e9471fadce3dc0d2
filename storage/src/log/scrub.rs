//! Reading a segment only to see whether it is still what was written.

use thalweg_protocol::KafkaOffset;

use super::read::piece::Scan;
use super::{LogRef, PartitionLog};
use crate::error::StorageError;

const SCAN_CHUNK_BYTES: usize = 1 << 20;

impl PartitionLog {
    /// Base offsets and sizes of all segments, in order.
    pub(crate) fn segment_sizes(&self) -> impl Iterator<Item = (KafkaOffset, u64)> + '_ {
        self.segments.iter().map(|segment| (segment.base_offset, segment.content.size_bytes))
    }
}

/// Reads a segment's batches one after the other.
pub(crate) struct Scrub {
    scan: Scan,
}

impl Scrub {
    /// `None` when there is no such segment any more.
    pub(crate) fn of(log: &LogRef, base: KafkaOffset) -> Option<Self> {
        let log = log.borrow();
        let segment = log.segment_at(base).filter(|_| !log.disk_state.removed)?;
        Some(Self { scan: Scan::new(log.view(segment), 0, SCAN_CHUNK_BYTES) })
    }

    /// The next batch's bytes, or `None` behind the last one.
    ///
    /// # Errors
    /// When it is not what was written, or cannot be read.
    pub(crate) async fn next(&mut self) -> Result<Option<usize>, StorageError> {
        let Some((header, position)) = self.scan.next().await? else { return Ok(None) };
        let batch = self.scan.batch(&header, position).await?;
        self.scan.check_crc(&batch, &header, position)?;
        Ok(Some(batch.len()))
    }
}
