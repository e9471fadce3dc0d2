//! ConsumerGroupHeartbeat (KIP-848)
//!
//! Behaviour: see `broker/coordinator/src/group/consumer/heartbeat.rs`. Returns UNSUPPORTED_VERSION while
//! `group.version` is 0.
//!
//! Version notes:
//! - v1 regular expressions; members choose their ids themselves (KIP-1082)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
    let failed = |code: ErrorCode| ConsumerGroupHeartbeatResponse::default().with_error_code(code.code());
    if let Err(code) = groups::check_modern(&context.core) {
        return failed(code);
    }
    let (group, epoch) = (request.group_id.0.clone(), request.member_epoch);
    let topics = request.subscribed_topic_names.iter().flatten().map(|name| name.as_str());
    let checked = context.check_group(Operation::Read, &group);
    if let Err(code) = checked.and_then(|()| groups::check_seen(&context, topics)) {
        return failed(code);
    }
    let asked =
        groups::tell(&context, &group, move |shard, caller, now| shard.consumer_heartbeat(&request, caller, now));
    match asked.await {
        Ok(mut response) => {
            response.error_code = groups::heartbeat_code(&context.core, epoch, response.error_code);
            response
        }
        Err(code) => failed(code),
    }
}
