//! The state of fetches: sessions, memory and waits. [`crate::reads`] draws the path of a fetch.

pub mod memory;
pub mod partition_set;
pub mod response_budget;
pub mod result;
pub mod session;
pub mod watch;
