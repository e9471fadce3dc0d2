//! Opens and commits drafts of consumer groups, and manages their timers.

use thalweg_model::security::acl::Rights;
use thalweg_protocol::StrBytes;

use super::classic::upgrade::upgraded;
use super::config::Terms;
use super::draft::Draft;
use super::group::ConsumerGroup;
use super::record::{ConsumerRecord, Kind};
use super::refusal::Refusal;
use crate::codec::own;
use crate::group::ErrorCode;
use crate::group::append::{Change, Completion};
use crate::group::classic::state::GroupState;
use crate::group::effect::Reply;
use crate::group::limits::GROUPS_MAX;
use crate::group::shard::GroupShard;
use crate::group::timers::{GroupTimer, TimerKey};

/// A group that is being changed.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) draft: Draft,
    /// The commit ends a classic group with this id. Its members, if any, are already in the draft.
    pub(crate) ends_classic: bool,
}

impl GroupShard {
    /// The group's current state, including in-flight writes.
    pub(crate) fn consumer_group(&self, id: &str) -> Result<&ConsumerGroup, Refusal> {
        let group = self.group(id).ok_or_else(|| Refusal::not_found(id))?;
        let consumer = group.modern.current().filter(|group| group.kind == Kind::Consumer);
        consumer.ok_or_else(|| Refusal::not_consumer(id))
    }

    /// The current state of a consumer or share group.
    pub(crate) fn modern_group(&self, id: &str) -> Option<&ConsumerGroup> {
        self.group(id)?.modern.current()
    }

    /// Opens a draft of an existing consumer or share group.
    pub(crate) fn open_modern_group(&self, id: &str) -> Result<Opened, Refusal> {
        let group = self.modern_group(id).ok_or_else(|| Refusal::not_found(id))?;
        Ok(Opened { draft: Draft::new(group), ends_classic: false })
    }

    /// Opens a draft of the group. With `create`, a missing group is created and a classic group is converted.
    pub(crate) fn open_consumer_group(&self, id: &str, create: bool) -> Result<Opened, Refusal> {
        let opened = |group: &ConsumerGroup, ends_classic| Opened { draft: Draft::new(group), ends_classic };
        let Some(group) = self.group(id) else {
            return if !create {
                Err(Refusal::not_found(id))
            } else if self.groups_count() >= GROUPS_MAX {
                Err(ErrorCode::CoordinatorNotAvailable.into())
            } else {
                Ok(opened(&ConsumerGroup::default(), false))
            };
        };
        if group.is_modern() {
            return self.consumer_group(id).map(|consumer| opened(consumer, false));
        }
        match group.state() {
            _ if !create => Err(Refusal::not_consumer(id)),
            GroupState::Dead => Err(ErrorCode::CoordinatorNotAvailable.into()),
            GroupState::Empty => Ok(opened(&ConsumerGroup::default(), true)),
            _ => Ok(Opened { draft: upgraded(group, &self.terms(id))?, ends_classic: true }),
        }
    }

    pub(crate) fn terms(&self, group: &str) -> Terms {
        let cluster = self.cx.cluster.clone();
        let config = self.cx.config.consumer.of_group(group, &cluster);
        Terms { cluster, now: self.cx.now, config, rights: Rights::default(), matches: None }
    }

    /// Replaces the group with the draft. Responds once its records are durable.
    pub(crate) fn commit_draft(&mut self, id: &str, opened: Opened, reply: Reply) {
        self.commit_records(id, opened, Some(reply));
    }

    /// Like [`Self::commit_draft`], with an optional response.
    pub(crate) fn commit_records(&mut self, id: &str, opened: Opened, reply: Option<Reply>) {
        let Opened { draft, ends_classic } = opened;
        let Draft { group: next, records } = draft;
        let kind = next.kind;
        let erased = matches!(records.last(), Some(ConsumerRecord::Epoch(None)));
        self.create_group(id);
        let (group, cx) = self.group_and_context(id);
        let Some(group) = group else { return };
        group.modern.advance((!erased).then_some(next), records.len());
        let mut changes = Vec::with_capacity(records.len() + 1);
        if ends_classic && group.recorded {
            changes.push(Change::ClassicEnds { group: group.id.clone() });
        }
        let of_group = |record| Change::Modern { group: group.id.clone(), kind, record };
        changes.extend(records.into_iter().map(of_group));
        let in_flight = group.modern.has_in_flight();
        let completion = reply.map_or(Completion::Nothing, Completion::Reply);
        if !changes.is_empty() {
            // A batch rejected as too large leaves the classic group unchanged.
            if cx.append(changes, completion) && ends_classic {
                group.end_classic(cx);
                self.restart_sessions(id);
            }
        } else if let Completion::Reply(reply) = completion {
            // The response may depend on records that are not durable yet.
            if in_flight { cx.reply_behind_appends(reply) } else { cx.send(reply) }
        }
    }

    /// Restarts the classic members' sessions after an upgrade. A member parked in JoinGroup had a longer timeout and
    /// may never return.
    fn restart_sessions(&mut self, id: &str) {
        let Ok(group) = self.consumer_group(id) else { return };
        let sessions = group.members.values().filter_map(|member| {
            let classic = member.metadata.classic.as_ref()?;
            Some((member.id.clone(), classic.session_timeout_ms))
        });
        let sessions: Vec<(StrBytes, i32)> = sessions.collect();
        for (member, timeout_ms) in sessions {
            self.schedule_session(id, &member, timeout_ms);
        }
    }

    /// Replaces the draft's group with a classic group of its classic members.
    pub(crate) fn downgrade(&mut self, id: &str, opened: Opened, completion: Completion) {
        let mut draft = opened.draft;
        let cluster = self.cx.cluster.clone();
        let (group, cx) = self.group_and_context(id);
        let Some(group) = group else { return };
        let metadata = group.become_classic(&mut draft, &cluster, cx);
        group.modern.advance(None, draft.records.len());
        let of_group = |record| Change::Modern { group: group.id.clone(), kind: Kind::Consumer, record };
        let mut changes: Vec<Change> = draft.records.into_iter().map(of_group).collect();
        changes.push(metadata);
        cx.append(changes, completion);
    }

    pub(crate) fn schedule_session(&mut self, group: &str, member: &StrBytes, timeout_ms: i32) {
        self.schedule_member(group, GroupTimer::Session(member.clone()), timeout_ms);
    }

    pub(crate) fn schedule_revocation(&mut self, group: &str, member: &StrBytes, timeout_ms: i32) {
        self.schedule_member(group, GroupTimer::Revocation(member.clone()), timeout_ms);
    }

    pub(crate) fn cancel_revocation(&mut self, group: &str, member: &StrBytes) {
        self.cx.timers.cancel(&TimerKey { group: own(group), timer: GroupTimer::Revocation(member.clone()) });
    }

    pub(crate) fn schedule_member(&mut self, group: &str, timer: GroupTimer, timeout_ms: i32) {
        let at = self.cx.after(timeout_ms);
        self.cx.timers.schedule(TimerKey { group: own(group), timer }, at);
    }

    /// Cancels all timers of the member.
    pub(crate) fn cancel_member(&mut self, group: &str, member: &StrBytes) {
        let timers: [fn(StrBytes) -> GroupTimer; 4] =
            [GroupTimer::Session, GroupTimer::Revocation, GroupTimer::MemberJoin, GroupTimer::MemberSync];
        for timer in timers.map(|timer| timer(member.clone())) {
            self.cx.timers.cancel(&TimerKey { group: own(group), timer });
        }
    }
}
