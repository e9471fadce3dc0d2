//! The end of a log, for readers that store it: a share group's start, and a cut.
//!
//! They must see the end that consumers see. With write caching that end can still be lost, so they wait for its commit.

use std::time::Duration;

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Term;

use super::ReplicaHost;
use crate::partition::PartitionRef;

/// A leader's end at one moment.
pub struct ServedEnd {
    partition: PartitionRef,
    term: Option<Term>,
    pub offset: KafkaOffset,
}

impl ServedEnd {
    /// The high watermark.
    pub fn of(partition: PartitionRef) -> Self {
        let term = partition.borrow().term();
        let offset = partition.borrow().high_watermark();
        Self { partition, term, offset }
    }

    /// Includes the records that only producers know of.
    pub fn acknowledged(partition: PartitionRef) -> Self {
        let offset = partition.borrow().acknowledged_end();
        Self { offset, ..Self::of(partition) }
    }

    /// False after a change of the leader, because other records may have taken the offsets.
    pub fn is_committed(&self) -> bool {
        let partition = self.partition.borrow();
        partition.term() == self.term && partition.committed_offset() >= self.offset
    }

    fn is_pending(&self) -> bool {
        self.partition.borrow().term() == self.term && !self.is_committed()
    }
}

/// Waits until each end is committed or has lost its leader, for at most `time_max`.
pub async fn await_commits(host: &impl ReplicaHost, ends: &[ServedEnd], time_max: Duration) {
    let progress = &host.replicas().progress;
    let decided = async {
        for end in ends {
            while end.is_pending() {
                progress.wait(progress.count()).await;
            }
        }
    };
    host.within(time_max, decided).await;
}
