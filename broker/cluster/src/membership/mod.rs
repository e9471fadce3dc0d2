//! The members of a cluster.
//!
//! - `forming` decides what a blank node does, `begin` polls the bootstrap servers for it, and `solitude`
//!   reports a node that has founded a cluster alone. `founders` waits until all founders have registered.
//! - `join` handles join requests, and `lost_majority` those for a recovery of the metadata.
//! - `voters` changes the controller's voters, `owed_votes` restores lost ones, and `more_voters` raises them to three.
//! - `levels` raises the cluster level, and waits for it.

pub mod begin;
pub mod forming;
pub mod founders;
pub mod join;
pub mod levels;
pub mod lost_majority;
pub mod more_voters;
pub mod owed_votes;
pub mod solitude;
pub mod voters;
