//! Limits on the memory that clients can use in a shard. Kafka limits only the size of a request.

pub(super) use thalweg_protocol::TOPIC_NAME_LENGTH_MAX;

/// Longest transactional id: the int16 length of the record's key.
pub(super) const ID_LENGTH_MAX: usize = i16::MAX as usize;

/// The maximum number of transactional ids per shard.
#[cfg(not(test))]
pub(super) const TRANSACTIONS_MAX: usize = 1_000_000;
#[cfg(test)]
pub(super) const TRANSACTIONS_MAX: usize = 8;

/// Ids checked for expiry per tick, so that the scan does not block the core.
#[cfg(not(test))]
pub(super) const EXPIRY_IDS_PER_TICK_MAX: usize = 10_000;
#[cfg(test)]
pub(super) const EXPIRY_IDS_PER_TICK_MAX: usize = 2;

/// Timed-out transactions aborted per tick.
pub(super) const TIMEOUTS_PER_TICK_MAX: usize = 1_000;

/// Space for the tagged fields that a decision adds to the record. It ensures that every transaction can be ended.
pub(super) const DECISION_SIZE_RESERVE_BYTES: usize = 64;

/// The delay before a failed marker is retried.
pub(super) const MARKER_RETRY_MS: i64 = 500;

/// The maximum decompressed size of a batch of `__transaction_state` during loading.
pub(super) const LOAD_BATCH_SIZE_MAX_BYTES: usize = 256 * 1024 * 1024;

const _: () = assert!(TOPIC_NAME_LENGTH_MAX < ID_LENGTH_MAX);
