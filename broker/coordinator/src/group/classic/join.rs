//! JoinGroup, with static members (KIP-345), the required member id (KIP-394), the protocol in the response (KIP-559)
//! and skipped assignments (KIP-814).

use bytes::Bytes;
use thalweg_model::security::acl::Rights;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::JoinGroupRequest;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;

use super::Group;
use super::member::{Member, ParkedJoin, Protocol};
use super::reply::{JoinDetail, MEMBER_ID_NONE, join_error};
use super::state::GroupState;
use crate::Now;
use crate::group::caller::{Caller, own};
use crate::group::context::Context;
use crate::group::effect::{Effect, replies};
use crate::group::limits::{
    GROUP_MEMBERS_MAX, GROUPS_MAX, INSTANCE_ID_LENGTH_MAX, MEMBER_METADATA_SIZE_MAX_BYTES, MEMBER_PROTOCOLS_MAX,
    PENDING_MEMBERS_MAX, STRING_LENGTH_MAX,
};
use crate::group::shard::GroupShard;
use crate::group::weight::size_of_protocols;
use crate::group::{ErrorCode, GroupConfig};

/// From this version on a new dynamic member must rejoin with the id it received (KIP-394).
pub(crate) const MEMBER_ID_REQUIRED_VERSION: i16 = 4;

/// A JoinGroup request that passed the limit checks. It owns copies of the data that the group keeps.
#[derive(Clone, Debug)]
pub(crate) struct Joining {
    pub(crate) member_id: StrBytes,
    pub(crate) instance_id: Option<StrBytes>,
    pub(crate) protocol_type: StrBytes,
    pub(crate) protocols: Vec<Protocol>,
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) client_id: StrBytes,
    pub(crate) client_host: StrBytes,
    pub(crate) rights: Rights,
    pub(crate) parked: ParkedJoin,
}

impl Joining {
    fn parse(
        request: &JoinGroupRequest,
        caller: &Caller<replies::JoinGroup>,
        config: &GroupConfig,
    ) -> Result<Self, ErrorCode> {
        let session_timeout_ms = request.session_timeout_ms;
        if session_timeout_ms < config.session_timeout_ms_min || session_timeout_ms > config.session_timeout_ms_max {
            return Err(ErrorCode::InvalidSessionTimeout);
        }
        check_sizes(request)?;
        // Version 0 had one timeout for both.
        let rebalance_timeout_ms = if caller.version == 0 { session_timeout_ms } else { request.rebalance_timeout_ms };
        Ok(Self {
            member_id: own(&request.member_id),
            instance_id: request.group_instance_id.as_deref().map(own),
            protocol_type: own(&request.protocol_type),
            protocols: own_protocols(&request.protocols),
            session_timeout_ms,
            rebalance_timeout_ms,
            client_id: own(&caller.client_id),
            client_host: own(&caller.client_host),
            rights: caller.rights.clone(),
            parked: ParkedJoin { token: caller.token, version: caller.version },
        })
    }

    fn into_member(self, id: StrBytes) -> (Member, StrBytes) {
        let member = Member {
            id,
            instance_id: self.instance_id,
            client_id: self.client_id,
            client_host: self.client_host,
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            protocols: self.protocols,
            assignment: Bytes::new(),
            join: Some(self.parked),
            sync: None,
            is_new: true,
        };
        (member, self.protocol_type)
    }
}

