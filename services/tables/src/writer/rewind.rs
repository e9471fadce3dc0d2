//! Finds the offsets from which a table must read its topic again, because it no longer matches it.

use thalweg_messages::link::{Bounds, End};
use thalweg_messages::table::TableMode;
use thalweg_model::metadata::{Fork, ForkNumber, Table, TableProgress, TableTarget, Topic};

use super::unread::Unread;
use crate::cut_reader::Partition;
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
        let partition = Partition { topic_id: topic.id, index: index as i32 };
        let mut shared = End::at(KEPT);
        let mut has_other_records = false;
        for fork in forks.iter().filter(|fork| fork.number > followed) {
            shared.offset = shared.offset.min(fork.offset.0);
            shared.stable = shared.stable.min(stable_before(site, partition, bounds, fork).await?);
            has_other_records |= fork.kept_end > fork.offset;
        }
        if shared.offset == KEPT {
            continue;
        }

        // A table can rest within a transaction whose commit it has not reached.
        let has_lost_rows = shared.offset < end.offset || shared.stable < end.stable;

        // An `append` table adds the records that it lacks to its rows. In an `upsert` table their order matters. And
        // another history's compaction has not waited for the table, so it may have removed tombstones.
        let has_regained = !unread.within(index, bounds.start..shared.offset).is_empty();
        let needs_order = table.mode == TableMode::Upsert && (has_regained || has_other_records);
        if !has_lost_rows && !needs_order {
            continue;
        }

        cause = forks.last().map(|last| format!("a {}", last.cause.name()));
        let offset = shared.stable.min(end.stable);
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

/// The start of the oldest transaction that was open at a fork, or else the fork's offset. Another history may have
/// ended that transaction in another way.
pub(super) async fn stable_before(site: &impl Site, partition: Partition, bounds: &Bounds, fork: &Fork) -> Result<i64> {
    if let Some(stable) = fork.stable {
        return Ok(stable.0.min(bounds.end.offset));
    }

    // The log shows those that are aborted, or still open.
    let stable = fork.offset.0.min(bounds.end.stable);
    if stable == bounds.end.offset {
        return Ok(stable);
    }

    // The leader names the aborted transactions whose markers lie at or after the fetched offset.
    let offset = stable.min(bounds.end.stable - 1);
    if offset < bounds.start {
        return Ok(stable);
    }
    let Partition { topic_id, index } = partition;
    let page = site.fetch(Fetch { topic_id, partition: index, offset, is_committed: true, bytes_max: 1 }).await?;
    Ok(page.first_aborted.map_or(stable, |first| first.min(stable)))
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
