//! The share coordinator (KIP-932). It stores the records that share groups have completed, and the delivery counts of
//! the others.
//!
//! A [`ShareStateShard`] holds all share-partitions of one partition of `__share_group_state`, on that partition's
//! owner. Its requests come from the owners of the topic partitions ([`self::partition`]). It is sans-IO: a request and
//! the time go in, [`Effect`]s come out.
//!
//! Like Kafka's `ShareCoordinatorShard`, it writes the full state periodically (`ShareSnapshot`) and only the changes
//! in between (`ShareUpdate`).
//!
//! **Invariant:** reads return only durable state, and every acknowledged write is durable.

mod ask;
mod codec;
pub mod dead_letters;
mod driven;
mod forks;
mod links;
mod load;
mod merge;
pub mod partition;
mod shard;
mod states;
#[cfg(test)]
mod tests;
mod upkeep;

pub use ask::Ask;
pub use codec::Record;
pub use shard::{ShareStateConfig, ShareStateShard, State};
pub use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{KafkaOffset, StrBytes};
use uuid::Uuid;

pub use super::effect::{AppendToken, ReplyToken};
use crate::reply::declare_replies;

/// Identifies a share-partition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct StateKey {
    pub group: StrBytes,
    pub topic: Uuid,
    pub partition: i32,
}

impl StateKey {
    /// The key that selects the partition of `__share_group_state`: Kafka's `SharePartitionKey.asCoordinatorKey`, with
    /// the topic id in Kafka's text form.
    #[must_use]
    pub fn coordinator_key(&self) -> String {
        format!("{}:{}:{}", &*self.group, topic_text(self.topic), self.partition)
    }
}

/// Kafka's text form of a topic id: URL-safe Base64 without padding.
#[must_use]
pub fn topic_text(topic: Uuid) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let mut text = String::with_capacity(22);
    for three in topic.as_bytes().chunks(3) {
        let bits = three.iter().fold(0_u32, |bits, byte| (bits << 8) | u32::from(*byte)) << (8 * (3 - three.len()));
        for digit in 0..=three.len() {
            let index = (bits >> (18 - 6 * digit)) & 0x3F;
            text.extend(DIGITS.get(index as usize).map(|digit| char::from(*digit)));
        }
    }
    text
}

/// An action for the driver.
pub type Effect = crate::Effect<Response, Errand>;

/// The shard's effects other than replies and appends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Errand {
    /// Delete the records before this offset from the shard's partition.
    DeleteBefore(KafkaOffset),
}

declare_replies! {
    /// The response to a request.
    #[derive(Clone, PartialEq, Debug)]
    pub enum Response {
        /// The stored state, if any.
        Read(Result<Option<State>, ErrorCode>),
        Written(Result<(), ErrorCode>),
    }
}

/// The internal topic of the share coordinator.
pub const STATE_TOPIC: &str = thalweg_model::internal_topics::SHARE_STATE_TOPIC;
