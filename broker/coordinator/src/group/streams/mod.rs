//! Streams groups (KIP-1071): the coordinator makes the application's internal topics, and gives its tasks to its members.
//!
//! Built as consumer groups are ([`super::consumer`]): a group is what its records say ([`group::StreamsGroup::replay`]),
//! each request works on a copy ([`draft::Draft`]), and what is not durable yet is kept apart from what is ([`versions`]).
//! What the group knows beyond its records ([`group::Soft`]) a new coordinator finds out anew.
//!
//! Behaviour follows Kafka 4.4's `GroupMetadataManager.streamsGroupHeartbeat`.

mod advance;
mod answer;
mod assignor;
mod check;
pub(super) mod codec;
mod config;
mod configure;
mod decode;
mod describe;
mod description;
mod draft;
mod group;
mod heartbeat;
mod leave;
mod member;
mod offsets;
mod open;
mod partitions;
mod progress;
mod reconcile;
mod record;
mod size;
mod static_member;
mod tasks;
#[cfg(test)]
mod tests;
mod topology;
mod versions;

pub use config::StreamsConfig;
pub use configure::{MissingTopic, StatusCode};
pub(super) use group::StreamsGroup;
pub(super) use record::StreamsRecord;
#[cfg(test)]
pub(super) use tests::record_text;
pub(super) use versions::Versions;