fn check_sizes(request: &JoinGroupRequest) -> Result<(), ErrorCode> {
    let instance_id_length = request.group_instance_id.as_ref().map_or(0, |id| id.len());
    let names_fit = request.protocols.iter().all(|protocol| protocol.name.len() <= STRING_LENGTH_MAX);
    let size_bytes: usize =
        request.protocols.iter().map(|protocol| protocol.name.len() + protocol.metadata.len()).sum();
    let fits = instance_id_length <= INSTANCE_ID_LENGTH_MAX
        && request.protocol_type.len() <= STRING_LENGTH_MAX
        && request.protocols.len() <= MEMBER_PROTOCOLS_MAX
        && names_fit
        && size_bytes <= MEMBER_METADATA_SIZE_MAX_BYTES;
    if fits { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// The first protocol of each name wins, as in Kafka's collection keyed by name.
fn own_protocols(protocols: &[JoinGroupRequestProtocol]) -> Vec<Protocol> {
    let mut owned: Vec<Protocol> = Vec::with_capacity(protocols.len());
    for protocol in protocols {
        if !owned.iter().any(|earlier| earlier.name == protocol.name) {
            let metadata = Bytes::copy_from_slice(&protocol.metadata);
            owned.push(Protocol { name: own(&protocol.name), metadata });
        }
    }
    owned
}

impl GroupShard {
    /// Handles a JoinGroup request. Responds when the group's next generation begins.
    pub fn join(&mut self, request: &JoinGroupRequest, caller: &Caller<replies::JoinGroup>, now: Now) -> Vec<Effect> {
        self.begin(now);
        if let Err(error) = self.try_join(request, caller) {
            let member = match error {
                ErrorCode::GroupMaxSizeReached => MEMBER_ID_NONE,
                _ => request.member_id.clone(),
            };
            self.cx.reply(caller.token, join_error(caller.version, member, error));
        }
        self.take_stock(&request.group_id);
        self.finish()
    }

    fn try_join(&mut self, request: &JoinGroupRequest, caller: &Caller<replies::JoinGroup>) -> Result<(), ErrorCode> {
        self.check_group_id(&request.group_id)?;
        let joining = Joining::parse(request, caller, &self.cx.config)?;
        self.check_serving()?;
        self.check_memory_to_join(&request.group_id, &joining)?;
        self.cx.added_bytes += size_of_protocols(&joining.protocols);
        if joining.member_id.is_empty() {
            self.end_empty_consumer(&request.group_id);
        }
        if self.is_consumer(&request.group_id) {
            return self.join_consumer(&own(&request.group_id), joining);
        }
        if joining.member_id.is_empty() {
            self.group_for_new_member(&request.group_id)?;
        }
        let (group, cx) = self.group_and_context(&request.group_id);
        let group = group.ok_or(ErrorCode::UnknownMemberId)?;
        group.join(joining, cx)
    }

    /// Creates the group if needed, because a client without a member id may be its first member.
    fn group_for_new_member(&mut self, id: &StrBytes) -> Result<(), ErrorCode> {
        if !self.groups.contains_key(id) {
            if self.groups.len() >= GROUPS_MAX {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            self.create_group(id);
        }
        Ok(())
    }
}

impl Group {
    fn join(&mut self, joining: Joining, cx: &mut Context) -> Result<(), ErrorCode> {
        if self.is(GroupState::Dead) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        let known = self.known_as(&joining);
        if !self.has_room_for(known.as_deref(), cx.config.members_max()) {
            self.turn_away(&joining.member_id, cx);
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        if !self.supports(known.as_deref(), &joining.protocol_type, &joining.protocols) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        if joining.member_id.is_empty() { self.join_new(joining, cx) } else { self.join_known(joining, cx) }
    }

    /// The caller's current member id. A static member may have lost it and is then found by instance id.
    fn known_as(&self, joining: &Joining) -> Option<StrBytes> {
        let by_instance = || self.static_members.get(joining.instance_id.as_ref()?);
        let id = if joining.member_id.is_empty() { by_instance()? } else { &joining.member_id };
        self.members.contains_key(id).then(|| id.clone())
    }

    /// Kafka's `acceptJoiningMember`. In PreparingRebalance only rejoined members count, so an oversized group drops
    /// the last to rejoin. In later states all members count. Static members always count, because their places are
    /// reserved.
    fn has_room_for(&self, member: Option<&str>, members_max: usize) -> bool {
        let known = member.and_then(|id| self.member(id));
        if known.is_some_and(Member::is_static) {
            return true;
        }
        if self.members.len() >= GROUP_MEMBERS_MAX && known.is_none() {
            return false;
        }
        match self.state() {
            GroupState::Empty | GroupState::Dead => true,
            GroupState::PreparingRebalance => {
                known.is_some_and(|member| member.join.is_some()) || self.places_taken() < members_max
            }
            GroupState::CompletingRebalance | GroupState::Stable => known.is_some() || self.members.len() < members_max,
        }
    }

    fn turn_away(&mut self, member: &StrBytes, cx: &mut Context) {
        self.fail_join(member, member.clone(), ErrorCode::GroupMaxSizeReached, cx);
        self.fail_sync(member, ErrorCode::UnknownMemberId, cx);
        self.remove_member(member, cx);
        // The rebalance may have been waiting only for this member.
        self.complete_if_all_joined(cx);
    }

    fn join_new(&mut self, joining: Joining, cx: &mut Context) -> Result<(), ErrorCode> {
        let Some(instance) = joining.instance_id.clone() else { return self.join_new_dynamic(joining, cx) };
        let id = cx.member_ids.next(&instance);
        match self.static_members.get(&instance).cloned() {
            Some(current) => self.replace_static_member(joining, &current, id, cx),
            None => self.join_as(joining, id, cx),
        }
        Ok(())
    }

    fn join_new_dynamic(&mut self, joining: Joining, cx: &mut Context) -> Result<(), ErrorCode> {
        let id = cx.member_ids.next(&joining.client_id);
        if joining.parked.version < MEMBER_ID_REQUIRED_VERSION {
            self.join_as(joining, id, cx);
            return Ok(());
        }
        if self.pending_joins.len() >= PENDING_MEMBERS_MAX {
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        self.pending_joins.insert(id.clone());
        self.schedule_session(id.clone(), joining.session_timeout_ms, cx);
        cx.reply(joining.parked.token, join_error(joining.parked.version, id, ErrorCode::MemberIdRequired));
        Ok(())
    }

    fn join_known(&mut self, joining: Joining, cx: &mut Context) -> Result<(), ErrorCode> {
        let id = joining.member_id.clone();
        if self.pending_joins.contains(&id) {
            // Only dynamic members receive MEMBER_ID_REQUIRED.
            if joining.instance_id.is_some() {
                return Err(ErrorCode::UnknownMemberId);
            }
            self.join_as(joining, id, cx);
            return Ok(());
        }
        self.check_member(&id, joining.instance_id.as_deref())?;
        let member = self.member(&id).ok_or(ErrorCode::UnknownMemberId)?;
        let changed = member.protocols != joining.protocols;
        match self.state() {
            GroupState::PreparingRebalance => self.rejoin(&id, joining, cx),
            // A response was lost. Resend the current generation.
            GroupState::CompletingRebalance if !changed => self.answer_again(&id, joining.parked, cx),
            GroupState::CompletingRebalance => self.rejoin(&id, joining, cx),
            // The leader also rejoins when other inputs of the assignment change, such as partition counts.
            GroupState::Stable if changed || self.is_leader(&id) => self.rejoin(&id, joining, cx),
            GroupState::Stable => self.answer_again(&id, joining.parked, cx),
            GroupState::Empty | GroupState::Dead => return Err(ErrorCode::UnknownMemberId),
        }
        Ok(())
    }

    fn answer_again(&mut self, id: &str, parked: ParkedJoin, cx: &mut Context) {
        if let Some(member) = self.member(id) {
            cx.reply(parked.token, self.joined(member, parked.version, JoinDetail::Normal));
        }
    }

    /// Adds a member, then starts or completes a rebalance.
    fn join_as(&mut self, joining: Joining, id: StrBytes, cx: &mut Context) {
        if let Some(delay) = self.initial_delay.as_mut() {
            delay.member_added = true;
        }
        let (member, protocol_type) = joining.into_member(id.clone());
        self.add_member(member, protocol_type);
        // The member cannot send heartbeats while it waits for the response. This timeout detects a dead client.
        self.schedule_session(id, cx.config.new_member_join_timeout_ms, cx);
        self.rebalance_or_complete(cx);
    }

    fn rejoin(&mut self, id: &str, joining: Joining, cx: &mut Context) {
        self.update_member(id, joining, cx);
        self.rebalance_or_complete(cx);
    }

    /// Updates the member's protocols and timeouts, and parks its JoinGroup.
    pub(crate) fn update_member(&mut self, id: &str, joining: Joining, cx: &mut Context) {
        // The client abandoned any earlier JoinGroup, but that connection may still wait for a response.
        self.fail_join(id, joining.member_id.clone(), ErrorCode::RebalanceInProgress, cx);
        if let Some(member) = self.member_mut(id) {
            member.protocols = joining.protocols;
            member.session_timeout_ms = joining.session_timeout_ms;
            member.rebalance_timeout_ms = joining.rebalance_timeout_ms;
            member.join = Some(joining.parked);
        }
    }
}
