//! Rewrites damaged segments from their own intact batches and a peer's, where compaction has made the replicas differ.
//!
//! The output is a sequence of stretches, each from one replica's log. A replica that has purged a tombstone or a
//! marker relies on the records before it being gone. A stretch from another, less compacted replica would bring those
//! back.
//!
//! **Invariant:** a stretch is admitted only if every earlier stretch from another log is compacted up to the offset
//! that the stretch's purges rely on. The segments before and after the output count as stretches of this log.
//!
//! | inadmissible stretch | consequence |
//! |---|---|
//! | this log's | It is requested from a peer instead. |
//! | a peer's | The splice widens: it starts again at the log start, with nothing of this log before the damage. |
//!
//! The output replaces the segments only when it is complete and durable, as compaction's does.

use std::rc::Rc;
use std::time::Instant;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, Marker};

use super::message::{Batch, Origin, RepairAnswer, RepairRequest};
use super::relocate::extend_active_file;
use crate::error::StorageError;
use crate::io::yield_now;
use crate::log::compact::Output;
use crate::log::flush::{roll, tidy_directory};
use crate::log::read::{Wanted, read_segment};
use crate::log::segment::{Identity, Rewritten};
use crate::log::transactions::Control;
use crate::log::{FileKind, LogRef, PartitionLog, Segment, cleaned_path};
use crate::time::after;
use crate::types::RaftIndex;

const PIECE_BYTES: usize = 1 << 20;
/// A peer's batches can be far larger than the compacted ones that they replace. Index positions have 31 bits.
const OUTPUT_SIZE_MAX_BYTES: u64 = 1 << 30;
/// A wide splice without progress for this long is dropped, so that other peers are asked for the narrow range again.
const WIDE_IDLE_MS_MAX: i64 = 60_000;

/// A rewrite in progress.
pub(in crate::log) struct Splice {
    /// The base offset of the damaged segment.
    pub(super) target: KafkaOffset,
    /// The base offset of the first segment that is replaced.
    first: KafkaOffset,
    /// That segment's identity. Retention, a move or another splice retires it.
    identity: Identity,
    generation: u32,
    /// The output covers the offsets before this one.
    next: KafkaOffset,
    /// The end of the output's last batch or segment.
    written_up_to: KafkaOffset,
    /// The offsets before this one must come from peers. Zero unless the splice is wide.
    wide_up_to: KafkaOffset,
    /// The logs of the stretches so far: the cleaned offset of this one, and the peers.
    own_cleaned_up_to: Option<KafkaOffset>,
    peers: Vec<Origin>,
    output: Option<Part>,
    finished: Vec<Segment>,
    /// The base offsets of all output files.
    bases: Vec<KafkaOffset>,
    /// The range that a peer must supply next.
    pub(super) need: Option<RepairRequest>,
    advanced_at: Instant,
}

/// The output segment that is being written.
struct Part {
    output: Output,
    base_index: RaftIndex,
    /// The end of the segment that it replaces.
    up_to: KafkaOffset,
    purged_up_to: KafkaOffset,
    abort_markers: u32,
}

/// The result of [`Splice::advance`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Advanced {
    NeedsPeer,
    /// The output has replaced the segments. A checkpoint must make that final.
    Installed,
    /// The splice cannot continue, and must be discarded.
    Failed,
}

enum Step {
    Install,
    Seal,
    /// Offsets below the log start are left out.
    Skip(KafkaOffset),
    Copy(KafkaOffset),
    Request(KafkaOffset),
}

impl Splice {
    /// Starts at the damaged segment or, if `wide_up_to` is above zero, at the log start.
    pub(super) fn begin(log: &mut PartitionLog, target: KafkaOffset, wide_up_to: KafkaOffset) -> Option<Self> {
        log.damage.splices_begun = log.damage.splices_begun % 256 + 1;
        let is_first = |segment: &&Segment| {
            segment.base_offset == target || wide_up_to.0 > 0 && segment.content.next_offset > log.log_start
        };
        let first = log.segments.iter().find(is_first)?;
        let has_prefix = log.segments.front()?.base_offset.max(log.log_start) < first.base_offset;
        // One generation is left for a compaction pass that is still running.
        let taken = log.segments.iter().map(|segment| segment.rewritten.generation).max()?.saturating_add(1);
        Some(Self {
            target,
            first: first.base_offset,
            identity: first.identity.clone(),
            generation: taken.saturating_add(log.damage.splices_begun),
            next: first.base_offset,
            written_up_to: first.base_offset,
            wide_up_to,
            own_cleaned_up_to: has_prefix.then(|| log.cleaned_up_to()),
            peers: Vec::new(),
            output: None,
            finished: Vec::new(),
            bases: Vec::new(),
            need: None,
            advanced_at: log.shared.instant(),
        })
    }

