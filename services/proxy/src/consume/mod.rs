//! The routes that deliver records: consumer instances, and server-sent events.
//!
//! **Invariant:** a partition has one position, and it moves only past records that go into a response. Commits take
//! these positions, so they never cover a record that was only fetched.

mod access;
mod commits;
mod event_id;
mod event_writer;
pub(crate) mod events;
mod fetcher;
mod horizon;
mod instance;
pub(crate) mod instances;
mod membership;
mod pages;
pub(crate) mod poll;
mod reader;
pub(crate) mod relay;
mod render;
pub(crate) mod requests;
mod routing;
mod unpack;

use std::collections::BTreeMap;
use std::rc::Rc;

use thalweg_client::fetch::Position;
use thalweg_client::group::Partitions;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_protocol::PartitionIndex;

pub(crate) use self::instances::Instances;
pub(crate) use self::unpack::Unpacker;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct ConsumedPartition {
    topic: Rc<str>,
    partition: i32,
}

type Positions = BTreeMap<ConsumedPartition, Position>;

impl ConsumedPartition {
    fn new(topic: &str, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }

    fn find_in<'a>(&self, image: &'a ClusterImage) -> Option<&'a PartitionInfo> {
        image.topic(&self.topic)?.partition(PartitionIndex(self.partition))
    }
}

/// A restore creates its topics before it gives the groups their offsets.
fn is_being_restored(topic: &Topic, image: &ClusterImage) -> bool {
    topic.origin.as_ref().is_some_and(|origin| image.remote.restoring == Some(origin.seed))
}

fn by_topic<'a>(topic_partitions: impl IntoIterator<Item = &'a ConsumedPartition>) -> Partitions {
    let mut partitions = Partitions::new();
    for topic_partition in topic_partitions {
        partitions.entry(topic_partition.topic.to_string()).or_default().push(topic_partition.partition);
    }
    partitions
}
