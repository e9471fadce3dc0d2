//! The timers of one shard: one deadline per key, the earliest first.

use std::collections::BTreeSet;

use indexmap::IndexMap;
use thalweg_protocol::StrBytes;

use crate::MonotonicMs;

/// The kinds of deadline in a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum GroupTimer {
    /// The end of the join phase.
    Join,
    /// The end of the sync phase.
    Sync,
    /// A member's session timeout.
    Session(StrBytes),
    /// The deadline for a member to revoke partitions or tasks.
    Revocation(StrBytes),
    /// The deadline for a classic member of a consumer group to rejoin.
    MemberJoin(StrBytes),
    /// The deadline for a classic member of a consumer group to send SyncGroup.
    MemberSync(StrBytes),
    /// The end of a streams group's initial rebalance delay.
    StreamsDelay,
    /// The end of the time in which the group counts as fenced.
    Fenced,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct TimerKey {
    pub(crate) group: StrBytes,
    pub(crate) timer: GroupTimer,
}

#[derive(Debug, Default)]
pub(crate) struct Timers {
    queue: BTreeSet<(MonotonicMs, TimerKey)>,
    deadlines: IndexMap<TimerKey, MonotonicMs>,
}

impl Timers {
    /// Sets or replaces the deadline of `key`.
    pub(crate) fn schedule(&mut self, key: TimerKey, at: MonotonicMs) {
        if let Some(previous) = self.deadlines.insert(key.clone(), at) {
            self.queue.remove(&(previous, key.clone()));
        }
        self.queue.insert((at, key));
        debug_assert_eq!(self.queue.len(), self.deadlines.len());
    }

    /// Sets the deadline of `key` unless it has one.
    pub(crate) fn schedule_unless(&mut self, key: TimerKey, at: MonotonicMs) {
        if !self.deadlines.contains_key(&key) {
            self.schedule(key, at);
        }
    }

    pub(crate) fn cancel(&mut self, key: &TimerKey) {
        if let Some(at) = self.deadlines.swap_remove(key) {
            self.queue.remove(&(at, key.clone()));
        }
    }

    pub(crate) fn is_set(&self, key: &TimerKey) -> bool {
        self.deadlines.contains_key(key)
    }

    pub(crate) fn next(&self) -> Option<MonotonicMs> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest timer that is due.
    pub(crate) fn pop_due(&mut self, now: MonotonicMs) -> Option<TimerKey> {
        if self.next()? > now {
            return None;
        }
        let (_, key) = self.queue.pop_first()?;
        self.deadlines.swap_remove(&key);
        Some(key)
    }

    pub(crate) fn clear(&mut self) {
        self.queue.clear();
        self.deadlines.clear();
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn key(group: &'static str) -> TimerKey {
        TimerKey { group: StrBytes::from_static_str(group), timer: GroupTimer::Join }
    }

    #[test]
    fn one_deadline_per_key() {
        let mut timers = Timers::default();
        timers.schedule(key("a"), MonotonicMs(10));
        timers.schedule(key("b"), MonotonicMs(20));
        timers.schedule(key("a"), MonotonicMs(30));
        assert_eq!(timers.next(), Some(MonotonicMs(20)));
        assert_eq!(timers.pop_due(MonotonicMs(19)), None);
        assert_eq!(timers.pop_due(MonotonicMs(40)).unwrap(), key("b"));
        timers.cancel(&key("a"));
        assert_eq!(timers.next(), None);
    }
}
