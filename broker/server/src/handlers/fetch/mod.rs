//! Read APIs: Fetch, ListOffsets and OffsetForLeaderEpoch.

pub mod closest;
mod gather;
pub(crate) mod k01_fetch;
pub(crate) mod k02_list_offsets;
pub(crate) mod k23_offset_for_leader_epoch;
pub mod memory;
pub mod partition_set;
pub mod read;
mod response;
pub mod room;
pub mod session;
pub mod watch;
