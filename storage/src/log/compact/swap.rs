//! A rewritten segment replaces its sources: first in memory, then in a checkpoint, and last by renaming its files.
//!
//! | the checkpoint says | `.<generation>.cleaned` exists | the segment's file is |
//! |---|---|---|
//! | never rewritten | irrelevant | `.log`; the `.cleaned` file is a leftover |
//! | generation g | g does | `.g.cleaned`; `.log` is the old segment |
//! | generation g | g does not | `.log`; the rename is done |
//!
//! A file that a checkpoint refers to is kept until a later checkpoint refers to its successor.

use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::time::Instant;

use thalweg_protocol::KafkaOffset;

use crate::error::StorageError;
use crate::log::remote::read::NO_SEGMENT;
use crate::log::segment::{Files, cleaned_path};
use crate::log::{FileKind, LogPoint, LogRef, PartitionLog, Segment, file_path};
use crate::types::Term;

/// The compaction state of a log that is not persisted.
#[derive(Default)]
pub(crate) struct CompactionState {
    /// The offset in the first dirty segment at which the last pass filled its key map.
    pub(super) mapped_up_to: KafkaOffset,
    /// The end of the keys that passes have used since the log was opened, and the most that it can have been before.
    pub(in crate::log) reach: KafkaOffset,
    pub(in crate::log) earlier_reach: KafkaOffset,
    /// Like `earlier_reach`, for a log whose passes may include the newest segment.
    pub(in crate::log) earlier_sealed_end: KafkaOffset,
    /// Segments that were merged into others or are uploaded, and whose files a checkpoint may still refer to.
    merged: Vec<KafkaOffset>,
    /// Counts the replacements.
    swaps: u64,
    pub(super) passes: u64,
    /// Set when a segment transfer has lost a file. No pass begins before this time, and the next one clears it.
    pub(super) interrupted_until: Option<Instant>,
}

/// The replacements that a checkpoint makes final.
#[derive(Default)]
pub(crate) struct Swaps {
    /// Base offset and generation of segments whose files are to be renamed.
    segments: Vec<(KafkaOffset, u32)>,
    /// Base offsets of files that nothing refers to.
    pub(crate) merged: Vec<KafkaOffset>,
}

impl Swaps {
    /// The base offsets of the segments whose files the renames replace.
    pub(crate) fn replaced(&self) -> impl Iterator<Item = KafkaOffset> {
        self.segments.iter().map(|(base, _)| *base)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.merged.is_empty()
    }
}

impl PartitionLog {
    /// The replacements that a checkpoint of the current state makes final.
    pub(crate) fn swaps(&self) -> Swaps {
        let waiting = |segment: &Segment| Some((segment.base_offset, segment.rewritten.waiting()?));
        let segments = self.segments.iter().filter_map(waiting).collect();
        Swaps { segments, merged: self.compaction.merged.clone() }
    }

    /// Changes whenever segments are replaced, while this log is open.
    pub fn rewrites(&self) -> u64 {
        self.compaction.swaps
    }

    pub(in crate::log) fn delete_after_checkpoint(&mut self, bases: impl Iterator<Item = KafkaOffset>) {
        self.compaction.merged.extend(bases);
    }

    /// Whether rewritten files await their rename. Segments must not be rewritten again until then.
    pub(crate) fn awaits_swaps(&self) -> bool {
        self.segments.iter().any(|segment| segment.rewritten.waiting().is_some())
    }

    /// Replaces `sources` with their compacted form. Returns false if they changed, the log was found damaged, or the
    /// pass was interrupted.
    pub(super) fn replace_segments(&mut self, sources: &[Segment], fresh: Segment) -> bool {
        if self.compaction.interrupted_until.is_some() {
            return false;
        }

        let first = self.segments.iter().position(|segment| segment.base_offset == fresh.base_offset);
        let Some(first) = first.filter(|_| !self.disk_state.removed) else { return false };
        let has_changed = sources.iter().any(|source| source.identity.is_retired());
        if has_changed || first + sources.len() > self.segments.len() || self.shared.damages.has(self.group) {
            return false;
        }
        self.swap(first..first + sources.len(), vec![fresh]);
        true
    }

