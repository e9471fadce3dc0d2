//! Classic members of a consumer group. Their JoinGroup, SyncGroup, Heartbeat and LeaveGroup requests are served from
//! the group's target assignment (Kafka's `classicGroup…ToConsumerGroup`). Their generation is their member epoch.

pub(super) mod downgrade;
pub(super) mod embedded;
pub(super) mod join;
pub(super) mod upgrade;

use std::rc::Rc;

use indexmap::IndexSet;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::leave_group_request::MemberIdentity;
use thalweg_protocol::messages::leave_group_response::MemberResponse;
use thalweg_protocol::messages::{
    HeartbeatRequest, JoinGroupResponse, LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};

use self::downgrade::version_of;
use self::embedded::encode_assignment;
use super::advance::may_assign;
use super::check;
use super::config::Terms;
use super::group::ConsumerGroup;
use super::member::{Member, MemberState, without_epochs};
use crate::group::ErrorCode;
use crate::group::caller::{Caller, own};
use crate::group::classic::CONSUMER_PROTOCOL_TYPE;
use crate::group::effect::replies;
use crate::group::shard::GroupShard;
use crate::group::timers::{GroupTimer, TimerKey};

impl GroupShard {
    /// Whether the id belongs to a consumer, share or streams group. The last two reject classic requests.
    pub(crate) fn is_consumer(&self, id: &str) -> bool {
        self.group(id).is_some_and(|group| group.is_modern())
    }

    pub(crate) fn sync_consumer(
        &mut self,
        request: &SyncGroupRequest,
        caller: &Caller<replies::SyncGroup>,
    ) -> Result<(), ErrorCode> {
        let id = &request.group_id;
        let terms = self.terms(id);
        // Share and streams groups have no classic members.
        let group = self.consumer_group(id).map_err(|_| ErrorCode::UnknownMemberId)?;
        let member = classic_member(group, &request.member_id, request.group_instance_id.as_deref())?;
        check_generation(&member, request.generation_id)?;
        check_protocol(&member, request)?;
        let behind =
            epoch_to_have(group, &terms) > member.current.epoch && member.current.state != MemberState::Unrevoked;
        let session_timeout_ms = session_timeout_ms(&member);
        if behind {
            self.expect_rejoin(id, &member);
            return Err(ErrorCode::RebalanceInProgress);
        }
        let assigned = without_epochs(&member.current.assigned);
        let assignment = encode_assignment(version_of(&member), &assigned, &self.cx.cluster);
        let response = SyncGroupResponse::default()
            .with_protocol_type(request.protocol_type.clone())
            .with_protocol_name(request.protocol_name.clone())
            .with_assignment(assignment);
        self.cx.timers.cancel(&TimerKey { group: own(id), timer: GroupTimer::MemberSync(member.id.clone()) });
        self.schedule_session(id, &member.id, session_timeout_ms);
        self.cx.reply_behind_appends(caller.token.with(response));
        Ok(())
    }

