//! The controller's log: a batch of records, each one command as JSON.

use bytes::BytesMut;
use thalweg_model::limits::{
    COMMAND_MAX_BYTES, PEER_ANSWER_MAX_BYTES, PEER_ENTRY_MAX_BYTES, PROPOSAL_COMMANDS_MAX, PROPOSAL_MAX_BYTES,
};
use thalweg_model::metadata::{Command, json};
use thalweg_protocol::records::{BatchBuilder, BatchView, RecordError};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_storage::wal::RECORD_LEN_MAX;

use super::ControllerError;
use crate::requests::metadata::Excess;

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

/// More than the framing around a command: in its batch, in a record of the write-ahead log, or in a peer's request.
const FRAMING_BYTES: usize = 4096;

const BATCH_SIZE_MAX_BYTES: usize = COMMAND_MAX_BYTES + FRAMING_BYTES;

/// The limit on an entry in release 0.4.0 with its default settings.
const OLD_PEER_ENTRY_MAX_BYTES: usize = 100 * 1024 * 1024;

// Every reader takes the largest command. A peer's frame holds an entry and more, so it also holds a forwarded proposal.
const _: () = {
    assert!(PROPOSAL_MAX_BYTES + PROPOSAL_COMMANDS_MAX <= COMMAND_MAX_BYTES);
    assert!(BATCH_SIZE_MAX_BYTES <= OLD_PEER_ENTRY_MAX_BYTES);
    assert!(BATCH_SIZE_MAX_BYTES <= PEER_ENTRY_MAX_BYTES);
    assert!(PEER_ENTRY_MAX_BYTES + FRAMING_BYTES <= RECORD_LEN_MAX);
    assert!(RECORD_LEN_MAX <= super::snapshot::BATCH_SIZE_MAX_BYTES);
    assert!(PROPOSAL_COMMANDS_MAX * FRAMING_BYTES <= PEER_ANSWER_MAX_BYTES);
};

/// A command's JSON. Every command passes this check before it enters the log.
pub(super) fn encode(command: &Command) -> Result<Vec<u8>, ControllerError> {
    let json = serde_json::to_vec(command).map_err(|error| ControllerError::Unwritable(error.to_string()))?;
    if json.len() > COMMAND_MAX_BYTES {
        return Err(Excess::Command { size_bytes: json.len(), max_bytes: COMMAND_MAX_BYTES }.into());
    }
    Ok(json)
}

/// A batch of one encoded command, to be stamped and proposed.
pub(super) fn batch(json: &[u8], now: TimestampMs) -> Result<BytesMut, RecordError> {
    let mut builder = BatchBuilder::new();
    builder.push(now, None, Some(json), &[])?;
    builder.build()
}

/// The offset after a batch, and the batch's commands.
pub fn commands(batch: &[u8]) -> Result<(KafkaOffset, Vec<Command>), LogError> {
    let view = BatchView::first(batch)?;
    let mut commands = Vec::new();
    // Release 0.4.0 stored any command that fitted the write-ahead log.
    for record in view.records(RECORD_LEN_MAX)? {
        let record = record?;
        let offset = record.offset;
        let value = record.value.ok_or(LogError::Empty(offset))?;
        commands.push(json::command(&value).map_err(|source| LogError::Command { offset, source })?);
    }
    Ok((view.header.next_offset(), commands))
}
