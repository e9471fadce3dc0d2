//! Cluster membership, and all coordination between nodes other than Raft.
//!
//! - `forming` decides what a blank node does, `begin` polls the bootstrap servers for it, and `identity` is the
//!   result.
//! - `join` handles join requests.
//! - `balance` spreads replicas and leaders over the nodes, and places new partitions.
//! - `elections` transfers leadership on request and to preferred replicas.
//! - `last_resort` recovers a partition that lost its majority, and `lost_majority` recovers the metadata. Other nodes
//!   detect that through `generation` and rejoin through `outlived`.
//! - `maintenance` moves leadership off nodes that must not lead.
//! - `members` moves a group's membership towards its partition's assignment.
//! - `voters` changes the controller's voters, and `levels` raises the cluster level.
//! - `question` defines the requests between nodes. `transactions` has those between coordinators and leaders.
//! - `leaders` announces partition leaders to all nodes, and `seen` derives the clients' view.

pub mod balance;
mod begin;
mod elections;
pub mod forming;
mod generation;
pub mod identity;
mod join;
mod last_resort;
mod leaders;
pub(crate) mod levels;
mod lost_majority;
mod maintenance;
pub mod members;
mod outlived;
mod owed_votes;
pub mod question;
pub mod repair;
mod room;
mod seen;
pub mod share;
mod state;
pub mod transactions;
mod voters;

pub use elections::Election;
pub use generation::Generations;
pub use identity::{ClusterIdentity, Founder};
pub(crate) use leaders::LeaderNews;
pub use room::lacks_room_for;
pub(crate) use seen::Seen;
pub use voters::{Placing, Standing};

pub(crate) use self::state::LeadershipWork;
