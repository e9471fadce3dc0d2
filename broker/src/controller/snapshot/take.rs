//! Takes snapshots, trims the log, and loads the newest snapshot at startup.

use std::rc::Rc;

use thalweg_model::metadata::ClusterLevel;
use thalweg_protocol::KafkaOffset;
use thalweg_reactor::unblock;
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogConfig, LogPoint};

use super::format::SnapshotError;
use super::{Snapshot, SnapshotFiles};
use crate::controller::{Controller, GROUP};
use crate::cores::Core;
use crate::errors::fatal;

/// Why taking a snapshot failed. The log keeps growing, and no data is lost.
#[derive(Debug, thiserror::Error)]
enum TakeError {
    #[error(transparent)]
    Format(#[from] SnapshotError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl Core {
    /// The snapshots in the directory of the controller's log.
    pub(super) fn snapshot_files(&self) -> Option<SnapshotFiles> {
        let dir = self.store.log(GROUP)?.borrow().descriptor().dir.clone();
        Some(SnapshotFiles::new(thalweg_storage::io::direct_disk(), dir))
    }

    /// Loads the newest snapshot at startup. Returns the offset from which to replay the log.
    pub(in crate::controller) async fn begin_with_snapshot(&self, controller: &Controller) -> KafkaOffset {
        let (Some(log), Some(files)) = (self.store.log(GROUP), self.snapshot_files()) else { return KafkaOffset::ZERO };
        // Match the segment size to the snapshot interval, so that the log can be trimmed near each snapshot.
        let segment_bytes = self.config().metadata_snapshot_bytes;
        let config = LogConfig { segment_bytes, ..log.borrow().config().as_ref().clone() };
        log.borrow_mut().set_config(config);
        let dir = files.dir().display();
        let newest = match files.newest().await {
            Ok(newest) => newest,
            Err(error) => fatal(&format!("{dir}: the snapshots of the cluster's metadata cannot be read: {error}")),
        };
        let start = log.borrow().log_start_offset();
        match newest {
            // A snapshot written just before a crash can be ahead of the log. Its contents are still committed.
            Some((snapshot, _)) if snapshot.point.next_offset >= start => {
                let next_offset = snapshot.point.next_offset;
                tracing::info!(%next_offset, "starting from a snapshot of the cluster's metadata");
                controller.image.replace(snapshot.image);
                next_offset
            }
            _ if start == KafkaOffset::ZERO => start,
            _ => fatal(&format!(
                "{dir}: the metadata log begins at offset {start}, and no snapshot reaches that offset; keep the \
                 data directories and see \"Rebuilding a node\" in docs/operations/recovery.md"
            )),
        }
    }

    /// Takes a snapshot whenever the log has grown by enough, for as long as the core runs.
    pub(crate) async fn run_snapshots(self: Rc<Self>) {
        let Some(controller) = &self.controller else { return };
        let mut seen = 0;
        loop {
            seen = controller.changed.wait(seen).await;
            if controller.unsaved_bytes.get() < self.config().metadata_snapshot_bytes {
                continue;
            }
            // After a failure, the next attempt comes one full snapshot interval later.
            controller.unsaved_bytes.set(0);
            controller.saving.set(true);
            let taken = self.take_snapshot(controller).await;
            controller.saving.set(false);
            if let Err(error) = taken {
                tracing::error!(%error, "cannot take a snapshot of the cluster's metadata; its log keeps growing");
            }
        }
    }

    async fn take_snapshot(&self, controller: &Controller) -> Result<(), TakeError> {
        let (Some(point), Some(files)) = (self.applied_point(controller), self.snapshot_files()) else { return Ok(()) };
        let (snapshot, now) = (Snapshot { point, image: controller.image.borrow().clone() }, self.wall_clock());
        let level = snapshot.image.level;
        let bytes = unblock(move || snapshot.encode(now)).await?;
        let size = bytes.len();
        files.write(point, bytes).await?;
        tracing::info!(next_offset = %point.next_offset, bytes = size, "a snapshot of the cluster's metadata was taken");
        // A release without snapshot support needs the whole log.
        if level >= ClusterLevel::SNAPSHOTS
            && let Some(start) = files.prune().await?
        {
            self.cut_controller_log(start).await?;
        }
        Ok(())
    }

    /// The log position of the image; `None` while the image is ahead of the local log.
    fn applied_point(&self, controller: &Controller) -> Option<LogPoint> {
        let log = self.store.log(GROUP)?;
        let log = log.borrow();
        let (index, next_offset) = (log.commit_index(), log.high_watermark());
        let term = log.term_at(index)?;
        (controller.applied.get() == Some(next_offset)).then_some(LogPoint { index, term, next_offset })
    }

    /// Deletes the whole segments before `start`.
    async fn cut_controller_log(&self, start: KafkaOffset) -> Result<(), StorageError> {
        let Some(log) = self.store.log(GROUP) else { return Ok(()) };
        // `start` is committed, so this can fail only harmlessly: a log replaced meanwhile starts later.
        let _ = self.store.persist_log_start(GROUP, start);
        self.store.check_retention_of(&log, self.wall_clock()).await
    }
}
