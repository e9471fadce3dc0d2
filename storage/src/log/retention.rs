//! Deletes whole segments by age, by size, and below the log start offset. Only committed entries are deleted.
//!
//! The store makes the new log start durable in the write-ahead log before it deletes any file. A crash between the two
//! steps leaves only unreferenced files.

use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::flush::write_committed;
use super::segment::Files;
use super::{LogPoint, LogRef, PartitionLog, Segment};
use crate::error::StorageError;
use crate::types::Term;

/// Applies the topic's retention. Returns the new log start, if it moved, for the caller to record.
///
/// # Errors
/// When flushing committed entries fails for a reason other than a full disk. The active segment's age depends on them.
pub async fn enforce_retention(log: &LogRef, now: TimestampMs) -> Result<Option<KafkaOffset>, StorageError> {
    let gate = log.borrow().writing.clone();
    let _passage = gate.pass().await;
    // Unflushed committed batches belong to the active segment and may keep it from expiring. On a full disk the active
    // segment stays, and older ones are still deleted to free space.
    match write_committed(log).await {
        Err(error) if !error.is_disk_full() => return Err(error),
        _ => {}
    }
    let mut log = log.borrow_mut();
    let count = log.deletable_segments(now);
    if count == 0 {
        return Ok(None);
    }
    let before = log.log_start;
    let deleted_bytes: u64 = log.segments.iter().take(count).map(|segment| segment.content.size_bytes).sum();
    log.shared.upkeep.borrow_mut().deleted_bytes += deleted_bytes;
    log.drop_segments(count);
    let new_start = log.segments.front().map_or(log.flushed.next_offset, |segment| segment.base_offset);
    log.log_start = before.max(new_start);
    log.assert_order();
    Ok((log.log_start > before).then_some(log.log_start))
}

impl PartitionLog {
    /// The number of oldest segments that can be deleted (`UnifiedLog.deleteOldSegments`).
    fn deletable_segments(&self, now: TimestampMs) -> usize {
        let by_policy = if self.config.delete_enabled {
            let old = self.count_deletable(0, |segment| self.is_expired(segment, now));
            let mut excess = self.excess_bytes(old);
            self.count_deletable(old, |segment| {
                // Compaction can leave empty segments. They are deleted only while the log exceeds its limit.
                let fits = excess > 0 && segment.content.size_bytes <= excess;
                excess = excess.saturating_sub(segment.content.size_bytes);
                fits
            })
        } else {
            0
        };
        let below_start = self.segments.iter().take_while(|segment| self.is_below_start(segment)).count();
        by_policy.max(below_start)
    }

    /// Counts the first `already` segments plus the following run that satisfies `may_go`. The active segment counts
    /// only if no entry follows it, committed or not.
    fn count_deletable(&self, already: usize, mut may_go: impl FnMut(&Segment) -> bool) -> usize {
        let is_whole_log = self.flushed.index == self.last_index();
        let more = self.segments.iter().skip(already).take_while(|segment| {
            let is_movable = segment.active.is_none() || (is_whole_log && segment.content.size_bytes > 0);
            is_movable && may_go(segment)
        });
        already + more.count()
    }

    fn is_expired(&self, segment: &Segment, now: TimestampMs) -> bool {
        let retention_ms = self.config.retention_ms;
        retention_ms >= 0 && now.0.saturating_sub(segment.largest_timestamp().0) > retention_ms
    }

    /// The bytes above `retention.bytes` after the first `deleted` segments are removed.
    fn excess_bytes(&self, deleted: usize) -> u64 {
        let Ok(limit) = u64::try_from(self.config.retention_bytes) else { return 0 };
        let kept: u64 = self.segments.iter().skip(deleted).map(|segment| segment.content.size_bytes).sum();
        kept.saturating_sub(limit)
    }

    fn is_below_start(&self, segment: &Segment) -> bool {
        segment.active.is_none() && segment.content.next_offset <= self.log_start
    }

    /// Drops the segments entirely below the log start, during recovery. This includes the checkpoint's active segment,
    /// which may have been sealed and deleted after the checkpoint.
    pub(super) fn drop_segments_below_start(&mut self) {
        let is_gone = |segment: &&Segment| {
            let next_offset = segment.content.next_offset;
            self.is_below_start(segment) || next_offset > segment.base_offset && next_offset <= self.log_start
        };
        let count = self.segments.iter().take_while(is_gone).count();
        self.drop_segments(count);
    }

    fn drop_segments(&mut self, count: usize) {
        let doomed = |segment: Segment| {
            // Compaction and readers may still be using the segment.
            segment.identity.retire(Files::Replaced);
            (segment.base_offset, segment.rewritten.waiting())
        };
        let doomed: Vec<_> = self.segments.drain(..count).map(doomed).collect();
        let gone: Vec<KafkaOffset> = doomed.iter().map(|(base, _)| *base).collect();
        if gone.is_empty() {
            return;
        }
        self.shared.windows.forget(self.group, |base| gone.contains(&base));
        self.shared.indexes.forget(self.group, |base| gone.contains(&base));
        self.disk_state.unsynced.segments.retain(|base| !gone.contains(base));
        self.disk_state.doomed.extend(doomed);
        self.disk_state.incomplete = true;
        self.compact_to_first_segment();
    }

    /// Advances Raft's first index to the first remaining segment.
    fn compact_to_first_segment(&mut self) {
        let first = self.segments.front().map(|segment| (segment.base_index, segment.base_offset));
        let (first_index, next_offset) = first.unwrap_or((self.flushed.index.next(), self.flushed.next_offset));
        let index = first_index.previous();
        if index > self.compacted.index {
            let term = self.term_at(index).unwrap_or(Term::ZERO);
            self.compacted = LogPoint { index, term, next_offset };
            self.forget_raft_only_before(first_index);
        }
        // Needed even if compaction has already advanced Raft's first index further.
        self.terms.compact(index);
    }
}
