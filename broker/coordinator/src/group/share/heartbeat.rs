//! ShareGroupHeartbeat (KIP-932): a member joins, renews its session, receives its assignment or leaves. Follows Kafka
//! 4.3's `GroupMetadataManager.shareGroupHeartbeat`.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use thalweg_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use thalweg_protocol::{Quoted, StrBytes};

use super::{assignor, kept};
use crate::Now;
use crate::group::ErrorCode;
use crate::group::caller::{Caller, own};
use crate::group::consumer::{
    ConsumerGroup, ConsumerRecord, CurrentAssignment, Draft, EPOCH_JOIN, EPOCH_LEFT, Kind, Member, MemberMetadata,
    MemberState, Opened, Owned, Partitions, Refusal, TargetEpoch, Terms, may_assign, update_epoch,
};
use crate::group::effect::{Effect, ShareBeat, replies};
use crate::group::limits::{GROUP_MEMBERS_MAX, GROUPS_MAX, STRING_LENGTH_MAX};
use crate::group::shard::GroupShard;

impl GroupShard {
    /// Handles a heartbeat. Responds once its changes are durable.
    pub fn share_heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        caller: &Caller<replies::ShareHeartbeat>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(refusal) = self.try_share_heartbeat(request, caller) {
            let response = ShareGroupHeartbeatResponse::default()
                .with_error_code(refusal.code.code())
                .with_error_message(Some(refusal.message()));
            self.cx.reply(caller.token, ShareBeat::answer(response));
        }
        self.take_stock(&request.group_id);
        self.finish()
    }

    fn try_share_heartbeat(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        caller: &Caller<replies::ShareHeartbeat>,
    ) -> Result<(), Refusal> {
        check(request)?;
        self.check_serving()?;
        if request.member_epoch == EPOCH_LEFT {
            return self.share_leave(request, caller);
        }
        let joins = request.member_epoch == EPOCH_JOIN;
        let mut opened = self.open_share_group(&request.group_id, joins)?;
        let draft = &mut opened.draft;
        let terms = self.share_terms(&request.group_id);
        check_room(&draft.group, &request.member_id, &terms)?;
        let id = own(&request.member_id);
        let member = match draft.group.member(&id) {
            Some(member) => Member::clone(member),
            None if joins => Member::new(id.clone()),
            None => return Err(Refusal::unknown_member(&id, &request.group_id)),
        };
        check_epoch(&member, request.member_epoch)?;
        let known_bytes = draft.group.size_with(&id);
        let before = draft.group.clone();
        advance(draft, &member, updated(&member.metadata, request, caller), &terms);
        let added = kept::added(&before, &draft.group, &terms);
        let begins = kept::begin_new(draft, &added, &terms);
        let Some(after) = draft.group.member(&id).cloned() else {
            return Err(ErrorCode::UnknownServerError.into());
        };
        let grown_bytes = draft.group.size_with(&id).saturating_sub(known_bytes);
        self.reserve_memory(&request.group_id, grown_bytes, draft.new_assigned_size()).map_err(Refusal::no_memory)?;
        // A member that sends its previous epoch has missed a response, and possibly an assignment.
        let changed =
            joins || request.member_epoch != member.current.epoch || member.current.assigned != after.current.assigned;
        let response = ShareGroupHeartbeatResponse::default()
            .with_member_id(Some(id.clone()))
            .with_member_epoch(after.current.epoch)
            .with_heartbeat_interval_ms(terms.config.heartbeat_interval_ms)
            .with_assignment(changed.then(|| assignment(&after.current.assigned)));
        let response = Box::new(ShareBeat { response, begins, added });
        self.commit_draft(&request.group_id, opened, caller.token.with(response));
        self.schedule_session(&request.group_id, &id, terms.config.session_timeout_ms);
        Ok(())
    }

    fn share_leave(
        &mut self,
        request: &ShareGroupHeartbeatRequest,
        caller: &Caller<replies::ShareHeartbeat>,
    ) -> Result<(), Refusal> {
        let group = self.share_group(&request.group_id)?;
        let member = group.member(&request.member_id);
        let member = member.ok_or_else(|| Refusal::unknown_member(&request.member_id, &request.group_id))?;
        let id = member.id.clone();
        let response =
            ShareGroupHeartbeatResponse::default().with_member_id(Some(id.clone())).with_member_epoch(EPOCH_LEFT);
        self.dismiss_members(&request.group_id, &[id], Some(caller.token.with(ShareBeat::answer(response))))
    }

    /// The group's current state, including in-flight writes.
    pub(super) fn share_group(&self, id: &str) -> Result<&ConsumerGroup, Refusal> {
        let group = self.group(id).ok_or_else(|| Refusal::not_found(id))?;
        let share = group.modern.current().filter(|group| group.kind == Kind::Share);
        share.ok_or_else(|| not_share(id))
    }

    /// Opens a draft of the group. With `create`, the group is created if its id is unused.
    pub(super) fn open_share_group(&self, id: &str, create: bool) -> Result<Opened, Refusal> {
        let opened = |group: &ConsumerGroup| Opened { draft: Draft::new(group), ends_classic: false };
        match self.group(id) {
            Some(_) => self.share_group(id).map(opened),
            None if !create => Err(Refusal::not_found(id)),
            None if self.groups_count() >= GROUPS_MAX => Err(ErrorCode::CoordinatorNotAvailable.into()),
            None => Ok(opened(&ConsumerGroup::of_kind(Kind::Share))),
        }
    }
}

pub(super) fn not_share(group: &str) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {group} is not a share group.", group = Quoted(group)))
}