    pub(super) fn is_obsolete(&self, log: &PartitionLog) -> bool {
        let is_idle = log.shared.instant() > after(self.advanced_at, WIDE_IDLE_MS_MAX);
        self.identity.is_retired() || !log.is_suspect(self.target) || is_idle && self.wide_up_to.0 > 0
    }

    /// Whether a stretch that starts at `from` may follow the output. `peer` is `None` for this log.
    fn admits(&self, peer: Option<Origin>, from: KafkaOffset, purged_up_to: KafkaOffset) -> bool {
        let others = self.peers.iter().filter(|other| Some(**other) != peer).map(|other| other.cleaned_up_to);
        let own = self.own_cleaned_up_to.filter(|_| peer.is_some());
        purged_up_to <= from || others.chain(own).all(|cleaned_up_to| cleaned_up_to >= purged_up_to)
    }

    pub(super) fn is_waiting_for(&self, answer: &RepairAnswer) -> bool {
        self.need.is_some() && answer.covers(self.next) && (self.next >= self.wide_up_to || self.may_join(answer))
    }

    /// Whether a peer may supply a piece of the wide range. Peers that restarted or blocked each other there would keep
    /// the splice from ever ending.
    fn may_join(&self, answer: &RepairAnswer) -> bool {
        match self.peers.first() {
            None => answer.first_damaged >= self.wide_up_to,
            Some(first) => answer.origin.cleaned_up_to >= first.cleaned_up_to && self.admits_answer(answer),
        }
    }

    pub(super) fn admits_answer(&self, answer: &RepairAnswer) -> bool {
        self.admits(Some(answer.origin), self.next, answer.purged_up_to)
    }

    /// The end of the range that a wider splice must take from peers. It includes the missing segments that follow,
    /// each of which would widen a splice of its own.
    pub(super) fn widened(&self, log: &PartitionLog) -> KafkaOffset {
        let mut up_to = self.need.map_or(self.next, |need| need.up_to).max(self.wide_up_to);
        while let Some(extent) = log.extent_at(up_to) {
            up_to = extent.offsets.end;
        }
        up_to
    }

    /// Appends the batches of an admitted answer, up to the end of the current segment.
    pub(super) async fn take(
        &mut self,
        log: &LogRef,
        answer: &RepairAnswer,
        batches: &[Batch],
    ) -> Result<(), StorageError> {
        let up_to = answer.up_to.min(self.part(log).await?.up_to);
        let from = self.next;
        for batch in batches.iter().filter(|it| it.header.next_offset() > from && it.header.base_offset < up_to) {
            self.add(log, batch, answer.purged_up_to).await?;
        }
        if !self.peers.contains(&answer.origin) {
            self.peers.push(answer.origin);
        }
        self.cover(log, up_to, answer.purged_up_to).await
    }

    /// Continues with this log's own batches until a peer is needed or the output is complete.
    pub(super) async fn advance(&mut self, log: &LogRef) -> Result<Advanced, StorageError> {
        self.need = None;
        loop {
            let step = self.plan(&log.borrow());
            match step {
                None => return Ok(Advanced::Failed),
                Some(Step::Install) => return self.install(log).await,
                Some(Step::Seal) if seal(log).await? => {}
                Some(Step::Seal) => return Ok(Advanced::Failed),
                Some(Step::Skip(up_to)) => self.cover(log, up_to, KafkaOffset::ZERO).await?,
                Some(Step::Copy(up_to)) => self.copy(log, up_to).await?,
                Some(Step::Request(up_to)) => {
                    self.need = Some(RepairRequest::committed(self.next, up_to));
                    return Ok(Advanced::NeedsPeer);
                }
            }
            yield_now().await;
        }
    }

