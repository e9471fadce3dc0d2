//! The state of the controller's group, and of one node's copy of its log.

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::Generation;

/// The state of the controller's group. As in Kafka, offsets start at 0 and count all log entries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct QuorumState {
    pub leader: i32,
    pub epoch: i32,
    pub high_watermark: i64,
    pub members: Vec<QuorumMember>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct QuorumMember {
    pub node: i32,
    /// False for a learner.
    pub votes: bool,
    pub end_offset: i64,
    /// When the member was last seen up, and last caught up; -1 for never.
    pub heard: i64,
    pub caught_up: i64,
}

/// The cluster's metadata on one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataHere {
    pub(crate) generation: Generation,
    /// The term of the last log entry, committed or not.
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) leader: Option<i32>,
    /// The voter sets that each need a majority. There are two during a membership change.
    pub(crate) voters: Vec<Vec<i32>>,
    /// The newest last.
    pub(crate) changes: Vec<Change>,
    /// The copy does not vote.
    #[serde(default)]
    pub(crate) has_forgotten: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Change {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) at_ms: i64,
    pub(crate) what: String,
}

/// A version of the metadata that all nodes must have applied.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Settling {
    pub(crate) version: u64,
    /// The nodes that the sender takes for down, and so does not ask.
    pub(crate) absent: Vec<i32>,
}

/// The limit that a proposal exceeds. None of its commands was applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Excess {
    #[error("One change of the metadata can have at most {max_bytes} bytes, and this one has {size_bytes}: split it.")]
    Command { size_bytes: usize, max_bytes: usize },
    #[error(
        "The cluster's metadata has {used_bytes} bytes, and {growth_bytes} more would exceed \
         thalweg.metadata.max.bytes={max_bytes}: delete unused topics, settings, ACLs or users, or raise the limit."
    )]
    Metadata { used_bytes: usize, growth_bytes: usize, max_bytes: usize },
}
