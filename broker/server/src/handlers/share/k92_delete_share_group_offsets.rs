//! DeleteShareGroupOffsets (KIP-932)
//!
//! Behaviour: deletes an empty group's state for the given topics. The group starts over if it reads them again.

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use thalweg_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;

use super::k91_alter_share_group_offsets::check;
use crate::handlers::share;
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let response = DeleteShareGroupOffsetsResponse::default();
    if let Err(code) = check(&context, Operation::Delete, &request.group_id.0).await {
        let message = StrBytes::from_static_str(code.name());
        return response.with_error_code(code.code()).with_error_message(Some(message));
    }
    // Topics run concurrently, so that they share a write to the drive.
    let topics = request.topics.iter().map(async |topic| {
        if let Err(code) = context.check_topic(Operation::Read, &topic.topic_name) {
            let answer = DeleteShareGroupOffsetsResponseTopic::default().with_topic_name(topic.topic_name.clone());
            let message = StrBytes::from_string(Refused::from(code).message);
            return answer.with_error_code(code.code()).with_error_message(Some(message));
        }
        let known = context.core.image().topic(topic.topic_name.0.as_str()).map(|topic| topic.id);
        let found = read_by(&context, &request.group_id.0, known).await;
        let result = match found {
            Ok(id) => share::forget(&context, &request.group_id.0, Some(id)).await,
            Err(code) => Err(code),
        };
        let code = result.err().unwrap_or(ErrorCode::None);
        let message = result.err().map(|code| StrBytes::from_static_str(words(code)));
        let answer = DeleteShareGroupOffsetsResponseTopic::default()
            .with_topic_name(topic.topic_name.clone())
            .with_topic_id(found.unwrap_or_default());
        answer.with_error_code(code.code()).with_error_message(message)
    });
    response.with_responses(join_bounded(topics).await)
}

/// The topic's id, if the group has state for the topic.
async fn read_by(context: &Context, group: &StrBytes, topic: Option<uuid::Uuid>) -> Result<uuid::Uuid, ErrorCode> {
    let states = context.core.share_states(group).await?;
    context.core.check_share_coordinators()?;
    topic.filter(|id| states.iter().any(|(name, ..)| name.topic == *id)).ok_or(ErrorCode::UnknownTopicOrPartition)
}

fn words(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::UnknownTopicOrPartition => "This server does not host this topic-partition.",
        other => other.name(),
    }
}
