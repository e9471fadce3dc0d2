//! Read APIs: Fetch, ListOffsets and OffsetForLeaderEpoch.

pub mod closest;
pub(crate) mod k01_fetch;
pub(crate) mod k02_list_offsets;
pub(crate) mod k23_offset_for_leader_epoch;
pub mod memory;
pub mod read;
pub mod response;
pub mod session;
