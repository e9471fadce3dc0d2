//! Takes snapshots, and trims the log.

use bytes::Bytes;
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_storage::StorageError;

use super::format::SnapshotError;
use super::{Snapshot, SnapshotHost, capture, files_beside};
use crate::controller::GROUP;

/// Why taking a snapshot failed. The log keeps growing, and no data is lost.
#[derive(Debug, thiserror::Error)]
enum TakeError {
    #[error(transparent)]
    Format(#[from] SnapshotError),
    #[error("the file differs from what was written")]
    Altered,
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// Takes a snapshot whenever the log has grown by enough, for as long as the core runs.
pub async fn run(host: impl SnapshotHost) {
    let Some(controller) = host.metadata_controller() else { return };
    let mut seen = 0;
    loop {
        seen = controller.changed.wait(seen).await;
        if controller.unsaved_bytes.get() < host.settings().metadata_snapshot_bytes {
            continue;
        }
        let Some(snapshot) = capture(&host, controller) else { continue };

        // After a failure, the next attempt comes one full snapshot interval later.
        controller.unsaved_bytes.set(0);
        controller.saving.set(true);
        let saved = save(&host, snapshot).await;
        controller.saving.set(false);

        match saved {
            Ok(()) => {}
            Err(TakeError::Storage(error @ StorageError::SyncFailed { .. })) => return host.fail_storage(error),
            Err(error) => {
                tracing::error!(%error, "cannot take a snapshot of the cluster's metadata; its log keeps growing");
            }
        }
    }
}

async fn save(host: &impl SnapshotHost, snapshot: Snapshot) -> Result<(), TakeError> {
    let Some(files) = host.store().log(GROUP).map(|log| files_beside(host, &log)) else { return Ok(()) };
    let point = snapshot.point;
    let now = host.timestamp();
    let (bytes, checksum) = host.compute(move || encode_verified(&snapshot, now)).await?;

    // The snapshot must not be ahead of the log after a power cut.
    host.store().sync().await?;
    let size = bytes.len();
    files.write(point, bytes).await?;

    let stored = files.read_back(point).await?;
    if host.compute(move || crc32c::crc32c(&stored)).await != checksum {
        return Err(TakeError::Altered);
    }
    tracing::info!(next_offset = %point.next_offset, bytes = size, "a snapshot of the cluster's metadata was taken");

    if let Some(start) = files.prune(point).await? {
        assert!(start < point.next_offset, "the log is cut only before a durable and readable snapshot");
        cut_log(host, start).await?;
    }
    Ok(())
}

/// Returns bytes that a start can decode, and their checksum. Others never reach the drive.
fn encode_verified(snapshot: &Snapshot, now: TimestampMs) -> Result<(Bytes, u32), SnapshotError> {
    let bytes = snapshot.encode(now)?;
    Snapshot::verify(&bytes)?;
    let checksum = crc32c::crc32c(&bytes);
    Ok((bytes, checksum))
}

/// Deletes the whole segments before `start`.
async fn cut_log(host: &impl SnapshotHost, start: KafkaOffset) -> Result<(), StorageError> {
    let Some(log) = host.store().log(GROUP) else { return Ok(()) };
    // `start` is committed, so this can fail only harmlessly: a log replaced meanwhile starts later.
    let _ = host.store().persist_log_start(GROUP, start);
    // Without its write-ahead log, an earlier checkpoint would need the deleted segments and reach no snapshot.
    host.store().checkpoint().await?;
    host.store().check_retention_of(&log, host.timestamp()).await
}
