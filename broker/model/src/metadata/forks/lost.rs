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

use super::{
    ELECTIONS_MAX, Fork, ForkCause, ForkNumber, Forks, SKIPPING_TERM_MAX, TERMS_SKIPPED, TopicFork, clock_number,
    term_after,
};
use crate::metadata::{ClusterImage, ClusterLevel, Generation, PartitionInfo, Rejection, Topic};

/// Node ids that differ by a multiple of this prime get the same terms.
const LINES_TOLD_APART: u64 = 61;
/// The clock orders the lines. A restore or a failover begins at it, and must stay above this many recoveries.
const PERIODS_BEHIND_CLOCK: u64 = 20;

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

/// The terms that a line of the metadata keeps away from, because lost lines may have recovered a partition too.
#[derive(Clone, Copy)]
pub(in crate::metadata) struct LostTerms(Generation);

impl LostTerms {
    /// The term above which a recovery continues.
    pub(in crate::metadata) fn skip(self, known: Term) -> Term {
        let Self(generation) = self;
        let term = known.0.saturating_add(u64::from(generation.number) * 10 * TERMS_SKIPPED);
        let Some(date) = generation.date().filter(|_| term < SKIPPING_TERM_MAX) else { return Term(term) };

        // Lines that know nothing of each other were kept on different nodes. Each node has its own terms in a period.
        let period = LINES_TOLD_APART * TERMS_SKIPPED;
        let clock = u64::from(clock_number(date).unsigned_abs());
        let term = term.max(clock.saturating_sub(PERIODS_BEHIND_CLOCK * period));
        let own = u64::from(generation.node.unsigned_abs()) % LINES_TOLD_APART * TERMS_SKIPPED;
        Term(term + (own + period - term % period) % period)
    }
}

impl Forks {
    /// Whether this term follows one of the forks by elections alone.
    pub fn explain(&self, term: Term) -> bool {
        follows(Term::ZERO, term) || self.iter().any(|fork| follows(Term::from(fork.epoch), term))
    }
}

impl ClusterImage {
    pub(in crate::metadata) fn lost_terms(&self) -> LostTerms {
        LostTerms(if self.level < ClusterLevel::SAFEGUARDS { Generation::default() } else { self.generation })
    }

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

        let note = |topic: &mut Topic| {
            for info in topic.partitions.iter_mut().skip(first) {
                let term = info.known_term().0;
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
        let covers = |fork: &Fork| fork.offset <= unshared.start && Term::from(fork.epoch) >= Term(lost.term);
        let has_forked = info.forks.iter().any(|fork| is_own(fork) && covers(fork));
        let known = Term(lost.term).max(info.known_term());
        self.change_partition(id, index.0, |info| info.recovery.lost = None)?;
        if has_forked {
            return Ok(None);
        }

        let offsets = BTreeMap::from([(index, unshared.end)]);
        let fork = TopicFork {
            id,
            cause: ForkCause::Recovery,
            offsets,
            shared: Some(unshared.start),
            stables: BTreeMap::new(),
            sources_left_at: BTreeMap::new(),
        };
        Ok(Some((fork, term_after(self.lost_terms().skip(known)).leader_epoch())))
    }
}

/// Whether elections alone lead from the first term to the other.
fn follows(first: Term, other: Term) -> bool {
    other.0.checked_sub(first.0).is_some_and(|elections| elections < ELECTIONS_MAX)
}