    fn plan(&self, log: &PartitionLog) -> Option<Step> {
        if self.identity.is_retired() || log.disk_state.removed {
            return None;
        }
        let next = self.next;
        let is_admitted = |it: &Segment| self.admits(None, it.base_offset.max(next), it.rewritten.purged_up_to);
        let mut later = log.segments.iter().filter(|segment| segment.content.next_offset > next);
        if self.output.is_none() && next > self.target && next >= self.wide_up_to && later.clone().all(is_admitted) {
            return Some(Step::Install);
        }
        let segment = later.next()?;
        let end = segment.content.next_offset;
        Some(if segment.active.is_some() {
            Step::Seal
        } else if next < log.log_start {
            Step::Skip(log.log_start.min(end))
        } else if next < self.wide_up_to {
            Step::Request(self.wide_up_to.min(end))
        } else if let Some(extent) = log.extent_at(next) {
            Step::Request(extent.offsets.end)
        } else if !is_admitted(segment) {
            Step::Request(segment.rewritten.purged_up_to.min(end))
        } else {
            let mut starts = log.extents().into_iter().map(|(_, extent)| extent.offsets.start);
            Step::Copy(starts.find(|start| *start > next).map_or(end, |start| start.min(end)))
        })
    }

    /// Copies one piece of this log's intact batches before `up_to`.
    async fn copy(&mut self, log: &LogRef, up_to: KafkaOffset) -> Result<(), StorageError> {
        let (group, view) = (log.borrow().group, log.borrow().segment_for(self.next));
        let Some(mut view) = view else { return Ok(()) };
        let wanted = Wanted { group, from: self.next, up_to, size_max_bytes: PIECE_BYTES };
        let mut rest = match read_segment(log, &mut view, wanted).await {
            // The read has found more damage, which the next step requests.
            Err(_) if log.borrow().extent_at(self.next).is_some() => return Ok(()),
            read => read?.unwrap_or_default(),
        };
        let purged_up_to = log.borrow().purged_in(view.base_offset..view.next_offset);
        let mut copied_up_to = up_to;
        while let Ok(header) = BatchHeader::parse(&rest) {
            let bytes = rest.split_to(header.size_bytes());
            let control = Control::of(&header, &bytes).map_err(|error| view.damaged(0, error.to_string()))?;
            self.add(log, &Batch { header, control, bytes }, purged_up_to).await?;
            copied_up_to = header.next_offset();
        }
        self.own_cleaned_up_to = Some(log.borrow().cleaned_up_to());
        self.cover(log, copied_up_to, purged_up_to).await
    }

    async fn add(&mut self, log: &LogRef, batch: &Batch, purged_up_to: KafkaOffset) -> Result<(), StorageError> {
        let (header, written_up_to) = (&batch.header, self.written_up_to);
        let part = self.part(log).await?;
        if header.base_offset < written_up_to || header.next_offset() > part.up_to {
            let problem = format!("the batch with offset {} overlaps another", header.base_offset);
            return Err(super::invalid_answer(&log.borrow(), &problem));
        }
        part.purged_up_to = part.purged_up_to.max(purged_up_to);
        if part.output.size_bytes() > OUTPUT_SIZE_MAX_BYTES {
            // The true index is unknown and higher. Raft's log starts after the output, so only the order matters.
            let (base_index, up_to) = (part.base_index.next(), part.up_to);
            self.finish_part(written_up_to).await?;
            self.output = Some(self.create_part(log, base_index, up_to).await?);
        }
        let part = self.part(log).await?;
        part.abort_markers += u32::from(matches!(batch.control, Some(Control::End { marker: Marker::Abort, .. })));
        part.output.add(header, batch.bytes.clone()).await?;
        self.written_up_to = header.next_offset();
        Ok(())
    }

    /// Ends a stretch at `up_to`.
    async fn cover(&mut self, log: &LogRef, up_to: KafkaOffset, purged_up_to: KafkaOffset) -> Result<(), StorageError> {
        let part = self.part(log).await?;
        part.purged_up_to = part.purged_up_to.max(purged_up_to);
        let end = part.up_to;
        self.next = up_to.max(self.written_up_to);
        self.advanced_at = log.borrow().shared.instant();
        if self.next >= end { self.finish_part(end).await } else { Ok(()) }
    }

