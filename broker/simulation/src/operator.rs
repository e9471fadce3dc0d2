//! Whoever runs the cluster: topics come, grow, move and go.

use std::collections::BTreeMap;

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::STATE_TOPIC as SHARE_TOPIC;
use thalweg_coordinator::transaction::STATE_TOPIC;
use thalweg_model::metadata::{ClusterImage, Command, Topic};
use thalweg_storage::io::sim::SimRandom;
use uuid::Uuid;

const TOPICS_MAX: usize = 4;
/// Of one partition each, and never deleted.
const INTERNAL: [&str; 3] = [OFFSETS_TOPIC, STATE_TOPIC, SHARE_TOPIC];
/// The setting by which a topic's old records may go. Of others nothing ever does.
const LIMIT: &str = "retention.bytes";

/// Whether records of a topic may be deleted.
pub(super) fn deletes(topic: &Topic) -> bool {
    topic.configs.contains_key(LIMIT)
}

#[derive(Default)]
pub(super) struct Operator {
    made: u128,
}

impl Operator {
    /// What is asked of the controller next.
    pub(super) fn next(&mut self, image: &ClusterImage, replicas_min: u64, random: &mut SimRandom) -> Option<Command> {
        let nodes: Vec<i32> = image.brokers.keys().copied().collect();
        if nodes.len() < 3 {
            return None;
        }
        if let Some(missing) = INTERNAL.into_iter().find(|name| image.topic(name).is_none()) {
            return Some(self.create_internal(missing, replicas(&nodes, 3, random)));
        }
        let count = image.topics.values().filter(|topic| !topic.internal).count();
        if count < 2 || count < TOPICS_MAX && random.one_in(6) {
            return Some(self.create(replicas(&nodes, replicas_min, random), replicas_min, random));
        }
        let topic = image.topics.values().nth(usize::try_from(random.below(image.topics.len() as u64)).unwrap())?;
        let replicas_min = if topic.internal { 3 } else { replicas_min };
        let (id, partitions) = (topic.id, topic.partitions.len());
        let partition = i32::try_from(random.below(partitions as u64)).unwrap();
        Some(match random.below(12) {
            0 if !topic.internal => Command::DeleteTopic { id },
            1 if partitions < 2 && !topic.internal => Command::AddPartitions {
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
            // The share coordinator has deleted what it does not need any more.
            configs: match name {
                SHARE_TOPIC => BTreeMap::from([LIMIT, "retention.ms"].map(|limit| (limit.to_owned(), "-1".to_owned()))),
                _ => BTreeMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]),
            },
        }
    }

    fn create(&mut self, replicas: Vec<i32>, replicas_min: u64, random: &mut SimRandom) -> Command {
        self.made += 1;
        let mut configs = BTreeMap::from([
            ("retention.ms".to_owned(), "-1".to_owned()),
            ("segment.ms".to_owned(), i64::MAX.to_string()),
            // Direct appends need segments of several blocks.
            ("internal.segment.bytes".to_owned(), if random.one_in(2) { "1000" } else { "30000" }.to_owned()),
            // A whole run takes less than the minute after which files go elsewhere.
            ("file.delete.delay.ms".to_owned(), "0".to_owned()),
            ("min.insync.replicas".to_owned(), (1 + random.below(replicas_min.min(3))).to_string()),
        ]);
        if self.made.is_multiple_of(2) {
            configs.insert(LIMIT.to_owned(), "3000".to_owned());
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
