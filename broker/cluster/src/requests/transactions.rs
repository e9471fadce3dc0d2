//! The requests between transaction coordinators and partition leaders.

use serde::{Deserialize, Serialize};

/// A request to the coordinator to verify that partitions are in a transaction, or to add them (KIP-890).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Vouching {
    pub id: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub partitions: Vec<(String, i32)>,
    pub add: bool,
    /// An image version in which the partitions exist.
    #[serde(default)]
    pub metadata_version: u64,
}

/// A request to a leader to write transaction markers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Marking {
    pub marker: TxnMarker,
    /// The level of `transaction.version`.
    pub version: i8,
    /// The partitions' group ids. A topic name could have been reused meanwhile.
    pub groups: Vec<u64>,
}

/// The decision of a transaction, with the epochs of its producer and coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TxnMarker {
    pub producer_id: i64,
    pub producer_epoch: i16,
    /// A partition rejects markers with an older coordinator epoch.
    pub coordinator_epoch: i32,
    pub commit: bool,
}
