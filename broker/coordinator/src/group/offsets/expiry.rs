//! Offsets end `offsets.retention.minutes` after their group was last used (KIP-211), and with the last one their group.

use thalweg_protocol::TimestampMs;

use crate::group::append::{Change, Completion};
use crate::group::classic::state::GroupState;
use crate::group::classic::{CommittedOffset, Group};
use crate::group::consumer::Kind;
use crate::group::context::Context;
use crate::group::limits::EXPIRY_GROUPS_PER_TICK_MAX;
use crate::group::shard::GroupShard;
use crate::group::streams::StreamsGroup;

/// What the retention of a group's offsets is counted from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RetentionBase {
    /// Each offset's own commit.
    Commit,
    /// The time at which the last member left, or the offset's own commit if that came later.
    Since(TimestampMs),
}

/// How soon a round goes on that could not look at all groups at once.
const ROUND_CONTINUES_MS: i64 = 1;

impl GroupShard {
    /// Looks at some groups, and sets when to go on: at once if there are more, or when the next round is due. It goes from
    /// the end of the table to its beginning: when a group goes, the last one takes its place, and that was seen already.
    pub(crate) fn expire(&mut self) {
        let (now, date) = (self.cx.now, self.cx.date());
        let end = self.groups.len().min(self.expiry_left.unwrap_or(usize::MAX));
        let begin = end.saturating_sub(EXPIRY_GROUPS_PER_TICK_MAX);
        for index in (begin..end).rev() {
            let Some((id, group)) = self.groups.get_index_mut(index) else { break };
            group.expire(&mut self.cx, date);
            if group.is_vacant() {
                let id = id.clone();
                self.forget_group(&id);
            }
        }
        if begin > 0 {
            self.expiry_left = Some(begin);
            self.expiry_at = Some(TimestampMs(now.0.saturating_add(ROUND_CONTINUES_MS)));
        } else {
            self.schedule_expiry();
        }
    }

    /// The next round begins after the interval.
    pub(crate) fn schedule_expiry(&mut self) {
        self.expiry_left = None;
        let interval_ms = self.cx.config.offsets_retention_check_interval_ms.max(1);
        self.expiry_at = Some(TimestampMs(self.cx.now.0.saturating_add(interval_ms)));
    }
}

impl Group {
    fn expire(&mut self, cx: &mut Context, now: TimestampMs) {
        let Some(base) = self.retention_base() else { return };
        let retention_ms = cx.config.offsets_retention_ms;
        let mut gone = Vec::new();
        let mut kept = !self.offsets_in_flight.is_empty() || !self.pending.is_empty();
        for (topic, partitions) in self.offsets.iter() {
            let subscribed = self.is_subscribed_to(topic);
            for (index, offset) in partitions {
                // A commit under way renews the offset, and so may the end of a transaction.
                let renewed =
                    self.offsets_in_flight.contains_key(&(topic.clone(), *index)) || self.pending.has(topic, *index);
                if !subscribed && !renewed && offset.is_expired(base, retention_ms, now) {
                    gone.push((topic.clone(), *index));
                } else {
                    kept = true;
                }
            }
        }
        self.write_tombstones(gone, cx);
        if !kept && self.modern.current().is_some_and(|group| group.kind == Kind::Consumer && group.is_empty()) {
            let changes = self.erase_consumer();
            cx.append(changes, Completion::Nothing);
        }
        if !kept && self.streams.current().is_some_and(StreamsGroup::is_empty) {
            let changes = self.erase_streams(cx);
            cx.append(changes, Completion::Nothing);
        }
        if !kept && self.recorded && self.is(GroupState::Empty) && self.pending_joins.is_empty() {
            self.transition(GroupState::Dead, now);
            cx.append(vec![Change::GroupGone { group: self.id.clone() }], Completion::Nothing);
        }
    }

    /// `None` while nothing of this group may expire (Kafka's `ClassicGroup.offsetExpirationCondition`). Of the newer kinds of
    /// groups, whose retention Kafka counts from each commit, those without members are treated as classic ones.
    fn retention_base(&self) -> Option<RetentionBase> {
        if self.is(GroupState::Dead) || self.modern.has_in_flight() || self.streams.has_in_flight() {
            return None;
        }
        let is_modern = self.is_modern();
        if self.protocol_type.is_none() && !is_modern || is_modern && !self.has_no_members() {
            return Some(RetentionBase::Commit);
        }
        match self.state() {
            GroupState::Empty => Some(self.state_since.map_or(RetentionBase::Commit, RetentionBase::Since)),
            // Of topics it no longer subscribes to.
            GroupState::Stable if self.uses_consumer_protocol() && self.subscribed.is_some() => {
                Some(RetentionBase::Commit)
            }
            _ => None,
        }
    }
}

impl CommittedOffset {
    fn is_expired(&self, base: RetentionBase, retention_ms: i64, now: TimestampMs) -> bool {
        if let Some(expires_at) = self.expires_at {
            return now >= expires_at;
        }
        let since = match base {
            RetentionBase::Commit => self.committed_at,
            RetentionBase::Since(at) => self.committed_at.max(at),
        };
        now.0.saturating_sub(since.0) >= retention_ms
    }
}
