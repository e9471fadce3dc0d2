//! LeaveGroup
//!
//! Version notes:
//! - v3 several members, by instance id (KIP-345)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};

use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

pub(crate) async fn handle(context: Context, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let group = request.group_id.0.clone();
    let asked =
        groups::ask(&context, Operation::Read, &group, move |shard, caller, now| shard.leave(&request, caller, now));
    asked.await.unwrap_or_else(|code| LeaveGroupResponse::default().with_error_code(code.code()))
}
