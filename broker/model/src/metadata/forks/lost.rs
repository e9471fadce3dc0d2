//! The fork of a partition whose recovery a recovery of the metadata has lost. Its earlier replicas go on, while readers
//! may have positions in the lost history.
//!
//! A replica of that history reports where it began. The partition's leader then records the fork, because only it knows
//! the log's start, before which a reader would reset.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex};
use thalweg_raft_types::Term;
use uuid::Uuid;

use super::{ELECTIONS_MAX, ForkCause, Forks, TopicFork, term_after};
use crate::metadata::{ClusterImage, ClusterLevel, PartitionInfo, Rejection};

/// The history of a lost recovery.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LostHistory {
    /// The offset of its first own record.
    pub offset: i64,
    /// Its last term.
    pub term: u64,
}

impl Forks {
    /// Whether this term follows one of the forks by elections alone.
    pub fn explain(&self, term: Term) -> bool {
        let is_near = |first: Term| term.0.checked_sub(first.0).is_some_and(|elections| elections < ELECTIONS_MAX);
        is_near(Term::ZERO) || self.iter().any(|fork| is_near(Term::from(fork.epoch)))
    }
}

impl ClusterImage {
    /// The history of a log from a lost line of the metadata, unless the partition has forked since.
    pub fn lost_history(
        &self,
        info: &PartitionInfo,
        epochs: &[(LeaderEpoch, KafkaOffset)],
        end: KafkaOffset,
        term: Term,
    ) -> Option<LostHistory> {
        let first_unknown = info.known_term().0 + ELECTIONS_MAX;
        if self.level < ClusterLevel::SAFEGUARDS || term.0 < first_unknown {
            return None;
        }

        let mut before = Term::ZERO;
        let first_own = epochs.iter().find(|(epoch, _)| {
            let own = Term::from(*epoch);
            let has_skipped = own.0 >= std::mem::replace(&mut before, own).0 + ELECTIONS_MAX;
            has_skipped && own.0 >= first_unknown
        });
        Some(LostHistory { offset: first_own.map_or(end, |(_, first)| *first).0, term: term.0 })
    }

    pub(super) fn note_lost(&mut self, id: Uuid, partition: i32, lost: LostHistory) -> Result<(), Rejection> {
        // A mirror has its source's records in every history.
        if self.topic_by_id(id).is_none_or(|topic| topic.active_mirror().is_some()) {
            return Ok(());
        }

        let note = |info: &mut PartitionInfo| {
            if lost.term >= info.known_term().0 + ELECTIONS_MAX {
                let known = info.recovery.lost.unwrap_or(lost);
                let (offset, term) = (known.offset.min(lost.offset), known.term.max(lost.term));
                info.recovery.lost = Some(LostHistory { offset, term });
            }
        };
        self.change_partition(id, partition, note).map(drop)
    }

    /// Returns the fork, and an epoch above all of the lost history. `None` if that is done.
    pub(super) fn leave_lost(
        &mut self,
        id: Uuid,
        index: PartitionIndex,
        log_start: KafkaOffset,
    ) -> Result<Option<(TopicFork, LeaderEpoch)>, Rejection> {
        let info = self.topic_by_id(id).and_then(|topic| topic.partition(index));
        let Some(lost) = info.and_then(|info| info.recovery.lost) else { return Ok(None) };
        self.change_partition(id, index.0, |info| info.recovery.lost = None)?;

        let offsets = BTreeMap::from([(index, KafkaOffset(lost.offset).max(log_start))]);
        let fork = TopicFork { id, cause: ForkCause::Recovery, offsets, shared: None };
        Ok(Some((fork, term_after(Term(lost.term)).leader_epoch())))
    }
}
