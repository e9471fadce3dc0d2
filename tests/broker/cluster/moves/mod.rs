//! Replicas and leaders that change their node, directory or core.

mod balance;
mod log_dirs;
pub mod maintenance;
mod migration;
pub(super) mod reassign;
pub(super) mod recovery;
mod segment_transfers;
