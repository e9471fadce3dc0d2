//! ConsumerGroupDescribe (KIP-848)
//!
//! Behaviour: returns UNSUPPORTED_VERSION for each group while `group.version` is 0.
//!
//! Version notes:
//! - v1 reports whether a member uses the classic or the consumer protocol (KIP-1099)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::consumer_group_describe_response::DescribedGroup;
use thalweg_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;

use crate::handlers::groups;
use crate::handlers::stepwise::Pace;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse {
    let described = groups::once(&context, request.group_ids).await.into_iter().map(|id| describe(&context, id));
    let mut described = join_bounded(described).await;
    let mut pace = Pace::default();
    for group in described.iter_mut().filter(|group| group.error_code == 0) {
        pace.advance().await;
        let asked = request.include_authorized_operations;
        group.authorized_operations = groups::operations(&context, asked, &group.group_id);
        let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
        let topics = assignments.flat_map(|assignment| &assignment.topic_partitions).map(|of| of.topic_name.as_str());
        let seen = groups::check_seen(&context, topics).await;
        if let Err(code) = seen {
            let message = StrBytes::from_static_str(groups::DESCRIBES_HIDDEN_TOPICS);
            let hidden = DescribedGroup::default().with_group_id(group.group_id.clone());
            *group = hidden.with_error_code(code.code()).with_error_message(Some(message));
        }
    }
    ConsumerGroupDescribeResponse::default().with_groups(described)
}

async fn describe(context: &Context, id: GroupId) -> DescribedGroup {
    let failed = |code: ErrorCode| DescribedGroup::default().with_group_id(id.clone()).with_error_code(code.code());
    let checked = groups::check_modern(&context.core).and_then(|()| context.check_group(Operation::Describe, &id));
    if let Err(code) = checked {
        return failed(code);
    }
    let wanted = id.clone();
    groups::describe(context, &id, move |shard| shard.describe_consumer(&wanted)).await.unwrap_or_else(failed)
}
