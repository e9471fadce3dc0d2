//! Loads the controller from its newest usable snapshot and the log after it.

use std::io;
use std::path::{Path, PathBuf};

use thalweg_protocol::KafkaOffset;
use thalweg_replica::partition::replay::ReplayError;
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogConfig, LogRef};

use super::{Snapshot, SnapshotFiles, SnapshotHost, count_footprint, files_beside, reaches};
use crate::controller::GROUP;
use crate::controller::recovery::MetadataHost;

/// The reason why a node has no metadata. It must not start.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(
        "{}: the metadata log begins at offset {start}, and no snapshot reaches that offset; restore this directory's \
         .checkpoint files, or copy the newest one from another node",
        dir.display()
    )]
    NoSnapshot { dir: PathBuf, start: KafkaOffset },
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Replay(#[from] ReplayError),
}

/// Builds the controller's image. Later commits are applied as they arrive.
pub async fn load(host: &impl SnapshotHost) -> Result<(), LoadError> {
    let Some(controller) = host.metadata_controller() else { return Ok(()) };
    let Some(log) = host.store().log(GROUP) else { return Ok(()) };

    // Match the segment size to the snapshot interval, so that the log can be trimmed near each snapshot.
    let segment_bytes = host.settings().metadata_snapshot_bytes;
    let config = LogConfig { segment_bytes, ..log.borrow().config().as_ref().clone() };
    log.borrow_mut().set_config(config);

    let mut next_offset = KafkaOffset::ZERO;
    if let Some(snapshot) = choose(host, &log).await? {
        next_offset = snapshot.point.next_offset;
        tracing::info!(%next_offset, "starting from a snapshot of the cluster's metadata");
        count_footprint(host, controller, &snapshot).await;
        controller.replace_image(snapshot.image);
    }

    assert!(next_offset >= log.borrow().log_start_offset(), "the replay would skip deleted commands");
    Ok(controller.load(&log, next_offset).await?)
}

/// The snapshot to start from; `None` for a whole log without one.
///
/// A crash can leave a received snapshot ahead of the log. It is removed unless nothing else covers the log's start,
/// because a recovery from this node would give its offsets to other commands.
async fn choose(host: &impl SnapshotHost, log: &LogRef) -> Result<Option<Snapshot>, LoadError> {
    let files = files_beside(host, log);
    let start = log.borrow().log_start_offset();

    let mut reached = None;
    let mut ahead = Vec::new();
    for (_, path) in files.list().await.map_err(StorageError::io("list", files.dir()))? {
        match read(host, &files, &path).await {
            Ok(snapshot) if snapshot.point.next_offset < start => {}
            Ok(snapshot) if reaches(log, snapshot.point) => {
                reached = Some(snapshot);
                break;
            }
            Ok(snapshot) => ahead.push(snapshot),
            Err(error) => {
                tracing::error!("{}: this snapshot of the cluster's metadata cannot be read: {error}", path.display());
            }
        }
    }

    if reached.is_none() && start > KafkaOffset::ZERO {
        let newest = ahead.into_iter().next();
        return newest.map(Some).ok_or_else(|| LoadError::NoSnapshot { dir: files.dir().to_owned(), start });
    }

    for snapshot in ahead {
        // Beside a log that has forgotten, it may be the last copy of its commands.
        let is_kept = log.borrow().descriptor().has_forgotten();
        let gone = if is_kept { files.set_aside(snapshot.point).await } else { files.remove(snapshot.point).await };
        gone.map_err(StorageError::sync(files.dir()))?;
    }
    Ok(reached)
}

async fn read(host: &impl SnapshotHost, files: &SnapshotFiles, path: &Path) -> io::Result<Snapshot> {
    let bytes = files.read(path).await?;
    host.compute(move || Snapshot::decode(&bytes)).await.map_err(io::Error::other)
}

/// Whether the image has commands that the log lacks.
pub(in crate::controller) fn is_ahead_of_log(host: &impl MetadataHost) -> bool {
    let applied = host.metadata_controller().and_then(|controller| controller.applied.get());
    host.store().log(GROUP).is_some_and(|log| applied > Some(log.borrow().next_offset()))
}
