//! Read APIs: Fetch, ListOffsets and OffsetForLeaderEpoch.

mod gather;
pub(crate) mod k01_fetch;
pub(crate) mod k02_list_offsets;
pub(crate) mod k23_offset_for_leader_epoch;
mod response;
