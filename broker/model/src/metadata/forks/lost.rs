//! The fork of a partition whose recovery a recovery of the metadata has lost. Its earlier replicas go on, while readers
//! may have positions in the lost history.
//!
//! A replica of that history reports where it began. The partition's leader then records the fork, because only it knows
//! the present log.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex};
use thalweg_raft_types::Term;
use uuid::Uuid;

use super::{ELECTIONS_MAX, Fork, ForkCause, ForkNumber, Forks, TERMS_SKIPPED, TopicFork, term_after};
use crate::metadata::{ClusterImage, ClusterLevel, PartitionInfo, Rejection, Topic};

/// The history that only a lost line of the metadata knew.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LostHistory {
    /// The offset of its first own record.
    pub offset: i64,
    /// The leader epoch of the record before that, if it is known. The present history may end that epoch earlier.
    pub epoch_before: Option<i32>,
    /// Its last term.
    pub term: u64,
}

impl LostHistory {
    fn merged(self, other: Self) -> Self {
        Self {
            offset: self.offset.min(other.offset),
            epoch_before: self.epoch_before.into_iter().chain(other.epoch_before).min(),
            term: self.term.max(other.term),
        }
    }
}

impl Forks {
    /// Whether this term follows one of the forks by elections alone.
    pub fn explain(&self, term: Term) -> bool {
        follows(Term::ZERO, term) || self.iter().any(|fork| follows(Term::from(fork.epoch), term))
    }
}

impl ClusterImage {
    /// The history of a log whose incarnation the image lacks. `None` if it has none of its own.
    pub fn lost_history(
        &self,
        info: &PartitionInfo,
        epochs: &[(LeaderEpoch, KafkaOffset)],
        end: KafkaOffset,
        term: Term,
    ) -> Option<LostHistory> {
        let is_known = |term: Term| info.forks.explain(term) || follows(info.recovery.term, term);
        if self.level < ClusterLevel::SAFEGUARDS || is_known(term) {
            return None;
        }

        let mut history = LostHistory { offset: end.0, epoch_before: None, term: term.0 };
        for (epoch, first) in epochs.iter().copied() {
            let before = Term::from(LeaderEpoch(history.epoch_before.unwrap_or(0)));
            if !follows(before, Term::from(epoch)) && !is_known(Term::from(epoch)) {
                history.offset = first.0;
                break;
            }
            history.epoch_before = Some(epoch.0);
        }
        Some(history)
    }

    pub(super) fn note_lost(&mut self, id: Uuid, partition: i32, lost: LostHistory) -> Result<(), Rejection> {
        // A mirror has its source's records in every history.
        if self.topic_by_id(id).is_none_or(|topic| topic.active_mirror().is_some()) {
            return Ok(());
        }

        let note = |info: &mut PartitionInfo| {
            info.recovery.lost = Some(info.recovery.lost.map_or(lost, |known| known.merged(lost)));
        };
        self.change_partition(id, partition, note).map(drop)
    }

    /// A lost line may have added these partitions too, and the coordinators may have outlasted it with positions there.
    pub(super) fn note_lost_additions(&mut self, id: Uuid, first: usize) -> Result<(), Rejection> {
        let topic = self.topic_by_id(id).ok_or(Rejection::UnknownTopic)?;
        let is_older = topic.partitions.first().is_some_and(|info| self.precedes_recovery(info.group));
        if self.level < ClusterLevel::SAFEGUARDS || !is_older || topic.active_mirror().is_some() {
            return Ok(());
        }

        let earlier_lines = u64::from(self.generation.number.saturating_sub(1));
        let note = |topic: &mut Topic| {
            for info in topic.partitions.iter_mut().skip(first) {
                let term = info.known_term().0 + earlier_lines * TERMS_SKIPPED;
                info.recovery.lost = Some(LostHistory { offset: 0, epoch_before: None, term });
            }
        };
        self.change_topic(id, note).map(drop)
    }

    /// Returns the fork, and an epoch above all of the lost history. `None` if a further report has come, or if an
    /// earlier fork has sent the readers back that far.
    pub(super) fn leave_lost(
        &mut self,
        id: Uuid,
        index: PartitionIndex,
        lost: LostHistory,
        unshared: Range<KafkaOffset>,
    ) -> Result<Option<(TopicFork, LeaderEpoch)>, Rejection> {
        let info = self.topic_by_id(id).and_then(|topic| topic.partition(index));
        let Some(info) = info.filter(|info| info.recovery.lost == Some(lost)) else { return Ok(None) };

        // An added partition may have inherited a fork that the coordinators had followed before.
        let branch = ForkNumber(self.last_branch_version());
        let is_own = |fork: &Fork| fork.number > branch && fork.cause == ForkCause::Recovery;
        let has_forked = info.forks.iter().any(|fork| is_own(fork) && fork.offset <= unshared.start);
        self.change_partition(id, index.0, |info| info.recovery.lost = None)?;
        if has_forked {
            return Ok(None);
        }

        let offsets = BTreeMap::from([(index, unshared.end)]);
        let fork = TopicFork { id, cause: ForkCause::Recovery, offsets, shared: Some(unshared.start) };
        Ok(Some((fork, term_after(Term(lost.term + self.terms_of_lost_lines())).leader_epoch())))
    }
}

/// Whether elections alone lead from the first term to the other.
fn follows(first: Term, other: Term) -> bool {
    other.0.checked_sub(first.0).is_some_and(|elections| elections < ELECTIONS_MAX)
}
