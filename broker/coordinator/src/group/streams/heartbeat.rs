//! StreamsGroupHeartbeat (KIP-1071): a member joins, renews its session, reports its tasks and receives its assignment.

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::StreamsGroupHeartbeatResponse;
use thalweg_protocol::messages::streams_group_heartbeat_request::{StreamsGroupHeartbeatRequest, TaskIds};

use super::advance::{Said, advance, tasks_from};
use super::answer::Heard;
use super::config::Terms;
use super::draft::Draft;
use super::group::StreamsGroup;
use super::member::{EPOCH_JOIN, Member, MemberMetadata, MemberState};
use super::tasks::TaskSet;
use super::topology::Topology;
use super::{answer, check, static_member};
use crate::Now;
use crate::group::ErrorCode;
use crate::group::caller::{Caller, own};
use crate::group::consumer::Refusal;
use crate::group::effect::{Effect, StreamsBeat, replies};
use crate::group::limits::GROUP_MEMBERS_MAX;
use crate::group::shard::GroupShard;

impl GroupShard {
    /// Handles a heartbeat. Responds once its changes are durable, and lists the internal topics to create.
    pub fn streams_heartbeat(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        caller: &Caller<replies::StreamsHeartbeat>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(refusal) = self.try_streams_heartbeat(request, caller) {
            let response = StreamsGroupHeartbeatResponse::default()
                .with_error_code(refusal.code.code())
                .with_error_message(Some(refusal.message()));
            self.cx.reply(caller.token, Box::new(StreamsBeat { response, missing: Vec::new() }));
        }
        self.take_stock(&request.group_id);
        self.finish()
    }

    fn try_streams_heartbeat(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        caller: &Caller<replies::StreamsHeartbeat>,
    ) -> Result<(), Refusal> {
        check::heartbeat(request)?;
        self.check_serving()?;
        if request.member_epoch < EPOCH_JOIN {
            return self.streams_leave(request, caller);
        }
        let (joins, id) = (request.member_epoch == EPOCH_JOIN, &request.group_id);
        let terms = self.streams_terms(id);
        let mut opened = self.open_streams_group(id, joins)?;
        let draft = &mut opened.draft;
        if joins {
            check_room(&draft.group, request, &terms)?;
        }
        let owned = owned(request);
        let member = match &request.instance_id {
            None => member(draft, request, owned.as_ref())?,
            Some(instance) => static_member::find(draft, instance, request, owned.as_ref())?,
        };
        let known_bytes = draft.group.size_with(&member.id);
        let topology = request.topology.as_ref().map(Topology::parse).transpose()?;
        let begins = draft.group.is_empty() && terms.config.initial_rebalance_delay_ms > 0;
        let delayed = begins || self.is_streams_delayed(id);
        let metadata = updated(&member.metadata, request, caller);
        let progress = draft.group.soft.progress.get(&member.id).cloned().unwrap_or_default().updated(request)?;
        let said = Said { member: &member, metadata, topology, owned: owned.as_ref(), progress, delayed };
        let told = advance(draft, said, &terms)?;
        if request.shutdown_application && draft.group.soft.shutdown_by.is_none() {
            draft.group.soft.shutdown_by = Some(member.id.clone());
        }
        let Some(after) = draft.group.member(&member.id).cloned() else {
            return Err(ErrorCode::UnknownServerError.into());
        };
        let grown_bytes = draft.group.size_with(&member.id).saturating_sub(known_bytes);
        self.reserve_memory(id, grown_bytes, draft.new_assigned_size()).map_err(Refusal::no_memory)?;
        let heard = Heard { request, version: caller.version, owned: owned.as_ref() };
        let response = answer::heartbeat(&mut draft.group, &heard, (&member, &after), told, &terms);
        self.commit_streams(id, opened, Some(caller.token.with(Box::new(response))));
        if begins {
            self.delay_streams(id, terms.config.initial_rebalance_delay_ms);
        }
        self.watch_streams_member(id, &member, &after, &terms);
        Ok(())
    }

