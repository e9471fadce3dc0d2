//! DeleteGroups

use std::convert::identity;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_groups_response::DeletableGroupResult;
use thalweg_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};
use thalweg_reactor::join_bounded;

use crate::handlers::{groups, share, stepwise};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 3 };

pub(crate) async fn handle(context: Context, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let results = request.groups_names.into_iter().map(|id| delete(&context, id));
    let results = join_bounded(results).await;
    DeleteGroupsResponse::default().with_results(stepwise::map(results.into_iter().flatten(), identity).await)
}

async fn delete(context: &Context, id: GroupId) -> Vec<DeletableGroupResult> {
    let failed =
        |code: ErrorCode| vec![DeletableGroupResult::default().with_group_id(id.clone()).with_error_code(code.code())];
    if let Err(code) = context.check_group(Operation::Delete, &id) {
        return failed(code);
    }
    // Delete a share group's state first. If that fails, the group still exists and the client can retry.
    let forgotten = match context.core.share_group_has_members(&id.0).await {
        Ok(false) => share::forget_group(context, &id.0).await,
        Ok(true) => Err(ErrorCode::NonEmptyGroup),
        Err(ErrorCode::GroupIdNotFound) => Ok(()),
        Err(code) => Err(code),
    };
    if let Err(code) = forgotten {
        return failed(code);
    }
    let wanted = id.clone();
    let asked = groups::tell(context, &id.0, move |shard, caller, now| shard.delete_groups(&[wanted], caller, now));
    asked.await.unwrap_or_else(failed)
}
