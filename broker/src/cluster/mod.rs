//! Which cluster this node belongs to, how it came to, and what nodes tell each other beside Raft.
//!
//! - `forming` decides what a blank node does, from what the bootstrap servers answer; `identity` is what was decided, as
//!   `meta.properties` keeps it; `begin` asks until there is a decision.
//! - `join` is the other side: what a member does for a node that wants in.
//! - `balance` spreads replicas and leaders over the nodes, and has the replicas of new partitions placed.
//! - `elections` move leadership, when somebody asks and when preferred replicas are back.
//! - `last_resort` has partitions go on that lost most of their replicas, and `lost_majority` the cluster's metadata. By `generation` the nodes
//!   that were lost know that this happened, and `outlived` is what they do then.
//! - `maintenance` has nodes give their leaders away that are to lead nothing.
//! - `members` decides how a group's members come to be those that its partition shall have.
//! - `voters` change who votes in the controller's group; `levels` brings the cluster to what all its nodes know.
//! - `question` has what one node asks another, `transactions` what coordinators ask leaders and the other way; `leaders` is how all nodes learn who leads a partition,
//!   and `seen` what clients are told of it.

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
