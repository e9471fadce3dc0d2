//! Removes the end of a log's committed records, for a link's failover and failback (docs/internals/adr/0041).
//!
//! A committed [`Rewind`] entry orders it. The replica is closed meanwhile, and opens again after a checkpoint has the
//! shorter log. The removed bytes stay in the files until then, so after a crash the rewind starts over.
//!
//! **Invariant:** no batch follows a rewind's entry until the rewind is durable.

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Rewind;

use super::flush::{roll, tidy_directory, write_committed};
use super::index::rebuild::replace_indexes;
use super::read::piece::Scan;
use super::segment::{Content, FileKind, Files, IndexEntries, Segment};
use super::transactions::Transactions;
use super::transactions::lookup::aborted_locally;
use super::{LogPoint, LogRef, PartitionLog};
use crate::error::StorageError;
use crate::stride::in_one_step;
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

const SCAN_CHUNK_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(super) enum Rewinding {
    #[default]
    No,
    Ordered(RaftIndex, Box<Rewind>),
    /// Done in memory, for the entry at this index.
    AwaitsCheckpoint(RaftIndex),
}

/// The outcome of a rewind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rewound {
    Done,
    /// This replica cannot tell what its records were before the removed ones, and must be rebuilt.
    Impossible,
}

impl Rewinding {
    pub(super) fn note(&mut self, entry: &LogEntry) {
        if entry.kind == EntryKind::Rewind
            && let Some(rewind) = Rewind::decode(&entry.data)
        {
            *self = Self::Ordered(entry.index, Box::new(rewind));
        }
    }

    /// Entries from `index` on are replaced.
    pub(super) fn truncate(&mut self, index: RaftIndex) {
        if matches!(self, Self::Ordered(own, _) if *own >= index) {
            *self = Self::No;
        }
    }
}

impl PartitionLog {
    /// The entry of a rewind that is not finished.
    pub fn rewind_index(&self) -> Option<RaftIndex> {
        match self.rewinding {
            Rewinding::No => None,
            Rewinding::Ordered(index, _) | Rewinding::AwaitsCheckpoint(index) => Some(index),
        }
    }

    /// Whether the log takes no records, because it has such an entry.
    pub fn is_rewinding(&self) -> bool {
        self.rewind_index().is_some()
    }

    /// Whether that entry is committed.
    pub fn must_rewind(&self) -> bool {
        self.rewind_index().is_some_and(|index| index <= self.commit)
    }

    /// Whether compaction may have removed records in favour of those from `offset` on.
    pub fn is_compacted_beyond(&self, offset: KafkaOffset) -> bool {
        self.compacted_up_to() > offset
    }

    /// `kept` is the rest of the last segment that stays, if that is cut.
    fn cut(&mut self, index: RaftIndex, rewind: &Rewind, kept: Option<Content>) {
        let offset = rewind.offset;
        let keeps_none = offset <= self.log_start;
        let count = self.segments.partition_point(|segment| segment.base_offset < offset && !keeps_none);
        for segment in self.segments.split_off(count) {
            segment.identity.retire(Files::Replaced);
            self.forget_findings(segment.base_offset);
            self.disk_state.unsynced.segments.retain(|base| *base != segment.base_offset);
        }
        if let Some((last, content)) = self.segments.back_mut().zip(kept) {
            last.content = content;
            let base = last.base_offset;
            self.forget_findings(base);
        }
        self.mark_dirty(count.saturating_sub(1), rewind.stable_offset());
        self.shared.windows.forget(self.group, |_| true);
        self.shared.indexes.forget(self.group, |_| true);
        // Later segments may take their names. The directory is tidied before that.
        self.disk_state.doomed.clear();

        self.evict_up_to(self.flushed.index);
        self.tail.rebase(offset);
        self.terms.rewind(offset);
        self.remote.rewind(offset, rewind.stable_offset());
        self.offset_map.rewind(offset);
        let term = self.term_at(self.flushed.index).unwrap_or(Term::ZERO);
        self.flushed = LogPoint { index: self.flushed.index, term, next_offset: offset };
        self.compacted = self.flushed;
        self.forget_raft_only_before(self.flushed.index.next());
        (self.high_watermark, self.exposed, self.expired_end) = (offset, KafkaOffset::ZERO, KafkaOffset::ZERO);
        self.early_commit = Default::default();
        self.compaction.reach = self.compaction.reach.min(rewind.stable_offset());
        self.compaction.earlier_reach = self.compaction.earlier_reach.min(rewind.stable_offset());
        self.compaction.earlier_sealed_end = self.compaction.earlier_sealed_end.min(rewind.stable_offset());
        self.log_start = self.log_start.min(offset);
        self.replicated_start = self.replicated_start.min(offset);

        let mut open = rewind.open.clone();
        open.sort_unstable();
        self.producers.rewind(offset, &open);
        self.flushed_producers = in_one_step(self.producers.newest_before(offset, &open));
        self.flushed_transactions = Transactions::begun(&open);
        self.transactions = self.flushed_transactions.clone();
        self.disk_state.incomplete = true;
        self.rewinding = Rewinding::AwaitsCheckpoint(index);
        self.rewinds += 1;
        self.assert_order();
    }
}

