//! The group coordinator: membership, generations and committed offsets. It serves classic groups, consumer groups
//! (KIP-848, [`consumer`]), share groups (KIP-932) and streams groups (KIP-1071, [`streams`]).
//!
//! One [`GroupShard`] holds all groups of one `__consumer_offsets` partition and runs on that partition's owner core.
//! It is sans-IO: a request or timer goes in with the time, and [`Effect`]s come out.
//!
//! The driver:
//! 1. Calls [`GroupShard::new`], [`GroupShard::load`] for every batch of the partition, then [`GroupShard::loaded`].
//! 2. Passes requests to [`GroupShard::join`], [`GroupShard::sync`] and so on. It proposes each [`Effect::Append`] to
//!    the partition's Raft group in order, and reports the results to [`GroupShard::appended`] in the same order.
//! 3. Calls [`GroupShard::tick`] at [`GroupShard::next_deadline`].
//! 4. Calls [`GroupShard::unload`] when leadership is lost.
//!
//! Behaviour follows Kafka's `GroupMetadataManager` and `OffsetMetadataManager` (4.x), including static members
//! (KIP-345) and the required member id (KIP-394).
//!
//! **Invariant:** OffsetFetch returns only durable offsets. An offset becomes visible when its append completes.

mod admin;
mod append;
mod batch;
mod caller;
mod classic;
mod consumer;
mod context;
mod driven;
mod effect;
mod fence;
mod forks;
mod limits;
mod links;
mod load;
mod member_id;
mod offsets;
mod readable;
mod record;
mod record_codec;
mod shard;
mod share;
mod streams;
mod summary;
#[cfg(test)]
mod tests;
mod timers;
mod weight;
pub mod wire;

pub use caller::Caller;
pub use consumer::{Assignor, ConsumerConfig, MigrationPolicy, RegexMatches, RegexSearch};
pub use context::GroupConfig;
pub use effect::{Effect, Errand, Response, ShareBeat, StreamsBeat, replies};
pub use fence::FENCED_MS;
pub use links::each_staged;
pub use offsets::fetch::OffsetCursor;
pub use offsets::reset::{GroupReset, TopicReset};
pub use readable::{Readable, readable};
pub use shard::GroupShard;
pub use share::ShareConfig;
pub use streams::{MissingTopic, StatusCode, StreamsConfig};
pub use summary::GroupSummary;
pub use thalweg_protocol::error::ErrorCode;

pub use self::classic::state::GroupState;
pub use super::effect::{AppendToken, ReplyToken};

/// The internal topic for groups and their offsets.
pub const OFFSETS_TOPIC: &str = thalweg_model::internal_topics::OFFSETS_TOPIC;
