//! Cluster membership, and all coordination between nodes other than Raft.
//!
//! - `forming` decides what a blank node does, `begin` polls the bootstrap servers for it, and `identity` is the
//!   result.
//! - `join` handles join requests.
//! - `balance` spreads replicas and leaders over the nodes, and places new partitions.
//! - `elections` transfers leadership on request and to preferred replicas.
//! - `last_resort` reports the partitions that lost their majority, and `lost_majority` hosts the recovery of the
//!   metadata.
//! - `creation` checks and creates topics.
//! - `maintenance` moves leadership off nodes that must not lead.
//! - `voters` changes the controller's voters, and `levels` raises the cluster level.
//! - `question` defines the requests between nodes. `transactions` has those between coordinators and leaders.
//! - `leaders` announces partition leaders to all nodes, and `seen` derives the clients' view.

pub mod balance;
mod begin;
pub mod creation;
mod elections;
pub mod forming;
pub mod identity;
mod join;
mod last_resort;
mod leaders;
pub(crate) mod levels;
mod lost_majority;
mod maintenance;
mod owed_votes;
pub mod question;
mod room;
mod seen;
pub mod share;
pub(crate) mod solitude;
mod state;
pub mod transactions;
mod voters;

pub use elections::Election;
pub use identity::{ClusterIdentity, Founder};
pub(crate) use leaders::LeaderNews;
pub use voters::{Placing, Standing};
pub(crate) use {maintenance::run_relief, room::run_room, seen::Seen};

pub(crate) use self::state::LeadershipWork;
