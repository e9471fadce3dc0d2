//! ConsumerGroupDescribe (KIP-848)
//!
//! Behaviour: returns UNSUPPORTED_VERSION for each group while `group.version` is 0.
//!
//! Version notes:
//! - v1 reports whether a member uses the classic or the consumer protocol (KIP-1099)

use thalweg_coordinator::group::GroupShard;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::consumer_group_describe_response::DescribedGroup;
use thalweg_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;

use crate::cores::Core;
use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: ConsumerGroupDescribeRequest) -> ConsumerGroupDescribeResponse {
    let described = groups::once(request.group_ids, |id| &id.0).into_iter().map(|id| describe(&context, id));
    let mut described = join_bounded(described).await;
    for group in described.iter_mut().filter(|group| group.error_code == 0) {
        let asked = request.include_authorized_operations;
        group.authorized_operations = groups::operations(&context, asked, &group.group_id);
        let assignments = group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
        let topics = assignments.flat_map(|assignment| &assignment.topic_partitions).map(|of| of.topic_name.as_str());
        if let Err(code) = groups::check_seen(&context, topics) {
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
    // No group can exist before `__consumer_offsets` does.
    let Ok(shard) = groups::shard_of(&context.core, &id.0) else { return failed(ErrorCode::GroupIdNotFound) };
    let wanted = id.clone();
    let asked = context.core.on(context.core.owner(shard), move |core: Core| async move {
        let hosted = core.shard::<GroupShard>(shard).await?;
        let described = hosted.shard.borrow().describe_consumer(&wanted);
        Ok::<_, ErrorCode>(described)
    });
    match asked.await {
        Ok(Ok(described)) => described,
        Ok(Err(code)) => failed(code),
        Err(_) => failed(ErrorCode::NotCoordinator),
    }
}
