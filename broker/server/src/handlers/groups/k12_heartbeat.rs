//! Heartbeat

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 4 };

pub(crate) async fn handle(context: Context, request: HeartbeatRequest) -> HeartbeatResponse {
    let group = request.group_id.0.clone();
    let asked = groups::ask(&context, Operation::Read, &group, move |shard, caller, now| {
        shard.heartbeat(&request, caller, now)
    });
    asked.await.unwrap_or_else(|code| HeartbeatResponse::default().with_error_code(code.code()))
}
