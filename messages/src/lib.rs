//! Thalweg's own messages, which Kafka's protocol lacks. They travel as JSON in the requests of the [`admin`] API.
//!
//! **Invariant:** nothing in this crate does I/O or reads a clock.

pub mod admin;
pub mod audit;
pub mod dead_letters;
pub mod diagnostics;
pub mod imported_keys;
pub mod link;
pub mod loss;
pub mod pattern;
pub mod quarantine;
pub mod relay;
pub mod remote;
pub mod space;
pub mod spared;
pub mod table;
pub mod topics;
pub mod usage;
