//! The transaction coordinator. For each transactional id it tracks the producer, the partitions and the decision.
//!
//! A [`TransactionShard`] holds all transactional ids of one partition of `__transaction_state`, on that partition's
//! owner. It is sans-IO: a request or timer goes in with the time, and [`Effect`]s come out.
//!
//! A driver uses it as follows:
//! 1. Call [`TransactionShard::new`], [`TransactionShard::load`] for every batch, then [`TransactionShard::loaded`].
//! 2. Pass requests to [`TransactionShard::init_producer_id`], [`TransactionShard::add_partitions`],
//!    [`TransactionShard::end`] and the like. Call [`TransactionShard::supply`] first while
//!    [`TransactionShard::wants_producer_id`] is true.
//! 3. Propose each [`Effect::Append`] to the partition's Raft group, in order. Report each commit or failure with
//!    [`TransactionShard::appended`], in the same order.
//! 4. Write the markers of each [`Effect::Errand`], and report the results with [`TransactionShard::marked`].
//! 5. Call [`TransactionShard::tick`] at [`TransactionShard::next_deadline`].
//! 6. Pass each new image to [`TransactionShard::follow_forks`], at the latest before the next request.
//! 7. Call [`TransactionShard::unload`] when leadership is lost.
//!
//! Behaviour follows Kafka's `TransactionCoordinator` and `TransactionMetadata` (4.3): KIP-98, KIP-360 (producer
//! recovery after an error) and KIP-890 (a new epoch for every transaction).
//!
//! **Invariant:** a decision (`PrepareCommit`, `PrepareAbort`) is durable before its first marker is requested, and
//! never changes.
//!
//! **Invariant:** a producer id and epoch are durable before a client receives them.

mod add;
mod append;
mod commits;
mod delayed;
mod driven;
mod effect;
mod end;
mod expiry;
mod fence;
mod forks;
mod hold;
mod init;
mod limits;
mod load;
mod markers;
mod metadata;
mod query;
mod record_codec;
mod shard;
mod state;
#[cfg(test)]
mod tests;
mod ties;
mod timeouts;
mod version;

pub use commits::ForeignLog;
pub use effect::{Effect, Marking, Producer, Response, TopicPartition, replies};
pub use forks::{OpenTransaction, TransactionStatus};
pub use query::{Described, Filter, Listed};
pub use shard::{TransactionConfig, TransactionShard};
pub use state::State;
pub use thalweg_protocol::error::ErrorCode;
pub use ties::each_commit;
pub use version::TransactionVersion;

pub use super::effect::{AppendToken, ReplyToken};

/// The internal topic of the transaction coordinator.
pub const STATE_TOPIC: &str = thalweg_model::internal_topics::TRANSACTIONS_TOPIC;
