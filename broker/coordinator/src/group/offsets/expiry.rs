//! Offsets expire `offsets.retention.minutes` after their group was last used (KIP-211). An empty group is deleted with
//! its last offset.

use thalweg_messages::dead_letters::{MEMORY_SUFFIX, MEMORY_TAG};
use thalweg_model::limits::Limit;
use thalweg_protocol::TimestampMs;

use crate::group::append::{Change, Completion};
use crate::group::classic::state::GroupState;
use crate::group::classic::{CommittedOffset, Group};
use crate::group::consumer::Kind;
use crate::group::context::Context;
use crate::group::limits::EXPIRY_GROUPS_PER_TICK_MAX;
use crate::group::shard::GroupShard;
use crate::group::streams::StreamsGroup;

/// The start of the retention period for a group's offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RetentionBase {
    /// Each offset's own commit.
    Commit,
    /// The time at which the last member left, or the offset's own commit if that came later.
    Since(TimestampMs),
}

/// The pause between the ticks of one expiry round.
const ROUND_CONTINUES_MS: i64 = 1;

impl GroupShard {
    /// Checks one slice of the groups, then schedules the next slice or round. The scan runs backwards. Removing a
    /// group moves the last one into its slot, and that one was already checked.
    pub(crate) fn expire(&mut self) {
        let Some(date) = self.cx.now.agreed_date() else { return self.schedule_expiry() };

        let end = self.groups.len().min(self.expiry_left.unwrap_or(usize::MAX));
        let begin = end.saturating_sub(Limit::ExpiryChecks.for_demand(end, EXPIRY_GROUPS_PER_TICK_MAX));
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
            self.expiry_at = Some(self.cx.now.monotonic.plus(ROUND_CONTINUES_MS));
        } else {
            self.schedule_expiry();
        }
    }

    /// The next round begins after the interval.
    pub(crate) fn schedule_expiry(&mut self) {
        self.expiry_left = None;
        let interval_ms = self.cx.config.offsets_retention_check_interval_ms.max(1);
        self.expiry_at = Some(self.cx.now.monotonic.plus(interval_ms));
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
                // An in-flight commit renews the offset, and an open transaction may too.
                let renewed =
                    self.offsets_in_flight.contains_key(&(topic.clone(), *index)) || self.pending.has(topic, *index);
                // It must last as long as its queue's letters, also at another site, where no commit names its retention.
                let is_memory = self.id.ends_with(MEMORY_SUFFIX) && offset.metadata.starts_with(MEMORY_TAG);
                if !subscribed && !renewed && !is_memory && offset.is_expired(base, retention_ms, now) {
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

    /// `None` while the group's offsets cannot expire (Kafka's `ClassicGroup.offsetExpirationCondition`). Empty groups
    /// of the newer types are treated like classic groups. Kafka counts their retention from each commit.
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
            // Only offsets of unsubscribed topics expire.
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
