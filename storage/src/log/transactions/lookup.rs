//! Finds the aborted transactions in an offset range through each segment's `.txnindex` (Kafka's `TransactionIndex`). A
//! missing or damaged index is rebuilt.

use thalweg_protocol::KafkaOffset;

use super::AbortedTransaction;
use super::aborted::TransactionIndex;
use crate::error::StorageError;
use crate::log::index::lookup::load_index;
use crate::log::segment::FileKind;
use crate::log::{LogRef, PartitionLog, remote};

/// A `read_committed` read that has begun. Its records can leave the log while it waits, and their aborts with them.
#[derive(Clone, Copy, Debug)]
pub struct ReadStart {
    from: KafkaOffset,
    rewinds: u32,
}

impl ReadStart {
    /// Must be called in the step that takes the read's last stable offset.
    pub const fn new(log: &PartitionLog, from: KafkaOffset) -> Self {
        Self { from, rewinds: log.rewinds }
    }

    /// The [`aborted_transactions`] among the records that were read.
    /// `None` if some of those records may have left the log. The caller must not serve them.
    ///
    /// # Errors
    /// As [`aborted_transactions`].
    pub async fn aborted(
        self,
        log: &LogRef,
        up_to: KafkaOffset,
    ) -> Result<Option<Vec<AbortedTransaction>>, StorageError> {
        let aborted = aborted_transactions(log, self.from, up_to).await?;
        Ok(self.is_still_in(&log.borrow()).then_some(aborted))
    }

    fn is_still_in(self, log: &PartitionLog) -> bool {
        // A rewind replaces an index before it counts.
        let is_rewound = log.must_rewind() || log.rewinds != self.rewinds;
        let is_deleted = self.from < log.log_start;
        !is_rewound && !is_deleted
    }
}

/// The aborted transactions that overlap `from..up_to`, in marker order. `up_to` must not exceed the last stable
/// offset. Those of records that leave the log meanwhile can be missing, so a consumer's read uses [`ReadStart`].
///
/// # Errors
/// When the disk fails or a segment is damaged.
pub async fn aborted_transactions(
    log: &LogRef,
    from: KafkaOffset,
    up_to: KafkaOffset,
) -> Result<Vec<AbortedTransaction>, StorageError> {
    loop {
        let local_start = log.borrow().local_start_offset();
        let is_remote = log.borrow().remote_segment_for(from).is_some();
        let remote = if is_remote { remote::read::aborted(log, from, up_to).await } else { Ok((Vec::new(), false)) };
        let mut found = match remote {
            Err(StorageError::SegmentReplaced { .. }) => continue,
            Ok((found, true)) => return Ok(found),
            other => other?.0,
        };
        let last = found.last().map(|it| it.last_offset);
        found.extend(aborted_locally(log, from, up_to).await?.into_iter().filter(|it| Some(it.last_offset) > last));
        // Local retention may have deleted a segment with markers meanwhile.
        let log = log.borrow();
        if log.local_start_offset() == local_start || log.remote_segment_for(from).is_none() {
            return Ok(found);
        }
    }
}

/// Like [`aborted_transactions`], for the markers on this replica's drive.
pub(in crate::log) async fn aborted_locally(
    log: &LogRef,
    from: KafkaOffset,
    up_to: KafkaOffset,
) -> Result<Vec<AbortedTransaction>, StorageError> {
    // Copy the unflushed aborts first: a flush during the index reads then duplicates them instead of hiding them. A
    // transaction aborted during the reads starts at or after the last stable offset, outside the range.
    let mut unflushed = Search::new(from, up_to);
    unflushed.take(log.borrow().transactions.unflushed_from(from));

    let mut search = Search::new(from, up_to);
    let mut next = from;
    loop {
        let Some((base, behind)) = log.borrow().next_with_aborted(next) else { break };
        let index = load_transaction_index(log, base).await.inspect_err(|error| log.borrow().note_damage(error))?;
        if log.borrow().segment_at(base).is_none() {
            // Compaction merged the segment into another, or retention deleted it.
            continue;
        }
        if search.take(index.entries_from(from)) {
            return Ok(search.found);
        }
        next = behind;
    }
    search.take(unflushed.found);
    Ok(search.found)
}

/// The index of the segment with this base offset.
pub(in crate::log) async fn load_transaction_index(
    log: &LogRef,
    base: KafkaOffset,
) -> Result<TransactionIndex, StorageError> {
    let bytes = load_index(log, base, FileKind::TransactionIndex).await?.unwrap_or_default();
    Ok(TransactionIndex { base, bytes })
}

struct Search {
    from: KafkaOffset,
    up_to: KafkaOffset,
    /// The marker offset of the last transaction examined.
    last: Option<KafkaOffset>,
    found: Vec<AbortedTransaction>,
}

impl Search {
    const fn new(from: KafkaOffset, up_to: KafkaOffset) -> Self {
        Self { from, up_to, last: None, found: Vec::new() }
    }

    /// Collects the matches. Returns true once no later transaction can start before the end of the range.
    fn take(&mut self, aborted: impl IntoIterator<Item = AbortedTransaction>) -> bool {
        for aborted in aborted {
            if self.last.is_some_and(|last| aborted.last_offset <= last) {
                continue;
            }
            self.last = Some(aborted.last_offset);
            if aborted.last_offset >= self.from && aborted.first_offset < self.up_to {
                self.found.push(aborted);
            }
            if aborted.last_stable_offset >= self.up_to {
                return true;
            }
        }
        false
    }
}

impl PartitionLog {
    /// The base and end offsets of the first segment that has aborts and ends after `from`.
    fn next_with_aborted(&self, from: KafkaOffset) -> Option<(KafkaOffset, KafkaOffset)> {
        let at = self.segments.partition_point(|segment| segment.content.next_offset <= from);
        let found = self.segments.iter().skip(at).find(|segment| segment.content.aborted > 0)?;
        Some((found.base_offset, found.content.next_offset))
    }
}
