//! LeaveGroup
//!
//! Behaviour: a long list of members leaves in several steps. An error of the group ends the request.
//!
//! Version notes:
//! - v3 several members, by instance id (KIP-345)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};
use thalweg_reactor::yield_if_due;

use crate::handlers::groups;
use crate::handlers::pieces::{NAME_BYTES_PER_ITEM, PIECE_SIZE_MAX};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

pub(crate) async fn handle(context: Context, mut request: LeaveGroupRequest) -> LeaveGroupResponse {
    let mut members = std::mem::take(&mut request.members).into_iter();
    let mut response = leave(&context, request.clone().with_members(next_piece(&mut members))).await;
    while response.error_code == 0 && members.len() > 0 {
        yield_if_due().await;
        let mut later = leave(&context, request.clone().with_members(next_piece(&mut members))).await;
        response.error_code = later.error_code;
        response.members.append(&mut later.members);
    }
    context.discard(members).await;
    response
}

fn next_piece(members: &mut impl Iterator<Item = MemberIdentity>) -> Vec<MemberIdentity> {
    let mut piece = Vec::new();
    let mut size = 0;
    while size < PIECE_SIZE_MAX
        && let Some(member) = members.next()
    {
        let name_bytes = member.member_id.len() + member.group_instance_id.as_deref().map_or(0, str::len);
        size += 1 + name_bytes / NAME_BYTES_PER_ITEM;
        piece.push(member);
    }
    piece
}

async fn leave(context: &Context, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let group = request.group_id.0.clone();
    let asked =
        groups::ask(context, Operation::Read, &group, move |shard, caller, now| shard.leave(&request, caller, now));
    let response = asked.await.unwrap_or_else(|code| LeaveGroupResponse::default().with_error_code(code.code()));
    // After a failed write, the members' results do not hold.
    if response.error_code == 0 { response } else { response.with_members(Vec::new()) }
}
