//! DescribeShareGroupOffsets (KIP-932)
//!
//! Behaviour: returns a group's start offset in each partition, or -1 if it is uninitialized.
//!
//! Version notes:
//! - v1 the lag (KIP-1226): the records between the start offset and the high watermark whose delivery is incomplete,
//!   or -1 if unknown

use std::collections::{BTreeMap, BTreeSet};

use thalweg_cluster::question::share::Kept;
use thalweg_model::limits::NESTED_JOINS_AT_ONCE_MAX;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use thalweg_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use thalweg_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_at_most;

use crate::clients::share_sessions::TopicIndex;
use crate::coordination::share_queries;
use crate::handlers::{share, topics};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

/// The start offset of an uninitialized share-partition.
const UNKNOWN: i64 = -1;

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
    let groups = request.groups.into_iter().map(|group| describe(&context, group));
    DescribeShareGroupOffsetsResponse::default().with_groups(join_at_most(NESTED_JOINS_AT_ONCE_MAX, groups).await)
}

async fn describe(
    context: &Context,
    group: DescribeShareGroupOffsetsRequestGroup,
) -> DescribeShareGroupOffsetsResponseGroup {
    let described = DescribeShareGroupOffsetsResponseGroup::default().with_group_id(group.group_id.clone());
    match read(context, &group.group_id.0).await {
        Ok(starts) => described.with_topics(told(context, &group, &starts)),
        Err(code) => {
            described.with_error_code(code.code()).with_error_message(Some(StrBytes::from_static_str(code.name())))
        }
    }
}

async fn read(context: &Context, group: &StrBytes) -> Result<Starts, ErrorCode> {
    share::check_enabled(&context.core)?;
    context.check_group(Operation::Describe, group)?;
    let states = context.core.share_states(group).await?;
    context.core.check_share_coordinators()?;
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
    Ok(states.into_iter().map(start).collect())
}

fn told(
    context: &Context,
    group: &DescribeShareGroupOffsetsRequestGroup,
    starts: &Starts,
) -> Vec<DescribeShareGroupOffsetsResponseTopic> {
    let image = context.core.image();
    let partition = |topic: uuid::Uuid, index: i32| {
        let start = starts.get(&(topic, index)).copied().unwrap_or(NOT_BEGUN);
        DescribeShareGroupOffsetsResponsePartition::default()
            .with_partition_index(index)
            .with_start_offset(start.offset)
            .with_leader_epoch(start.leader_epoch)
            .with_lag(start.lag)
    };
    let Some(asked) = &group.topics else {
        let all: BTreeSet<uuid::Uuid> = starts.keys().map(|(topic, _)| *topic).collect();
        // Deleted topics are omitted.
        let seen = |name: &str| context.is_allowed(Operation::Describe, ResourceType::Topic, name);
        let topics = all.into_iter().filter_map(|id| image.topic_by_id(id)).filter(|topic| seen(&topic.name));
        let topic = topics.map(|topic| {
            let indexes = (0..).take(topic.partitions.len());
            DescribeShareGroupOffsetsResponseTopic::default()
                .with_topic_name(topics::wire(&topic.name))
                .with_topic_id(topic.id)
                .with_partitions(indexes.map(|index| partition(topic.id, index)).collect())
        });
        return topic.collect();
    };
    let topic = asked.iter().map(|topic| {
        let described = DescribeShareGroupOffsetsResponseTopic::default().with_topic_name(topic.topic_name.clone());
        let checked = context.check_topic(Operation::Describe, &topic.topic_name);
        let Some(found) = image.topic(topic.topic_name.0.as_str()).filter(|_| checked.is_ok()) else {
            // An unknown topic gets offset -1 and no error, as in Kafka.
            let code = checked.err();
            let partitions = topic.partitions.iter().map(|index| {
                DescribeShareGroupOffsetsResponsePartition::default()
                    .with_partition_index(*index)
                    .with_start_offset(UNKNOWN)
                    .with_error_code(code.unwrap_or(ErrorCode::None).code())
                    .with_error_message(code.map(|code| StrBytes::from_string(Refused::from(code).message)))
            });
            return described.with_partitions(partitions.collect());
        };
        let partitions = topic.partitions.iter().map(|index| partition(found.id, *index)).collect();
        described.with_topic_id(found.id).with_partitions(partitions)
    });
    topic.collect()
}
