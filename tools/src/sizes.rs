//! The sizes of replicas on their drives.

use std::collections::{BTreeMap, HashMap};

use thalweg_client::metadata::{Partition, known};
use thalweg_client::topic_name;
use thalweg_protocol::messages::DescribeLogDirsRequest;
use thalweg_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;

use crate::cluster::Cluster;
use crate::failure::Failure;

/// By topic, then by partition and node.
#[derive(Default)]
pub(crate) struct Sizes(HashMap<String, HashMap<(i32, i32), u64>>);

impl Sizes {
    /// Asks for these replicas, each as topic, partition and node. One that a node omits has no size.
    pub(crate) fn of<'a>(
        cluster: &mut Cluster,
        replicas: impl Iterator<Item = (&'a str, i32, i32)>,
    ) -> Result<Self, Failure> {
        let mut wanted: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
        replicas.for_each(|(topic, index, node)| wanted.entry(node).or_default().entry(topic).or_default().push(index));
        let mut sizes = Self::default();
        for (node, topics) in wanted {
            let topics = topics.into_iter().map(|(topic, partitions)| {
                DescribableLogDirTopic::default().with_topic(topic_name(topic)).with_partitions(partitions)
            });
            let request = DescribeLogDirsRequest::default().with_topics(Some(topics.collect()));
            for topic in cluster.node(node)?.call(&request)?.results.into_iter().flat_map(|dir| dir.topics) {
                let current = topic.partitions.iter().filter(|partition| !partition.is_future_key);
                let found = current.filter_map(|it| Some(((it.partition_index, node), known(it.partition_size)?)));
                let of_topic = sizes.0.entry(topic.name.to_string()).or_default();
                of_topic.extend(found.map(|(replica, size)| (replica, size.unsigned_abs())));
            }
        }
        Ok(sizes)
    }

    /// Asks for the leaders' replicas.
    pub(crate) fn of_leaders<'a>(
        cluster: &mut Cluster,
        partitions: impl Iterator<Item = (&'a str, &'a Partition)>,
    ) -> Result<Self, Failure> {
        Self::of(cluster, partitions.filter_map(|(topic, it)| Some((topic, it.index, it.leader?))))
    }

    pub(crate) fn get(&self, topic: &str, partition: i32, node: i32) -> Option<u64> {
        self.0.get(topic)?.get(&(partition, node)).copied()
    }

    pub(crate) fn on_leader(&self, topic: &str, partition: &Partition) -> Option<u64> {
        self.get(topic, partition.index, partition.leader?)
    }
}
