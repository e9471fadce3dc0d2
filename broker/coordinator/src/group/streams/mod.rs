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
pub(crate) mod codec;
mod config;
mod decode;
mod describe;
mod draft;
mod group;
mod heartbeat;
mod leave;
mod member;
mod offsets;
mod open;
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
pub(crate) use group::StreamsGroup;
pub(crate) use record::StreamsRecord;
#[cfg(test)]
pub(crate) use tests::record_text;
pub(crate) use versions::Versions;

pub use self::topology::configure::{MissingTopic, StatusCode};
