//! Clean shutdown. Afterwards all committed entries are in segments, the checkpoint covers the whole write-ahead log,
//! and other programs can read the segment files in full.

use std::path::PathBuf;

use bytes::Bytes;

use super::checkpoint::complete_all;
use super::{Store, StoreConfig};
use crate::error::StorageError;
use crate::io::Disk;
use crate::time::after;
use crate::types::WalSequence;

impl Store {
    /// Closes the store and its write-ahead log, which ends `Wal::run` and [`Store::run`]. `Wal::run` must still be
    /// running, and the caller must have stopped appending.
    ///
    /// # Errors
    /// When the disk fails or is full: the next start then recovers from the write-ahead log.
    pub async fn close(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        inner.closing.set(true);
        inner.shared.work.raise();
        inner.closed.raise();
        inner.checkpoint_wanted.raise();
        inner.writer.wanted.raise();
        inner.log_all_in_full();
        inner.shared.eviction_wanted.raise();
        inner.removals.raise();
        inner.space_check_wanted.raise();
        inner.compactor.wake();
        inner.scrubber.wake();
        let result = self.finish().await;
        inner.wal.close();
        result
    }

    /// Waits until all records are durable, and leaves room for more. The gathered records can exceed the write-ahead
    /// log, and the task that frees it has ended.
    async fn drain_wal(&self) -> Result<(), StorageError> {
        let (inner, wal) = (&self.inner, &self.inner.wal);
        loop {
            let durable = wal.durable();
            wal.flush_all();
            if inner.is_half_full_with(wal.gathered_bytes() as u64) {
                inner.checkpoint().await?;
            }
            if durable >= wal.last_appended() {
                return Ok(());
            }
            wal.wait_durable(durable).await?;
        }
    }

    async fn finish(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        self.drain_wal().await?;
        inner.deleter.finish_removals(inner).await?;
        self.drain_wal().await?;
        let covered = inner.wal.durable();
        inner.checkpoint().await?;
        // This must follow the checkpoint, which keeps the fragments safe while their blocks are overwritten.
        complete_all(&inner.all_logs()).await?;
        inner.config.note_files_complete(inner.shared.disk.as_ref(), covered).await;
        inner.deleter.sweep(inner, after(inner.shared.instant(), i64::MAX)).await
    }
}

/// The `files-complete` file, next to the checkpoint, holds a sequence as text. The files of all logs were complete at
/// the checkpoint that covers this sequence. The next clean shutdown can therefore skip unchanged logs. Recovery does
/// not depend on the file.
impl StoreConfig {
    fn completion_path(&self) -> PathBuf {
        self.wal.dir.with_file_name("files-complete")
    }

    async fn note_files_complete(&self, disk: &dyn Disk, covered: WalSequence) {
        let path = self.completion_path();
        if let Err(error) = disk.write_file(&path, Bytes::from(covered.0.to_string())).await {
            tracing::warn!(path = %path.display(), %error, "cannot write this file; the next clean shutdown will take longer");
        }
    }

    pub(super) async fn files_complete_up_to(&self, disk: &dyn Disk) -> Option<WalSequence> {
        let file = disk.read_file(&self.completion_path()).await.ok()?;
        std::str::from_utf8(&file).ok()?.parse().ok().map(WalSequence)
    }
}
