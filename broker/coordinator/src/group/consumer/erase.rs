//! Deletes empty consumer groups, and restores member timers on a new leader.

use thalweg_protocol::StrBytes;

use super::draft::Draft;
use super::member::MemberState;
use super::record::Kind;
use crate::group::append::{Change, Completion};
use crate::group::classic::Group;
use crate::group::shard::GroupShard;
use crate::group::streams::StreamsGroup;
use crate::group::timers::{GroupTimer, TimerKey};

impl Group {
    /// Deletes the consumer or share group. Returns the tombstones to write.
    pub(crate) fn erase_consumer(&mut self) -> Vec<Change> {
        let Some(group) = self.modern.current() else { return Vec::new() };
        let mut draft = Draft::new(group);
        draft.erase();
        let kind = group.kind;
        self.modern.advance(None, draft.records.len());
        let of_group = |record| Change::Modern { group: self.id.clone(), kind, record };
        draft.records.into_iter().map(of_group).collect()
    }
}

impl GroupShard {
    /// Deletes an empty consumer or streams group, so a classic group can use its id.
    pub(crate) fn end_empty_consumer(&mut self, id: &str) {
        let (group, cx) = self.group_and_context(id);
        if group.as_ref().is_some_and(|group| group.streams.current().is_some_and(StreamsGroup::is_empty)) {
            return self.end_empty_streams(id);
        }
        if let Some(group) =
            group.filter(|group| group.modern.current().is_some_and(|it| it.kind == Kind::Consumer && it.is_empty()))
        {
            let changes = group.erase_consumer();
            cx.append(changes, Completion::Nothing);
        }
    }

    /// Gives each member a full session timeout, and a full rebalance timeout for a pending revocation.
    pub(crate) fn watch_consumers(&mut self) {
        let ids: Vec<StrBytes> = self.groups.keys().cloned().collect();
        for id in &ids {
            self.watch_members(id);
            self.watch_streams(id);
        }
    }

    /// Starts any missing member timers.
    pub(crate) fn watch_members(&mut self, id: &StrBytes) {
        let Some(group) = self.modern_group(id) else { return };
        let members = group.members.clone();
        let terms = if group.kind == Kind::Share { self.share_terms(id) } else { self.terms(id) };
        let of_group_ms = terms.config.session_timeout_ms;
        for member in members.values() {
            let own_ms = member.metadata.classic.as_ref().map(|classic| classic.session_timeout_ms);
            let session = GroupTimer::Session(member.id.clone());
            self.watch_unless_watched(id, session, own_ms.unwrap_or(of_group_ms));
            if member.current.state == MemberState::Unrevoked && own_ms.is_none() {
                let revocation = GroupTimer::Revocation(member.id.clone());
                self.watch_unless_watched(id, revocation, member.metadata.rebalance_timeout_ms);
            }
        }
    }

    pub(crate) fn watch_unless_watched(&mut self, group: &StrBytes, timer: GroupTimer, timeout_ms: i32) {
        let at = self.cx.after(timeout_ms);
        self.cx.timers.schedule_unless(TimerKey { group: group.clone(), timer }, at);
    }
}
