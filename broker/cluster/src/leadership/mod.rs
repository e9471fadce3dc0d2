//! The leaders of partitions.
//!
//! - `leaders` announces them to all nodes, and `seen` derives the clients' view.
//! - `elections` transfers leadership on request and to preferred replicas.
//! - `maintenance` moves it off nodes that must not lead, and `room` makes a full node one of them.
//! - `last_resort` reports the partitions that lost their majority.

pub mod elections;
pub mod last_resort;
pub mod leaders;
pub mod maintenance;
pub mod room;
pub mod seen;
mod state;

pub use self::state::{LeadershipHost, LeadershipWork};
