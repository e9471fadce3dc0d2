//! Builders for JoinGroup and SyncGroup responses.

use bytes::Bytes;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::join_group_response::JoinGroupResponseMember;
use thalweg_protocol::messages::{JoinGroupResponse, SyncGroupResponse};

use super::Group;
use super::member::{Member, ParkedJoin};
use crate::ReplyTo;
use crate::group::ErrorCode;
use crate::group::context::Context;
use crate::group::effect::replies;

/// The generation and the member id that mean "none" on the wire.
pub(crate) const GENERATION_NONE: i32 = -1;
pub(crate) const MEMBER_ID_NONE: StrBytes = StrBytes::from_static_str("");

/// Before version 7 a protocol name cannot be null.
fn protocol_name(name: Option<StrBytes>, version: i16) -> Option<StrBytes> {
    if version < 7 { Some(name.unwrap_or_default()) } else { name }
}

/// A JoinGroup that failed.
pub(crate) fn join_error(version: i16, member: StrBytes, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_error_code(error.code())
        .with_generation_id(GENERATION_NONE)
        .with_protocol_type(None)
        .with_protocol_name(protocol_name(None, version))
        .with_member_id(member)
}

/// A SyncGroup that failed.
pub(crate) fn sync_error(error: ErrorCode) -> SyncGroupResponse {
    SyncGroupResponse::default().with_error_code(error.code()).with_protocol_type(None).with_protocol_name(None)
}

/// The variants of a successful JoinGroup response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum JoinDetail {
    /// The leader gets all subscriptions and computes the assignment.
    Normal,
    /// The leader gets the subscriptions but keeps the current assignment (KIP-814).
    SkipAssignment,
    /// The response names another leader and has no subscriptions. Before KIP-814, this keeps a leader that returned
    /// under a new member id from recomputing the assignment.
    Follower { leader: StrBytes },
}

impl Group {
    /// The JoinGroup response for the current generation.
    pub(crate) fn joined(&self, member: &Member, version: i16, detail: JoinDetail) -> JoinGroupResponse {
        let skip_assignment = detail == JoinDetail::SkipAssignment;
        let leader = match detail {
            JoinDetail::Normal | JoinDetail::SkipAssignment => self.leader.clone().unwrap_or_default(),
            JoinDetail::Follower { leader } => leader,
        };
        let leads = leader == member.id;
        let members = if leads { self.members_for_leader() } else { Vec::new() };
        JoinGroupResponse::default()
            .with_generation_id(self.generation)
            .with_protocol_type(self.protocol_type.clone())
            .with_protocol_name(protocol_name(self.protocol_name.clone(), version))
            .with_leader(leader)
            .with_skip_assignment(leads && skip_assignment)
            .with_member_id(member.id.clone())
            .with_members(members)
    }

    fn members_for_leader(&self) -> Vec<JoinGroupResponseMember> {
        let protocol = self.protocol_name.as_deref().unwrap_or_default();
        let member = |member: &Member| {
            JoinGroupResponseMember::default()
                .with_member_id(member.id.clone())
                .with_group_instance_id(member.instance_id.clone())
                .with_metadata(member.metadata(protocol).cloned().unwrap_or_default())
        };
        self.members.values().map(member).collect()
    }

    /// The SyncGroup response for the current generation.
    pub(crate) fn synced(&self, assignment: Bytes) -> SyncGroupResponse {
        SyncGroupResponse::default()
            .with_protocol_type(self.protocol_type.clone())
            .with_protocol_name(self.protocol_name.clone())
            .with_assignment(assignment)
    }

    /// Fails the parked JoinGroup of `member`, if any.
    pub(crate) fn fail_join(&mut self, member: &str, as_member: StrBytes, error: ErrorCode, cx: &mut Context) {
        if let Some(ParkedJoin { token, version }) = self.member_mut(member).and_then(|member| member.join.take()) {
            cx.reply(token, join_error(version, as_member, error));
        }
    }

    /// Fails the parked SyncGroup of `member`, if any.
    pub(crate) fn fail_sync(&mut self, member: &str, error: ErrorCode, cx: &mut Context) {
        if let Some(token) = self.member_mut(member).and_then(|member| member.sync.take()) {
            cx.reply(token, sync_error(error));
        }
    }

    /// Parks a SyncGroup and fails any earlier one. The client abandoned that request, but its connection may be open.
    pub(crate) fn park_sync(&mut self, member: &str, token: ReplyTo<replies::SyncGroup>, cx: &mut Context) {
        self.fail_sync(member, ErrorCode::RebalanceInProgress, cx);
        if let Some(member) = self.member_mut(member) {
            member.sync = Some(token);
        }
    }
}
