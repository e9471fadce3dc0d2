//! Flushes committed entries to segments: whole blocks go to disk, and the remainder stays in memory as the fragment.
//!
//! The log's state changes only after the writes succeed, so a full disk leaves it unchanged.

use std::rc::Rc;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;
use thalweg_raft_types::Limit;

use self::complete::complete_files;
pub(crate) use self::early::{EarlyFlush, flush_early};
use self::layout::Layout;
use self::prepare::prepare_indexes;
pub(super) use self::prepare::{file_for_writing, tidy_directory, write_staged};
pub(super) use self::roll::roll;
use super::direct::allocate_for_flush;
use super::segment::block_tail::Staged;
use super::segment::{Content, FileKind, Segment};
use super::shared::{add, subtract};
use super::transactions::{Control, Part};
use super::{LogPoint, LogRef, PartitionLog, Unsynced};
use crate::error::StorageError;
use crate::types::{LogEntry, RaftIndex};

mod auxiliary;
mod complete;
mod early;
mod layout;
mod prepare;
mod roll;

/// The limit on batch bytes in one flush step.
const PIECE_SIZE_MAX_BYTES: usize = 4 << 20;
/// Those bytes can be 60 000 small batches, which would hold the core for 20 ms.
const PIECE_ENTRIES_MAX: usize = 2048;

/// How far a flush goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FlushMode {
    /// Writes whole blocks without a sync.
    FullBlocks,
    /// Writes whole blocks and syncs them.
    ForCheckpoint,
    /// Also writes the fragments, so that other programs can read complete files. A checkpoint that holds the fragments
    /// must already be durable.
    Shutdown,
}

/// Writes committed entries to segments.
///
/// # Errors
/// When the disk fails or is full. The failed write leaves the log unchanged, and a later flush retries it.
pub async fn flush(log: &LogRef, mode: FlushMode) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    write_committed_so_far(log).await?;
    if mode != FlushMode::FullBlocks {
        sync_files(log).await?;
    }
    if mode == FlushMode::Shutdown {
        complete_files(log).await?;
    }
    Ok(())
}

/// Writes until no committed entry is unflushed. The caller holds the log's gate.
pub(super) async fn write_committed(log: &LogRef) -> Result<(), StorageError> {
    write_up_to(log, RaftIndex(u64::MAX)).await
}

/// Writes up to the current commit index. Following later commits would serve a busy log in small writes while other
/// logs wait. The caller holds the log's gate.
pub(crate) async fn write_committed_so_far(log: &LogRef) -> Result<(), StorageError> {
    let commit = log.borrow().commit;
    write_up_to(log, commit).await
}

async fn write_up_to(log: &LogRef, index: RaftIndex) -> Result<(), StorageError> {
    match write_steps(log, index).await {
        // The replica was removed or the log replaced during the write, so the failure is harmless.
        Err(_) if log.borrow().disk_state.removed => Ok(()),
        written => written,
    }
}

async fn write_steps(log: &LogRef, up_to: RaftIndex) -> Result<(), StorageError> {
    log.borrow().check_drive()?;
    if log.borrow().has_unflushed(up_to) {
        prepare_indexes(log).await?;
    }
    loop {
        let step = log.borrow().plan_flush(up_to);
        match step {
            Step::Done => {
                log.borrow_mut().disk_state.unwritable = false;
                return Ok(());
            }
            Step::Roll => roll(log).await?,
            Step::Write(piece) => write_piece(log, *piece).await?,
        }
    }
}

async fn write_piece(log: &LogRef, mut piece: Piece) -> Result<(), StorageError> {
    if let Some(fresh) = piece.fresh.take() {
        log.borrow_mut().segments.push_back(fresh);
    }
    if let Some(batches) = &mut piece.batches {
        for (kind, staged) in FileKind::ALL.into_iter().zip(&mut batches.staged) {
            if staged.needs_file() {
                let file = file_for_writing(log, kind).await?;
                if kind == FileKind::Log {
                    allocate_for_flush(log, &file, staged.next.written, batches.bytes as u64).await;
                }
                write_staged(log, kind, &file, staged).await?;
            }
        }
    }
    log.borrow_mut().finish_flush(piece);
    Ok(())
}

/// Makes all unsynced writes durable. The caller holds the log's gate: a concurrent sync would return before the first,
/// and Linux reports a failure to only one of them.
pub(crate) async fn sync_files(log: &LogRef) -> Result<(), StorageError> {
    let shared = Rc::clone(&log.borrow().shared);
    shared.check_no_failure()?;
    let unsynced = {
        let mut log = log.borrow_mut();
        if log.disk_state.removed { Unsynced::default() } else { log.disk_state.take_unsynced() }
    };
    let result = sync_taken(log, &unsynced).await;
    if let Err(error) = &result {
        if matches!(error, StorageError::SyncFailed { .. }) {
            shared.fail(error);
        }
        log.borrow_mut().disk_state.unsynced.put_back(unsynced);
    }
    result
}

async fn sync_taken(log: &LogRef, unsynced: &Unsynced) -> Result<(), StorageError> {
    let (shared, dir) = {
        let log = log.borrow();
        (Rc::clone(&log.shared), log.descriptor.dir.clone())
    };
    for base in &unsynced.segments {
        // The offset and time indexes need no sync, because they are cheap to rebuild.
        for kind in [FileKind::Log, FileKind::TransactionIndex] {
            if kind == FileKind::TransactionIndex && !log.borrow().has_transaction_index(*base) {
                continue;
            }
            let path = super::file_path(&dir, *base, kind);
            let file = match shared.files.open(shared.disk.as_ref(), &path).await {
                // Retention deleted the segment, or the replica was removed.
                Err(_) if !log.borrow().has_segment(*base) || log.borrow().disk_state.removed => continue,
                opened => opened.map_err(StorageError::io("open", &path))?,
            };
            file.fdatasync().await.map_err(StorageError::sync(&path))?;
        }
    }
    let parent = dir.parent().filter(|_| unsynced.directory);
    for changed in parent.into_iter().chain(unsynced.names.then_some(dir.as_path())) {
        match shared.disk.sync_dir(changed).await {
            Err(_) if log.borrow().disk_state.removed => {}
            synced => synced.map_err(StorageError::sync_dir(changed))?,
        }
    }
    Ok(())
}

