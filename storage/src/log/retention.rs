//! Deletes whole segments below the log start offset, and finds those that have expired by age or size.
//!
//! The leader replicates the log start that its expired segments imply. A replica moves its own start without that
//! entry in two cases: on a full drive, where it cannot accept entries, and in a cluster whose level lacks the entry.
//! In every case, nothing expires by age while the node's clock disagrees with most nodes'.
//!
//! The store makes the log start durable in the write-ahead log before it deletes any file. A crash between the two
//! steps leaves only unreferenced files.

use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::Limit;

use super::flush::{roll, write_committed};
use super::segment::Files;
use super::{LogPoint, LogRef, PartitionLog, Segment};
use crate::error::StorageError;
use crate::io::PlantedBug;
use crate::time::Moment;
use crate::types::{EntryKind, Term};

/// The limit on log start entries before the flushed index, which stay in memory and in every checkpoint. Each segment
/// adds one to it, so that retention alone does not reach it.
const LOG_START_ENTRIES_MAX: usize = 1024;
/// The like limit on the entries about remote segments, and what each local segment adds to it.
const REMOTE_ENTRIES_MAX_BYTES: usize = 256 << 10;
const REMOTE_ENTRIES_PER_SEGMENT_BYTES: usize = 32 << 10;

/// A local segment, a remote one or a page of them, as retention sees it.
struct Span {
    end: KafkaOffset,
    size_bytes: u64,
    /// The date of its youngest record.
    newest: TimestampMs,
}

/// Applies the topic's retention. Returns the log start if segments were dropped, for the caller to record.
///
/// # Errors
/// When flushing committed entries fails for a reason other than a full disk. The active segment's age depends on them.
pub async fn enforce_retention(log: &LogRef, now: Moment) -> Result<Option<KafkaOffset>, StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    // Unflushed committed batches belong to the active segment and may keep it from expiring. On a full disk the active
    // segment stays, and older ones are still deleted to free space.
    match write_committed(log).await {
        Err(error) if !error.is_disk_full() => return Err(error),
        _ => {}
    }
    if log.borrow().must_seal_for_held_entries() {
        roll(log).await?;
    }
    let mut log = log.borrow_mut();
    log.limit_held_entries();
    log.expired_end = log.find_expired_end(now);
    if log.may_move_start() {
        log.shared.tidied.borrow_mut().insert(log.group);
    }
    let expired = log.count_deletable(|segment| segment.content.next_offset <= log.expired_end);
    let below_start = log.count_deletable(|segment| log.is_below_start(segment));
    // The log start moves through a Raft entry. A full drive may have no room for one, and so decides alone.
    let count = if log.shared.is_disk_full() { expired.max(below_start) } else { below_start };
    if count == 0 {
        return Ok(None);
    }
    let before = log.log_start;
    let deleted_bytes: u64 = log.segments.iter().take(count).map(|segment| segment.content.size_bytes).sum();
    log.shared.upkeep.borrow_mut().deleted_bytes += deleted_bytes;
    log.drop_segments(count);
    let new_start = log.segments.front().map_or(log.flushed.next_offset, |segment| segment.base_offset);
    log.log_start = before.max(new_start);
    log.shared.start_moved(log.group);
    log.assert_order();
    Ok(Some(log.log_start))
}

impl PartitionLog {
    /// Whether a leader may have a log start to propose. The answer does not depend on the time.
    pub fn may_move_start(&self) -> bool {
        self.log_start.max(self.expired_end) > self.replicated_start || self.lists_deleted_records()
    }

    /// The log start that a leader must propose: for segments that are expired at present, or because the start has moved
    /// on this replica only.
    pub fn unreplicated_log_start(&self) -> Option<KafkaOffset> {
        let mut expired_end = self.expired_end;
        if expired_end > self.replicated_start && !self.shared.disk.has_planted(PlantedBug::RememberedCutoffs) {
            // The clock may have been corrected after the last check.
            expired_end = expired_end.min(self.find_expired_end(self.shared.read_clocks()));
        }

        let start = self.log_start.max(expired_end);
        (start > self.replicated_start).then_some(start)
    }

