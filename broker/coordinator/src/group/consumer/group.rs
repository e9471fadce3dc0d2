//! The state of a consumer or share group, and the replay of its records.
//!
//! All maps are persistent, so cloning a group is cheap. Every change works on a clone, which replaces the group on
//! success ([`super::draft`]).

use std::collections::BTreeSet;
use std::rc::Rc;

use imbl::{HashMap, OrdMap};
use thalweg_protocol::StrBytes;
use uuid::Uuid;

use super::member::{CurrentAssignment, EPOCH_LEFT, Member, MemberMetadata, Partitions};
use super::record::{ConsumerRecord, GroupEpoch, KeptTopics, Kind, ResolvedRegex, TargetEpoch};
use crate::MonotonicMs;

/// Kafka's `ConsumerGroupState`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ConsumerState {
    /// No members.
    Empty,
    /// Waits for the target assignment of the group epoch.
    Assigning,
    /// Some members have not reached the target assignment.
    Reconciling,
    Stable,
}

impl ConsumerState {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumerGroup {
    pub(crate) kind: Kind,
    pub(crate) epoch: GroupEpoch,
    pub(crate) target_epoch: TargetEpoch,
    pub(crate) members: OrdMap<StrBytes, Rc<Member>>,
    /// Instance id to member id.
    pub(crate) static_members: OrdMap<StrBytes, StrBytes>,
    /// Each member's target assignment.
    pub(crate) target: OrdMap<StrBytes, Rc<Partitions>>,
    /// Subscriber counts by topic name.
    pub(crate) topics: OrdMap<StrBytes, usize>,
    /// Subscriber counts by regular expression.
    pub(crate) regexes: OrdMap<StrBytes, usize>,
    pub(crate) resolved: OrdMap<StrBytes, Rc<ResolvedRegex>>,
    /// The number of results in `resolved` that have each topic.
    pub(super) matched: OrdMap<StrBytes, usize>,
    /// The owner of each partition, including partitions pending revocation.
    owners: HashMap<(Uuid, i32), StrBytes>,
    /// The sum of all members' partitions, including those pending revocation.
    pub(super) held_partitions: usize,
    /// The topics version at which [`GroupEpoch::metadata_hash`] was last computed. Not persisted.
    pub(crate) checked_version: u64,
    /// Share groups only.
    pub(crate) kept: Option<Rc<KeptTopics>>,
    /// The time of the last initialization request to the share coordinator. Not persisted.
    pub(crate) kept_asked_at: Option<MonotonicMs>,
}

impl ConsumerGroup {
    pub(crate) fn member(&self, id: &str) -> Option<&Rc<Member>> {
        self.members.get(id.as_bytes())
    }

    pub(crate) fn static_member(&self, instance: &str) -> Option<&Rc<Member>> {
        self.member(self.static_members.get(instance.as_bytes())?)
    }

    pub(crate) fn of_kind(kind: Kind) -> Self {
        Self { kind, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn state(&self) -> ConsumerState {
        if self.members.is_empty() {
            ConsumerState::Empty
        } else if self.epoch.epoch > self.target_epoch.epoch {
            ConsumerState::Assigning
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target_epoch.epoch)) {
            ConsumerState::Stable
        } else {
            ConsumerState::Reconciling
        }
    }

    /// Kafka's share groups have no Assigning or Reconciling state.
    pub(crate) fn state_name(&self) -> &'static str {
        match (self.kind, self.state()) {
            (Kind::Share, ConsumerState::Assigning | ConsumerState::Reconciling) => ConsumerState::Stable.name(),
            (_, state) => state.name(),
        }
    }

    pub(crate) fn is_free(&self, topic: Uuid, partition: i32) -> bool {
        !self.owners.contains_key(&(topic, partition))
    }

    pub(crate) fn target_of(&self, member: &str) -> Rc<Partitions> {
        self.target.get(member.as_bytes()).cloned().unwrap_or_default()
    }

    /// All subscribed topics, including the matches of resolved regular expressions.
    pub(crate) fn subscribed(&self) -> BTreeSet<StrBytes> {
        self.topics.keys().chain(self.matched.keys()).cloned().collect()
    }

    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.topics.contains_key(topic.as_bytes()) || self.matched.contains_key(topic.as_bytes())
    }

    /// The topics that one member subscribes to.
    pub(crate) fn topics_of(&self, member: &MemberMetadata) -> Rc<BTreeSet<StrBytes>> {
        let matched = member.regex().and_then(|regex| self.resolved.get(regex)).filter(|it| !it.topics.is_empty());
        match matched {
            None => Rc::clone(&member.topics),
            Some(resolved) => Rc::new(resolved.topics.union(&member.topics).cloned().collect()),
        }
    }

