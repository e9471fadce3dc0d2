//! The metadata of v2.

use serde::Serialize;
use serde_json::{Map, Value, json};
use thalweg_client::Brokers as _;
use thalweg_client::metadata::Partition;

use super::settings::Owner;
use super::{extent_in, topic_in};
use crate::error::Result;
use crate::http::{Call, JSON, Reply};
use crate::routes::OPENAPI;

/// A tree of JSON values would take kilobytes for each partition.
#[derive(Serialize)]
struct PartitionView {
    partition: i32,
    leader: i32,
    replicas: Vec<ReplicaView>,
}

#[derive(Serialize)]
struct ReplicaView {
    broker: i32,
    leader: bool,
    in_sync: bool,
}

#[derive(Serialize)]
struct TopicView<'a> {
    name: &'a str,
    configs: Map<String, Value>,
    partitions: Vec<PartitionView>,
}

pub(crate) async fn root(_: &Call) -> Result<Reply> {
    Ok(Reply::bytes("{}"))
}

pub(crate) async fn openapi(_: &Call) -> Result<Reply> {
    Ok(Reply::bytes(OPENAPI).media_type(JSON))
}

pub(crate) async fn brokers(call: &Call) -> Result<Reply> {
    Ok(Reply::json(&json!({"brokers": call.client().running_nodes().await?})))
}

pub(crate) async fn topics(call: &Call) -> Result<Reply> {
    let public = call.client().topics().await?.into_iter().filter(|topic| !topic.internal);
    Ok(Reply::json(&public.map(|topic| topic.name).collect::<Vec<_>>()))
}

pub(crate) async fn topic(call: &Call) -> Result<Reply> {
    let mut client = call.client();
    let topic = topic_in(call, &mut client).await?;
    let settings = Owner::Topic(&topic.name).describe(&mut client).await?;
    let configs: Map<_, _> =
        settings.iter().map(|setting| (setting.name.to_string(), setting.value.as_deref().into())).collect();
    let partitions: Vec<_> = topic.partitions.iter().map(partition).collect();
    Ok(Reply::json(&TopicView { name: &topic.name, configs, partitions }))
}

pub(crate) async fn partitions(call: &Call) -> Result<Reply> {
    let all: Vec<_> = topic_in(call, &mut call.client()).await?.partitions.iter().map(partition).collect();
    Ok(if call.given("partition").is_some() { Reply::json(&all.first()) } else { Reply::json(&all) })
}

pub(crate) async fn offsets(call: &Call) -> Result<Reply> {
    let extent = extent_in(call).await?;
    Ok(Reply::json(&json!({"beginning_offset": extent.start, "end_offset": extent.end})))
}

fn partition(Partition { index, leader, replicas, in_sync, .. }: &Partition) -> PartitionView {
    let replica =
        |node: &i32| ReplicaView { broker: *node, leader: *leader == Some(*node), in_sync: in_sync.contains(node) };
    PartitionView { partition: *index, leader: leader.unwrap_or(-1), replicas: replicas.iter().map(replica).collect() }
}
