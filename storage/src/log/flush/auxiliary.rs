//! Auxiliary files for Kafka's tools and brokers. Recovery never reads them, so they are written without a sync and a
//! failed write is only logged.

use std::fmt::Write as _;
use std::path::PathBuf;

use bytes::Bytes;
use thalweg_protocol::uuid_text;

use crate::log::{LogRef, PartitionLog, SNAPSHOT_SUFFIX, file_name};

/// Writes `<offset>.snapshot`, the producer state at the flushed offset, if there are producers. Kafka writes one at
/// each roll and at shutdown (`UnifiedLog.roll`, `ProducerStateManager.takeSnapshot`).
pub(super) async fn write_producer_snapshot(log: &LogRef) {
    let snapshot = log.borrow().producer_snapshot();
    if let Some((path, content)) = snapshot {
        write(log, path, content).await;
    }
}

pub(super) async fn write_epochs(log: &LogRef) {
    let (path, content) = {
        let log = log.borrow();
        (log.descriptor.dir.join("leader-epoch-checkpoint"), Bytes::from(log.epoch_checkpoint()))
    };
    write(log, path, content).await;
}

/// Writes Kafka's `partition.metadata` (`PartitionMetadataFile`). Its topic id distinguishes a recreated topic from a
/// deleted one of the same name.
pub(super) async fn write_metadata(log: &LogRef) {
    let (path, content) = {
        let log = log.borrow();
        let id = uuid_text(&log.descriptor.topic_id);
        (log.descriptor.dir.join("partition.metadata"), Bytes::from(format!("version: 0\ntopic_id: {id}\n")))
    };
    write(log, path, content).await;
}

async fn write(log: &LogRef, path: PathBuf, content: Bytes) {
    let shared = std::rc::Rc::clone(&log.borrow().shared);
    if let Err(error) = shared.disk.write_file(&path, content).await {
        tracing::warn!(path = %path.display(), %error, "cannot write an auxiliary file; only Kafka's tools need it");
    }
}

impl PartitionLog {
    fn producer_snapshot(&self) -> Option<(PathBuf, Bytes)> {
        if self.flushed_producers.is_empty() {
            return None;
        }
        let name = file_name(self.flushed.next_offset, SNAPSHOT_SUFFIX);
        Some((self.descriptor.dir.join(name), self.flushed_producers.encode_kafka()))
    }

    /// Kafka's `leader-epoch-checkpoint` (`LeaderEpochCheckpointFile`): version, count, then one epoch per line.
    fn epoch_checkpoint(&self) -> String {
        let epochs = self.epochs();
        let mut text = format!("0\n{}\n", epochs.len());
        for (epoch, offset) in epochs {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{epoch} {offset}");
        }
        text
    }
}
