//! DescribeGroups
//!
//! Version notes:
//! - v3 authorized operations; v6 GROUP_ID_NOT_FOUND (KIP-1043)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_groups_response::DescribedGroup;
use thalweg_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId};
use thalweg_reactor::join_bounded;

use crate::handlers::groups;
use crate::handlers::stepwise::Pace;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 6 };

pub(crate) async fn handle(context: Context, request: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let described = groups::once(&context, request.groups).await.into_iter().map(|id| describe(&context, id));
    let mut described = join_bounded(described).await;
    let mut pace = Pace::default();
    for group in described.iter_mut().filter(|group| group.error_code == 0) {
        pace.advance().await;
        let asked = request.include_authorized_operations;
        group.authorized_operations = groups::operations(&context, asked, &group.group_id);
    }
    DescribeGroupsResponse::default().with_groups(described)
}

async fn describe(context: &Context, id: GroupId) -> DescribedGroup {
    let version = context.version;
    let failed = |code: ErrorCode| DescribedGroup::default().with_group_id(id.clone()).with_error_code(code.code());
    if let Err(code) = context.check_group(Operation::Describe, &id) {
        return failed(code);
    }
    let wanted = id.clone();
    groups::describe(context, &id, move |shard| shard.describe(&wanted, version)).await.unwrap_or_else(failed)
}
