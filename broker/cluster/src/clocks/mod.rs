//! A node's time, and the comparison of its clock with the other nodes' (ADR 0048).
//!
//! `comparison` decides, sans-IO. `rounds` asks the peers through a [`ClockHost`], and gives the result to the
//! [`NodeClock`], which all threads read. The server runs the rounds, and tells the operator.

mod comparison;
mod node_clock;
mod rounds;
#[cfg(test)]
mod tests;

pub use self::comparison::{Answer, Comparison};
pub use self::node_clock::NodeClock;
pub use self::node_clock::host_date;
pub use self::rounds::{ClockHost, ROUND_INTERVAL, compare};
