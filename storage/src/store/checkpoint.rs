//! Takes a checkpoint, after which the write-ahead log is needed only from a later record on.
//!
//! Logs accept entries meanwhile, so each one is encoded at a different moment. Replay over a newer state gives the
//! same result: it skips committed entries, and repeats the records that replaced other entries.

use std::cell::RefCell;
use std::time::Instant;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use thalweg_raft_types::Limit;

use self::joint_sync::JointSync;
use super::checkpoint_file::CheckpointWriter;
use super::{Inner, Store};
use crate::Stride;
use crate::error::StorageError;
use crate::io::yield_now;
use crate::log::producers::save_producers;
use crate::log::{FlushMode, LogRef, Swaps, WITH_CHECKSUMS, contain, flush, settle_swaps, write_committed_so_far};
use crate::producer_snapshot::ProducerSnapshot;

mod joint_sync;

/// Logs that are flushed or synced at the same time.
const IN_FLIGHT_MAX: usize = 4;
/// The limit during shutdown, when no client is served.
const SHUTDOWN_IN_FLIGHT_MAX: usize = 32;
/// Logs encoded, flushed or synced between two yields. Most need no I/O, and 10 000 in a row would stall the core for
/// 100 ms.
const LOGS_PER_TURN: usize = 16;

impl Store {
    /// Lets checkpoints have the checksums of segments, and producer snapshots. Until then a checkpoint keeps the
    /// version of the previous one, so that a node can return to a release before 0.4.0.
    pub fn allow_current_formats(&self) {
        self.inner.shared.writes_checksums.set(true);
        self.inner.producer_snapshots.are_allowed.set(true);
    }

    /// Flushes what is committed, makes it durable, writes the checkpoint and frees the write-ahead log.
    ///
    /// # Errors
    /// When the disk fails. A full disk is not an error: the write-ahead log is then kept, see [`Store::is_disk_full`].
    pub async fn checkpoint(&self) -> Result<(), StorageError> {
        self.inner.try_checkpoint().await.map(|_| ())
    }

    /// Takes a checkpoint that covers all removals and migrations so far. Returns false on a full disk.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn checkpoint_removals(&self) -> Result<bool, StorageError> {
        self.inner.wait_durable(self.inner.wal.last_appended()).await?;
        self.inner.try_checkpoint().await
    }
}

impl Inner {
    /// False on a full disk.
    pub(super) async fn try_checkpoint(&self) -> Result<bool, StorageError> {
        let taken = self.checkpoint().await;
        let is_durable = taken.is_ok();
        self.tolerate_full_disk(taken).map(|()| is_durable)
    }

    pub(super) async fn checkpoint(&self) -> Result<(), StorageError> {
        self.checkpoint_at(Speed::Full).await
    }

    pub(super) async fn checkpoint_at(&self, speed: Speed) -> Result<(), StorageError> {
        let _guard = self.checkpointing.pass().await;
        let began = Instant::now();
        let disk = self.shared.disk.as_ref();
        let path = self.config.checkpoint_path();
        if !self.is_low_on_space.get() {
            self.producer_snapshots.renew(self.closing.get());
        }
        let syncs = JointSync::plan(self, dirty_count(&self.all_logs()).await).await;
        let snapshot = self.producer_snapshots.begin(disk, &path).await?;

        // Covers only the durable records: a full write-ahead log cannot write the others until this checkpoint frees
        // it.
        let (sequence, direct_bytes) = (self.wal.durable(), self.direct.written_bytes.get());
        self.deleter.settle_removals(self, sequence).await?;
        let logs = self.all_logs();
        let file = RefCell::new(CheckpointWriter::new(sequence, self.config.core));
        let draft = Draft { file, snapshot: snapshot.map(RefCell::new), swaps: RefCell::default(), syncs };
        self.parked.borrow().values().for_each(|parked| draft.file.borrow_mut().add_encoded(&parked.state.encoded));
        self.add_all(&draft, &logs, speed).await?;
        self.add_all(&draft, &self.deleter.pending(), Speed::Full).await?;
        draft.syncs.finish(self).await?;
        let mut file = draft.file.into_inner();
        let mut snapshot = draft.snapshot.map(RefCell::into_inner);
        // Parked logs are already encoded.
        if self.shared.writes_checksums.get() {
            file.raise_version(WITH_CHECKSUMS);
        }

        if let Some(snapshot) = &mut snapshot {
            self.producer_snapshots.write(disk, &path, snapshot).await?;
        }
        let parts = file.finish_with(snapshot.as_ref().map_or(&[], |snapshot| &snapshot.inserts));
        let size_bytes: usize = parts.iter().map(Bytes::len).sum();
        self.shared.check_no_failure()?;
        let written = disk.replace_file_with_parts(&path, parts).await.map_err(StorageError::io("write", &path));
        if written.as_ref().is_err_and(StorageError::is_disk_full) {
            self.producer_snapshots.delete_leftovers(disk, &path).await?;
        }
        written?;
        self.wal.trim(sequence);
        self.direct.covered_bytes.set(direct_bytes);
        let mut stride = Stride::default();
        for log in &logs {
            stride.advance().await;
            log.borrow_mut().direct.checkpointed(sequence);
        }
        for (log, swaps) in &draft.swaps.into_inner() {
            let settled = async {
                self.deleter.keep_replaced(self, log, swaps).await;
                settle_swaps(log, swaps).await?;
                self.deleter.delete_merged(self, log, &swaps.merged).await
            };
            contain(log, settled).await?;
        }
        if let Some(snapshot) = &snapshot {
            self.producer_snapshots.delete_unused(disk, &path, snapshot).await;
        }

        self.shared.set_disk_full(self.is_low_on_space.get());
        tracing::debug!(core = self.config.core, %sequence, groups = logs.len(), size_bytes, "checkpoint");
        let mut upkeep = self.shared.upkeep.borrow_mut();
        upkeep.checkpoints += 1;
        upkeep.checkpoint_time += began.elapsed();
        Ok(())
    }