    /// The end of the oldest segments that have expired, remote and local (`UnifiedLog.deleteOldSegments`).
    fn find_expired_end(&self, now: Moment) -> KafkaOffset {
        if !self.config.delete_enabled {
            return KafkaOffset::ZERO;
        }
        let all = self.spans(now);
        let deletable = all.len() - (self.segments.len() - self.count_deletable(|_| true));
        let is_old = |span: &&Span| now.has_expired(span.newest, self.config.retention_ms);
        let old = all.iter().take(deletable).take_while(is_old).count();

        let kept_bytes: u64 = all.iter().skip(old).map(|span| span.size_bytes).sum();
        let limit_bytes = u64::try_from(self.config.retention_bytes);
        let mut excess = limit_bytes.map_or(0, |limit| kept_bytes.saturating_sub(limit));
        let beyond = all.iter().take(deletable).skip(old).take_while(|span| {
            // Compaction can leave empty segments. They are deleted only while the log exceeds its limit.
            let fits = excess > 0 && span.size_bytes <= excess;
            excess = excess.saturating_sub(span.size_bytes);
            fits
        });
        let held_from = self.held_from(now);
        let mut expired = all.iter().take(old + beyond.count());
        expired.rfind(|span| span.end <= held_from).map_or(KafkaOffset::ZERO, |span| span.end)
    }

    /// The offset from which the records wait for a reader.
    pub(super) fn held_from(&self, now: Moment) -> KafkaOffset {
        let hold = self.config.hold.filter(|hold| now.agreed_date().is_none_or(|date| date.0 < hold.until_ms));
        KafkaOffset(hold.filter(|_| !self.shared.is_disk_full()).map_or(i64::MAX, |hold| hold.offset))
    }

    /// All segments, oldest first.
    fn spans(&self, now: Moment) -> Vec<Span> {
        // Backups of 0.3.0 can date a segment before its last write, so the next segment's date counts too.
        let first_local = self.segments.front().map_or_else(|| self.last_flush_date(now), |first| first.created);
        let next_dates = self.remote_only().skip(1).map(|next| next.created()).chain([first_local]);
        let remote = self.remote_only().zip(next_dates).map(|(extent, next_date)| {
            let mut newest = extent.max_timestamp();
            if extent.has_undated() {
                let created = extent.created_max();
                let last_write = if extent.size_bytes() == 0 { created } else { created.max(next_date) };
                newest = newest.max(last_write);
            }
            Span { end: extent.next_offset(), size_bytes: self.retained_bytes(&extent), newest }
        });

        let local = self.segments.iter().map(|segment| Span {
            end: segment.content.next_offset,
            size_bytes: segment.content.size_bytes,
            newest: self.newest_date(segment, now),
        });
        remote.chain(local).collect()
    }

    /// The date of a segment's youngest record. Kafka dates records without timestamps by their file's last change,
    /// which precedes the next segment.
    pub(super) fn newest_date(&self, segment: &Segment, now: Moment) -> TimestampMs {
        if segment.content.max_timestamp.0 >= 0 || segment.content.size_bytes == 0 {
            return segment.largest_timestamp();
        }

        // A repair can split a segment into parts, which all keep its date.
        let is_part = |later: &Segment| later.rewritten.generation > 0 && later.created == segment.created;
        let after = self.segments.partition_point(|other| other.base_offset <= segment.base_offset);
        let next = self.segments.range(after..).find(|later| !is_part(later));

        let last_change = next.map_or_else(|| self.last_flush_date(now), |next| next.created);
        segment.created.max(last_change)
    }

    fn last_flush_date(&self, now: Moment) -> TimestampMs {
        let idle = now.instant.saturating_duration_since(self.flushed_at);
        TimestampMs(now.date.0 - idle.as_millis() as i64)
    }

    /// Whether a retention check would free segments or held entries.
    pub(super) fn has_garbage(&self) -> bool {
        let is_deleted = |first: &Segment| self.is_below_start(first);
        self.segments.front().is_some_and(is_deleted) || self.has_too_many_held_entries()
    }

    fn has_too_many_held_entries(&self) -> bool {
        (self.has_too_many_log_start_entries() || self.has_too_many_remote_entries()) && !self.is_being_transferred()
    }