    /// Resets a member's timers after a heartbeat.
    fn watch_streams_member(&mut self, group: &str, before: &Member, after: &Member, terms: &Terms) {
        self.schedule_session(group, &after.id, terms.config.session_timeout_ms);
        if before.current == after.current {
            return;
        }
        if after.current.state == MemberState::Unrevoked {
            self.schedule_revocation(group, &after.id, after.metadata.rebalance_timeout_ms);
        } else {
            self.cancel_revocation(group, &after.id);
        }
    }
}

/// A full group rejects new members.
fn check_room(group: &StreamsGroup, request: &StreamsGroupHeartbeatRequest, terms: &Terms) -> Result<(), Refusal> {
    let members_max = terms.config.group_size_max.min(GROUP_MEMBERS_MAX);
    let by_instance = || group.static_member(request.instance_id.as_deref()?);
    if group.members.len() < members_max || group.member(&request.member_id).or_else(by_instance).is_some() {
        return Ok(());
    }
    let message = format!("The streams group has reached its maximum capacity of {members_max} members.");
    Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
}

fn owned(request: &StreamsGroupHeartbeatRequest) -> Option<TaskSet> {
    let tasks = |tasks: &Option<Vec<TaskIds>>| tasks.as_ref().map(|tasks| tasks_from(tasks.iter()));
    Some(TaskSet {
        active: tasks(&request.active_tasks)?,
        standby: tasks(&request.standby_tasks)?,
        warmup: tasks(&request.warmup_tasks)?,
    })
}

fn member(draft: &Draft, request: &StreamsGroupHeartbeatRequest, owned: Option<&TaskSet>) -> Result<Member, Refusal> {
    match draft.group.member(&request.member_id) {
        Some(member) => {
            check_epoch(member, request.member_epoch, owned)?;
            Ok(Member::clone(member))
        }
        None if request.member_epoch == EPOCH_JOIN => Ok(Member::new(own(&request.member_id))),
        None => Err(Refusal::unknown_member(&request.member_id, &request.group_id)),
    }
}

/// A member may send its previous epoch, because the response with the new one may have been lost.
pub(crate) fn check_epoch(member: &Member, received: i32, owned: Option<&TaskSet>) -> Result<(), Refusal> {
    let known = member.current.epoch;
    let lost_answer = received < known
        && received == member.current.previous_epoch
        && owned.is_some_and(|owned| owned.is_within(&member.current.assigned));
    if received == EPOCH_JOIN || received == known || lost_answer {
        return Ok(());
    }
    let relation = if received > known { "greater" } else { "smaller" };
    Err(Refusal::fenced(&format!(
        "The streams group member has a {relation} member epoch ({received}) than the one known by the group coordinator \
         ({known}). The member must abandon all its partitions and rejoin."
    )))
}

/// Fields that the request omits keep their values.
fn updated(
    before: &MemberMetadata,
    request: &StreamsGroupHeartbeatRequest,
    caller: &Caller<replies::StreamsHeartbeat>,
) -> MemberMetadata {
    let tags = request.client_tags.as_ref().map(|tags| {
        let mut tags: Vec<(StrBytes, StrBytes)> = tags.iter().map(|tag| (own(&tag.key), own(&tag.value))).collect();
        tags.sort();
        tags
    });
    let endpoint = request.user_endpoint.as_ref().map(|endpoint| (own(&endpoint.host), endpoint.port));
    MemberMetadata {
        instance_id: request.instance_id.as_deref().map(own).or_else(|| before.instance_id.clone()),
        rack_id: request.rack_id.as_deref().map(own).or_else(|| before.rack_id.clone()),
        client_id: own(&caller.client_id),
        client_host: own(&caller.client_host),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => before.rebalance_timeout_ms,
            given => given,
        },
        topology_epoch: request.topology.as_ref().map_or(before.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.as_deref().map_or_else(|| before.process_id.clone(), own),
        user_endpoint: if request.member_epoch == EPOCH_JOIN {
            endpoint
        } else {
            endpoint.or_else(|| before.user_endpoint.clone())
        },
        client_tags: tags.unwrap_or_else(|| before.client_tags.clone()),
    }
}
