//! Takes a checkpoint, after which the write-ahead log is needed only from a later record on.
//!
//! Logs accept entries meanwhile, so each one is encoded at a different moment. Replay over a newer state gives the
//! same result: it skips committed entries, and repeats the records that replaced other entries.

use std::cell::RefCell;
use std::time::Instant;

use futures::{Stream, StreamExt as _, stream};

use super::checkpoint_file::CheckpointWriter;
use super::{Inner, Store};
use crate::error::StorageError;
use crate::io::yield_now;
use crate::log::{
    FlushMode, LogRef, Swaps, WITH_CHECKSUMS, contain, flush, settle_swaps, sync_files, write_committed_so_far,
};

/// Logs that are flushed or synced at the same time.
const IN_FLIGHT_MAX: usize = 4;
/// The limit during shutdown, when no client is served.
const SHUTDOWN_IN_FLIGHT_MAX: usize = 32;
/// Logs encoded, flushed or synced between two yields. Most need no I/O, and 10 000 in a row would stall the core for
/// 100 ms.
const LOGS_PER_TURN: usize = 16;

impl Store {
    /// Lets checkpoints, install records and shipments include the checksums of segments. Releases before cluster level
    /// 5 cannot read them.
    pub fn allow_checksums(&self) {
        self.inner.shared.writes_checksums.set(true);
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
        let _guard = self.checkpointing.pass().await;
        let began = Instant::now();
        // Covers only the durable records: a full write-ahead log cannot write the others until this checkpoint frees
        // it.
        let (sequence, direct_bytes) = (self.wal.durable(), self.direct.written_bytes.get());
        self.deleter.settle_removals(self, sequence).await?;
        let logs = self.all_logs();
        let draft = RefCell::new(Draft { file: CheckpointWriter::new(sequence, self.config.core), swaps: Vec::new() });
        self.parked.borrow().values().for_each(|parked| draft.borrow_mut().file.add_encoded(&parked.state.0));
        add_all(&draft, &logs).await?;
        add_all(&draft, &self.deleter.pending()).await?;
        let Draft { mut file, swaps } = draft.into_inner();
        // Parked logs are already encoded.
        if self.shared.writes_checksums.get() {
            file.raise_version(WITH_CHECKSUMS);
        }
        let file = file.finish();
        let path = self.config.checkpoint_path();
        let size_bytes = file.len();
        self.shared.check_no_failure()?;
        self.shared.disk.replace_file(&path, file).await.map_err(StorageError::io("write", &path))?;
        self.wal.trim(sequence);
        self.direct.covered_bytes.set(direct_bytes);
        logs.iter().for_each(|log| log.borrow_mut().direct.checkpointed(sequence));
        for (log, swaps) in &swaps {
            let settled = async {
                settle_swaps(log, swaps).await?;
                self.deleter.delete_merged(self, log, &swaps.merged).await
            };
            contain(log, settled).await?;
        }
        self.shared.set_disk_full(self.is_low_on_space.get());
        tracing::debug!(core = self.config.core, %sequence, groups = logs.len(), size_bytes, "checkpoint");
        let mut upkeep = self.shared.upkeep.borrow_mut();
        upkeep.checkpoints += 1;
        upkeep.checkpoint_time += began.elapsed();
        Ok(())
    }
}

struct Draft {
    file: CheckpointWriter,
    /// Compacted segments whose files may be renamed once the checkpoint is durable.
    swaps: Vec<(LogRef, Swaps)>,
}

async fn add_all(draft: &RefCell<Draft>, logs: &[LogRef]) -> Result<(), StorageError> {
    for some in logs.chunks(LOGS_PER_TURN) {
        finish_all(stream::iter(some).map(|log| add(draft, log)), IN_FLIGHT_MAX).await?;
        yield_now().await;
    }
    Ok(())
}

/// A log is encoded right after its own flush: entries that arrive in between are written to the checkpoint, too.
async fn add(draft: &RefCell<Draft>, log: &LogRef) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    contain(log, write_committed_so_far(log)).await?;
    draft.borrow_mut().file.add(&log.borrow());
    let swaps = log.borrow().swaps();
    if !swaps.is_empty() {
        draft.borrow_mut().swaps.push((LogRef::clone(log), swaps));
    }
    contain(log, sync_files(log)).await
}

/// Flushes the logs, several at a time.
pub(super) async fn flush_all(logs: &[LogRef], mode: FlushMode) -> Result<(), StorageError> {
    if mode == FlushMode::Shutdown {
        return flush_together(logs, mode, SHUTDOWN_IN_FLIGHT_MAX).await;
    }
    for some in logs.chunks(LOGS_PER_TURN) {
        flush_together(some, mode, IN_FLIGHT_MAX).await?;
        yield_now().await;
    }
    Ok(())
}

async fn flush_together(logs: &[LogRef], mode: FlushMode, in_flight_max: usize) -> Result<(), StorageError> {
    finish_all(stream::iter(logs).map(|log| contain(log, flush(log, mode))), in_flight_max).await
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
