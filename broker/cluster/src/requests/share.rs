//! The requests of share groups between nodes.

use serde::{Deserialize, Serialize};
use thalweg_coordinator::share::partition::KeptState;
use thalweg_coordinator::share::{Ask, StateKey};
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

/// A share-partition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ShareName {
    pub group: String,
    pub topic: Uuid,
    pub partition: i32,
}

/// A share-partition's stored state, and the epoch of the leader that wrote it.
pub type Kept = (ShareName, KeptState, i32);

/// A share group request to a peer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShareQuery {
    /// Sent to the leader of the `__share_group_state` partition.
    State(ShareName, Ask),
    /// Get a group's stored state from the partitions that the receiver leads.
    States(String),
    /// Delete a group's stored state, for all topics or for one.
    Forget(String, Option<Uuid>),
    /// Invalidate a group's in-memory state.
    Reload(String, Option<Uuid>),
    /// Check that the group exists, and whether it has members. Sent to its coordinator.
    HasMembers(String),
    /// Get the end offsets of partitions that the receiver leads.
    Ends(Vec<(Uuid, i32)>),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShareReply {
    Kept(Option<KeptState>),
    States(Vec<Kept>),
    Done,
    HasMembers(bool),
    /// -1 for a partition that the node does not lead.
    Ends(Vec<i64>),
    /// Kafka's error code.
    Failed(i16),
}

impl ShareName {
    pub fn of(key: &StateKey) -> Self {
        Self { group: key.group.to_string(), topic: key.topic, partition: key.partition }
    }

    /// For a list of one group's partitions. A group id can have 32 KiB, so it is not repeated.
    pub fn without_group(key: &StateKey) -> Self {
        Self { group: String::new(), topic: key.topic, partition: key.partition }
    }

    pub fn key(&self) -> StateKey {
        StateKey { group: StrBytes::from_string(self.group.clone()), topic: self.topic, partition: self.partition }
    }
}

impl ShareReply {
    pub fn failed(code: ErrorCode) -> Self {
        Self::Failed(code.code())
    }
}
