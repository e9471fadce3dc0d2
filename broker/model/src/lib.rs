//! The state of a cluster: metadata and its commands, settings, ACLs and quotas.
//!
//! The crate has no event loop, storage or network. Only `config::load` and `config::machine` read files.

pub mod config;
mod core_id;
pub mod counters;
pub mod internal_topics;
pub mod java_pattern;
pub mod lending;
pub mod limits;
pub mod metadata;
pub mod own_topics;
pub mod quota;
pub mod security;
pub mod selection;
pub mod space_rules;
pub mod state_memory;

pub use core_id::CoreId;
