//! The request for the lag of groups in another node's partitions.

use serde::{Deserialize, Serialize};

/// A group's offset in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Position {
    /// The partition's Raft group.
    pub group: u64,
    pub offset: i64,
}

impl Position {
    /// The offset of a partition in which the group has committed nothing.
    pub const UNCOMMITTED: i64 = -1;
}

/// The committed records from a [`Position`] on, without those that retention has deleted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Backlog {
    pub records: u64,
    /// The age of the first batch by its timestamp. 0 if there is none, or if it was not read.
    pub age_ms: u64,
    /// The offsets between the position and the log's start.
    pub deleted: u64,
    /// An open transaction begins at the position.
    pub awaits_transaction: bool,
}
