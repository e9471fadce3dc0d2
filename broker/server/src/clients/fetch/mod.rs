//! The state of fetches: sessions, memory and waits. [`crate::reads`] draws the path of a fetch.

pub mod look;
pub mod memory;
pub mod partition_set;
pub mod room;
pub mod session;
pub mod watch;
