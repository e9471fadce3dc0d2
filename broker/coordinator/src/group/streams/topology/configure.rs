//! Derives task counts and missing internal topics from a topology and the existing topics (Kafka's
//! `InternalTopicManager`).

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::{Quoted, StrBytes};

use super::partitions::{Counts, Deciding};
use super::{InternalTopic, Topology};
use crate::group::ErrorCode;
use crate::group::consumer::Refusal;

/// A problem reported to an application's members (Kafka's `StreamsGroupHeartbeatResponse.Status`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i8)]
#[allow(missing_docs, reason = "each is Kafka's status of that name")]
pub enum StatusCode {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
    MissingClientTags = 6,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Status {
    pub(crate) code: StatusCode,
    pub(crate) detail: String,
}

impl Status {
    pub(crate) fn new(code: StatusCode, detail: impl Into<String>) -> Self {
        Self { code, detail: detail.into() }
    }
}

/// An internal topic to create.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MissingTopic {
    /// The topic name.
    pub name: StrBytes,
    /// The required partition count.
    pub partitions: i32,
    /// 0: the broker's default.
    pub replication_factor: i16,
    /// The topic's settings.
    pub configs: Vec<(StrBytes, StrBytes)>,
}

/// The topology, resolved against the existing topics.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Configured {
    /// The task count of each subtopology, if it could be determined.
    pub(crate) tasks: Option<BTreeMap<StrBytes, i32>>,
    /// The partition counts of the internal topics.
    pub(crate) internal: BTreeMap<StrBytes, i32>,
    /// Internal topics that do not exist yet.
    pub(crate) missing: Vec<MissingTopic>,
    /// The reason why the application cannot run.
    pub(crate) problem: Option<Status>,
}

impl Configured {
    pub(crate) const fn is_ready(&self) -> bool {
        self.problem.is_none()
    }
}

/// The reason why a topology cannot be configured.
#[derive(Debug)]
pub(crate) enum Failed {
    /// The topics are not ready, so the application must wait.
    Status(Status),
    /// The topology is invalid.
    Refused(Refusal),
}

impl Failed {
    pub(crate) fn incorrect(detail: String) -> Self {
        Self::Status(Status::new(StatusCode::IncorrectlyPartitionedTopics, detail))
    }

    pub(crate) fn invalid(message: String) -> Self {
        Self::Refused(Refusal::new(ErrorCode::StreamsInvalidTopology, message))
    }
}

/// Resolves a topology against the existing topics. `partitions_of` returns a topic's partition count.
pub(crate) fn configure(
    topology: &Topology,
    partitions_of: &dyn Fn(&str) -> Option<i32>,
) -> Result<Configured, Refusal> {
    match try_configure(topology, partitions_of) {
        Ok(configured) => Ok(configured),
        Err(Failed::Status(problem)) => Ok(Configured { problem: Some(problem), ..Configured::default() }),
        Err(Failed::Refused(refusal)) => Err(refusal),
    }
}

fn try_configure(topology: &Topology, partitions_of: &dyn Fn(&str) -> Option<i32>) -> Result<Configured, Failed> {
    check_sources(topology, partitions_of)?;
    let mut deciding = Deciding::new(topology, partitions_of);
    deciding.repartition_topics()?;
    deciding.enforce_copartitioning()?;
    deciding.changelogs()?;
    let tasks = deciding.tasks()?;
    let internal = deciding.into_counts();
    let missing = missing(topology, &internal, partitions_of)?;
    let problem = (!missing.is_empty()).then(|| {
        let names = missing.iter().map(|topic| topic.name.as_str());
        Status::new(StatusCode::MissingInternalTopics, format!("Internal topics are missing: {}", summary(names)))
    });
    Ok(Configured { tasks: Some(tasks), internal, missing, problem })
}

fn check_sources(topology: &Topology, partitions_of: &dyn Fn(&str) -> Option<i32>) -> Result<(), Failed> {
    let sources = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
    let missing: BTreeSet<&str> =
        sources.map(|name| name.as_str()).filter(|name| partitions_of(name).is_none()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let detail = format!("Source topics {} are missing.", summary(missing.into_iter()));
    Err(Failed::Status(Status::new(StatusCode::MissingSourceTopics, detail)))
}

/// The internal topics that do not exist. Existing ones must have the required partition count.
fn missing(
    topology: &Topology,
    counts: &Counts,
    partitions_of: &dyn Fn(&str) -> Option<i32>,
) -> Result<Vec<MissingTopic>, Failed> {
    let mut wanted: BTreeMap<&StrBytes, (&InternalTopic, i32)> = BTreeMap::new();
    for subtopology in &topology.subtopologies {
        for topic in subtopology.repartition_sources.iter().chain(&subtopology.changelogs) {
            let decided = counts.get(&topic.name).copied().unwrap_or(0);
            let partitions = if topic.partitions == 0 { decided } else { topic.partitions };
            if partitions < 1 {
                let message = format!("Number of partitions of topic {} must be at least 1.", topic.name);
                return Err(Failed::Refused(Refusal::new(ErrorCode::UnknownServerError, message)));
            }
            wanted.insert(&topic.name, (topic, partitions));
        }
    }
    let mut missing = Vec::new();
    for (name, (topic, partitions)) in wanted {
        match partitions_of(name) {
            Some(found) if found != partitions => {
                return Err(Failed::incorrect(format!(
                    "Existing topic {name} has different number of partitions: expected {partitions}, found {found}"
                )));
            }
            Some(_) => {}
            None => missing.push(MissingTopic {
                name: name.clone(),
                partitions,
                replication_factor: topic.replication_factor,
                configs: topic.configs.clone(),
            }),
        }
    }
    Ok(missing)
}

/// The most topic names in a status message. The rest are counted.
const NAMES_SHOWN_MAX: usize = 3;

fn summary<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.collect();
    let shown = names.iter().take(NAMES_SHOWN_MAX).map(|name| Quoted(name).to_string()).collect::<Vec<_>>().join(", ");
    match names.len().checked_sub(NAMES_SHOWN_MAX) {
        Some(more) if more > 0 => format!("{shown} and {more} additional topics"),
        _ => shown,
    }
}
