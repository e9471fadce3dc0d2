//! A Streams application's topology: the source topics and internal topics of each subtopology.

pub(super) mod configure;
pub(super) mod description;
pub(super) mod partitions;

use std::collections::BTreeSet;

use bytes::Bytes;
use thalweg_protocol::messages::{TopicName, streams_group_heartbeat_request as wire};
use thalweg_protocol::{Quoted, StrBytes};

use crate::group::ErrorCode;
use crate::group::caller::own;
use crate::group::consumer::Refusal;
use crate::group::limits::TOPOLOGY_NAMES_MAX;

/// Kafka's `StreamsGroupTopologyValue`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Topology {
    pub(crate) epoch: i32,
    /// In the order in which they were sent, as Kafka writes them.
    pub(crate) subtopologies: Vec<Subtopology>,
    /// The topology description, if a member sent one ([`self::description`]).
    pub(crate) description: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Subtopology {
    pub(crate) id: StrBytes,
    pub(crate) source_topics: Vec<StrBytes>,
    /// Kafka 4.4 rejects requests that set it.
    pub(crate) source_topic_regex: Vec<StrBytes>,
    pub(crate) changelogs: Vec<InternalTopic>,
    pub(crate) repartition_sinks: Vec<StrBytes>,
    pub(crate) repartition_sources: Vec<InternalTopic>,
    pub(crate) copartition_groups: Vec<CopartitionGroup>,
}

/// A topic that the coordinator creates for the application.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct InternalTopic {
    pub(crate) name: StrBytes,
    /// 0: derived from the source topics.
    pub(crate) partitions: i32,
    /// 0: the broker's default.
    pub(crate) replication_factor: i16,
    pub(crate) configs: Vec<(StrBytes, StrBytes)>,
}

/// Topics that need equal partition counts, as indexes into the subtopology's lists.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CopartitionGroup {
    pub(crate) source_topics: Vec<i16>,
    pub(crate) source_topic_regex: Vec<i16>,
    pub(crate) repartition_sources: Vec<i16>,
}

impl Topology {
    /// Converts a member's topology. A malformed one gets UNKNOWN_SERVER_ERROR, as in Kafka, whose classes throw.
    pub(crate) fn parse(from: &wire::Topology) -> Result<Self, Refusal> {
        let refused = |message: String| Err(Refusal::new(ErrorCode::UnknownServerError, message));
        if from.epoch < 0 {
            return refused("Topology epoch must be non-negative.".to_owned());
        }
        let names = from.subtopologies.iter().map(count_names).sum::<usize>();
        if names > TOPOLOGY_NAMES_MAX {
            let message =
                format!("The topology has {names} topics and subtopologies. The limit is {TOPOLOGY_NAMES_MAX}.");
            return Err(Refusal::new(ErrorCode::StreamsInvalidTopology, message));
        }
        let subtopologies: Vec<Subtopology> = from.subtopologies.iter().map(Subtopology::from).collect();
        let mut seen = BTreeSet::new();
        if let Some(twice) = subtopologies.iter().find(|subtopology| !seen.insert(&subtopology.id)) {
            return refused(format!("Duplicate key {}", Quoted(twice.id.as_str())));
        }
        for subtopology in &subtopologies {
            if !subtopology.copartition_groups.iter().all(|group| group.is_within(subtopology)) {
                return refused(format!(
                    "A copartition group of subtopology {} is out of bounds.",
                    Quoted(subtopology.id.as_str())
                ));
            }
        }
        Ok(Self { epoch: from.epoch, subtopologies, description: None })
    }

    /// Compares the epochs and the subtopologies, ignoring order.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let sorted = |topology: &'_ Self| {
            let mut parts: Vec<Subtopology> = topology.subtopologies.clone();
            parts.sort_by(|a, b| a.id.cmp(&b.id));
            parts
        };
        self.epoch == other.epoch && (self.subtopologies == other.subtopologies || sorted(self) == sorted(other))
    }

    /// All source, repartition and changelog topics.
    pub(crate) fn required(&self) -> impl Iterator<Item = &StrBytes> {
        self.subtopologies
            .iter()
            .flat_map(|subtopology| subtopology.sources().chain(subtopology.changelogs.iter().map(|topic| &topic.name)))
    }

    /// The subtopology that reads a topic.
    pub(crate) fn reader_of(&self, topic: &str) -> Option<&Subtopology> {
        self.subtopologies.iter().find(|subtopology| subtopology.sources().any(|name| &**name == topic))
    }
}

fn count_names(of: &wire::Subtopology) -> usize {
    let made = of.state_changelog_topics.len() + of.repartition_source_topics.len();
    let groups = of.copartition_groups.iter().map(|group| {
        1 + group.source_topics.len() + group.source_topic_regex.len() + group.repartition_source_topics.len()
    });
    1 + of.source_topics.len()
        + of.source_topic_regex.len()
        + of.repartition_sink_topics.len()
        + made
        + groups.sum::<usize>()
}

impl Subtopology {
    /// All topics that the subtopology reads.
    pub(crate) fn sources(&self) -> impl Iterator<Item = &StrBytes> {
        self.source_topics.iter().chain(self.repartition_sources.iter().map(|topic| &topic.name))
    }
}

impl CopartitionGroup {
    fn is_within(&self, subtopology: &Subtopology) -> bool {
        let within = |index: &i16, length: usize| usize::try_from(*index).is_ok_and(|index| index < length);
        self.source_topics.iter().all(|index| within(index, subtopology.source_topics.len()))
            && self.repartition_sources.iter().all(|index| within(index, subtopology.repartition_sources.len()))
    }
}

impl From<&wire::Subtopology> for Subtopology {
    fn from(from: &wire::Subtopology) -> Self {
        let names = |names: &[TopicName]| names.iter().map(|name| own(name)).collect();
        let groups = from.copartition_groups.iter().map(|group| CopartitionGroup {
            source_topics: group.source_topics.clone(),
            source_topic_regex: group.source_topic_regex.clone(),
            repartition_sources: group.repartition_source_topics.clone(),
        });
        Self {
            id: own(&from.subtopology_id),
            source_topics: names(&from.source_topics),
            source_topic_regex: from.source_topic_regex.iter().map(|regex| own(regex)).collect(),
            changelogs: from.state_changelog_topics.iter().map(InternalTopic::from).collect(),
            repartition_sinks: names(&from.repartition_sink_topics),
            repartition_sources: from.repartition_source_topics.iter().map(InternalTopic::from).collect(),
            copartition_groups: groups.collect(),
        }
    }
}

impl From<&wire::TopicInfo> for InternalTopic {
    fn from(from: &wire::TopicInfo) -> Self {
        Self {
            name: own(&from.name),
            partitions: from.partitions,
            replication_factor: from.replication_factor,
            configs: from.topic_configs.iter().map(|config| (own(&config.key), own(&config.value))).collect(),
        }
    }
}
