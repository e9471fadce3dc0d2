//! Removes members that leave, or that miss their session or revocation deadline.

use std::rc::Rc;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::member::{EPOCH_LEFT_FOR_NOW, MemberState};
use super::open::Opened;
use super::static_member;
use crate::group::caller::Caller;
use crate::group::consumer::Refusal;
use crate::group::effect::{Reply, StreamsBeat, replies};
use crate::group::shard::GroupShard;

impl GroupShard {
    pub(crate) fn streams_leave(
        &mut self,
        request: &StreamsGroupHeartbeatRequest,
        caller: &Caller<replies::StreamsHeartbeat>,
    ) -> Result<(), Refusal> {
        let id = &request.group_id;
        self.streams_group(id)?;
        if request.shutdown_application {
            // As in Kafka, this applies even to an unknown member.
            self.ask_to_shut_down(id, &request.member_id);
        }
        let group = self.streams_group(id)?;
        let member = match &request.instance_id {
            None => group.member(&request.member_id).ok_or_else(|| Refusal::unknown_member(&request.member_id, id))?,
            Some(instance) => static_member::check(group.static_member(instance), &request.member_id, instance)?,
        };
        let member = Rc::clone(member);
        let response = StreamsGroupHeartbeatResponse::default()
            .with_member_id(member.id.clone())
            .with_member_epoch(request.member_epoch)
            .with_status(Some(Vec::new()));
        let response = Box::new(StreamsBeat { response, missing: Vec::new() });
        let mut opened = self.open_streams_group(id, false)?;
        if request.member_epoch == EPOCH_LEFT_FOR_NOW {
            static_member::leave_for_now(&mut opened.draft, &member);
            self.commit_streams(id, opened, Some(caller.token.with(response)));
        } else {
            self.dismiss_streams(id, opened, &member.id, Some(caller.token.with(response)));
        }
        Ok(())
    }

    fn ask_to_shut_down(&mut self, id: &str, member: &StrBytes) {
        let (group, _) = self.group_and_context(id);
        if let Some(soft) = group.and_then(|group| group.streams.soft_mut())
            && soft.shutdown_by.is_none()
        {
            soft.shutdown_by = Some(crate::group::caller::own(member));
        }
    }

    fn dismiss_streams(&mut self, id: &str, mut opened: Opened, member: &StrBytes, reply: Option<Reply>) {
        opened.draft.remove_member(member);
        self.cancel_member(id, member);
        self.commit_streams(id, opened, reply);
    }

    /// Removes several members in one write.
    pub(crate) fn dismiss_streams_members(&mut self, id: &str, members: &[StrBytes]) {
        let Some((last, others)) = members.split_last() else { return };
        let Ok(mut opened) = self.open_streams_group(id, false) else { return };
        for member in others {
            opened.draft.forget_member(member);
            self.cancel_member(id, member);
        }
        self.dismiss_streams(id, opened, last, None);
    }

    /// Removes a member that missed its session timeout or another deadline.
    pub(crate) fn fence_streams(&mut self, id: &str, member: &StrBytes) {
        let Ok(opened) = self.open_streams_group(id, false) else { return };
        if opened.draft.group.member(member).is_some() {
            self.dismiss_streams(id, opened, member, None);
        }
    }

    /// Fences a member that has not finished its revocation in time.
    pub(crate) fn on_streams_revocation_timeout(&mut self, id: &str, member: &StrBytes) {
        let is_late = self.streams_group(id).is_ok_and(|group| {
            let current = group.member(member).map(|member| &member.current);
            current.is_some_and(|current| current.state == MemberState::Unrevoked && current.epoch >= 0)
        });
        if is_late {
            self.fence_streams(id, member);
        }
    }
}
