//! Recognises the copies of a partition that still have records which a failback has removed.
//!
//! Epochs cannot rank such a copy, because the source's records in their place may have lower ones.

use serde::{Deserialize, Serialize};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::Term;

use super::{ELECTIONS_MAX, Fork, ForkCause, Forks};
use crate::metadata::MirrorPartition;

/// A failback's removal of the records from its fork's offset on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Removal {
    /// The leader epochs of the first and the last removed record.
    pub(super) epochs: Option<(i32, i32)>,
    /// As in [`Missed`].
    pub(super) stable: Option<i64>,
}

/// Tells when a copy of a partition was written last.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Vintage {
    /// A replica's last entry, or the leader that has written a head.
    Term(Term),
    /// A cut or a backup.
    Round(u64),
    /// Segments without a log, by the epoch and the end of their last batch.
    LastBatch(LeaderEpoch, KafkaOffset),
}

/// The point from which an older copy can have removed records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Missed {
    pub offset: KafkaOffset,
    /// No transaction that is open at `offset` began before this one. `None` if the partition was copied again, because
    /// a deletion or a compaction had to be undone. The older copy may have that too.
    pub stable: Option<KafkaOffset>,
}

impl Removal {
    pub(super) fn of(partition: &MirrorPartition) -> Self {
        let is_copied_again = partition.starts_over || partition.recopy_end.is_some();
        Self { epochs: partition.given_up_epochs, stable: (!is_copied_again).then_some(partition.end.stable) }
    }

    /// Whether an epoch that the log lacks is of the removed records, or of an election without writes after them.
    /// `kept` is the log's nearest lower epoch.
    pub(super) fn has_ended(self, epoch: LeaderEpoch, kept: LeaderEpoch) -> bool {
        let Some((first, last)) = self.epochs else { return false };
        let is_of_removed = epoch.0 <= last;
        let is_soon_after = kept.0 < last && u64::from(epoch.0.abs_diff(last)) < ELECTIONS_MAX;
        first <= epoch.0 && (is_of_removed || is_soon_after)
    }

    /// For a fork that takes the place of an earlier one.
    pub(super) fn merged(earlier: &Fork, later: &Fork) -> Option<Self> {
        let removals = [earlier.removal, later.removal].into_iter().flatten();
        let both = removals.reduce(|one, other| {
            let ranges = one.epochs.into_iter().chain(other.epochs);
            let epochs = ranges.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)));
            Self { epochs, stable: one.stable.min(other.stable) }
        })?;
        Some(Self { stable: both.stable.filter(|_| earlier.offset == later.offset), ..both })
    }
}

impl Forks {
    /// All failbacks since a copy was written, as one. `None` without any.
    pub fn failbacks_since(&self, vintage: Vintage) -> Option<Missed> {
        let later = self.iter().filter_map(|fork| {
            let removal = fork.removal?;
            let is_later = match vintage {
                Vintage::Term(term) => term < Term::from(fork.epoch),
                Vintage::Round(round) => round <= fork.round,
                Vintage::LastBatch(epoch, end) => {
                    let is_removed = removal.epochs.is_some_and(|(first, last)| (first..=last).contains(&epoch.0));
                    // The shared records can have the same epoch as the removed ones.
                    end > fork.offset && (is_removed || self.is_undone_by(fork, epoch))
                }
            };
            is_later.then_some(Missed { offset: fork.offset, stable: removal.stable.map(KafkaOffset) })
        });
        later.reduce(|one, other| Missed { offset: one.offset.min(other.offset), stable: one.stable.min(other.stable) })
    }

    /// Whether the epoch is of a failover that the failback has undone. Its records may have been deleted before that.
    fn is_undone_by(&self, failback: &Fork, epoch: LeaderEpoch) -> bool {
        let Some(before) = self.iter().rfind(|fork| fork.number < failback.number) else { return false };
        let is_near = before.epoch <= epoch && u64::from(epoch.0.abs_diff(before.epoch.0)) < ELECTIONS_MAX;
        before.cause == ForkCause::Failover && before.offset >= failback.offset && is_near
    }
}
