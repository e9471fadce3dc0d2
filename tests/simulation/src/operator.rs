//! The operator creates, grows, moves and deletes topics.

use std::collections::BTreeMap;

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::STATE_TOPIC as SHARE_TOPIC;
use thalweg_coordinator::transaction::STATE_TOPIC;
use thalweg_model::metadata::{ClusterImage, Command, KnownLevels, Topic};
use thalweg_storage::io::sim::SimRandom;
use uuid::Uuid;

use super::disturbances::Hazards;
use super::draw::{Feature, Features};
use super::links::is_unlinked;

const TOPICS_MAX: usize = 4;
/// Of one partition each, and never deleted.
pub(super) const INTERNAL: [&str; 3] = [OFFSETS_TOPIC, STATE_TOPIC, SHARE_TOPIC];
const LIMIT: &str = "retention.bytes";
const POLICY: &str = "cleanup.policy";

/// The way in which a topic loses records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cleanup {
    Never,
    /// By DeleteRecords.
    OnRequest,
    /// By size, and by DeleteRecords.
    Retention,
    Compaction,
}

impl Cleanup {
    pub(super) fn of(topic: &Topic) -> Self {
        match topic.configs.get(LIMIT).map(String::as_str) {
            Some("-1") => Self::OnRequest,
            Some(_) => Self::Retention,
            None if topic.configs.contains_key(POLICY) => Self::Compaction,
            None => Self::Never,
        }
    }

    /// Replaces compaction where it is off.
    pub(super) fn within(self, features: Features) -> Self {
        if self == Self::Compaction && !features.has(Feature::Compaction) { Self::Never } else { self }
    }

    pub(super) fn configs(self, segment_bytes: u64) -> BTreeMap<String, String> {
        let own = match self {
            Self::Never => None,
            Self::OnRequest => Some((LIMIT, "-1")),
            Self::Retention => Some((LIMIT, "3000")),
            Self::Compaction => Some((POLICY, "compact")),
        };
        let (segment_bytes, forever) = (segment_bytes.to_string(), i64::MAX.to_string());
        let shared = [
            ("retention.ms", "-1"),
            ("segment.ms", &forever),
            ("internal.segment.bytes", &segment_bytes),
            ("min.cleanable.dirty.ratio", "0.1"),
            // A whole run is shorter than the default delay.
            ("file.delete.delay.ms", "0"),
        ];
        shared.into_iter().chain(own).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

pub(super) fn cached() -> [(String, String); 1] {
    [("thalweg.write.caching".to_owned(), "true".to_owned())]
}

pub(super) fn tiered() -> [(String, String); 2] {
    [("remote.storage.enable", "true"), ("local.retention.bytes", "1")]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Whether the cluster has its level. The operator sets it before any topic exists, as a broker's founders do.
pub(super) fn is_founded(image: &ClusterImage) -> bool {
    image.level == KnownLevels::OURS.newest
}

#[derive(Default)]
pub(super) struct Operator {
    made: u128,
    pub(super) features: Features,
}

impl Operator {
    /// The next command for the controller.
    pub(super) fn next(&mut self, image: &ClusterImage, hazards: Hazards, random: &mut SimRandom) -> Option<Command> {
        if !is_founded(image) {
            return Some(Command::RaiseLevel { level: KnownLevels::OURS.newest });
        }
        let replicas_min = if hazards.loses_disks { 3 } else { 1 };
        let nodes: Vec<i32> = image.brokers.keys().copied().collect();
        if nodes.len() < 3 {
            return None;
        }
        if let Some(missing) = INTERNAL.into_iter().find(|name| image.topic(name).is_none()) {
            return Some(self.create_internal(missing, replicas(&nodes, 3, random)));
        }
        let count = image.topics.values().filter(|topic| is_unlinked(topic)).count();
        if count < 2 || count < TOPICS_MAX && random.one_in(6) {
            return Some(self.create(replicas(&nodes, replicas_min, random), hazards, random));
        }
        let topic = image.topics.values().nth(usize::try_from(random.below(image.topics.len() as u64)).unwrap())?;
        if topic.internal && hazards.loses_controller {
            // A lost reassignment can require a recovery, which the coordinators' promises do not survive.
            return None;
        }
        let replicas_min = if topic.internal { 3 } else { replicas_min };
        let (id, partitions) = (topic.id, topic.partitions.len());
        let partition = i32::try_from(random.below(partitions as u64)).unwrap();
        Some(match random.below(12) {
            0 if is_unlinked(topic) => Command::DeleteTopic { id },
            1 if partitions < 2 && is_unlinked(topic) => Command::AddPartitions {
                id,
                existing: partitions,
                assignments: vec![replicas(&nodes, replicas_min, random)],
            },
            2 => Command::ReassignPartition { id, partition, replicas: None, assigned: None },
            _ => Command::ReassignPartition {
                id,
                partition,
                replicas: Some(replicas(&nodes, replicas_min, random)),
                assigned: None,
            },
        })
    }

    fn create_internal(&mut self, name: &str, replicas: Vec<i32>) -> Command {
        self.made += 1;
        Command::CreateTopic {
            name: name.to_owned(),
            id: Uuid::from_u128(self.made),
            internal: true,
            assignments: vec![replicas],
            // The share coordinator deletes its own records.
            configs: if name == SHARE_TOPIC { Cleanup::OnRequest } else { Cleanup::Compaction }.configs(2000),
        }
    }

    pub(super) fn create(&mut self, replicas: Vec<i32>, hazards: Hazards, random: &mut SimRandom) -> Command {
        self.made += 1;
        let cleanups = [Cleanup::Never, Cleanup::Compaction, Cleanup::OnRequest, Cleanup::Retention];
        // Direct appends need segments of several blocks.
        let segment_bytes = if random.one_in(2) { 1000 } else { 30_000 };
        let cleanup = cleanups[usize::try_from(random.below(cleanups.len() as u64)).unwrap()].within(self.features);
        let mut configs = cleanup.configs(segment_bytes);
        if self.features.has(Feature::Tiering) && cleanup != Cleanup::Compaction && random.one_in(2) {
            configs.extend(tiered());
        }
        let replicas_min = if hazards.loses_disks { replicas.len() as u64 } else { 1 };
        configs.insert("min.insync.replicas".to_owned(), (1 + random.below(replicas_min)).to_string());
        if self.features.has(Feature::Caching) && random.one_in(2) {
            configs.extend(cached());
            configs.extend(random.one_in(4).then(|| ("flush.messages".to_owned(), "5".to_owned())));
        }
        if hazards.loses_majorities && random.one_in(2) {
            configs.insert("unclean.leader.election.enable".to_owned(), "true".to_owned());
        }
        Command::CreateTopic {
            // A name is used again when its topic is gone.
            name: format!("topic-{}", self.made % (TOPICS_MAX as u128 + 1)),
            id: Uuid::from_u128(self.made),
            internal: false,
            assignments: vec![replicas],
            configs,
        }
    }
}

/// Three of the nodes, seldom fewer, in any order.
fn replicas(nodes: &[i32], count_min: u64, random: &mut SimRandom) -> Vec<i32> {
    let mut left = nodes.to_vec();
    let count = if random.one_in(5) { count_min + random.below(4 - count_min) } else { 3 };
    (0..count).map(|_| left.remove(usize::try_from(random.below(left.len() as u64)).unwrap())).collect()
}