    pub(crate) fn heartbeat_consumer(&mut self, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
        let id = &request.group_id;
        let terms = self.terms(id);
        // Share and streams groups have no classic members.
        let group = self.consumer_group(id).map_err(|_| ErrorCode::UnknownMemberId)?;
        let member = classic_member(group, &request.member_id, request.group_instance_id.as_deref())?;
        check_generation(&member, request.generation_id)?;
        let rejoins = member.current.epoch < epoch_to_have(group, &terms)
            || member.current.state == MemberState::Unrevoked
            || (member.current.state == MemberState::Unreleased && !waits_for_others(group, &member));
        self.schedule_session(id, &member.id, session_timeout_ms(&member));
        if rejoins {
            self.expect_rejoin(id, &member);
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Removes the leaving members and reports a result for each.
    pub(crate) fn leave_consumer(
        &mut self,
        id: &str,
        leaving: &[MemberIdentity],
        answer: impl FnOnce(Vec<MemberResponse>) -> LeaveGroupResponse,
        caller: &Caller<replies::LeaveGroup>,
    ) -> Result<(), ErrorCode> {
        // Share and streams groups have no classic members.
        let group = self.consumer_group(id).map_err(|_| ErrorCode::UnknownMemberId)?;
        let mut gone: IndexSet<StrBytes> = IndexSet::new();
        let mut results = Vec::with_capacity(leaving.len());
        for identity in leaving {
            let found = leaving_member(group, identity);
            let code = found.as_ref().map_or_else(|error| error.code(), |_| 0);
            let member = found.as_ref().map_or_else(|_| identity.member_id.clone(), |member| member.id.clone());
            let result = MemberResponse::default()
                .with_member_id(member)
                .with_group_instance_id(identity.group_instance_id.clone())
                .with_error_code(code);
            results.push(result);
            if let Ok(member) = found {
                gone.insert(member.id.clone());
            }
        }
        let response = answer(results);
        if gone.is_empty() {
            self.cx.reply(caller.token, response);
            return Ok(());
        }
        self.dismiss_members(id, &Vec::from_iter(gone), Some(caller.token.with(response)))
            .map_err(|refusal| refusal.code)
    }

    /// Gives the member its rebalance timeout to rejoin.
    fn expect_rejoin(&mut self, group: &str, member: &Member) {
        let at = self.cx.after(member.metadata.rebalance_timeout_ms);
        let key = TimerKey { group: own(group), timer: GroupTimer::MemberJoin(member.id.clone()) };
        self.cx.timers.schedule_unless(key, at);
    }
}

/// A successful JoinGroup response. It names no leader, because the coordinator assigns.
pub(crate) fn joined(member: &Member) -> JoinGroupResponse {
    let protocol = member.metadata.classic.as_deref().and_then(|classic| classic.protocols.first());
    JoinGroupResponse::default()
        .with_member_id(member.id.clone())
        .with_generation_id(member.current.epoch)
        .with_protocol_type(Some(StrBytes::from_static_str(CONSUMER_PROTOCOL_TYPE)))
        .with_protocol_name(Some(protocol.map(|protocol| protocol.name.clone()).unwrap_or_default()))
}

/// The epoch that a member can reach by rejoining. While the assignment interval delays the next target, this is the
/// target's epoch. The group epoch would make the member rejoin in a loop.
fn epoch_to_have(group: &ConsumerGroup, terms: &Terms) -> i32 {
    if may_assign(group.target_epoch.computed_at, terms) { group.epoch.epoch } else { group.target_epoch.epoch }
}

fn session_timeout_ms(member: &Member) -> i32 {
    member.metadata.classic.as_deref().map_or(0, |classic| classic.session_timeout_ms)
}

/// Finds the caller, validates its ids and checks that it uses the classic protocol.
fn classic_member(group: &ConsumerGroup, member: &str, instance: Option<&str>) -> Result<Rc<Member>, ErrorCode> {
    let found = match instance {
        None => group.member(member).ok_or(ErrorCode::UnknownMemberId)?,
        Some(instance) => check::instance(group.static_member(instance), member, instance).map_err(|it| it.code)?,
    };
    if found.is_classic() { Ok(Rc::clone(found)) } else { Err(ErrorCode::UnknownMemberId) }
}

/// An administrator removes static members without knowing their member ids.
fn leaving_member(group: &ConsumerGroup, leaving: &MemberIdentity) -> Result<Rc<Member>, ErrorCode> {
    match leaving.group_instance_id.as_deref() {
        Some(instance) if leaving.member_id.is_empty() => {
            let found = group.static_member(instance).filter(|member| member.is_classic());
            found.map(Rc::clone).ok_or(ErrorCode::UnknownMemberId)
        }
        instance => classic_member(group, &leaving.member_id, instance),
    }
}

fn check_generation(member: &Member, generation: i32) -> Result<(), ErrorCode> {
    if generation == member.current.epoch { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
}

fn check_protocol(member: &Member, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
    let protocol = member.metadata.classic.as_deref().and_then(|classic| classic.protocols.first());
    let named = |given: &Option<StrBytes>, known: Option<&str>| given.is_none() || given.as_deref() == known;
    let fits = named(&request.protocol_type, Some(CONSUMER_PROTOCOL_TYPE))
        && named(&request.protocol_name, protocol.map(|protocol| &*protocol.name));
    if fits { Ok(()) } else { Err(ErrorCode::InconsistentGroupProtocol) }
}

/// Whether another member still owns a partition of this member's target.
fn waits_for_others(group: &ConsumerGroup, member: &Member) -> bool {
    group.target_of(&member.id).iter().any(|(topic, partitions)| {
        let has = member.current.assigned.get(topic);
        partitions.iter().any(|index| has.is_none_or(|has| !has.contains_key(index)) && !group.is_free(*topic, *index))
    })
}
