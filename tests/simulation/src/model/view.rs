//! The state of a replica that clients can observe.

use thalweg_protocol::{ProducerId, TimestampMs};
use thalweg_raft_types::{RaftIndex, Term};
use thalweg_storage::log::PartitionLog;
use thalweg_storage::log::producers::ProducerEntry;

#[derive(Clone, Default, Debug)]
pub(crate) struct View {
    pub(super) commit: RaftIndex,
    pub(super) last_term: Term,
    pub(super) created: TimestampMs,
    pub(super) votes_from: RaftIndex,
    /// The offset of the snapshot that this replica started from.
    pub(super) began: Option<i64>,
    pub(super) log_start: i64,
    pub(super) last_stable_offset: i64,
    /// Without the batches that write caching exposes.
    pub(super) high_watermark: i64,
    pub(super) end: i64,
    /// `None` with uncommitted entries, which the producer state includes.
    pub(super) producers: Option<Vec<(ProducerId, ProducerEntry)>>,
}

impl View {
    pub(crate) fn of(log: &PartitionLog) -> Self {
        // Each replica has its own times of a producer's last write and of its aborts.
        let shared = |(id, entry): (_, &ProducerEntry)| {
            (id, ProducerEntry { written_at: TimestampMs::NONE, aborts: None, ..entry.clone() })
        };
        Self {
            commit: log.last_committed(),
            last_term: log.last_term(),
            created: log.descriptor().created,
            votes_from: log.descriptor().votes_from,
            began: Some(log.descriptor().start).filter(|it| it.index > RaftIndex::ZERO).map(|it| it.next_offset.0),
            log_start: log.log_start_offset().0,
            last_stable_offset: log.last_stable_offset().min(log.committed_offset()).0,
            high_watermark: log.committed_offset().0,
            end: log.next_offset().0,
            producers: (log.last_committed() == log.last_index()).then(|| log.producers().iter().map(shared).collect()),
        }
    }

    /// Whether two replicas with the same commit index may look like this. A snapshot omits the producer state that
    /// the leader's later entries replace, so its receiver lacks that state until it has caught up.
    pub(super) fn agrees(&self, other: &Self) -> bool {
        let Some(began) = self.began.max(other.began) else { return self.equals(other) };
        let producers = self.producers.as_ref().zip(other.producers.as_ref());
        self.high_watermark == other.high_watermark
            && producers.is_none_or(|(one, two)| written_from(began, one) == written_from(began, two))
    }

    /// Whether two replicas that have caught up answer clients identically.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        let log_start = self.log_start.max(other.log_start);
        let offsets = |view: &Self| (view.last_stable_offset.max(log_start), view.high_watermark);
        let producers = self.producers.as_ref().zip(other.producers.as_ref());
        offsets(self) == offsets(other) && producers.is_none_or(|(one, two)| one == two)
    }
}

/// The producer, last sequence and last offset of each remembered batch at or after `offset`.
fn written_from(offset: i64, producers: &[(ProducerId, ProducerEntry)]) -> Vec<(i64, i32, i64)> {
    let batches = producers.iter().flat_map(|(id, entry)| entry.batches.iter().map(move |batch| (id.0, batch)));
    let later = batches.filter(|(_, batch)| batch.base_offset().0 >= offset);
    later.map(|(id, batch)| (id, batch.last_sequence, batch.last_offset.0)).collect()
}
