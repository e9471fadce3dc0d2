//! ShareGroupHeartbeat (KIP-932)
//!
//! Behaviour: see `broker/coordinator/src/group/share/heartbeat.rs`. The response waits up to 5 s for the share
//! coordinator to initialize partitions that are new to the group. Returns COORDINATOR_NOT_AVAILABLE instead of
//! assigning an added partition whose start is not stored, and UNSUPPORTED_VERSION while `share.version` is 0.

use std::collections::HashSet;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use crate::clients::share_sessions::TopicIndex;
use crate::handlers::{groups, share};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 1 };

pub(crate) async fn handle(context: Context, request: ShareGroupHeartbeatRequest) -> ShareGroupHeartbeatResponse {
    let failed = |code: ErrorCode| ShareGroupHeartbeatResponse::default().with_error_code(code.code());
    let request = match groups::admit(&context, request).await {
        Ok(request) => request,
        Err(code) => return failed(code),
    };
    if let Err(code) = share::check_enabled(&context.core) {
        return failed(code);
    }
    let (group, epoch) = (request.group_id.0.clone(), request.member_epoch);
    if let Err(code) = context.check_group(Operation::Read, &group) {
        return failed(code);
    }
    if request.member_id.len() > share::MEMBER_ID_LENGTH_MAX {
        return failed(ErrorCode::InvalidRequest);
    }
    let seen = groups::check_subscription(&context, request.subscribed_topic_names.as_deref()).await;
    if let Err(code) = seen {
        return failed(code);
    }
    match groups::tell(&context, &group, move |shard, caller, now| shard.share_heartbeat(&request, caller, now)).await {
        Ok(mut beat) => {
            beat.response.error_code = groups::heartbeat_code(&context.core, epoch, beat.response.error_code);
            let pending = share::begin(&context, &group, beat.begins, beat.added).await;
            // The member retries with its previous epoch, and receives the assignment then.
            if assigns_any(&beat.response, &pending) {
                failed(ErrorCode::CoordinatorNotAvailable)
            } else {
                beat.response
            }
        }
        Err(code) => failed(code),
    }
}

fn assigns_any(response: &ShareGroupHeartbeatResponse, partitions: &HashSet<TopicIndex>) -> bool {
    let mut topics = response.assignment.iter().flat_map(|assignment| &assignment.topic_partitions);
    topics.any(|topic| topic.partitions.iter().any(|index| partitions.contains(&(topic.topic_id, *index))))
}
