//! Consumer groups (KIP-848): the coordinator computes the assignment, and each member converges on it independently.
//!
//! A group's state is the replay of its records ([`group::ConsumerGroup::replay`]). Each request replays its new
//! records into a copy ([`draft::Draft`]). The copy then replaces the group, and the records are written. The durable
//! state is kept separately ([`modern`]), so a failed write can be undone.
//!
//! Behaviour follows Kafka 4.3's `GroupMetadataManager`, except that regular expressions are resolved synchronously.
//! Kafka resolves them on another thread and therefore bumps the group epoch twice instead of once.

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

pub use self::regex::resolve::{RegexMatches, RegexSearch};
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
