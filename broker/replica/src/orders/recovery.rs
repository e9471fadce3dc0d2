//! The orders by which a recovered partition continues from the remote store (ADR 0060).

use thalweg_protocol::records::{BatchHeader, Marker};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, ProducerId};
use thalweg_raft_types::RaftIndex;
use thalweg_raft_types::remote::SegmentList;

/// Each gives the [`LogState`] after it. All but the first go to a kept replica, with the term of its recovery.
#[derive(Debug)]
pub enum Order {
    LookAtLeader,
    LookAtKept,
    /// The log keeps its records, and takes the store's list and log start.
    Relist(Box<LogState>),
    /// An empty log after the store's records replaces the log.
    Restart {
        stored: Box<LogState>,
        unfinished: Vec<Unfinished>,
    },
}

/// A transaction whose marker the store lacks.
#[derive(Debug)]
pub struct Unfinished {
    /// Its first batch. For a commit it may be a later one.
    pub first: BatchHeader,
    pub outcome: Marker,
}

/// A partition's records, as a replica or the store has them.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct LogState {
    pub start: KafkaOffset,
    /// Only the list has the records before this offset.
    pub local_start: KafkaOffset,
    pub end: KafkaOffset,
    /// Each leader epoch with its first offset.
    pub epochs: Vec<(LeaderEpoch, KafkaOffset)>,
    pub list: SegmentList,
    /// The last entry that the list includes. It is zero without any, and in a cut.
    pub list_index: RaftIndex,
    /// Some transactions that are open at the list's end, with their first offsets.
    pub open: Vec<(ProducerId, KafkaOffset)>,
    /// `open` has exactly those that have not committed after that end.
    pub names_the_uncommitted: bool,
    /// `start` is that of the first file that an accepted loss has found, and no decision.
    pub starts_with_copy: bool,
}

impl LogState {
    /// The epochs that begin before `offset`.
    pub fn epochs_before(&self, offset: KafkaOffset) -> Vec<(LeaderEpoch, KafkaOffset)> {
        self.epochs.iter().copied().filter(|(_, first)| *first < offset).collect()
    }

    /// The epoch of the record before `offset`, unless that is deleted.
    pub fn epoch_before(&self, offset: KafkaOffset) -> Option<LeaderEpoch> {
        self.epochs.iter().rfind(|(_, first)| *first < offset).map(|(epoch, _)| *epoch)
    }

    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epoch_before(self.end)
    }
}
