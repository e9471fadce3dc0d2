//! Coordinators: replicated state machines, each backed by a partition of an internal topic.

mod batch;
mod codec;
mod effect;
pub mod group;
mod load;
mod partition;
mod position;
mod reply;
#[cfg(test)]
mod script;
mod shard;
pub mod share;
mod time;
pub mod transaction;

pub use codec::own;
pub use effect::{AppendToken, Effect, Guard, ReplyToken};
pub use load::LoadError;
pub use partition::partition_for;
pub use position::{NO_OFFSET, Position, ResetRule, Verdict, Writer};
pub use reply::{ReplyKind, ReplyTo};
use shard::Phase;
pub use shard::{Effects, Shard};
use thalweg_protocol::error::ErrorCode;
pub use time::{CLOCK_TOLERANCE_MS, MonotonicMs, Now};

/// The pause between two slices of a shard's pass for a fork.
const FORK_SLICE_PAUSE_MS: i64 = 1;
/// The pause after a pass in which a write has failed.
const FORK_RETRY_MS: i64 = 500;

/// Maps a failed append to the error for the client, as Kafka's coordinators do.
fn append_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}
