//! An owner's result for one partition of a fetch.

use bytes::Bytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::batches;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId};
use thalweg_raft_types::GroupId;
use thalweg_storage::log::{AbortedTransaction, Extent};

/// The offsets of one partition, with its records or the reason why it has none.
#[derive(Debug)]
pub struct PartitionRead {
    pub slot: usize,
    pub offsets: Offsets,
    pub outcome: Outcome,
}

/// The offsets that a response reports for a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Offsets {
    pub high_watermark: i64,
    pub last_stable_offset: i64,
    pub log_start_offset: i64,
}

impl Offsets {
    pub const UNKNOWN: Self = Self { high_watermark: -1, last_stable_offset: -1, log_start_offset: -1 };
}

#[derive(Debug)]
pub enum Outcome {
    /// The client has all records.
    AtEnd,
    /// Records exist, and were not read.
    Available(Extent),
    Records(Records),
    Failed(ErrorCode),
    /// The last epoch that the client and the log share, and its end.
    Diverged(LeaderEpoch, KafkaOffset),
    /// The preferred read replica.
    Redirected(NodeId),
}

#[derive(Debug)]
pub struct Records {
    pub group: GroupId,
    pub chunks: Vec<Bytes>,
    pub size_bytes: usize,
    /// The memory that the chunks keep allocated.
    pub held_bytes: usize,
    /// The high watermark or the last stable offset that limited the read.
    pub end: KafkaOffset,
    /// The transactions whose records a `read_committed` consumer must skip.
    pub aborted: Vec<AbortedTransaction>,
}

impl Records {
    /// The number of records, without transaction markers.
    pub fn count(&self) -> u64 {
        let headers =
            self.chunks.iter().flat_map(|chunk| batches(chunk).map_while(Result::ok)).map(|batch| batch.header);
        headers.filter(|it| !it.attributes.is_control()).map(|it| u64::from(it.records_count.unsigned_abs())).sum()
    }
}

impl PartitionRead {
    pub fn failed(slot: usize, code: ErrorCode) -> Self {
        Self { slot, offsets: Offsets::UNKNOWN, outcome: Outcome::Failed(code) }
    }
}
