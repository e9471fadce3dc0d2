//! Streams groups (KIP-1071): the coordinator creates the application's internal topics and assigns its tasks.
//!
//! The design matches consumer groups ([`super::consumer`]). A group's state is the replay of its records
//! ([`group::StreamsGroup::replay`]). Each request works on a copy ([`draft::Draft`]), and the durable state is kept
//! separately ([`versions`]). A new coordinator rebuilds the state that is not persisted ([`group::Soft`]).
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