    /// The output for the segment that contains `self.next`.
    async fn part(&mut self, log: &LogRef) -> Result<&mut Part, StorageError> {
        let part = match self.output.take() {
            Some(part) => part,
            None => {
                let found =
                    log.borrow().segment_at(self.written_up_to).map(|it| (it.base_index, it.content.next_offset));
                let gone = || StorageError::SegmentReplaced { file: log.borrow().descriptor.dir.clone() };
                let (base_index, up_to) = found.ok_or_else(gone)?;
                self.create_part(log, base_index, up_to).await?
            }
        };
        Ok(self.output.insert(part))
    }

    async fn create_part(
        &mut self,
        log: &LogRef,
        base_index: RaftIndex,
        up_to: KafkaOffset,
    ) -> Result<Part, StorageError> {
        let gate = log.borrow().writing.clone();
        let _guard = gate.pass().await;
        self.identity.check(&log.borrow().descriptor.dir)?;
        // A later run would delete the output as a leftover.
        tidy_directory(log).await?;
        let (shared, dir, interval, created) = {
            let log = log.borrow();
            let replaced = log.segments.iter().find(|segment| segment.content.next_offset == up_to);
            let created = replaced.map_or(log.shared.now(), |segment| segment.created);
            (Rc::clone(&log.shared), log.descriptor.dir.clone(), log.config.index_interval_bytes, created)
        };
        let mut segment = Segment::new(self.written_up_to, base_index, created);
        segment.rewritten = Rewritten { generation: self.generation, ..Rewritten::default() };
        self.bases.push(segment.base_offset);
        let output = Output::create(shared, dir, segment, interval, PIECE_BYTES, false).await?;
        Ok(Part { output, base_index, up_to, purged_up_to: KafkaOffset::ZERO, abort_markers: 0 })
    }

    async fn finish_part(&mut self, next_offset: KafkaOffset) -> Result<(), StorageError> {
        let Some(mut part) = self.output.take() else { return Ok(()) };
        part.output.defer_aborted(part.abort_markers);
        let mut segment = part.output.finish().await?;
        segment.content.next_offset = next_offset;
        segment.rewritten.purged_up_to = part.purged_up_to;
        self.finished.push(segment);
        self.written_up_to = next_offset;
        Ok(())
    }

    async fn install(&mut self, log: &LogRef) -> Result<Advanced, StorageError> {
        let gate = log.borrow().writing.clone();
        let _guard = gate.pass().await;
        let mut log = log.borrow_mut();
        if !matches!(self.plan(&log), Some(Step::Install)) {
            return Ok(Advanced::Failed);
        }
        let [first, end] = [self.first, self.next].map(|at| log.segments.partition_point(|it| it.base_offset < at));
        let of_peers = self.peers.iter().map(|peer| peer.cleaned_up_to);
        let cleaned_up_to = of_peers.chain(self.own_cleaned_up_to).min().unwrap_or_else(|| log.cleaned_up_to());
        let mut fresh = std::mem::take(&mut self.finished);
        fresh.iter_mut().for_each(|segment| segment.rewritten.cleaned = true);
        log.swap(first..end, fresh);
        log.mark_dirty(first, cleaned_up_to);
        log.damage.repairs += 1;
        // Their surveys verify the written bytes, and derive the transaction indexes.
        self.bases.drain(..).for_each(|base| log.suspect(base));
        Ok(Advanced::Installed)
    }

    /// Removes the output. The next start removes any file that remains.
    pub(super) async fn discard(self, log: &LogRef) {
        let (shared, dir) = (Rc::clone(&log.borrow().shared), log.borrow().descriptor.dir.clone());
        for base in self.bases {
            for kind in FileKind::ALL {
                let _ = shared.disk.remove_file(&cleaned_path(&dir, base, kind, self.generation)).await;
            }
        }
    }
}

/// Seals the active segment. Returns false while recovery needs direct appends after its end.
async fn seal(log: &LogRef) -> Result<bool, StorageError> {
    extend_active_file(log).await?;
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    log.borrow_mut().release_covered_places();
    let (may_seal, is_active) = {
        let log = log.borrow();
        (log.may_seal() && !log.disk_state.removed, log.segments.back().is_some_and(|it| it.active.is_some()))
    };
    if may_seal && is_active {
        roll(log).await?;
    }
    Ok(may_seal)
}
