//! AlterShareGroupOffsets (KIP-932)
//!
//! Behaviour: sets the start offsets of an empty group and discards the delivery state of those partitions. An unknown
//! group is created, so that its first member starts at the given offsets.

use std::collections::BTreeSet;

use thalweg_coordinator::share::{Ask, StateKey};
use thalweg_model::limits::NESTED_JOINS_AT_ONCE_MAX;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use thalweg_protocol::messages::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, TopicName};
use thalweg_protocol::{PartitionIndex, StrBytes, VersionRange};
use thalweg_reactor::{join_at_most, join_bounded};
use uuid::Uuid;

use crate::coordination::share_queries;
use crate::creation;
use crate::handlers::stepwise::Pace;
use crate::handlers::{groups, share, stepwise, topics};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: AlterShareGroupOffsetsRequest) -> AlterShareGroupOffsetsResponse {
    if let Err(code) = prepare(&context, &request).await {
        context.discard(request).await;
        return failed(code);
    }
    // Topics run concurrently, so that they share a write to the drive.
    let altered = request.topics.iter().map(async |topic| {
        let found = topics::find(&context, Some(Operation::Read), false, &topic.topic_name, Uuid::nil());
        let results = topic.partitions.iter().map(async |partition| {
            let topic = found.as_ref().map_err(|code| *code)?.id;
            let key = StateKey { group: request.group_id.0.clone(), topic, partition: partition.partition_index };
            alter(&context, key, partition.start_offset).await
        });
        (topic, found.as_ref().ok().map(|found| found.id), join_bounded(results).await)
    });
    let mut responses = Vec::with_capacity(request.topics.len());
    let mut begun = BTreeSet::new();
    let mut pace = Pace::default();
    for (topic, id, results) in join_at_most(NESTED_JOINS_AT_ONCE_MAX, altered).await {
        pace.advance().await;
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (partition, result) in topic.partitions.iter().zip(results) {
            pace.advance().await;
            let index = partition.partition_index;
            begun.extend(id.filter(|_| result.is_ok()).map(|id| (id, index)));
            let code = result.err().unwrap_or(ErrorCode::None);
            let message = result.err().map(|code| StrBytes::from_static_str(code.name()));
            let answer = AlterShareGroupOffsetsResponsePartition::default().with_partition_index(index);
            partitions.push(answer.with_error_code(code.code()).with_error_message(message));
        }
        let answer = AlterShareGroupOffsetsResponseTopic::default().with_topic_name(topic.topic_name.clone());
        responses.push(answer.with_topic_id(id.unwrap_or_default()).with_partitions(partitions));
    }
    let begun = Vec::from_iter(begun);
    let reloaded = context.core.reload_share_group(&request.group_id.0, None, &begun).await;
    let noted = share::note_begun(&context, &request.group_id.0, begun, true).await;
    context.discard(request).await;
    reloaded.and(noted).map_or_else(failed, |()| AlterShareGroupOffsetsResponse::default().with_responses(responses))
}

fn failed(code: ErrorCode) -> AlterShareGroupOffsetsResponse {
    let message = StrBytes::from_static_str(code.name());
    AlterShareGroupOffsetsResponse::default().with_error_code(code.code()).with_error_message(Some(message))
}

/// Like [`check`], but accepts a group that does not exist yet. The leaders drop their copies of its state.
async fn prepare(context: &Context, request: &AlterShareGroupOffsetsRequest) -> Result<(), ErrorCode> {
    let group = &request.group_id.0;
    groups::check_is_client(context)?;
    match check(context, Operation::Read, group).await {
        Err(ErrorCode::GroupIdNotFound) if share_queries::is_id_free_here(&context.core, group).await? => {}
        checked => checked?,
    }
    context.core.reload_share_group(group, None, &[]).await?;

    let image = context.core.image();
    let named = request.topics.iter().filter(|topic| !topic.partitions.is_empty()).map(|topic| &topic.topic_name);
    let id_of = |name: &TopicName| {
        let is_allowed = context.is_allowed(Operation::Read, ResourceType::Topic, name);
        image.topic(name.0.as_str()).filter(|_| is_allowed).map(|topic| topic.id)
    };
    share::note_topics(context, group, stepwise::map(named, id_of).await.into_iter().flatten().collect()).await
}

/// The group must exist and be empty.
pub(crate) async fn check(context: &Context, needed: Operation, group: &StrBytes) -> Result<(), ErrorCode> {
    share::check_enabled(&context.core)?;
    context.check_group(needed, group)?;
    if group.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    if !groups::may_repeat(group, context.memory.size.get().elements) {
        return Err(ErrorCode::InvalidRequest);
    }
    creation::ensure_internal(&context.core, thalweg_coordinator::share::STATE_TOPIC).await?;
    if context.core.share_group_has_members(group).await? { Err(ErrorCode::NonEmptyGroup) } else { Ok(()) }
}

async fn alter(context: &Context, key: StateKey, start_offset: i64) -> Result<(), ErrorCode> {
    let image = context.core.image();
    let topic = image.topic_by_id(key.topic);
    let found = topic.and_then(|topic| topic.partition(PartitionIndex(key.partition)));
    let leader = context.core.peers.leader_of(found.ok_or(ErrorCode::UnknownTopicOrPartition)?);
    if start_offset < 0 {
        return Err(ErrorCode::InvalidRequest);
    }
    if leader.node.is_none() {
        // An unreachable leader may keep its copy of the state.
        return Err(ErrorCode::LeaderNotAvailable);
    }
    let ask = Ask::Initialize { state_epoch: None, start_offset, leader_epoch: leader.epoch.0 };
    context.core.share_state(&key, ask).await.map(drop)
}
