//! Fences the members whose positions have become invalid (ADR 0078).
//!
//! A fenced member is removed from its group. Its next request gets UNKNOWN_MEMBER_ID, so it drops its positions, joins
//! again and fetches the group's offsets. Some clients commit in between, with their member id and without an epoch.
//! An empty group would accept that, so the group counts as *fenced* for a while, and refuses such commits.

use thalweg_protocol::StrBytes;

use super::ErrorCode;
use super::append::{Change, Completion};
use super::classic::Group;
use super::classic::state::GroupState;
use super::consumer::{Cluster, ConsumerGroup, Member};
use super::context::Context;
use super::shard::GroupShard;
use super::timers::{GroupTimer, TimerKey};

/// The default of `max.poll.interval.ms`. A consumer notices its removal at its next poll.
pub const FENCED_MS: i32 = 300_000;

/// Selects topics by name.
pub(crate) type TopicFilter<'a> = &'a dyn Fn(&str) -> bool;

impl GroupShard {
    /// Removes the group's members that read any of these topics.
    pub(crate) fn fence_readers(&mut self, id: &StrBytes, is_topic: TopicFilter<'_>) {
        let Some(group) = self.group(id) else { return };
        let readers = group.readers_of(is_topic, &self.cx.cluster);
        let is_streams = group.streams.current().is_some();
        let is_classic = !group.is_modern();

        // The writes of an earlier attempt may have failed. A classic group's members then stay removed only in memory.
        if readers.is_empty() && !self.cx.fenced.contains(id) {
            return;
        }
        self.cx.fenced.insert(id.clone());
        self.schedule_end_of_fence(id);
        self.cx.append(vec![Change::Fenced { group: id.clone(), is_fenced: true }], Completion::Nothing);

        if is_classic {
            if let Some(group) = self.groups.get_mut(id) {
                group.fence_classic(&readers, &mut self.cx);
            }
        } else if is_streams {
            self.dismiss_streams_members(id, &readers);
        } else if !readers.is_empty() {
            let dismissed = self.dismiss_members(id, &readers, None);
            debug_assert!(dismissed.is_ok(), "the group was just found");
        }
    }

    /// Refuses a commit that may come from a fenced member which has already given up its epoch.
    pub(crate) fn check_not_fenced(&self, group: &str, member: &str, epoch: i32) -> Result<(), ErrorCode> {
        let is_former_member = epoch < 0 && !member.is_empty();
        if is_former_member && self.cx.fenced.contains(group.as_bytes()) {
            return Err(ErrorCode::UnknownMemberId);
        }
        Ok(())
    }

    pub(crate) fn schedule_end_of_fence(&mut self, id: &StrBytes) {
        let at = self.cx.after(FENCED_MS);
        self.cx.timers.schedule(TimerKey { group: id.clone(), timer: GroupTimer::Fenced }, at);
    }

    pub(crate) fn end_fence(&mut self, id: &StrBytes) {
        self.cx.fenced.remove(id);
        self.cx.append(vec![Change::Fenced { group: id.clone(), is_fenced: false }], Completion::Nothing);
    }
}

impl Group {
    pub(super) fn readers_of(&self, is_topic: TopicFilter<'_>, cluster: &Cluster) -> Vec<StrBytes> {
        if let Some(group) = self.modern.current() {
            return group.readers_of(is_topic, cluster);
        }
        if let Some(group) = self.streams.current() {
            let reads = group.topology.iter().flat_map(|topology| topology.required()).any(|topic| is_topic(topic));
            return if reads { group.members.keys().cloned().collect() } else { Vec::new() };
        }

        // The coordinator does not know which member of a classic group has which partition.
        let reads = match &self.subscribed {
            Some(topics) => topics.iter().any(|topic| is_topic(topic)),
            None => self.uses_consumer_protocol() || self.offsets.keys().any(|topic| is_topic(topic)),
        };
        if reads { self.members.keys().cloned().collect() } else { Vec::new() }
    }

    /// `readers` are all members or none.
    fn fence_classic(&mut self, readers: &[StrBytes], cx: &mut Context) {
        if readers.is_empty() {
            if self.recorded && self.is(GroupState::Empty) {
                cx.append(vec![Change::group_metadata(self, &|_| None)], Completion::Nothing);
            }
            return;
        }

        // Pending members would delay the empty generation, whose record makes the removal durable.
        let pending: Vec<StrBytes> = self.pending_joins.iter().cloned().collect();
        for member in readers.iter().rev().chain(&pending) {
            self.dismiss(member, cx);
        }
        if self.is(GroupState::PreparingRebalance) {
            self.complete_join(cx);
        } else {
            self.prepare_rebalance(cx);
        }
        debug_assert!(self.is(GroupState::Empty));
    }
}

impl ConsumerGroup {
    /// A member that has changed its subscription may still hold partitions of the old one.
    fn readers_of(&self, is_topic: TopicFilter<'_>, cluster: &Cluster) -> Vec<StrBytes> {
        let reads = |member: &Member| {
            let mut held = member.current.assigned.keys().chain(member.current.revoking.keys());
            held.any(|id| cluster.name_of(*id).is_some_and(is_topic))
                || self.topics_of(&member.metadata).iter().any(|topic| is_topic(topic))
        };
        self.members.values().filter(|member| reads(member)).map(|member| member.id.clone()).collect()
    }
}
