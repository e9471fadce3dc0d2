//! DescribeShareGroupOffsets (KIP-932)
//!
//! Behaviour: returns a group's start offset in each partition, or -1 if it is uninitialized.
//!
//! Version notes:
//! - v1 the lag (KIP-1226): the records between the start offset and the high watermark whose delivery is incomplete,
//!   or -1 if unknown

use std::collections::BTreeMap;

use thalweg_cluster::requests::share::Kept;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use thalweg_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use thalweg_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use uuid::Uuid;

use crate::clients::share_sessions::TopicIndex;
use crate::coordination::share_queries;
use crate::handlers::stepwise::{self, Pace};
use crate::handlers::{share, topics};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

/// The start offset of an uninitialized share-partition.
const UNKNOWN: i64 = -1;

/// The memory of one partition: its struct, and its encoded form.
const PARTITION_BYTES: usize = size_of::<DescribeShareGroupOffsetsResponsePartition>() + 32;

/// The response fields for one partition.
#[derive(Clone, Copy)]
struct Start {
    offset: i64,
    leader_epoch: i32,
    lag: i64,
}

const NOT_BEGUN: Start = Start { offset: UNKNOWN, leader_epoch: 0, lag: UNKNOWN };

type Starts = BTreeMap<TopicIndex, Start>;

pub(crate) async fn handle(
    context: Context,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let reached = context.core.reach_share_coordinators().await;

    // One group at a time, because each reads all its state.
    let mut groups = Vec::with_capacity(request.groups.len());
    let mut pace = Pace::default();
    for group in request.groups {
        pace.advance().await;
        let mut described = DescribeShareGroupOffsetsResponseGroup::default().with_group_id(group.group_id.clone());
        match describe(&context, group, reached).await {
            Ok(topics) => described.topics = topics,
            Err(code) => fail(&mut described, code),
        }
        groups.push(described);
    }

    // The state of a coordinator that has moved meanwhile may be missing.
    let is_described = |group: &DescribeShareGroupOffsetsResponseGroup| group.error_code == ErrorCode::None.code();
    if groups.iter().any(is_described)
        && let Err(code) = context.core.reach_share_coordinators().await
    {
        for group in groups.iter_mut().filter(|group| is_described(group)) {
            pace.advance().await;
            stepwise::map(std::mem::take(&mut group.topics), drop).await;
            fail(group, code);
        }
    }
    DescribeShareGroupOffsetsResponse::default().with_groups(groups)
}

fn fail(group: &mut DescribeShareGroupOffsetsResponseGroup, code: ErrorCode) {
    group.error_code = code.code();
    group.error_message = Some(StrBytes::from_static_str(code.name()));
}

async fn describe(
    context: &Context,
    group: DescribeShareGroupOffsetsRequestGroup,
    reached: Result<(), ErrorCode>,
) -> Result<Vec<DescribeShareGroupOffsetsResponseTopic>, ErrorCode> {
    match (read(context, &group.group_id.0, reached).await, group.topics) {
        (Ok(starts), Some(asked)) => Ok(describe_named(context, asked, &starts).await),
        (Ok(starts), None) => describe_all(context, &starts).await,
        (Err(code), None) => Err(code),
        (Err(code), Some(asked)) => {
            stepwise::map(asked, drop).await;
            Err(code)
        }
    }
}

/// `reached` tells whether this node has reached all state coordinators.
async fn read(context: &Context, group: &StrBytes, reached: Result<(), ErrorCode>) -> Result<Starts, ErrorCode> {
    share::check_enabled(&context.core)?;
    context.check_group(Operation::Describe, group)?;
    context.allowance().check()?;
    reached?;
    let states = context.core.share_states(group).await?;
    context.allowance().pay(size_of_val(states.as_slice()))?;
    context.core.image_with(states.iter().map(|(name, ..)| (name.topic, name.partition))).await?;
    let ends =
        share_queries::ends(&context.core, states.iter().map(|(name, ..)| (name.topic, name.partition)).collect())
            .await;
    let start = |(name, kept, leader_epoch): Kept| {
        let of = (name.topic, name.partition);
        let end = ends.get(&of).filter(|_| kept.start_offset >= 0 && kept.delivery_complete_count >= 0);
        let lag = end.map_or(UNKNOWN, |end| {
            end.saturating_sub(kept.start_offset).saturating_sub(i64::from(kept.delivery_complete_count))
        });
        (of, Start { offset: kept.start_offset, leader_epoch, lag })
    };

    let mut starts = Starts::new();
    let mut pace = Pace::default();
    for state in states {
        pace.advance().await;
        let (of, start) = start(state);
        starts.insert(of, start);
    }
    Ok(starts)
}

/// Omits deleted topics, and those that the client may not describe.
async fn describe_all(
    context: &Context,
    starts: &Starts,
) -> Result<Vec<DescribeShareGroupOffsetsResponseTopic>, ErrorCode> {
    let image = context.core.image();
    let mut ids: Vec<Uuid> = starts.keys().map(|(topic, _)| *topic).collect();
    ids.dedup();

    let mut described = Vec::new();
    let mut pace = Pace::default();
    for topic in ids.into_iter().filter_map(|id| image.topic_by_id(id)) {
        pace.advance().await;
        if !context.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name) {
            continue;
        }
        // A topic's entry takes as much as two partitions.
        context.allowance().pay(2 * topic.name.len() + PARTITION_BYTES * (2 + topic.partitions.len()))?;
        let indexes = (0..).take(topic.partitions.len());
        let partitions = stepwise::map(indexes, |index| describe_partition(starts, (topic.id, index))).await;
        let of_topic = DescribeShareGroupOffsetsResponseTopic::default().with_topic_name(topics::wire(&topic.name));
        described.push(of_topic.with_topic_id(topic.id).with_partitions(partitions));
    }
    Ok(described)
}

async fn describe_named(
    context: &Context,
    asked: Vec<DescribeShareGroupOffsetsRequestTopic>,
    starts: &Starts,
) -> Vec<DescribeShareGroupOffsetsResponseTopic> {
    let image = context.core.image();
    let mut described = Vec::with_capacity(asked.len());
    let mut pace = Pace::default();
    for topic in asked {
        pace.advance().await;
        let denial = context.check_topic(Operation::Describe, &topic.topic_name).err();
        let id = image.topic(topic.topic_name.0.as_str()).filter(|_| denial.is_none()).map(|found| found.id);
        let message = denial.map(|code| StrBytes::from_string(Refused::from(code).message));
        let describe = |index| match id {
            Some(id) => describe_partition(starts, (id, index)),
            // An unknown topic gets offset -1 and no error, as in Kafka.
            None => DescribeShareGroupOffsetsResponsePartition::default()
                .with_partition_index(index)
                .with_start_offset(UNKNOWN)
                .with_error_code(denial.unwrap_or(ErrorCode::None).code())
                .with_error_message(message.clone()),
        };
        let partitions = stepwise::map(topic.partitions, describe).await;
        let of_topic = DescribeShareGroupOffsetsResponseTopic::default().with_topic_name(topic.topic_name);
        described.push(of_topic.with_topic_id(id.unwrap_or_default()).with_partitions(partitions));
    }
    described
}

fn describe_partition(starts: &Starts, (topic, index): TopicIndex) -> DescribeShareGroupOffsetsResponsePartition {
    let start = starts.get(&(topic, index)).copied().unwrap_or(NOT_BEGUN);
    DescribeShareGroupOffsetsResponsePartition::default()
        .with_partition_index(index)
        .with_start_offset(start.offset)
        .with_leader_epoch(start.leader_epoch)
        .with_lag(start.lag)
}
