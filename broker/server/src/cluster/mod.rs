//! A core as the host of [`thalweg_cluster`].
//!
//! - `host` and `clocks` implement its traits, and `answers` answers other nodes' questions.
//! - `share` and `transactions` have the coordinators' requests between nodes.
//! - `creation` checks and creates topics.

mod answers;
pub(crate) mod clocks;
pub mod creation;
mod host;
mod share;
mod transactions;