enum Step {
    Done,
    /// The active segment is full: seal it first.
    Roll,
    Write(Box<Piece>),
}

/// Consecutive committed entries, and the log's state after they are written.
struct Piece {
    /// The new segment that this piece starts, if any.
    fresh: Option<Segment>,
    batches: Option<Batches>,
    raft_only: Vec<(LogEntry, KafkaOffset)>,
    flushed: LogPoint,
}

/// The batches of a piece, laid out for the files.
struct Batches {
    staged: [Staged; FileKind::ALL.len()],
    /// The batch headers of idempotent producers, with the content of any control batch.
    produced: Vec<(BatchHeader, Option<Control>)>,
    content: Content,
    bytes: usize,
}

impl PartitionLog {
    fn has_segment(&self, base: KafkaOffset) -> bool {
        self.segments.iter().any(|segment| segment.base_offset == base)
    }

    /// Whether the segment has a transaction index file that may need a sync.
    fn has_transaction_index(&self, base: KafkaOffset) -> bool {
        self.segment_at(base).is_some_and(|segment| match &segment.active {
            Some(active) => active.file(FileKind::TransactionIndex).written > 0,
            // Compaction syncs its files before it installs them.
            None => segment.content.aborted > 0 && segment.rewritten.generation == 0,
        })
    }

    pub(super) fn active_segment(&self) -> Option<&Segment> {
        self.segments.back().filter(|segment| segment.active.is_some())
    }

    fn has_unflushed(&self, up_to: RaftIndex) -> bool {
        !self.disk_state.removed && self.flushed.index < up_to.min(self.commit)
    }

    fn plan_flush(&self, up_to: RaftIndex) -> Step {
        if !self.has_unflushed(up_to) {
            return Step::Done;
        }
        let (mut layout, mut fresh) = (self.lay_out_active(), None);
        let mut raft_only = Vec::new();
        let mut flushed = self.flushed;
        let committed = self.tail.from(self.flushed.index.next()).take_while(|entry| entry.entry.index <= self.commit);
        for entry in committed.take(PIECE_ENTRIES_MAX) {
            if entry.is_batch() {
                let into = layout.get_or_insert_with(|| {
                    let segment = Segment::new(entry.base_offset, entry.entry.index, self.shared.now());
                    Layout::new(fresh.insert(segment).clone())
                });
                if Limit::FlushStepBytes.is_reached(into.bytes, PIECE_SIZE_MAX_BYTES) || !into.add(&entry.entry, self) {
                    break;
                }
            } else {
                raft_only.push((entry.entry.clone(), entry.base_offset));
            }
            flushed = LogPoint { index: entry.entry.index, term: entry.entry.term, next_offset: entry.next_offset };
        }
        if flushed == self.flushed {
            return Step::Roll;
        }
        let batches = layout.filter(|layout| layout.bytes > 0).map(|mut layout| {
            let staged = layout.stage(self);
            Batches { staged, produced: layout.produced, content: layout.segment.content, bytes: layout.bytes }
        });
        Step::Write(Box::new(Piece { fresh, batches, raft_only, flushed }))
    }

    fn finish_flush(&mut self, piece: Piece) {
        if let Some(batches) = piece.batches {
            self.finish_batches(batches);
            self.flushed_at = self.shared.instant();
        }
        for (entry, offset) in piece.raft_only {
            self.offset_map.push(entry, offset);
        }
        let now_flushed = self.tail.from(self.flushed.index.next());
        let moved: usize = now_flushed
            .take_while(|entry| entry.entry.index <= piece.flushed.index)
            .map(|entry| entry.size_bytes())
            .sum();
        subtract(&self.shared.memory.unflushed_bytes, moved);
        subtract(&self.shared.memory.committed_bytes, moved);
        add(&self.shared.memory.cached_bytes, moved);
        add(&self.shared.memory.cache_inflow_bytes, moved);
        self.flushed = piece.flushed;
        self.direct.flushed(self.flushed.index);
        self.transactions.flushed(self.flushed.next_offset);
        self.shared.flushed(self.group, self.flushed.index);
        self.assert_order();
    }

    fn finish_batches(&mut self, batches: Batches) {
        let now = self.shared.now();
        for (header, control) in &batches.produced {
            self.flushed_producers.record_final(header, *control, now);
            if let Some(part) = Part::of(header, *control) {
                self.flushed_transactions.apply(part, header.base_offset);
            }
        }
        self.flushable_bytes -= batches.bytes;
        let Some(segment) = self.segments.back_mut() else { return };
        let Some(active) = &mut segment.active else { return };
        let [log, offsets, times, aborted] = batches.staged;
        let grows = |staged: &Staged, kind| staged.next.written > active.file(kind).written;
        let is_durable = log.next.written <= self.direct.file_bytes(segment.base_offset);
        if grows(&log, FileKind::Log) && !is_durable || grows(&aborted, FileKind::TransactionIndex) {
            self.disk_state.unsynced.note(segment.base_offset);
        }
        active.files = [log.next, offsets.next, times.next, aborted.next];
        segment.content = batches.content;
        assert_eq!(
            active.file(FileKind::Log).len(),
            segment.content.size_bytes,
            "every byte is written or in the fragment"
        );
    }
}