    async fn add_all(&self, draft: &Draft, logs: &[LogRef], speed: Speed) -> Result<(), StorageError> {
        let mut done = 0;
        while let Some(rest) = logs.get(done..).filter(|rest| !rest.is_empty()) {
            let is_paced = speed == Speed::Paced && self.is_on_schedule(done, logs.len());
            let mut dirty = 0;
            let logs_max = Limit::LogsPerStep.for_demand(rest.len(), LOGS_PER_TURN);
            let step = rest.iter().take(logs_max).take_while(|log| {
                let has_room = !is_paced || dirty < IN_FLIGHT_MAX;
                dirty += usize::from(is_dirty(log));
                has_room
            });
            let step: Vec<_> = step.collect();
            done += step.len();
            finish_all(stream::iter(step).map(|log| add(draft, log)), IN_FLIGHT_MAX).await?;
            if is_paced && dirty > 0 && done < logs.len() {
                self.shared.disk.sleep(self.config.checkpoint_pause).await;
            } else {
                yield_now().await;
            }
        }
        Ok(())
    }

    /// Whether a checkpoint that has added `done` of `count` logs may pause. It starts when the write-ahead log is half
    /// full, and must end before that is seven eighths full.
    fn is_on_schedule(&self, done: usize, count: usize) -> bool {
        let capacity = self.wal.capacity_bytes();
        let allowed = capacity / 32 * 17 + capacity / 32 * 11 * done as u64 / count as u64;
        let is_awaited = self.checkpointing.has_waiters() || self.closing.get() || self.wal.is_full();
        let may_pause = !is_awaited && !self.config.checkpoint_pause.is_zero();
        may_pause && self.wal.used_bytes() + self.direct.uncovered_bytes() < allowed
    }
}

/// A paced checkpoint spreads its writes and syncs over the time that the write-ahead log has left.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Speed {
    Full,
    Paced,
}

/// Whether adding the log to a checkpoint needs I/O.
fn is_dirty(log: &LogRef) -> bool {
    let log = log.borrow();
    log.flushable_bytes() > 0 || log.disk_state.has_unsynced_segments()
}

async fn dirty_count(logs: &[LogRef]) -> usize {
    let (mut count, mut stride) = (0, Stride::default());
    for log in logs {
        stride.advance().await;
        count += usize::from(is_dirty(log));
    }
    count
}

struct Draft {
    file: RefCell<CheckpointWriter>,
    snapshot: Option<RefCell<ProducerSnapshot>>,
    /// Compacted segments whose files may be renamed once the checkpoint is durable.
    swaps: RefCell<Vec<(LogRef, Swaps)>>,
    syncs: JointSync,
}

/// A log is encoded right after its own flush: entries that arrive in between are written to the checkpoint, too.
async fn add(draft: &Draft, log: &LogRef) -> Result<(), StorageError> {
    if let Some(snapshot) = &draft.snapshot {
        save_producers(log, snapshot).await;
    }

    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    contain(log, write_committed_so_far(log)).await?;
    match &draft.snapshot {
        Some(snapshot) => draft.file.borrow_mut().add_with(&mut snapshot.borrow_mut(), &mut log.borrow_mut()),
        None => draft.file.borrow_mut().add(&log.borrow()),
    }
    let swaps = log.borrow().swaps();
    if !swaps.is_empty() {
        draft.swaps.borrow_mut().push((LogRef::clone(log), swaps));
    }
    draft.syncs.add(log).await
}

/// Completes the files of the logs at a shutdown.
pub(super) async fn complete_all(logs: &[LogRef]) -> Result<(), StorageError> {
    let flushes = stream::iter(logs).map(|log| async move {
        // A complete log needs no I/O.
        yield_now().await;
        contain(log, flush(log, FlushMode::Shutdown)).await
    });
    finish_all(flushes, SHUTDOWN_IN_FLIGHT_MAX).await
}

/// Runs all work to its end even after a failure, because a cancelled sync would lose its error.
async fn finish_all<W>(work: impl Stream<Item = W>, in_flight_max: usize) -> Result<(), StorageError>
where
    W: Future<Output = Result<(), StorageError>>,
{
    let done = work.buffer_unordered(in_flight_max);
    let mut failures: Vec<_> = done.filter_map(async |done| done.err()).collect().await;
    // A full disk is temporary, so any other error takes precedence.
    failures.sort_by_key(StorageError::is_disk_full);
    failures.into_iter().next().map_or(Ok(()), Err)
}
