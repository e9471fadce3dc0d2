//! Heartbeat: renews a member's session and notifies it of a rebalance.

use thalweg_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

use super::Group;
use super::state::GroupState;
use crate::Now;
use crate::group::ErrorCode;
use crate::group::caller::Caller;
use crate::group::context::Context;
use crate::group::effect::{Effect, replies};
use crate::group::shard::GroupShard;

impl GroupShard {
    /// Handles a Heartbeat request and responds immediately.
    pub fn heartbeat(
        &mut self,
        request: &HeartbeatRequest,
        caller: &Caller<replies::Heartbeat>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        let code = match self.try_heartbeat(request) {
            // A loading shard cannot validate the member, and an error would cause a needless rejoin.
            Ok(()) | Err(ErrorCode::CoordinatorLoadInProgress) => 0,
            Err(error) => error.code(),
        };
        self.cx.reply(caller.token, HeartbeatResponse::default().with_error_code(code));
        self.finish()
    }

    fn try_heartbeat(&mut self, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
        self.check_group_id(&request.group_id)?;
        self.check_serving()?;
        if self.is_consumer(&request.group_id) {
            return self.heartbeat_consumer(request);
        }
        let (group, cx) = self.group_and_context(&request.group_id);
        group.ok_or(ErrorCode::UnknownMemberId)?.heartbeat(request, cx)
    }
}

impl Group {
    fn heartbeat(&mut self, request: &HeartbeatRequest, cx: &mut Context) -> Result<(), ErrorCode> {
        if self.is(GroupState::Dead) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
        self.check_generation(request.generation_id)?;
        self.keep_session(&request.member_id, cx);
        // Heartbeats are valid in CompletingRebalance, because the member already has its JoinGroup response.
        if self.is(GroupState::PreparingRebalance) { Err(ErrorCode::RebalanceInProgress) } else { Ok(()) }
    }

    /// Renews the member's session.
    pub(crate) fn keep_session(&self, member: &str, cx: &mut Context) {
        if let Some(member) = self.member(member) {
            self.schedule_session(member.id.clone(), member.session_timeout_ms, cx);
        }
    }
}
