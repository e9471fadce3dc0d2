//! DescribeTopicPartitions (KIP-966)
//!
//! Behaviour: returns topics in name order, up to the request's partition limit and `max.request.partition.size.limit`.
//! The response's cursor points to the first partition that did not fit. An empty topic list selects all topics. A
//! request's cursor must name a requested topic; in a request for all topics it may name a deleted one.

use std::collections::BTreeSet;
use std::ops::{Bound, Range};
use std::sync::Arc;

use thalweg_cluster::leadership::seen::Seen;
use thalweg_model::metadata::{PartitionInfo, Topic};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::VersionRange;
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use thalweg_protocol::messages::{BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use thalweg_reactor::yield_if_due;
use uuid::Uuid;

use crate::handlers::topics;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

/// The memory of one partition in the response, and of its topic.
const PARTITION_PRICE_BYTES: usize = 512;
/// A topic's authorized operations take so many checks.
const CHECKS_PER_TOPIC: usize = 8;

/// A response without its partitions. Only a core knows which of their nodes are down.
#[derive(Default)]
struct Page {
    response: DescribeTopicPartitionsResponse,
    parts: Vec<Part>,
}

/// The partitions that belong to one topic of the response.
struct Part {
    slot: usize,
    topic: Arc<Topic>,
    indexes: Range<usize>,
}

pub(crate) async fn handle(
    context: Context,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let count = if request.topics.is_empty() { context.core.image().topics.len() } else { request.topics.len() };
    let Page { mut response, parts } =
        context.compute(count * CHECKS_PER_TOPIC, move |view| plan(view, &request)).await;

    // `max.request.partition.size.limit` bounds it.
    context.expect_response(parts.iter().map(|part| part.indexes.len() * PARTITION_PRICE_BYTES).sum()).await;
    let image = context.core.image();
    for Part { slot, topic, indexes } in parts {
        let Some(described) = response.topics.get_mut(slot) else { continue };
        described.partitions.reserve_exact(indexes.len());
        for (index, info) in indexes.clone().zip(topic.partitions.get(indexes).unwrap_or_default()) {
            let seen = context.core.peers.seen(&image, info);
            let leader = topics::leader_for(&context, &image, &seen, true);
            described.partitions.push(describe_partition(index, info, seen, leader));
            yield_if_due().await;
        }
    }
    response
}

fn plan(view: &View, request: &DescribeTopicPartitionsRequest) -> Page {
    let from = request.cursor.as_ref().map_or("", |cursor| cursor.topic_name.as_str());
    let named: BTreeSet<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
    let may_see = |name: &&str| view.is_allowed(Operation::Describe, ResourceType::Topic, name);

    let is_there = named.is_empty() || named.contains(from);
    if request.cursor.as_ref().is_some_and(|cursor| cursor.partition_index < 0 || !is_there) {
        let all = view.image.topics.keys().map(|name| &**name).filter(may_see);
        let names = if named.is_empty() { all.take(room(view, request)).collect() } else { named };
        let mut page = Page::default();
        page.response.topics = names.iter().map(|name| refused(name, ErrorCode::InvalidRequest)).collect();
        return page;
    }

    if named.is_empty() {
        let later = view.image.topics.range::<_, str>((Bound::Included(from), Bound::Unbounded));
        return fill(view, request, later.map(|(name, _)| &**name).filter(may_see));
    }
    let (allowed, denied): (Vec<&str>, Vec<&str>) =
        named.into_iter().partition(|name| view.check_topic(Operation::Describe, name).is_ok());
    let mut page = fill(view, request, allowed.into_iter().skip_while(|name| *name < from));
    page.response.topics.extend(denied.iter().map(|name| refused(name, ErrorCode::TopicAuthorizationFailed)));
    page
}

/// The partitions that fit one response.
fn room(view: &View, request: &DescribeTopicPartitionsRequest) -> usize {
    let most = view.config.max_request_partition_size_limit;
    usize::try_from(request.response_partition_limit).unwrap_or(most).clamp(1, most)
}

/// `names` begin at the request's cursor.
fn fill<'a>(view: &View, request: &DescribeTopicPartitionsRequest, names: impl Iterator<Item = &'a str>) -> Page {
    let mut page = Page::default();
    let mut room = room(view, request);
    for name in names {
        let Some(topic) = view.image.topic(name) else {
            page.response.topics.push(unknown(name));
            continue;
        };
        if room == 0 {
            page.response.next_cursor = Some(cursor(name, 0));
            break;
        }

        let resumed = request.cursor.as_ref().filter(|cursor| cursor.topic_name.as_str() == name);
        let first = resumed.map_or(0, |cursor| usize::try_from(cursor.partition_index).unwrap_or(0));
        let last = topic.partitions.len().min(first.saturating_add(room));
        page.parts.push(Part { slot: page.response.topics.len(), topic: Arc::clone(topic), indexes: first..last });
        page.response.topics.push(describe(view, topic));

        room -= last.saturating_sub(first);
        if last < topic.partitions.len() {
            page.response.next_cursor = Some(cursor(name, last));
            break;
        }
    }
    page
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

fn describe(view: &View, topic: &Topic) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_name(Some(topics::wire(&topic.name)))
        .with_topic_id(topic.id)
        .with_is_internal(topic.internal)
        .with_topic_authorized_operations(view.authorized_operations(ResourceType::Topic, &topic.name))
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
