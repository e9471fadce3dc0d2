//! Builds the record batches that coordinators append.

use bytes::Bytes;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchBuilder, BatchHeader};

use super::codec::CodecError;

/// Key and value of a record; a tombstone has no value.
pub(super) type KeyValue = (Bytes, Option<Bytes>);

/// The size of a tombstone besides the names in its key, at most.
pub(super) const TOMBSTONE_BYTES: usize = 64;
pub(super) const TOMBSTONES_PER_BATCH_MAX: usize = 1000;

/// The number of tombstones that surely fit one batch, given the size of the names in each key.
pub(super) fn tombstones_per_batch(names_bytes: impl Iterator<Item = usize>, size_max_bytes: usize) -> usize {
    let largest_bytes = names_bytes.max().unwrap_or(0) + TOMBSTONE_BYTES;
    (size_max_bytes.saturating_sub(BatchHeader::LEN) / largest_bytes).clamp(1, TOMBSTONES_PER_BATCH_MAX)
}

/// Builds a batch without offsets or leader epoch. Like Kafka's log, it rejects a batch above `max.message.bytes` and a
/// string that overflows its length field.
pub(super) fn build(
    mut builder: BatchBuilder,
    records: impl Iterator<Item = Result<KeyValue, CodecError>>,
    size_max_bytes: usize,
    now: TimestampMs,
) -> Result<Bytes, ErrorCode> {
    let too_large = |_| ErrorCode::MessageTooLarge;
    for record in records {
        let (key, value) = record.map_err(|_| ErrorCode::MessageTooLarge)?;
        builder.push(now, Some(&key), value.as_deref(), &[]).map_err(too_large)?;
        if builder.size_bytes() > size_max_bytes {
            return Err(ErrorCode::MessageTooLarge);
        }
    }
    Ok(builder.build().map_err(too_large)?.freeze())
}
