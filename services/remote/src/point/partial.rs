//! What a partial cut lacks, and the transactions that it may split (ADR 0080).

use std::collections::{BTreeMap, BTreeSet};

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use uuid::Uuid;

use super::{Point, SavedTopic};

/// Further stale partitions and split topics are only counted.
const REMARKS_MAX: usize = 20;
const STALE_SHARE_GROUPS: &str = "some share groups were unavailable at the cut; they have earlier offsets, or none";

/// Marks a partition that the cut does not have as of its moment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Stale {
    /// `None` if the cut lacks the partition, or its moment is unknown. A lagging mirror has a date,
    /// and so does a copy that release 0.4.0 took from an earlier cut.
    pub(crate) as_of_ms: Option<i64>,
    pub(crate) reason: String,
}

/// Why a cut may have only a part of a topic's transactions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Split {
    #[error("its transactions may include a partition that the cut lacks")]
    Lacking,
    #[error("a transaction coordinator was unavailable, so the cut may have some of a commit's markers only")]
    Coordinator,
    #[error(
        "its partitions end with their last uploads, because of remote.log.copy.disable, so a later transaction may \
         be restored in part, and without the marker that mirrors and compaction need"
    )]
    NoUploads,
    #[error("its link or an earlier one takes no cuts, or ignores partitions, so these end at different moments")]
    NoLinkCuts,
    #[error("two links copy from its source, and their mirrors end at different moments")]
    SeveralLinks,
}

/// Release 0.4.0 noted a position for each transaction coordinator.
#[derive(Clone, Default, Debug, Deserialize)]
pub(crate) struct EarlierTies {
    marks: BTreeMap<String, IgnoredAny>,
}

/// Something that an operator can get from a cut, unless the cut lacks it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Part {
    Cluster,
    /// The groups of one partition of `__consumer_offsets`.
    Offsets {
        index: usize,
    },
    Topic(Uuid),
    /// As of the cut's moment.
    Partition {
        topic: Uuid,
        index: usize,
    },
    /// As of any moment. A lagging mirror has them.
    Records {
        topic: Uuid,
        index: usize,
    },
}

struct StalePartition<'a> {
    topic: &'a str,
    index: usize,
    stale: &'a Stale,
    is_empty: bool,
}

impl SavedTopic {
    fn stale_partitions(&self) -> impl Iterator<Item = StalePartition<'_>> {
        self.partitions.iter().enumerate().filter_map(|(index, partition)| {
            Some(StalePartition {
                topic: &self.name,
                index,
                stale: partition.stale.as_ref()?,
                is_empty: partition.end == 0,
            })
        })
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.stale_partitions().next().is_some()
    }
}

impl Point {
    /// Marks the topics that a cut of release 0.4.0 may split.
    pub(super) fn adopt_earlier_ties(&mut self) {
        let has_transactions = !std::mem::take(&mut self.ties).marks.is_empty();
        for topic in self.topics.iter_mut().filter(|topic| topic.is_partial && has_transactions) {
            topic.may_split = Some(Split::NoUploads);
        }
    }

    /// Whether the cut has all that the settings ask for, as of one moment.
    pub(crate) fn is_whole(&self) -> bool {
        self.lack_count() == 0
    }

    /// The stale partitions. Stale share groups and an unavailable transaction coordinator count as one each.
    pub(crate) fn lack_count(&self) -> usize {
        let lacks_coordinator = self.backed_up().any(|topic| topic.may_split == Some(Split::Coordinator));
        self.stale_partitions().len() + usize::from(self.has_stale_share_groups()) + usize::from(lacks_coordinator)
    }

    /// The parts for which an operator needs an earlier cut.
    pub(crate) fn lacking_parts(&self) -> BTreeSet<Part> {
        let mut parts = BTreeSet::new();
        if !self.is_whole() {
            parts.insert(Part::Cluster);
        }
        parts.extend(self.stale_offsets.keys().map(|index| Part::Offsets { index: *index }));
        for saved in &self.topics {
            let topic = saved.id.unwrap_or_default();
            for StalePartition { index, is_empty, .. } in saved.stale_partitions() {
                parts.extend([Part::Topic(topic), Part::Partition { topic, index }]);
                parts.extend(is_empty.then_some(Part::Records { topic, index }));
            }
        }
        parts
    }