/// Kafka's `GroupCoordinatorService.throwIfShareGroupHeartbeatRequestIsInvalid`, plus size limits.
fn check(request: &ShareGroupHeartbeatRequest) -> Result<(), Refusal> {
    let given = |text: Option<&str>, message: &str| match text {
        Some(text) if text.trim().is_empty() => Err(Refusal::invalid(message)),
        _ => Ok(()),
    };
    given(Some(&request.member_id), "MemberId can't be empty.")?;
    given(Some(&request.group_id), "GroupId can't be empty.")?;
    given(request.rack_id.as_deref(), "RackId can't be empty.")?;
    if request.member_epoch < EPOCH_LEFT {
        return Err(Refusal::invalid("MemberEpoch is invalid."));
    }
    let topics = request.subscribed_topic_names.as_deref();
    if request.member_epoch == EPOCH_JOIN && topics.is_none_or(<[_]>::is_empty) {
        return Err(Refusal::invalid("SubscribedTopicNames must be set in first request."));
    }
    if request.group_id.len() > STRING_LENGTH_MAX {
        return Err(ErrorCode::InvalidGroupId.into());
    }
    let rack_length = request.rack_id.as_ref().map_or(0, |id| id.len());
    if request.member_id.len() > STRING_LENGTH_MAX || rack_length > STRING_LENGTH_MAX {
        return Err(Refusal::invalid("MemberId or RackId is too long."));
    }
    Ok(())
}

fn check_room(group: &ConsumerGroup, member: &str, terms: &Terms) -> Result<(), Refusal> {
    let members_max = terms.config.group_size_max.min(GROUP_MEMBERS_MAX);
    if group.members.len() < members_max || group.member(member).is_some() {
        return Ok(());
    }
    let message = format!("The share group has reached its maximum capacity of {members_max} members.");
    Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
}

/// A member may send its previous epoch, because the response with the new one may have been lost.
fn check_epoch(member: &Member, received: i32) -> Result<(), Refusal> {
    let known = member.current.epoch;
    if received == EPOCH_JOIN || received == known || (received < known && received == member.current.previous_epoch) {
        return Ok(());
    }
    let relation = if received > known { "greater" } else { "smaller" };
    Err(Refusal::fenced(&format!(
        "The share group member has a {relation} member epoch ({received}) than the one known by the group coordinator \
         ({known}). The member must abandon all its partitions and rejoin."
    )))
}

/// Fields that the request omits keep their values.
fn updated(
    before: &MemberMetadata,
    request: &ShareGroupHeartbeatRequest,
    caller: &Caller<replies::ShareHeartbeat>,
) -> MemberMetadata {
    let topics = request.subscribed_topic_names.as_ref().map(|names| {
        let names: BTreeSet<StrBytes> = names.iter().map(|name| own(name)).collect();
        if names == *before.topics { Rc::clone(&before.topics) } else { Rc::new(names) }
    });
    MemberMetadata {
        rack_id: request.rack_id.as_deref().map(own).or_else(|| before.rack_id.clone()),
        client_id: own(&caller.client_id),
        client_host: own(&caller.client_host),
        topics: topics.unwrap_or_else(|| Rc::clone(&before.topics)),
        ..before.clone()
    }
}

/// Applies the metadata reported by `member`, which may be new.
fn advance(draft: &mut Draft, member: &Member, metadata: MemberMetadata, terms: &Terms) {
    let is_new = draft.group.epoch.epoch == 0;
    let subscription_changed = member.metadata.topics != metadata.topics;
    if draft.group.member(&member.id).is_none() || *member.metadata != metadata {
        draft.write_metadata(&member.id, Rc::new(metadata));
    }
    update_epoch(draft, is_new || subscription_changed, terms);
    let target = &draft.group.target_epoch;
    if draft.group.epoch.epoch > target.epoch && may_assign(target.computed_at, terms) {
        retarget(draft, terms);
    }
    let epoch = draft.group.target_epoch.epoch;
    if member.current.epoch != epoch {
        let assigned = assigned(&draft.group.target_of(&member.id));
        let current = CurrentAssignment {
            epoch,
            previous_epoch: member.current.epoch,
            state: MemberState::Stable,
            assigned: Rc::new(assigned),
            revoking: Rc::default(),
        };
        draft.write_current(&member.id, current);
    }
}

/// Computes the target for the group epoch, and writes a record for each member whose target changed.
fn retarget(draft: &mut Draft, terms: &Terms) {
    let mut targets = assignor::assign(&draft.group, &terms.cluster);
    let ids: Vec<StrBytes> = draft.group.members.keys().cloned().collect();
    for id in ids {
        let target = targets.remove(&id).unwrap_or_default();
        let known = draft.group.target.contains_key(&id);
        if !known || *draft.group.target_of(&id) != target {
            draft.write(ConsumerRecord::Target(id, Some(Rc::new(target))));
        }
    }
    let epoch = draft.group.epoch.epoch;
    draft.write(ConsumerRecord::TargetEpoch(Some(TargetEpoch { epoch, computed_at: terms.now.date })));
}

/// Assignment epochs are 0, because ownership is not exclusive.
fn assigned(partitions: &Partitions) -> Owned {
    let topic = |(topic, partitions): (&uuid::Uuid, &BTreeSet<i32>)| {
        (*topic, partitions.iter().map(|index| (*index, 0)).collect::<BTreeMap<i32, i32>>())
    };
    partitions.iter().map(topic).collect()
}

fn assignment(assigned: &Owned) -> Assignment {
    let topic = |(topic, partitions): (&uuid::Uuid, &BTreeMap<i32, i32>)| {
        TopicPartitions::default().with_topic_id(*topic).with_partitions(partitions.keys().copied().collect())
    };
    Assignment::default().with_topic_partitions(assigned.iter().map(topic).collect())
}