/// Carries out a committed rewind in memory. A checkpoint and [`discard_rewound_bytes`] must follow.
pub(crate) async fn rewind(log: &LogRef) -> Result<Rewound, StorageError> {
    let ordered = match &log.borrow().rewinding {
        Rewinding::Ordered(index, rewind) => Some((*index, Rewind::clone(rewind))),
        Rewinding::No | Rewinding::AwaitsCheckpoint(_) => None,
    };
    let Some((index, rewind)) = ordered else { return Ok(Rewound::Done) };
    let offset = rewind.offset;
    let first = log.borrow().segment_holding(offset).map_or(offset, |segment| segment.base_offset).min(offset);
    // This may take the gate, to rebuild an index.
    let aborted = aborted_locally(log, first, offset).await?;
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    write_committed(log).await?;
    tidy_directory(log).await?;
    if log.borrow().active_segment().is_some() {
        roll(log).await?;
    }
    let view = {
        let log = log.borrow();
        let is_cut = |segment: &&Segment| segment.base_offset < offset && offset > log.log_start;
        log.segment_holding(offset).filter(is_cut).map(|segment| log.view(segment))
    };
    let mut kept = None;
    if let Some(view) = view {
        let (base, has_gaps, interval) =
            (view.base_offset, view.may_have_gaps, log.borrow().config.index_interval_bytes);
        if base < first {
            // The segments have changed since the aborts were read.
            return Err(StorageError::SegmentReplaced { file: view.place.path });
        }
        let (mut content, mut entries) =
            (Segment::new(base, index, log.borrow().shared.now()).content, IndexEntries::default());
        let mut scan = Scan::new(view.clone(), SCAN_CHUNK_BYTES);
        while let Some((header, ..)) = scan.next().await?.filter(|(header, ..)| header.next_offset() <= offset) {
            content.add(base, &header, interval, &mut entries);
            if header.next_offset() == offset {
                break;
            }
        }
        if content.next_offset != offset && !has_gaps {
            return Ok(Rewound::Impossible);
        }
        content.next_offset = offset;
        content.index_time(base, &mut entries);
        let mut within: Vec<_> = aborted.iter().filter(|it| (base..offset).contains(&it.last_offset)).collect();
        within.sort_by_key(|aborted| aborted.last_offset);
        within.into_iter().for_each(|aborted| content.add_aborted(aborted, &mut entries));
        let [offsets, times, aborts] = [entries.offsets, entries.times, entries.aborted].map(Bytes::from);
        let mut files = vec![(FileKind::OffsetIndex, &offsets), (FileKind::TimeIndex, &times)];
        files.extend((!aborts.is_empty()).then_some((FileKind::TransactionIndex, &aborts)));
        replace_indexes(log, base, &files, |_| ()).await?;
        view.check()?;
        kept = Some(content);
    }
    let mut log = log.borrow_mut();
    if rewind.may_be_compacted && offset > log.log_start && log.is_compacted_beyond(rewind.stable_offset()) {
        return Ok(Rewound::Impossible);
    }
    if !log.disk_state.removed {
        log.cut(index, &rewind, kept);
    }
    Ok(Rewound::Done)
}

/// Finishes a rewind that a checkpoint has made durable.
pub(crate) async fn discard_rewound_bytes(log: &LogRef) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    let (shared, dir, last) = {
        let mut log = log.borrow_mut();
        if log.disk_state.removed || !matches!(log.rewinding, Rewinding::AwaitsCheckpoint(_)) {
            return Ok(());
        }
        log.disk_state.tidy = false;
        (std::rc::Rc::clone(&log.shared), log.descriptor.dir.clone(), log.segments.back().map(|last| log.view(last)))
    };
    shared.files.close_dir(&dir);
    tidy_directory(log).await?;
    if let Some(last) = last {
        super::scrub::restore_length(log, &last).await?;
    }
    log.borrow_mut().rewinding = Rewinding::No;
    Ok(())
}
