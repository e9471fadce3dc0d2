//! Decides whether a mirror has all records of an offered cut. Sans-IO.

use std::time::Duration;

use thalweg_messages::link::{Bounds, OfferedTopic, PartitionStatus, Stage, Stop};
use thalweg_service::cut::Cover;

use crate::limits::{LAG_PATIENCE, TROUBLE_PATIENCE};
use crate::status::{Seen, View};

/// The reason why a part of the source cannot move to a cut.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Trouble {
    #[error("at the source, {0:.300}")]
    Source(String),
    #[error("its leader at the source is missing or busy")]
    Coordinator,
    #[error("its failback is not finished")]
    Returning,
    #[error("partition {0} is stopped: {1}")]
    Stopped(i32, Stop),
    #[error("the source has lost records of partition {0} that its cut has")]
    Lost(usize),
    #[error("partition {0} is not copied: {1}")]
    Failing(i32, String),
    #[error("partition {0} has no leader")]
    Leaderless(i32),
    #[error("it has no mirror yet")]
    Unmirrored,
    #[error("partition {0} has no mirror yet")]
    Unextended(usize),
    #[error("partition {0} is behind")]
    Behind(i32),
}

impl Trouble {
    /// The time for which the other parts wait.
    pub(super) const fn patience(&self) -> Duration {
        match self {
            Self::Unmirrored | Self::Unextended(_) | Self::Behind(_) => LAG_PATIENCE,
            _ => TROUBLE_PATIENCE,
        }
    }
}

/// `before` is the mirror's present cut.
pub(super) fn check(
    view: &View,
    seen: &Seen<'_>,
    offered: &OfferedTopic,
    before: Option<Cover<'_>>,
) -> Result<(), Trouble> {
    let before = before.filter(|cover| cover.kind.is_exact() && !seen.lacks(cover));
    if let Some(index) = before.and_then(|cover| first_loss(seen, offered, cover)) {
        return Err(Trouble::Lost(index));
    }
    if let Some(trouble) = &offered.trouble {
        return Err(Trouble::Source(trouble.clone()));
    }
    if seen.mirror.stage == Stage::Returning {
        return Err(Trouble::Returning);
    }

    let mut troubles = Vec::new();
    for (index, bounds) in offered.partitions.iter().enumerate() {
        // An idle partition needs no leader for a later cut.
        if bounds.end.offset == 0 || before.is_some_and(|cover| cover.bounds(index).end == bounds.end) {
            continue;
        }

        let epoch = offered.epochs.get(index).copied();
        match seen.status.partitions.get(index) {
            Some(status) => troubles.extend(check_partition(status, bounds, epoch).err()),
            None if view.link.spec.follows.partitions => troubles.push(Trouble::Unextended(index)),
            None => {}
        }
    }
    troubles.into_iter().min_by_key(Trouble::patience).map_or(Ok(()), Err)
}

/// The first partition in which the source has gone back before the cut, as after a restore or a failback.
fn first_loss(seen: &Seen<'_>, offered: &OfferedTopic, cover: Cover<'_>) -> Option<usize> {
    seen.mirror.partitions.iter().enumerate().position(|(index, partition)| {
        let shared_end = match partition.stop.as_ref().and_then(Stop::lost_from) {
            Some(offset) => offset,
            None if offered.trouble.is_some() => return false,
            None => offered.partitions.get(index).map_or(0, |bounds| bounds.end.offset),
        };
        shared_end < cover.bounds(index).end.offset
    })
}

/// A copy may have cached records that its source has lost. It has the cut's own only if it was compared since.
fn check_partition(status: &PartitionStatus, bounds: &Bounds, epoch: Option<i32>) -> Result<(), Trouble> {
    let partition = status.partition;
    if let Some(stop) = &status.stop {
        return Err(Trouble::Stopped(partition, stop.clone()));
    }

    let end = status.end.ok_or(Trouble::Leaderless(partition))?;
    if end.offset >= bounds.end.offset && status.whole_from <= bounds.end.offset && status.confirmed_epoch >= epoch {
        return Ok(());
    }
    Err(status.problem.clone().map_or(Trouble::Behind(partition), |problem| Trouble::Failing(partition, problem)))
}
