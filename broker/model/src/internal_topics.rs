//! The topics in which the coordinators and the services keep their state.

pub use thalweg_messages::topics::SCHEMAS_TOPIC;

pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";
/// Holds each link's newest cut that has arrived.
pub const CUTS_TOPIC: &str = "__thalweg_links";

/// As in Kafka's `Topic.INTERNAL_TOPICS`.
pub fn is_internal(name: &str) -> bool {
    matches!(name, OFFSETS_TOPIC | TRANSACTIONS_TOPIC | SHARE_STATE_TOPIC)
}
