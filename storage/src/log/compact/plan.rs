//! Selects the part of a log that may be compacted, and decides whether a pass is due
//! (`LogCleanerManager.grabFilthiestCompactedLog`).

use std::ops::Range;
use std::time::Duration;

use thalweg_protocol::KafkaOffset;

use crate::log::{PartitionLog, Segment};
use crate::time::Moment;

/// Outlasts the pause between a failed segment transfer and the next one.
const INTERRUPTION: Duration = Duration::from_secs(20);

/// The part of a log that may be compacted.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Cleanable {
    /// The number of oldest segments that may be rewritten.
    pub(super) segments: usize,
    /// Each key has at most one record before this offset.
    pub(super) first_dirty: KafkaOffset,
    pub(crate) dirty_ratio: f64,
    /// `max.compaction.lag.ms` has passed since the oldest dirty record.
    overdue: bool,
}

impl PartitionLog {
    /// Returns `None` if nothing can be compacted. That includes a log that is being transferred, because the receiver
    /// needs the Raft entries after the segment transfer.
    pub(crate) fn cleanable(&self, now: Moment) -> Option<Cleanable> {
        let is_held = self.transient.is_held_until.is_some_and(|until| now.instant < until);
        let is_interrupted = self.compaction.interrupted_until.is_some_and(|until| now.instant < until);
        if is_held || is_interrupted || self.is_being_transferred() {
            return None;
        }
        self.cleanable_when_released(now)
    }

    /// Ends the running pass at its next replacement, and delays the next pass.
    pub(in crate::log) fn interrupt_compaction(&mut self) {
        self.compaction.interrupted_until = Some(self.shared.instant() + INTERRUPTION);
    }

    /// As if no upload or segment transfer kept the cleaner away.
    fn cleanable_when_released(&self, now: Moment) -> Option<Cleanable> {
        if !self.config.compact_enabled || self.disk_state.removed || self.is_rewinding() || self.must_download() {
            return None;
        }
        let cleaned = self.segments.iter().take_while(|segment| segment.rewritten.cleaned).count();
        let newest = self.segments.back()?;
        let includes_newest = newest.active.is_none() && self.is_newest_overdue(now);
        let candidates = self.segments.len() - usize::from(!includes_newest);
        let dirty = self.segments.iter().take(candidates).skip(cleaned);
        let segments = cleaned + dirty.take_while(|segment| !self.is_spared(segment, now)).count();
        let dirty = || self.segments.iter().take(segments).skip(cleaned);
        let base = dirty().next()?.base_offset;
        let (clean_bytes, dirty_bytes) = (bytes_of(self.segments.iter().take(cleaned)), bytes_of(dirty()));
        if dirty_bytes == 0 {
            return None;
        }
        Some(Cleanable {
            segments,
            first_dirty: base.max(self.compaction.mapped_up_to),
            dirty_ratio: dirty_bytes as f64 / (clean_bytes + dirty_bytes) as f64,
            overdue: self.is_overdue(dirty(), now),
        })
    }

    /// Whether only its seal keeps the active segment from a compaction that is overdue.
    pub(crate) fn must_seal_for_compaction(&self, now: Moment) -> bool {
        let is_intact = self.is_usable_in_place() && !self.shared.damages.has(self.group);
        let may_seal = self.active_segment().is_some() && self.may_seal() && !self.is_rewinding();
        self.is_newest_overdue(now) && is_intact && may_seal
    }

    fn is_newest_overdue(&self, now: Moment) -> bool {
        if !self.config.compact_enabled || !self.config.compacts_newest {
            return false;
        }
        let Some(newest) = self.segments.back() else { return false };
        self.is_overdue(std::iter::once(newest), now) && !self.is_spared(newest, now)
    }

    /// Whether `min.compaction.lag.ms`, a mirror's possible rewind or a reader keeps compaction away from the segment.
    fn is_spared(&self, segment: &Segment, now: Moment) -> bool {
        let end = segment.content.next_offset;
        self.is_too_young(segment, now) || end.0 > self.config.compact_before || end > self.held_from(now)
    }

    /// The log holds only the newest record of each key, and no aborted records, up to this offset.
    pub(in crate::log) fn cleaned_up_to(&self) -> KafkaOffset {
        let cleaned = self.segments.iter().take_while(|segment| segment.rewritten.cleaned).last();
        cleaned.map_or(KafkaOffset::ZERO, |segment| segment.content.next_offset)
    }

    /// The end of the last rewritten segment.
    pub fn rewritten_up_to(&self) -> Option<KafkaOffset> {
        let last = self.segments.iter().rev().find(|segment| segment.rewritten.generation > 0)?;
        Some(last.content.next_offset)
    }

