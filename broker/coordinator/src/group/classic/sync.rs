//! SyncGroup: the leader sends the assignment, and each member receives its part once it is durable (KIP-345, KIP-559).

use bytes::Bytes;
use indexmap::IndexMap;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::SyncGroupRequest;

use super::Group;
use super::reply::sync_error;
use super::state::GroupState;
use crate::Now;
use crate::group::ErrorCode;
use crate::group::append::{Change, Completion};
use crate::group::caller::{Caller, own};
use crate::group::context::Context;
use crate::group::effect::{Effect, replies};
use crate::group::shard::GroupShard;
use crate::group::timers::GroupTimer;

/// From this version on the request must name the selected protocol (KIP-559).
const PROTOCOL_REQUIRED_VERSION: i16 = 5;

/// The leader's assignment while it is being written.
#[derive(Clone, Debug)]
pub(crate) struct Assigned {
    pub(crate) group: StrBytes,
    generation: i32,
    assignments: IndexMap<StrBytes, Bytes>,
}

impl GroupShard {
    /// Responds with the caller's assignment as soon as the leader's assignment is durable.
    pub fn sync(&mut self, request: &SyncGroupRequest, caller: &Caller<replies::SyncGroup>, now: Now) -> Vec<Effect> {
        self.begin(now);
        if let Err(error) = self.try_sync(request, caller) {
            self.cx.reply(caller.token, sync_error(error));
        }
        self.take_stock(&request.group_id);
        self.finish()
    }

    fn try_sync(&mut self, request: &SyncGroupRequest, caller: &Caller<replies::SyncGroup>) -> Result<(), ErrorCode> {
        // Kafka's `KafkaApis` checks this first.
        let names_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
        if caller.version >= PROTOCOL_REQUIRED_VERSION && !names_protocol {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        self.check_group_id(&request.group_id)?;
        self.check_serving()?;
        if self.is_consumer(&request.group_id) {
            return self.sync_consumer(request, caller);
        }
        let (group, cx) = self.group_and_context(&request.group_id);
        let group = group.ok_or(ErrorCode::UnknownMemberId)?;
        group.check_sync(request)?;
        match group.state() {
            GroupState::Empty => Err(ErrorCode::UnknownMemberId),
            GroupState::Dead => Err(ErrorCode::CoordinatorNotAvailable),
            GroupState::PreparingRebalance => Err(ErrorCode::RebalanceInProgress),
            GroupState::CompletingRebalance => {
                group.await_assignment(request, caller, cx);
                Ok(())
            }
            GroupState::Stable => {
                group.answer_sync(request, caller, cx);
                Ok(())
            }
        }
    }
}

impl Group {
    fn check_sync(&self, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        if self.is(GroupState::Dead) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
        self.check_generation(request.generation_id)?;
        let differs = |theirs: &Option<StrBytes>, ours: &Option<StrBytes>| matches!((theirs, ours), (Some(theirs), Some(ours)) if theirs != ours);
        if differs(&request.protocol_type, &self.protocol_type) || differs(&request.protocol_name, &self.protocol_name)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    fn await_assignment(&mut self, request: &SyncGroupRequest, caller: &Caller<replies::SyncGroup>, cx: &mut Context) {
        self.park_sync(&request.member_id, caller.token, cx);
        self.sync_arrived(&request.member_id, cx);
        if self.is_leader(&request.member_id) {
            self.write_assignment(request, cx);
        }
    }

    fn answer_sync(&mut self, request: &SyncGroupRequest, caller: &Caller<replies::SyncGroup>, cx: &mut Context) {
        self.sync_arrived(&request.member_id, cx);
        if let Some(member) = self.member(&request.member_id) {
            cx.reply(caller.token, self.synced(member.assignment.clone()));
        }
    }

    fn sync_arrived(&mut self, member: &str, cx: &mut Context) {
        self.pending_syncs.remove(member.as_bytes());
        if self.pending_syncs.is_empty() {
            self.cancel(GroupTimer::Sync, cx);
        }
    }

    fn write_assignment(&mut self, request: &SyncGroupRequest, cx: &mut Context) {
        // Ignoring unknown members bounds the stored state. Members that the leader omitted get an empty assignment.
        let mut assignments: IndexMap<StrBytes, Bytes> = IndexMap::new();
        for given in &request.assignments {
            if self.member(&given.member_id).is_some() {
                assignments.insert(own(&given.member_id), Bytes::copy_from_slice(&given.assignment));
            }
        }
        self.recorded = true;
        let change = Change::group_metadata(self, &|member| assignments.get(&member.id).cloned());
        let assigned = Assigned { group: self.id.clone(), generation: self.generation, assignments };
        cx.append(vec![change], Completion::Assignment(Box::new(assigned)));
    }

    /// Completes the write started by [`Self::write_assignment`]. A new rebalance may have started in the meantime.
    pub(crate) fn on_assignment_written(
        &mut self,
        assigned: Assigned,
        result: Result<(), ErrorCode>,
        cx: &mut Context,
    ) {
        if !self.is(GroupState::CompletingRebalance) || self.generation != assigned.generation {
            return;
        }
        match result {
            Ok(()) => self.stabilize(assigned, cx),
            Err(error) => {
                self.drop_assignment(error, cx);
                self.prepare_rebalance(cx);
            }
        }
    }

    fn stabilize(&mut self, mut assigned: Assigned, cx: &mut Context) {
        let ids: Vec<StrBytes> = self.members.keys().cloned().collect();
        for id in ids {
            let assignment = assigned.assignments.swap_remove(&id).unwrap_or_default();
            let Some(member) = self.member_mut(&id) else { continue };
            member.assignment = assignment.clone();
            let (parked, session_timeout_ms) = (member.sync.take(), member.session_timeout_ms);
            if let Some(token) = parked {
                cx.reply(token, self.synced(assignment));
                // The session may have expired while the request was parked.
                self.schedule_session(id, session_timeout_ms, cx);
            }
        }
        self.transition(GroupState::Stable, cx.date());
    }
}
