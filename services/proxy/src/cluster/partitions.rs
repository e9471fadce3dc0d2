//! The partitions of v3, with their replicas and moves.

use serde_json::json;
use thalweg_admin::reassign;
use thalweg_client::Brokers as _;
use thalweg_client::metadata::Topic;

use super::listing::{Address, Listing};
use super::{extent_in, topic_in};
use crate::error::Result;
use crate::http::{Call, Reply};

pub(super) fn address(call: &Call, topic: &str, partition: i32) -> Address {
    Address::of_cluster(call).child("topic", topic).child("partition", partition)
}

pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let topic = topic_in(call, &mut call.client()).await?;
    let mut listing = Listing::new(call, "KafkaPartition", "partition");
    for partition in &topic.partitions {
        let address = address(call, &topic.name, partition.index);
        let fields = json!({
            "topic_name": topic.name,
            "partition_id": partition.index,
            "leader": partition.leader.map(|node| address.child("replica", node).link()),
            "replicas": address.part("replicas").link(),
            "reassignment": address.part("reassignment").link(),
        });
        listing.push(&address, fields)?;
    }
    listing.finish()
}

pub(crate) async fn offsets(call: &Call) -> Result<Reply> {
    let extent = extent_in(call).await?;
    let topic = call.named("topic");
    let index = call.number("partition")?.unwrap_or_default();
    let fields = json!({"topic_name": topic, "partition_id": index, "earliest_offset": extent.start, "latest_offset": extent.end});
    Listing::single(call, "KafkaPartitionWithOffsets", &address(call, topic, index).part("offset"), fields)
}

pub(crate) async fn replicas(call: &Call) -> Result<Reply> {
    list_replicas(call, Listing::new(call, "KafkaReplica", "broker"), &[topic_in(call, &mut call.client()).await?])
}

pub(crate) async fn of_broker(call: &Call) -> Result<Reply> {
    super::brokers::get(call).await?;
    list_replicas(call, Listing::list(call, "KafkaReplica"), &call.client().topics().await?)
}

fn list_replicas(call: &Call, mut listing: Listing<'_>, topics: &[Topic]) -> Result<Reply> {
    for (topic, partition) in
        topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
    {
        for node in partition.replicas.iter().filter(|node| call.selects("broker", node)) {
            let fields = json!({
                "topic_name": topic.name,
                "partition_id": partition.index,
                "broker_id": node,
                "is_leader": partition.leader == Some(*node),
                "is_in_sync": partition.in_sync.contains(node),
                "broker": Address::of_cluster(call).child("broker", node).link(),
            });
            listing.push(&address(call, &topic.name, partition.index).child("replica", node), fields)?;
        }
    }
    listing.finish()
}

pub(crate) async fn moves(call: &Call) -> Result<Reply> {
    let all = reassign::ongoing(&mut call.client()).await?.into_values();
    let mut listing = Listing::new(call, "KafkaReassignment", "partition");
    for moving in
        all.filter(|one| ["-", &one.topic].contains(&call.named("topic")) && call.selects("partition", one.partition))
    {
        let partition = address(call, &moving.topic, moving.partition);
        let fields = json!({
            "topic_name": moving.topic,
            "partition_id": moving.partition,
            "adding_replicas": moving.added().collect::<Vec<_>>(),
            "removing_replicas": moving.from.iter().filter(|node| !moving.to.contains(node)).collect::<Vec<_>>(),
            "replicas": partition.part("replicas").link(),
        });
        listing.push(&partition.part("reassignment"), fields)?;
    }
    listing.finish()
}
