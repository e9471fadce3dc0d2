//! DeleteGroups

use std::convert::identity;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_groups_response::DeletableGroupResult;
use thalweg_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};
use thalweg_reactor::{Budget, join_bounded};

use crate::handlers::{groups, share, stepwise};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 3 };

/// Each one collects its state before it can pay for it.
const SHARE_GROUPS_AT_ONCE_MAX: usize = 4;

pub(crate) async fn handle(context: Context, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let names = stepwise::apart(&context, move || stepwise::once(request.groups_names, |id| &id.0)).await;
    let share_turns = Budget::new(SHARE_GROUPS_AT_ONCE_MAX);
    let results = names.into_iter().map(|id| delete(&context, id, &share_turns));
    let results = join_bounded(results).await;
    DeleteGroupsResponse::default().with_results(stepwise::map(results.into_iter().flatten(), identity).await)
}

async fn delete(context: &Context, id: GroupId, share_turns: &Budget) -> Vec<DeletableGroupResult> {
    let failed =
        |code: ErrorCode| vec![DeletableGroupResult::default().with_group_id(id.clone()).with_error_code(code.code())];
    if let Err(code) = context.check_group(Operation::Delete, &id) {
        return failed(code);
    }
    if let Err(protection) = context.core.image().spaces.check_deletion("group", &id) {
        let mut result = DeletableGroupResult::default().with_group_id(id.clone());
        Refused::from(protection).write(&mut result.error_code, &mut result.error_message);
        return vec![result];
    }
    // Delete a share group's state first. If that fails, the group still exists and the client can retry.
    let forgotten = match context.core.share_group_has_members(&id.0).await {
        Ok(false) => {
            let _turn = share_turns.take(1).await;
            share::forget_group(context, &id.0).await
        }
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
