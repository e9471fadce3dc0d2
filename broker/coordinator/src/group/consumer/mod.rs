//! Consumer groups of KIP-848: the coordinator assigns, members come to their assignments one by one.
//!
//! A group is what its records say ([`group::ConsumerGroup::replay`]). Each request works on a copy ([`draft::Draft`]): it is
//! replayed into the copy record by record, then the copy takes the group's place and the records are written. What is not
//! durable yet is kept apart from what is ([`modern`]), so that a write that fails is undone.
//!
//! Behaviour follows Kafka 4.3's `GroupMetadataManager`. Expressions are resolved at once, where Kafka does it on another
//! thread: the group's epoch then grows once instead of twice.

mod advance;
mod assignor;
mod check;
mod classic;
pub(crate) mod codec;
mod config;
mod describe;
mod draft;
mod erase;
mod group;
mod hash;
mod heartbeat;
mod leave;
mod member;
mod modern;
mod offsets;
mod open;
mod reconcile;
mod record;
mod refusal;
mod regex;
mod size;
mod target;
#[cfg(test)]
mod tests;
mod topics;
pub(crate) mod words;

pub(crate) use advance::{is_over, may_assign, update_epoch};
pub use assignor::Assignor;
pub(crate) use config::Terms;
pub use config::{ConsumerConfig, MigrationPolicy};
pub(crate) use draft::Draft;
pub(crate) use group::ConsumerGroup;
pub(crate) use member::{
    CurrentAssignment, EPOCH_JOIN, EPOCH_LEFT, Member, MemberMetadata, MemberState, Owned, Partitions,
};
pub(crate) use modern::Modern;
pub(crate) use open::Opened;
pub(crate) use record::{ConsumerRecord, GroupEpoch, KeptTopic, KeptTopics, Kind, TargetEpoch};
pub(crate) use refusal::Refusal;
pub(crate) use topics::Cluster;
