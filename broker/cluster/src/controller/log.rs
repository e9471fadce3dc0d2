//! The controller's log: a batch of records, each one command as JSON.

use bytes::BytesMut;
use thalweg_model::metadata::{Command, json};
use thalweg_protocol::records::{BatchBuilder, BatchView, RecordError};
use thalweg_protocol::{KafkaOffset, TimestampMs};

/// A failure to read the controller's log: a bug, a damaged drive or an unsupported cluster level.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error("a record at offset {0} has no value")]
    Empty(KafkaOffset),
    #[error("cannot parse the command at offset {offset}: {source}")]
    Command { offset: KafkaOffset, source: serde_json::Error },
    #[error("{0}")]
    Level(String),
}

/// Commands are far smaller, so a larger batch is corrupt.
const BATCH_SIZE_MAX_BYTES: usize = 64 * 1024 * 1024;

/// A batch of one command, to be stamped and proposed.
pub(super) fn batch(command: &Command, now: TimestampMs) -> Result<BytesMut, LogError> {
    let value =
        serde_json::to_vec(command).map_err(|source| LogError::Command { offset: KafkaOffset::ZERO, source })?;
    let mut builder = BatchBuilder::new();
    builder.push(now, None, Some(&value), &[])?;
    Ok(builder.build()?)
}

/// The offset after a batch, and the batch's commands.
pub fn commands(batch: &[u8]) -> Result<(KafkaOffset, Vec<Command>), LogError> {
    let view = BatchView::first(batch)?;
    let mut commands = Vec::new();
    for record in view.records(BATCH_SIZE_MAX_BYTES)? {
        let record = record?;
        let offset = record.offset;
        let value = record.value.ok_or(LogError::Empty(offset))?;
        commands.push(json::command(&value).map_err(|source| LogError::Command { offset, source })?);
    }
    Ok((view.header.next_offset(), commands))
}
