//! The quarantine of one node: the records that it keeps because their partitions may lack them.

use serde::{Deserialize, Serialize};

use crate::loss::{Consent, Loss, LossKind};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuarantineRequest {
    /// The next page of entries, in the order of their paths.
    List { after: Option<String> },
    /// The number of given-up logs that become entries once their partitions have all replicas again.
    Pending,
    /// The log directories that the node has started without. Their entries are unknown.
    DeadDrives,
    /// The base offsets of an entry's segments.
    Segments { path: String },
    /// The next piece of a segment.
    Read { path: String, segment: i64, position: u64 },
    /// Lets `cluster recover` continue the entry's partition from it.
    Offer { path: String },
    /// `size_bytes` is the listed size. Another entry may have the path by now.
    Delete { path: String, size_bytes: u64, accept: Consent },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuarantineReply {
    /// Empty after the last page.
    Entries(Vec<Quarantined>),
    Pending(usize),
    DeadDrives(Vec<String>),
    Segments(Vec<i64>),
    /// In Base64. Empty at the segment's end.
    Piece(String),
    /// The path to which the entry has moved.
    Offered(String),
    Done,
}

/// An entry of the quarantine.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Quarantined {
    pub path: String,
    /// Absent for a file of a write-ahead log, which has records of many topics.
    pub topic: Option<String>,
    pub partition: Option<i32>,
    /// The first segment's base offset. It is absent, like the next two, without an intact batch.
    pub start_offset: Option<i64>,
    pub end_offset: Option<i64>,
    /// The leader epoch of the last batch.
    pub epoch: Option<i32>,
    pub size_bytes: u64,
    pub is_offered: bool,
    /// The cluster has no topic with its id: that was deleted, or a recovery of the metadata has lost it.
    pub is_topic_gone: bool,
}

impl Quarantined {
    /// The loss that its deletion is.
    pub fn loss(&self) -> Loss {
        Loss::new(LossKind::RemovedRecords, self.path.clone(), "it may be the last copy of acknowledged records")
    }
}
