//! Opens and commits drafts of streams groups, and manages their timers.

use thalweg_protocol::{Quoted, StrBytes};

use super::advance::update_target;
use super::draft::Draft;
use super::group::StreamsGroup;
use super::member::MemberState;
use crate::group::ErrorCode;
use crate::group::append::{Change, Completion};
use crate::group::caller::own;
use crate::group::classic::Group;
use crate::group::classic::state::GroupState;
use crate::group::consumer::Refusal;
use crate::group::context::Context;
use crate::group::effect::Reply;
use crate::group::limits::GROUPS_MAX;
use crate::group::shard::GroupShard;
use crate::group::timers::{GroupTimer, TimerKey};

/// A group that is being changed.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) draft: Draft,
    /// The commit ends an empty classic group with this id.
    pub(crate) ends_classic: bool,
}

impl GroupShard {
    /// The group's current state, including in-flight writes.
    pub(crate) fn streams_group(&self, id: &str) -> Result<&StreamsGroup, Refusal> {
        let group = self.group(id).ok_or_else(|| Refusal::not_found(id))?;
        group.streams.current().ok_or_else(|| not_streams(id))
    }

    /// Opens a draft of the group. With `create`, a missing group is created and an empty classic group is replaced.
    pub(crate) fn open_streams_group(&self, id: &str, create: bool) -> Result<Opened, Refusal> {
        let new = |ends_classic| Opened { draft: Draft::new(&StreamsGroup::default()), ends_classic };
        let Some(group) = self.group(id) else {
            return if !create {
                Err(Refusal::new(ErrorCode::GroupIdNotFound, format!("Streams group {id} not found.", id = Quoted(id))))
            } else if self.groups_count() >= GROUPS_MAX {
                Err(ErrorCode::CoordinatorNotAvailable.into())
            } else {
                Ok(new(false))
            };
        };
        if let Some(streams) = group.streams.current() {
            return Ok(Opened { draft: Draft::new(streams), ends_classic: false });
        }
        match group.state() {
            _ if !create || group.modern.current().is_some() => Err(not_streams(id)),
            GroupState::Dead => Err(ErrorCode::CoordinatorNotAvailable.into()),
            GroupState::Empty => Ok(new(true)),
            _ => Err(not_streams(id)),
        }
    }

    /// Replaces the group with the draft. Sends `reply` once its records are durable.
    pub(crate) fn commit_streams(&mut self, id: &str, opened: Opened, reply: Option<Reply>) {
        let Opened { draft, ends_classic } = opened;
        let erased = draft.erases();
        let Draft { group: mut next, records } = draft;
        if next.is_empty() {
            // The shutdown request does not apply to future members.
            next.soft.shutdown_by = None;
        }
        self.create_group(id);
        let (group, cx) = self.group_and_context(id);
        let Some(group) = group else { return };
        group.streams.advance((!erased).then_some(next), records.len());
        let mut changes = Vec::with_capacity(records.len() + 1);
        if ends_classic && group.recorded {
            changes.push(Change::ClassicEnds { group: group.id.clone() });
        }
        let of_group = |record| Change::Streams { group: group.id.clone(), record };
        changes.extend(records.into_iter().map(of_group));
        let in_flight = group.streams.has_in_flight();
        let completion = reply.map_or(Completion::Nothing, Completion::Reply);
        if !changes.is_empty() {
            // A batch rejected as too large leaves the classic group unchanged.
            if cx.append(changes, completion) && ends_classic {
                group.end_classic(cx);
            }
        } else if let Completion::Reply(reply) = completion {
            // The response may depend on records that are not durable yet.
            if in_flight { cx.reply_behind_appends(reply) } else { cx.send(reply) }
        }
    }

    /// Whether the group's initial rebalance delay is running.
    pub(crate) fn is_streams_delayed(&self, id: &str) -> bool {
        self.cx.timers.is_set(&delay_key(id))
    }

    pub(crate) fn delay_streams(&mut self, id: &str, delay_ms: i32) {
        let at = self.cx.after(delay_ms);
        self.cx.timers.schedule_unless(delay_key(id), at);
    }

    /// Computes the first target after the initial rebalance delay.
    pub(crate) fn on_streams_delay_over(&mut self, id: &str) {
        let Ok(mut opened) = self.open_streams_group(id, false) else { return };
        let configured = opened.draft.group.soft.configured.clone();
        let Some(configured) = configured.filter(|_| !opened.draft.group.is_empty()) else { return };
        let terms = self.streams_terms(id);
        update_target(&mut opened.draft, &configured, false, &terms);
        self.commit_streams(id, opened, None);
    }

    /// Gives each member a full session timeout, and a full rebalance timeout for a pending revocation.
    pub(crate) fn watch_streams(&mut self, id: &StrBytes) {
        let Ok(group) = self.streams_group(id) else { return };
        let members = group.members.clone();
        let session_timeout_ms = self.streams_terms(id).config.session_timeout_ms;
        for member in members.values() {
            self.watch_unless_watched(id, GroupTimer::Session(member.id.clone()), session_timeout_ms);
            if member.current.state == MemberState::Unrevoked {
                let revocation = GroupTimer::Revocation(member.id.clone());
                self.watch_unless_watched(id, revocation, member.metadata.rebalance_timeout_ms);
            }
        }
    }

    /// Deletes an empty streams group, so a classic group can use its id.
    pub(crate) fn end_empty_streams(&mut self, id: &str) {
        let (group, cx) = self.group_and_context(id);
        if let Some(group) = group {
            let changes = group.erase_streams(cx);
            cx.append(changes, Completion::Nothing);
        }
    }
}

impl Group {
    /// Deletes the streams group. Returns the tombstones to write.
    pub(crate) fn erase_streams(&mut self, cx: &mut Context) -> Vec<Change> {
        cx.timers.cancel(&delay_key(&self.id));
        let Some(group) = self.streams.current() else { return Vec::new() };
        let mut draft = Draft::new(group);
        draft.erase();
        self.streams.advance(None, draft.records.len());
        let of_group = |record| Change::Streams { group: self.id.clone(), record };
        draft.records.into_iter().map(of_group).collect()
    }
}

fn delay_key(id: &str) -> TimerKey {
    TimerKey { group: own(id), timer: GroupTimer::StreamsDelay }
}

pub(crate) fn not_streams(group: &str) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, format!("Group {group} is not a streams group.", group = Quoted(group)))
}
