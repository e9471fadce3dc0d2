//! DescribeTopicPartitions (KIP-966)
//!
//! Behaviour: returns topics in name order, up to the request's partition limit and `max.request.partition.size.limit`.
//! The response's cursor points to the first partition that did not fit. An empty topic list selects all topics. A
//! request's cursor must name a requested topic; in a request for all topics it may name a deleted one.

use std::collections::BTreeSet;

use thalweg_cluster::leadership::seen::Seen;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::VersionRange;
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use thalweg_protocol::messages::{BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use uuid::Uuid;

use crate::handlers::topics;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let image = context.core.image();
    let (from, first_partition) = match &request.cursor {
        Some(cursor) => (cursor.topic_name.0.to_string(), usize::try_from(cursor.partition_index).unwrap_or(0)),
        None => (String::new(), 0),
    };
    let names: BTreeSet<String> = if request.topics.is_empty() {
        image.topics.keys().map(|name| name.to_string()).collect()
    } else {
        request.topics.iter().map(|topic| topic.name.0.to_string()).collect()
    };
    let is_there = request.topics.is_empty() || names.contains(&from);
    if request.cursor.as_ref().is_some_and(|cursor| cursor.partition_index < 0 || !is_there) {
        let refused = names.iter().map(|name| refused(name, ErrorCode::InvalidRequest));
        return DescribeTopicPartitionsResponse::default().with_topics(refused.collect());
    }
    let (names, denied): (BTreeSet<String>, BTreeSet<String>) =
        names.into_iter().partition(|name| context.is_allowed(Operation::Describe, ResourceType::Topic, name));
    let most = context.core.config().max_request_partition_size_limit;
    let mut room = usize::try_from(request.response_partition_limit).unwrap_or(most).clamp(1, most);
    let mut described = Vec::new();
    let mut next = None;
    for name in names.range(from.clone()..) {
        let Some(topic) = image.topic(name) else {
            described.push(unknown(name));
            continue;
        };
        if room == 0 {
            next = Some(cursor(name, 0));
            break;
        }
        let first = if *name == from { first_partition } else { 0 };
        let last = topic.partitions.len().min(first.saturating_add(room));
        described.push(describe(&context, &image, topic, first, last));
        room -= last.saturating_sub(first);
        if last < topic.partitions.len() {
            next = Some(cursor(name, last));
            break;
        }
    }
    for topic in described.iter_mut().filter(|topic| topic.error_code == 0) {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        topic.topic_authorized_operations = context.authorized_operations(ResourceType::Topic, name);
    }
    if !request.topics.is_empty() {
        denied.iter().for_each(|name| context.audit_denial(Operation::Describe, ResourceType::Topic, name));
        described.extend(denied.iter().map(|name| refused(name, ErrorCode::TopicAuthorizationFailed)));
    }
    DescribeTopicPartitionsResponse::default().with_topics(described).with_next_cursor(next)
}

fn cursor(name: &str, partition: usize) -> Cursor {
    Cursor::default()
        .with_topic_name(topics::wire(name))
        .with_partition_index(i32::try_from(partition).unwrap_or(i32::MAX))
}

fn unknown(name: &str) -> DescribeTopicPartitionsResponseTopic {
    let code = match check_topic_name(name) {
        Ok(()) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    };
    refused(name, code)
}

fn refused(name: &str, code: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_error_code(code.code())
        .with_name(Some(topics::wire(name)))
        .with_topic_id(Uuid::nil())
}

fn describe(
    context: &Context,
    image: &ClusterImage,
    topic: &Topic,
    first: usize,
    last: usize,
) -> DescribeTopicPartitionsResponseTopic {
    let partitions = topic.partitions.iter().enumerate().take(last).skip(first).map(|(index, info)| {
        let seen = context.core.peers.seen(image, info);
        let leader = topics::leader_for(context, image, &seen, true);
        describe_partition(index, info, seen, leader)
    });
    DescribeTopicPartitionsResponseTopic::default()
        .with_name(Some(topics::wire(&topic.name)))
        .with_topic_id(topic.id)
        .with_is_internal(topic.internal)
        .with_partitions(partitions.collect())
}

fn describe_partition(
    index: usize,
    info: &PartitionInfo,
    seen: Seen,
    leader_id: Result<BrokerId, ErrorCode>,
) -> DescribeTopicPartitionsResponsePartition {
    let Seen { leader, in_sync, offline } = seen;
    DescribeTopicPartitionsResponsePartition::default()
        .with_partition_index(i32::try_from(index).unwrap_or(i32::MAX))
        .with_error_code(leader_id.err().unwrap_or(ErrorCode::None).code())
        .with_leader_id(leader_id.unwrap_or(BrokerId(-1)))
        .with_leader_epoch(leader.epoch.0)
        .with_replica_nodes(topics::broker_ids(&info.replicas))
        .with_isr_nodes(topics::broker_ids(&in_sync))
        .with_offline_replicas(topics::broker_ids(&offline))
        .with_eligible_leader_replicas(Some(Vec::new()))
        .with_last_known_elr(Some(Vec::new()))
}