    /// Whether all members have the same subscription (Kafka's `ConsumerGroup.subscriptionType`).
    pub(crate) fn is_homogeneous(&self) -> bool {
        let all = |counts: &OrdMap<StrBytes, usize>| counts.values().all(|count| *count == self.members.len());
        match self.regexes.len() {
            0 => all(&self.topics),
            1 => all(&self.regexes) && all(&self.topics),
            _ => false,
        }
    }

    /// Applies a record to the group.
    pub(crate) fn replay(&mut self, record: &ConsumerRecord) {
        match record {
            ConsumerRecord::Epoch(epoch) => self.epoch = epoch.unwrap_or_default(),
            ConsumerRecord::TargetEpoch(epoch) => self.target_epoch = epoch.unwrap_or_default(),
            ConsumerRecord::Target(id, Some(target)) => drop(self.target.insert(id.clone(), Rc::clone(target))),
            ConsumerRecord::Target(id, None) => drop(self.target.remove(id)),
            ConsumerRecord::Regex(regex, resolved) => self.set_resolved(regex, resolved.as_ref()),
            ConsumerRecord::Kept(kept) => self.kept = kept.clone(),
            ConsumerRecord::Member(id, Some(metadata)) => {
                let current = self.member(id).map(|member| member.current.clone()).unwrap_or_default();
                self.put(Member { id: id.clone(), metadata: Rc::clone(metadata), current });
            }
            ConsumerRecord::Member(id, None) => self.remove(id),
            ConsumerRecord::Current(id, Some(current)) => {
                let metadata = self.member(id).map(|member| Rc::clone(&member.metadata)).unwrap_or_default();
                self.put(Member { id: id.clone(), metadata, current: current.clone() });
            }
            ConsumerRecord::Current(id, None) => {
                let Some(member) = self.member(id) else { return };
                let current = CurrentAssignment { epoch: EPOCH_LEFT, previous_epoch: EPOCH_LEFT, ..Default::default() };
                let metadata = Rc::clone(&member.metadata);
                self.put(Member { id: id.clone(), metadata, current });
            }
        }
    }

    fn set_resolved(&mut self, regex: &StrBytes, resolved: Option<&Rc<ResolvedRegex>>) {
        let before = match resolved {
            Some(resolved) => self.resolved.insert(regex.clone(), Rc::clone(resolved)),
            None => self.resolved.remove(regex),
        };
        let before = before.unwrap_or_default();
        let after = resolved.cloned().unwrap_or_default();

        for topic in before.topics.difference(&after.topics) {
            discount(&mut self.matched, topic);
        }
        for topic in after.topics.difference(&before.topics) {
            *self.matched.entry(topic.clone()).or_default() += 1;
        }
    }

    fn put(&mut self, member: Member) {
        let old = self.members.get(&member.id).cloned();
        let same_metadata = old.as_ref().is_some_and(|old| Rc::ptr_eq(&old.metadata, &member.metadata));
        if !same_metadata {
            if let Some(old) = &old {
                self.uncount(old);
            }
            self.count(&member);
        }
        if let Some(old) = &old {
            self.disown(old);
        }
        for partition in member.holds() {
            self.held_partitions += 1;
            self.owners.insert(partition, member.id.clone());
        }
        self.members.insert(member.id.clone(), Rc::new(member));
    }

    fn remove(&mut self, id: &StrBytes) {
        let Some(member) = self.members.remove(id) else { return };
        self.uncount(&member);
        self.disown(&member);
    }

    /// A partition may already have another owner. In a compacted log, its assignment can precede its revocation.
    fn disown(&mut self, member: &Member) {
        for partition in member.holds() {
            self.held_partitions -= 1;
            if self.owners.get(&partition) == Some(&member.id) {
                self.owners.remove(&partition);
            }
        }
    }

    fn count(&mut self, member: &Member) {
        for topic in member.metadata.topics.iter() {
            *self.topics.entry(topic.clone()).or_default() += 1;
        }
        if let Some(regex) = member.metadata.regex() {
            *self.regexes.entry(regex.clone()).or_default() += 1;
        }
        if let Some(instance) = &member.metadata.instance_id {
            self.static_members.insert(instance.clone(), member.id.clone());
        }
    }

    fn uncount(&mut self, member: &Member) {
        for topic in member.metadata.topics.iter() {
            discount(&mut self.topics, topic);
        }
        if let Some(regex) = member.metadata.regex() {
            discount(&mut self.regexes, regex);
        }
        // The instance id may already belong to another member.
        if let Some(instance) = &member.metadata.instance_id
            && self.static_members.get(instance) == Some(&member.id)
        {
            self.static_members.remove(instance);
        }
    }
}

fn discount(counts: &mut OrdMap<StrBytes, usize>, name: &StrBytes) {
    match counts.get(name).copied() {
        Some(count) if count > 1 => drop(counts.insert(name.clone(), count - 1)),
        _ => drop(counts.remove(name)),
    }
}
