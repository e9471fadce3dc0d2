//! The parts of a cut that are older than the cut, and the facts that the next cut needs to carry them forward.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::internal_topics::OFFSETS_TOPIC;

use super::Point;

/// Further stale partitions are only counted.
const REMARKS_MAX: usize = 20;
const STALE_SHARE_GROUPS: &str = "some share groups were unavailable at the cut; they have earlier offsets, or none";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Stale {
    /// The date of the content. `None` if no cut had the partition, which is then empty.
    pub(crate) as_of_ms: Option<i64>,
    pub(crate) reason: String,
}

/// Accounts for every commit that a cut lacks: it follows its coordinator's mark, or lies within one of the sets.
/// Partitions are named by their Raft groups.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Ties {
    /// A partition of `__transaction_state` without a mark counts from its first offset.
    pub(crate) marks: BTreeMap<u64, Mark>,
    pub(crate) sets: Vec<Vec<u64>>,
    /// The partitions that were in trouble. The next cut does not wait for them.
    pub(crate) troubled: BTreeSet<u64>,
}

/// A position in a transaction coordinator's log.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Mark {
    pub(crate) incarnation: u64,
    pub(crate) offset: i64,
}

impl Ties {
    pub(super) fn is_empty(&self) -> bool {
        self.marks.is_empty() && self.sets.is_empty() && self.troubled.is_empty()
    }
}

struct StalePartition<'a> {
    topic: &'a str,
    index: usize,
    stale: &'a Stale,
}

impl Point {
    fn stale_partitions(&self) -> Vec<StalePartition<'_>> {
        let mut all = Vec::new();
        for topic in &self.topics {
            for (index, partition) in topic.partitions.iter().enumerate() {
                all.extend(partition.stale.as_ref().map(|stale| StalePartition { topic: &topic.name, index, stale }));
            }
        }
        for (index, stale) in &self.stale_offsets {
            all.push(StalePartition { topic: OFFSETS_TOPIC, index: *index, stale });
        }
        all
    }

    pub(crate) fn stale_count(&self) -> usize {
        self.stale_partitions().len()
    }

    /// The date of the oldest content. An empty partition has none, so it counts from `stale_since_ms`.
    pub(crate) fn oldest_ms(&self, stale_since_ms: Option<i64>) -> i64 {
        let date_of = |partition: &StalePartition<'_>| partition.stale.as_of_ms.or(stale_since_ms);
        self.stale_partitions().iter().filter_map(date_of).fold(self.taken_ms, i64::min)
    }

    /// Names the stale partitions and share groups for an operator. Empty if there are none.
    pub(crate) fn stale_remarks(&self) -> Vec<String> {
        let all = self.stale_partitions();

        let mut remarks: Vec<_> = all.iter().take(REMARKS_MAX).map(|partition| self.describe(partition)).collect();
        if all.len() > REMARKS_MAX {
            remarks.push(format!("{} further partitions are stale", all.len() - REMARKS_MAX));
        }
        if self.has_stale_share_groups() {
            remarks.push(STALE_SHARE_GROUPS.to_owned());
        }
        remarks
    }

    /// The same as losses, with one for each topic.
    pub(crate) fn stale_losses(&self) -> Losses {
        let mut losses = Losses::default();
        for of_topic in self.stale_partitions().chunk_by(|one, other| one.topic == other.topic) {
            let Some((first, others)) = of_topic.split_first() else { continue };
            let detail = match others.len() {
                0 => self.describe(first),
                count => format!("{}; further stale partitions: {count}", self.describe(first)),
            };
            losses.push(match first.topic {
                OFFSETS_TOPIC => Loss::new(LossKind::MissingOffsets, "some groups", detail),
                topic => Loss::new(LossKind::StalePartitions, format!("topic {topic}"), detail),
            });
        }
        if self.has_stale_share_groups() {
            losses.push(Loss::new(LossKind::MissingOffsets, "share groups", STALE_SHARE_GROUPS));
        }
        losses
    }

    fn has_stale_share_groups(&self) -> bool {
        self.surroundings.as_ref().is_some_and(|surroundings| surroundings.has_stale_share_groups)
    }

    fn describe(&self, StalePartition { topic, index, stale }: &StalePartition<'_>) -> String {
        let extent = match stale.as_of_ms {
            Some(as_of_ms) => format!("by {} s", self.taken_ms.abs_diff(as_of_ms).div_ceil(1000)),
            None => "and empty".to_owned(),
        };
        format!("{topic}-{index} is stale {extent}: {}", stale.reason)
    }
}