    /// Only a list with pages is sure to fit the snapshot that takes the place of its entries.
    fn has_too_many_remote_entries(&self) -> bool {
        if !self.remote.segments().has_pages() {
            return false;
        }
        let changes = self.offset_map.entries().filter(|held| held.entry.kind == EntryKind::Remote);
        let size_bytes: usize = changes.map(|held| held.entry.data.len()).sum();
        size_bytes > REMOTE_ENTRIES_MAX_BYTES + self.segments.len() * REMOTE_ENTRIES_PER_SEGMENT_BYTES
    }

    fn has_too_many_log_start_entries(&self) -> bool {
        let starts = self.offset_map.entries().filter(|held| held.entry.log_start().is_some());
        let count = starts.count().saturating_sub(self.segments.len());
        count > Limit::LogStartEntries.for_demand(count, LOG_START_ENTRIES_MAX)
    }

    fn must_seal_for_held_entries(&self) -> bool {
        let is_active = self.segments.back().is_some_and(|last| last.active.is_some());
        is_active && self.has_too_many_held_entries() && self.may_seal() && !self.shared.is_disk_full()
    }

    /// Drops the Raft entries of all sealed segments. A replica that lacks them needs a segment transfer.
    fn limit_held_entries(&mut self) {
        if self.has_too_many_held_entries() {
            let active = self.segments.back().filter(|last| last.active.is_some());
            let end = active.map(|active| (active.base_index.previous(), active.base_offset));
            let (index, next_offset) = end.unwrap_or((self.flushed.index, self.flushed.next_offset));
            self.forget_entries_before(index, next_offset);
        }
    }

    /// Counts the first segments that satisfy `may_go`. The active segment counts only if no entry follows it,
    /// committed or not.
    fn count_deletable(&self, may_go: impl Fn(&Segment) -> bool) -> usize {
        let is_whole_log = self.flushed.index == self.last_index();
        let is_movable = |segment: &Segment| segment.active.is_none() || is_whole_log && segment.content.size_bytes > 0;
        self.segments.iter().take_while(|segment| is_movable(segment) && may_go(segment)).count()
    }

    fn is_below_start(&self, segment: &Segment) -> bool {
        segment.content.next_offset <= self.log_start
    }

    /// Drops the segments entirely below the log start, during recovery. This includes the checkpoint's active segment,
    /// which may have been sealed and deleted after the checkpoint. An active segment that replay has written stays, so
    /// that every replay puts later batches into the same files.
    pub(super) fn drop_segments_below_start(&mut self) {
        let is_of_checkpoint = self.direct.foreseen.is_none();
        let is_gone = |segment: &&Segment| {
            let has_records = segment.content.next_offset > segment.base_offset;
            self.is_below_start(segment) && (segment.active.is_none() || has_records && is_of_checkpoint)
        };
        let count = self.segments.iter().take_while(is_gone).count();
        self.drop_segments(count);
    }

    fn drop_segments(&mut self, count: usize) {
        let doomed = self.take_first_segments(count);
        self.disk_state.doomed.extend(doomed);
    }

    /// Returns their base offsets, and the generations of their files that await a rename.
    pub(super) fn take_first_segments(&mut self, count: usize) -> Vec<(KafkaOffset, Option<u32>)> {
        let doomed = |segment: Segment| {
            // Compaction and readers may still be using the segment.
            segment.identity.retire(Files::Replaced);
            (segment.base_offset, segment.rewritten.waiting())
        };
        let doomed: Vec<_> = self.segments.drain(..count).map(doomed).collect();
        let gone: Vec<KafkaOffset> = doomed.iter().map(|(base, _)| *base).collect();
        if gone.is_empty() {
            return doomed;
        }
        self.shared.windows.forget(self.group, |base| gone.contains(&base));
        self.shared.indexes.forget(self.group, |base| gone.contains(&base));
        self.disk_state.unsynced.segments.retain(|base| !gone.contains(base));
        self.disk_state.incomplete = true;
        self.compact_to_first_segment();
        doomed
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
        self.terms.forget_stamps_before(next_offset);
    }
}
