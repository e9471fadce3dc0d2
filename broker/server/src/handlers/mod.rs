//! Request handlers, in one folder per area. Each Kafka API has a file named after its key, such as
//! `produce/k00_produce.rs`. Files without a key hold supporting code.
//!
//! A handler must not hold its core for a time that a client chooses. An administrative handler runs its loops in
//! `Context::compute` or `Context::apart`, and commits through `changes::Changes`. Other handlers loop with
//! `stepwise`, and give a coordinator a long list in `pieces`. A message quotes a client's text with `Quoted`.
//!
//! A handler is dropped when its client disconnects, so an audited change runs in `Context::run_to_end`.

pub(crate) mod audited;
pub mod capacity;
pub mod changes;
pub mod clients;
pub mod cluster;
pub mod configs;
pub mod fetch;
pub mod groups;
pub mod listing;
pub mod pieces;
pub mod produce;
pub mod security;
pub mod share;
pub mod split;
pub mod stepwise;
pub mod streams;
mod teams;
pub mod topics;
pub mod transactions;
pub mod twins;

/// Whether only the broker may write to a topic.
pub fn is_broker_owned(core: &crate::cores::Core, name: &str) -> bool {
    thalweg_model::internal_topics::is_internal(name)
        || crate::audit_topic::is_audit_topic(core, name)
        || name == thalweg_model::metadata::CUTS_TOPIC
}
