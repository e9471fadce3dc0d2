//! The sizes of replicas on their drives.

use std::collections::{BTreeMap, HashMap};

use thalweg_client::metadata::{Partition, Topic, known};
use thalweg_client::{Brokers, To, topic_name};
use thalweg_protocol::messages::DescribeLogDirsRequest;
use thalweg_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;

use crate::Result;

/// A broker with the least memory accepts such a request.
const PARTITIONS_PER_REQUEST_MAX: usize = 20_000;

/// By topic, then by partition and node.
#[derive(Default)]
pub struct Sizes(HashMap<String, HashMap<(i32, i32), u64>>);

impl Sizes {
    /// Asks for the leaders' replicas. One that its leader omits has no size.
    pub async fn of_leaders(brokers: &mut impl Brokers, partitions: &[(&str, &Partition)]) -> Result<Self> {
        let mut sizes = Self::default();
        for some in partitions.chunks(PARTITIONS_PER_REQUEST_MAX) {
            sizes.add(brokers, some).await?;
        }
        Ok(sizes)
    }

    /// Like [`Self::of_leaders`], for all partitions of these topics.
    pub async fn of_topics(brokers: &mut impl Brokers, topics: &[&Topic]) -> Result<Self> {
        let mut partitions = Vec::new();
        for topic in topics {
            partitions.extend(topic.partitions.iter().map(|partition| (topic.name.as_str(), partition)));
        }
        Self::of_leaders(brokers, &partitions).await
    }

    async fn add(&mut self, brokers: &mut impl Brokers, partitions: &[(&str, &Partition)]) -> Result<()> {
        let mut wanted: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
        for (topic, partition) in partitions {
            if let Some(leader) = partition.leader {
                wanted.entry(leader).or_default().entry(topic).or_default().push(partition.index);
            }
        }
        for (node, topics) in wanted {
            let topics = topics.into_iter().map(|(topic, partitions)| {
                DescribableLogDirTopic::default().with_topic(topic_name(topic)).with_partitions(partitions)
            });
            let request = DescribeLogDirsRequest::default().with_topics(Some(topics.collect()));
            let response = brokers.call(To::Node(node), &request).await?;
            for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
                let current = topic.partitions.iter().filter(|partition| !partition.is_future_key);
                let found = current.filter_map(|it| Some(((it.partition_index, node), known(it.partition_size)?)));
                let of_topic = self.0.entry(topic.name.to_string()).or_default();
                of_topic.extend(found.map(|(replica, size)| (replica, size.unsigned_abs())));
            }
        }
        Ok(())
    }

    pub fn on_leader(&self, topic: &str, partition: &Partition) -> Option<u64> {
        self.0.get(topic)?.get(&(partition.index, partition.leader?)).copied()
    }
}
