//! SyncGroup

use thalweg_coordinator::own;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

pub(crate) async fn handle(context: Context, request: SyncGroupRequest) -> SyncGroupResponse {
    let failed = |code: ErrorCode| SyncGroupResponse::default().with_error_code(code.code());
    let request = match groups::admit(&context, request).await {
        Ok(request) => request,
        Err(code) => return failed(code),
    };
    let group = own(&request.group_id);
    let asked = groups::ask_and_wait(&context, Operation::Read, &group, move |shard, caller, now| {
        shard.sync(&request, caller, now)
    });
    asked.await.unwrap_or_else(failed)
}
