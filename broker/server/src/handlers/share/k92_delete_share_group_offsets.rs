//! DeleteShareGroupOffsets (KIP-932)
//!
//! Behaviour: deletes an empty group's state for the given topics. The group starts over if it reads them again.

use std::collections::BTreeMap;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use thalweg_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, TopicName};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;
use uuid::Uuid;

use super::k91_alter_share_group_offsets::check;
use crate::handlers::{share, stepwise};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let mut response = DeleteShareGroupOffsetsResponse::default();
    let checked =
        check(&context, Operation::Delete, &request.group_id.0).await.map_err(|code| Refused::new(code, code.name()));
    let unprotected = || Ok(context.core.image().spaces.check_deletion("group", &request.group_id.0)?);
    if let Err(refused) = checked.and_then(|()| unprotected()) {
        context.discard(request).await;
        refused.write(&mut response.error_code, &mut response.error_message);
        return response;
    }
    let group = &request.group_id.0;
    let stored = share::stored_partitions(&context, group).await;

    let mut wanted = BTreeMap::new();
    let image = context.core.image();
    let find = |name: &TopicName| {
        context.check_topic(Operation::Read, name)?;
        let stored = stored.as_ref().map_err(|code| *code)?;
        let found = image.topic(name.0.as_str()).and_then(|topic| stored.by_topic.get_key_value(&topic.id));
        let (id, partitions) = found.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        wanted.insert(*id, partitions);
        Ok(*id)
    };
    let found = stepwise::map(request.topics.iter().map(|topic| &topic.topic_name), find).await;

    // Topics run concurrently, so that they share a write to the drive.
    let deletions = async {
        let started = wanted.iter().map(|(id, partitions)| share::forget(&context, group, Some(*id), partitions));
        let outcomes = join_bounded(started).await;
        let by_topic: BTreeMap<Uuid, _> = wanted.keys().copied().zip(outcomes).collect();
        Ok(by_topic)
    };
    let results = context.core.with_share_coordinators(deletions).await;

    let topics = stepwise::map(request.topics.into_iter().zip(found), |(topic, found)| {
        let result_of = |id| results.as_ref().map_err(|code| *code)?.get(&id).copied().unwrap_or(Ok(()));
        let failure = found.and_then(result_of).err();
        DeleteShareGroupOffsetsResponseTopic::default()
            .with_topic_name(topic.topic_name)
            .with_topic_id(found.unwrap_or_default())
            .with_error_code(failure.unwrap_or(ErrorCode::None).code())
            .with_error_message(failure.map(|code| StrBytes::from_string(words(code))))
    });
    response.with_responses(topics.await)
}

fn words(code: ErrorCode) -> String {
    match code {
        ErrorCode::UnknownTopicOrPartition => "This server does not host this topic-partition.".to_owned(),
        other => Refused::from(other).message,
    }
}