    /// Tells an operator why the cut is partial. Empty for a whole cut.
    pub(crate) fn lacks(&self) -> Vec<String> {
        if self.is_whole() {
            return Vec::new();
        }

        let all = self.stale_partitions();
        let mut remarks: Vec<_> = all.iter().take(REMARKS_MAX).map(|partition| self.describe(partition)).collect();
        if all.len() > REMARKS_MAX {
            remarks.push(format!("{} further partitions are stale", all.len() - REMARKS_MAX));
        }
        if self.has_stale_share_groups() {
            remarks.push(STALE_SHARE_GROUPS.to_owned());
        }

        for split in [Split::Lacking, Split::Coordinator] {
            let topics = self.backed_up().filter(|topic| topic.may_split == Some(split));
            let names: Vec<_> = topics.map(|topic| topic.name.as_str()).collect();
            let shown = names.get(..REMARKS_MAX).unwrap_or(&names).join(", ");
            match names.len() {
                0 => {}
                1..=REMARKS_MAX => remarks.push(format!("{shown}: {split}")),
                count => remarks.push(format!("{shown} and {} more topics: {split}", count - REMARKS_MAX)),
            }
        }
        remarks
    }

    /// The losses of a restore into any cluster, with one of each kind for a topic.
    pub(crate) fn losses(&self) -> Losses {
        let mut losses = Losses::default();
        for topic in &self.topics {
            let subject = format!("topic {}", topic.name);
            if let Some(detail) = self.describe_first(topic.stale_partitions()) {
                losses.push(Loss::new(LossKind::StalePartitions, &subject, detail));
            }
            // A transaction within one partition has one marker, which only a partial topic can lack after its commit.
            if let Some(split) = topic.may_split
                && (topic.is_partial || self.partitions().nth(1).is_some())
            {
                losses.push(Loss::new(LossKind::SplitTransactions, subject, split.to_string()));
            }
        }

        if let Some(detail) = self.describe_first(self.stale_offsets()) {
            losses.push(Loss::new(LossKind::MissingOffsets, "some groups", detail));
        }
        if self.has_stale_share_groups() {
            losses.push(Loss::new(LossKind::MissingOffsets, "share groups", STALE_SHARE_GROUPS));
        }
        losses
    }

    fn backed_up(&self) -> impl Iterator<Item = &SavedTopic> {
        self.topics.iter().filter(|topic| !topic.is_excluded)
    }

    fn stale_offsets(&self) -> impl Iterator<Item = StalePartition<'_>> {
        self.stale_offsets.iter().map(|(index, stale)| StalePartition {
            topic: OFFSETS_TOPIC,
            index: *index,
            stale,
            is_empty: true,
        })
    }

    fn stale_partitions(&self) -> Vec<StalePartition<'_>> {
        self.backed_up().flat_map(SavedTopic::stale_partitions).chain(self.stale_offsets()).collect()
    }

    fn has_stale_share_groups(&self) -> bool {
        self.surroundings.as_ref().is_some_and(|surroundings| surroundings.has_stale_share_groups)
    }

    fn describe_first<'a>(&self, mut partitions: impl Iterator<Item = StalePartition<'a>>) -> Option<String> {
        let first = self.describe(&partitions.next()?);
        Some(match partitions.count() {
            0 => first,
            count => format!("{first}; further stale partitions: {count}"),
        })
    }

    fn describe(&self, StalePartition { topic, index, stale, is_empty }: &StalePartition<'_>) -> String {
        let extent = match stale.as_of_ms {
            Some(as_of_ms) => format!(" by {} s", self.taken_ms.abs_diff(as_of_ms).div_ceil(1000)),
            None if *is_empty => " and empty".to_owned(),
            None => String::new(),
        };
        format!("{topic}-{index} is stale{extent}: {}", stale.reason)
    }
}
