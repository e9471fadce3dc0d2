//! ConsumerGroupHeartbeat (KIP-848)
//!
//! Behaviour: see `broker/coordinator/src/group/consumer/heartbeat.rs`. Returns UNSUPPORTED_VERSION while
//! `group.version` is 0.
//!
//! Version notes:
//! - v1 regular expressions; members choose their ids themselves (KIP-1082)

use thalweg_coordinator::group::GroupShard;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::Origin;
use crate::cores::Core;
use crate::handlers::{groups, stepwise};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
    let failed = |code: ErrorCode| ConsumerGroupHeartbeatResponse::default().with_error_code(code.code());
    let request = match groups::admit(&context, request).await {
        Ok(request) => request,
        Err(code) => return failed(code),
    };
    if let Err(code) = check(&context, &request).await {
        return failed(code);
    }
    let epoch = request.member_epoch;
    match ask(&context, request).await {
        Ok(mut response) => {
            response.error_code = groups::heartbeat_code(&context.core, epoch, response.error_code);
            response
        }
        Err(code) => failed(code),
    }
}

async fn check(context: &Context, request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    groups::check_modern(&context.core)?;
    context.check_group(Operation::Read, &request.group_id)?;
    groups::check_subscription(context, request.subscribed_topic_names.as_deref()).await
}

/// A worker first matches the member's regular expression against all topics, if that is due.
async fn ask(
    context: &Context,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
    let shard = groups::shard_of(&context.core, &request.group_id)?;
    let origin = Origin::of(context);
    let asked = context.core.on(context.core.owner(shard), move |core: Core| async move {
        let hosted = core.loaded_shard::<GroupShard>(shard).await?;
        let search = hosted.shard.borrow().due_search(&request, &origin.rights, core.now());
        let matches = match search {
            Some(search) => Some(stepwise::with_pattern(&core, move || search.run()).await),
            None => None,
        };
        let asked = core.ask_shard(shard, move |shard: &mut GroupShard, token, now| {
            shard.consumer_heartbeat_with(matches, &request, &origin.caller(token), now)
        });
        asked.await
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}
