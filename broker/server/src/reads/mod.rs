//! Reads of records for clients: their sessions, their memory and their waits.

pub mod closest;
pub mod memory;
pub mod partition_set;
pub mod read;
pub(crate) mod remote;
pub mod room;
pub mod session;
pub mod watch;
