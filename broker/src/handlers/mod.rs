//! One file per Kafka API, numbered as Kafka numbers them; what several share stands beside them without a number.

pub mod capacity;
pub mod changes;
pub mod clients;
pub mod cluster;
pub mod configs;
pub mod coordinators;
pub mod fetch;
pub mod groups;
pub mod produce;
pub mod security;
pub mod share;
pub mod split;
pub mod streams;
pub mod topics;
pub mod transactions;
pub mod twins;

/// Whether a topic is the broker's own, as Kafka's `Topic.INTERNAL_TOPICS`.
pub fn internal(name: &str) -> bool {
    matches!(
        name,
        thalweg_coordinator::group::OFFSETS_TOPIC
            | thalweg_coordinator::transaction::STATE_TOPIC
            | thalweg_coordinator::share::STATE_TOPIC
    )
}
