//! JoinGroup
//!
//! Behaviour: the group's shard responds when the join phase completes. See
//! `broker/coordinator/src/group/classic/join.rs`.

use thalweg_coordinator::own;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{JoinGroupRequest, JoinGroupResponse};

use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 9 };

pub(crate) async fn handle(context: Context, request: JoinGroupRequest) -> JoinGroupResponse {
    let failed = |code: ErrorCode| JoinGroupResponse::default().with_error_code(code.code()).with_generation_id(-1);
    let request = match groups::admit(&context, request).await {
        Ok(request) => request,
        Err(code) => return failed(code),
    };
    let group = own(&request.group_id);
    let asked = groups::ask_and_wait(&context, Operation::Read, &group, move |shard, caller, now| {
        shard.join(&request, caller, now)
    });
    asked.await.unwrap_or_else(failed)
}