    /// Replaces the sealed segments at these positions with rewritten ones that cover the same offsets.
    pub(in crate::log) fn swap(&mut self, old: Range<usize>, fresh: Vec<Segment>) {
        let next = self.segments.get(old.end).map(|next| (next.base_index.previous(), next.base_offset));
        let (last, next_offset) = next.unwrap_or((self.flushed.index, self.flushed.next_offset));
        let first = old.start;
        self.compaction.swaps += 1;
        let gone: Vec<Segment> = self.segments.drain(old).collect();
        for segment in &gone {
            segment.identity.retire(Files::Replaced);
            self.forget_findings(segment.base_offset);
            if fresh.iter().all(|fresh| fresh.base_offset != segment.base_offset) {
                self.compaction.merged.push(segment.base_offset);
            }
        }
        for (at, segment) in (first..).zip(fresh) {
            self.segments.insert(at, Segment { active: None, ..segment });
        }
        let is_gone = |base| gone.iter().any(|segment| segment.base_offset == base);
        self.shared.windows.forget(self.group, |base| base == NO_SEGMENT || is_gone(base));
        self.shared.indexes.forget(self.group, is_gone);
        self.disk_state.incomplete = true;
        self.forget_entries_before(last, next_offset);
    }

    /// Marks the segments from position `first` on as dirty if they end after `cleaned_up_to`, and ends a running pass.
    pub(in crate::log) fn mark_dirty(&mut self, first: usize, cleaned_up_to: KafkaOffset) {
        for (at, segment) in self.segments.iter_mut().enumerate() {
            segment.rewritten.cleaned &= at < first || segment.content.next_offset <= cleaned_up_to;
            std::mem::take(&mut segment.identity).retire(Files::Replaced);
        }
        self.compaction.mapped_up_to = KafkaOffset::ZERO;
    }

    /// Moves Raft's first index past `last`, because rewritten batches are not Raft's entries. A replica that lacks
    /// them needs a segment transfer. They are evicted too, so that memory serves the same records as the segments.
    pub(in crate::log) fn forget_entries_before(&mut self, last: crate::types::RaftIndex, next_offset: KafkaOffset) {
        if last > self.compacted.index {
            let term = self.term_at(last).unwrap_or(Term::ZERO);
            self.compacted = LogPoint { index: last, term, next_offset };
            self.forget_raft_only_before(last.next());
        }
        self.evict_up_to(last);
        self.assert_order();
    }
}

/// Gives compacted segments their names. A checkpoint that refers to them is durable.
pub(crate) async fn settle_swaps(log: &LogRef, swaps: &Swaps) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    log.borrow().check_drive()?;
    let (shared, dir) = {
        let log = log.borrow();
        (Rc::clone(&log.shared), log.descriptor.dir.clone())
    };
    for &(base, generation) in &swaps.segments {
        if !log.borrow().awaits(base, generation) {
            continue;
        }
        for kind in FileKind::ALL {
            let (from, to) = (cleaned_path(&dir, base, kind, generation), file_path(&dir, base, kind));
            // A cached handle for this name refers to the old file.
            shared.files.close(&to);
            match shared.disk.rename(&from, &to).await {
                // Renamed before the last start.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                renamed => renamed.map_err(StorageError::io("rename", &from))?,
            }
        }
    }
    if !swaps.segments.is_empty() && !log.borrow().disk_state.removed {
        shared.disk.sync_dir(&dir).await.map_err(StorageError::sync_dir(&dir))?;
    }
    let mut log = log.borrow_mut();
    for &(base, generation) in &swaps.segments {
        log.in_place(base, generation);
    }
    log.compaction.merged.retain(|base| !swaps.merged.contains(base));
    Ok(())
}

impl PartitionLog {
    /// Called after a move, which leaves the files of merged segments in the old directory.
    pub(in crate::log) fn forget_merged(&mut self) {
        self.compaction.merged.clear();
    }

    fn awaits(&self, base: KafkaOffset, generation: u32) -> bool {
        let as_then = |segment: &Segment| segment.rewritten.waiting() == Some(generation);
        !self.disk_state.removed && self.segment_at(base).is_some_and(as_then)
    }

    fn in_place(&mut self, base: KafkaOffset, generation: u32) {
        if !self.awaits(base, generation) {
            return;
        }
        let Ok(at) = self.segments.binary_search_by_key(&base, |segment| segment.base_offset) else { return };
        let Some(segment) = self.segments.get_mut(at) else { return };
        segment.rewritten.in_place = true;
        // Readers of the `.cleaned` names must open the files again.
        std::mem::take(&mut segment.identity).retire(Files::Replaced);
        for kind in FileKind::ALL {
            self.shared.files.close(&file_path(&self.descriptor.dir, base, kind));
            self.shared.files.close(&cleaned_path(&self.descriptor.dir, base, kind, generation));
        }
    }
}
