//! Finds the offsets from which a table must read its topic again, because it no longer matches it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_messages::table::TableMode;
use thalweg_model::metadata::{ForkNumber, Table, TableProgress, TableTarget, Topic};

use crate::{Fetch, Result, Site};

/// An offset for a partition that stays as it is.
pub(super) const KEPT: i64 = i64::MAX;

pub(super) struct Rewind {
    /// For each partition of the topic.
    pub(super) offsets: Vec<i64>,
    /// Continues "after".
    pub(super) cause: String,
}

/// The facts that tell whether a table has the same records as a cut of its topic.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Past {
    /// The topic has had more than one history.
    pub(super) has_forked: bool,
    /// Compaction had removed some records before the table could read them.
    #[serde(default)]
    pub(super) has_missed_compacted: bool,
    /// By partition: the end of the last offsets that were deleted before the table could read them.
    unread_ends: BTreeMap<i32, i64>,
}

impl Past {
    pub(super) fn note_unread(&mut self, partition: i32, end: i64) {
        if end > 0 {
            self.unread_ends.insert(partition, end);
        }
    }

    /// Whether a restore has brought some of those offsets back.
    fn has_unread_in(&self, target: &TableTarget) -> bool {
        let start_of = |partition: i32| Some(target.bounds.get(usize::try_from(partition).ok()?)?.start);
        self.unread_ends.iter().any(|(partition, end)| start_of(*partition).is_some_and(|start| start < *end))
    }
}

/// `None` if the table has only records of the topic's present history.
pub(super) async fn find(
    site: &impl Site,
    table: &Table,
    target: &TableTarget,
    topic: &Topic,
    past: &Past,
) -> Result<Option<Rewind>> {
    let progress = &table.progress;
    let followed = ForkNumber(progress.metadata_version);
    let mut offsets = vec![KEPT; target.bounds.len()];
    let mut cause = None;
    for (index, ((info, bounds), end)) in topic.partitions.iter().zip(&target.bounds).zip(&progress.ends).enumerate() {
        let Some(fork) = info.forks.offset_after(followed).filter(|fork| fork.0 < end.offset) else { continue };
        cause = info.forks.last().map(|last| format!("a {}", last.cause.name()));

        // A transaction that had ended after the fork is now open or aborted.
        let mut offset = fork.0.min(end.stable).min(bounds.end.stable);
        if offset > bounds.start {
            let partition = index as i32;
            let fetch = Fetch { topic_id: topic.id, partition, offset: offset - 1, is_committed: true, bytes_max: 1 };
            offset = site.fetch(fetch).await?.first_aborted.map_or(offset, |first| offset.min(first.max(bounds.start)));
        }
        *offsets.get_mut(index).expect("each partition has an offset") = offset;
    }

    // The restore's own fork tells all, unless the table and the restored cut may be of different histories.
    let is_of_followed = topic.origin.as_ref().is_some_and(|origin| origin.topic_id == Some(progress.topic_id));
    let is_first_history = topic.partitions.iter().all(|info| info.forks.began_with_first_history());
    let is_same_history = is_of_followed && is_first_history && !past.has_forked;
    let is_other_topic = progress.topic_id != topic.id && (!is_same_history || past.has_unread_in(target));
    let has_lost_records = progress.ends.iter().skip(target.bounds.len()).any(|end| end.offset > 0);
    if is_other_topic || has_lost_records {
        cause = Some("a restore".to_owned());
    }
    if table.mode == TableMode::Upsert && has_missed_recopy(progress, target, topic) {
        cause.get_or_insert_with(|| "a new copy by its link".to_owned());
    }

    // A lost record may have replaced any earlier row, also one from another partition.
    if is_other_topic || table.mode == TableMode::Upsert {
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