    /// Since the log was opened, only records before this offset have replaced earlier ones.
    pub fn compaction_reach(&self) -> KafkaOffset {
        self.compaction.reach
    }

    /// Only records before this offset have ever replaced earlier ones. A pass that ends early has used the keys of
    /// segments that it has not rewritten.
    pub fn compacted_up_to(&self) -> KafkaOffset {
        if self.is_plain() {
            return KafkaOffset::ZERO;
        }
        let mut reach = self.compaction.reach.max(self.compaction.earlier_reach);
        if self.config.compacts_newest {
            reach = reach.max(self.compaction.earlier_sealed_end);
        }
        self.rewritten_up_to().map_or(KafkaOffset::ZERO, |end| end.max(reach))
    }

    /// The most that [`Self::compacted_up_to`] can become before the next seal: through a pass in progress, or a
    /// restart. Without a flush, a mirror that may be rewound seals nothing beyond its `compact_before`.
    /// An earlier rewrite counts under any present policy.
    pub fn compactable_up_to(&self) -> KafkaOffset {
        if self.is_plain() {
            return KafkaOffset::ZERO;
        }
        let sealed = self.segments.iter().rev().find(|segment| segment.active.is_none());
        sealed.map_or(KafkaOffset::ZERO, |segment| segment.content.next_offset).max(self.compacted_up_to())
    }

    /// Whether the log is not compacted, and was not under an earlier policy. A segment transfer or a repair also
    /// rewrites segments, so their generation does not tell.
    fn is_plain(&self) -> bool {
        let is_compacted = |it: &Segment| it.rewritten.cleaned || it.rewritten.purged_up_to > KafkaOffset::ZERO;
        let was_compacted = self.compaction.reach > KafkaOffset::ZERO || self.segments.iter().any(is_compacted);
        !self.config.compact_enabled && !was_compacted
    }

    /// An older copy of the log can be continued with this one's batches only from this offset on. Tombstones or
    /// markers before it are gone.
    pub fn purged_up_to(&self) -> KafkaOffset {
        self.purged_in(KafkaOffset::ZERO..KafkaOffset(i64::MAX))
    }

    /// The highest [`crate::log::segment::Rewritten::purged_up_to`] of the segments that start in `offsets`.
    pub(in crate::log) fn purged_in(&self, offsets: Range<KafkaOffset>) -> KafkaOffset {
        let within = self.segments.iter().filter(|segment| offsets.contains(&segment.base_offset));
        within.map(|segment| segment.rewritten.purged_up_to).max().unwrap_or(KafkaOffset::ZERO)
    }

    /// Whether an earlier leader may have compacted further: a pass is due, or its batches may yet seal a segment.
    pub fn is_compaction_due(&self) -> bool {
        let may_seal = self.flushable_bytes > 0 && self.flushed.term < self.last_term();
        let now = self.shared.read_clocks();
        let is_due = self.cleanable_when_released(now).is_some_and(|cleanable| self.is_worth_compacting(&cleanable));
        may_seal || is_due || self.must_seal_for_compaction(now)
    }

    /// The number of passes that have compacted all that open transactions allow, while this log is open.
    pub fn compaction_passes(&self) -> u64 {
        self.compaction.passes
    }

    /// Whether the log is dirty enough, or has waited long enough, for a pass.
    pub(crate) fn is_worth_compacting(&self, cleanable: &Cleanable) -> bool {
        cleanable.overdue || cleanable.dirty_ratio > self.config.min_cleanable_dirty_ratio
    }

    fn is_too_young(&self, segment: &Segment, now: Moment) -> bool {
        let lag_ms = self.config.min_compaction_lag_ms;
        lag_ms > 0
            && now.agreed_date().is_none_or(|date| self.newest_date(segment, now).0 > date.0.saturating_sub(lag_ms))
    }

    fn is_overdue<'a>(&self, mut dirty: impl Iterator<Item = &'a Segment>, now: Moment) -> bool {
        let until = now.date.0.saturating_sub(self.config.max_compaction_lag_ms);
        dirty.any(|Segment { content, created, .. }| {
            // The first batch may have no timestamp, or one in the future. Only cleaned segments are merged, so a
            // rewrite keeps a dirty segment's date.
            let is_old = content.size_bytes > 0 && created.0 < until;
            is_old || (1..until).contains(&content.first_timestamp.0)
        })
    }
}

fn bytes_of<'a>(segments: impl Iterator<Item = &'a Segment>) -> u64 {
    segments.map(|segment| segment.content.size_bytes).sum()
}
