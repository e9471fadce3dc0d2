//! Finds the offsets from which a table must read its topic again, because it no longer matches it.

use thalweg_messages::table::TableMode;
use thalweg_model::metadata::{ForkNumber, Table, TableProgress, TableTarget, Topic};

use super::unread::Unread;
use crate::{Fetch, Result, Site};

/// An offset for a partition that stays as it is.
pub(super) const KEPT: i64 = i64::MAX;

pub(super) struct Rewind {
    /// For each partition of the topic.
    pub(super) offsets: Vec<i64>,
    /// Continues "after".
    pub(super) cause: String,
}

/// `None` if the table has only records of the topic's present history.
pub(super) async fn find(
    site: &impl Site,
    table: &Table,
    target: &TableTarget,
    topic: &Topic,
    unread: &Unread,
) -> Result<Option<Rewind>> {
    let progress = &table.progress;
    let followed = ForkNumber(progress.metadata_version);
    let mut offsets = vec![KEPT; target.bounds.len()];
    let mut cause = None;
    for (index, (bounds, end)) in target.bounds.iter().zip(&progress.ends).enumerate() {
        let forks = table.forks_in(topic, index);
        let Some(fork) = forks.offset_after(followed) else { continue };

        // An `append` table adds such records to its rows. In an `upsert` table, their order matters.
        let has_regained = table.mode == TableMode::Upsert && !unread.within(index, bounds.start..fork.0).is_empty();
        if fork.0 >= end.offset && !has_regained {
            continue;
        }
        cause = forks.last().map(|last| format!("a {}", last.cause.name()));

        // A transaction that had ended after the fork is now open or aborted.
        let mut offset = fork.0.min(end.stable).min(bounds.end.stable);
        if offset > bounds.start {
            let partition = index as i32;
            let fetch = Fetch { topic_id: topic.id, partition, offset: offset - 1, is_committed: true, bytes_max: 1 };
            offset = site.fetch(fetch).await?.first_aborted.map_or(offset, |first| offset.min(first.max(bounds.start)));
        }
        *offsets.get_mut(index).expect("each partition has an offset") = offset;
    }

    let has_lost_partition = progress.ends.iter().skip(target.bounds.len()).any(|end| end.offset > 0);
    if has_lost_partition {
        cause = Some("a restore".to_owned());
    }
    if table.mode == TableMode::Upsert && has_missed_recopy(progress, target, topic) {
        cause.get_or_insert_with(|| "a new copy by its link".to_owned());
    }

    // A lost record may have replaced any earlier row, also one from another partition.
    if table.mode == TableMode::Upsert {
        for (index, (offset, bounds)) in offsets.iter_mut().zip(&target.bounds).enumerate() {
            let stable = progress.ends.get(index).map_or(KEPT, |end| end.stable);
            *offset = (*offset).min(bounds.start).min(stable);
        }
    }
    Ok(cause.map(|cause| Rewind { offsets, cause }))
}

/// A link copies a partition again if it may have missed tombstones. No target lies within such a copy.
fn has_missed_recopy(progress: &TableProgress, target: &TableTarget, topic: &Topic) -> bool {
    let known = topic.mirror.iter().flat_map(|mirror| &mirror.partitions);
    for ((known, end), bounds) in known.zip(&progress.ends).zip(&target.bounds) {
        if known.recopy_end.is_some_and(|recopy_end| end.offset < recopy_end && recopy_end <= bounds.end.offset) {
            return true;
        }
    }
    false
}
