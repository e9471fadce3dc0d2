//! The part of a carrier's memory that outlasts its leader. Sans-IO.
//!
//! A link with a prefix shares its positions with this cluster's consumers and operators. It writes a position once for
//! each change at the source, and remembers it until neither cluster has it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{GroupOffset, GroupOffsets, Stage};
use thalweg_model::metadata::ClusterImage;
use thalweg_service::cluster::{ResetRule, TopicOffsets};

use super::decide::Targets;

/// Topics have their names in this cluster.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Book {
    /// The promoted topics that `carried` knows.
    pub(super) served: BTreeSet<String>,
    /// The source's positions in those and in the topics of a link with a prefix, when they last changed.
    pub(super) carried: GroupOffsets,
    /// Those that the source no longer has, while this cluster may.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) lapsed: GroupOffsets,
    /// The positions that a promotion or a failover could not write.
    pub(super) owed: GroupOffsets,
    /// By group. Only release 0.4.0 adds any, and it needs the field.
    pub(super) overruns: BTreeMap<String, Vec<Overrun>>,
}

/// A position beyond a rewind, which could not be lowered then. It no longer counts once the group has moved.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Overrun {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) position: i64,
    pub(super) end: i64,
}

/// A group in one partition.
#[derive(Clone, Copy)]
pub(super) struct GroupPartition<'a> {
    pub(super) group: &'a str,
    pub(super) topic: &'a str,
    pub(super) partition: i32,
}

impl GroupPartition<'_> {
    pub(super) fn among(self, groups: &GroupOffsets) -> Option<&GroupOffset> {
        groups.get(self.group)?.get(self.topic)?.get(&self.partition)
    }
}

impl Book {
    /// Adds a stored book to one that has only the entries since this leader's election.
    pub(super) fn add_earlier(&mut self, earlier: Self) {
        let later = std::mem::replace(self, earlier);
        self.served.extend(later.served);
        remember_all(&mut self.carried, later.carried);
        remember_all(&mut self.lapsed, later.lapsed);
        remember_all(&mut self.owed, later.owed);
    }

    /// The rule for a position that differs from the carried one.
    pub(super) fn rule(&self, targets: &Targets, key: GroupPartition<'_>, wanted: &GroupOffset) -> ResetRule {
        let Some(target) = targets.topics.get(key.topic) else { return ResetRule::Raising };

        // The group has reached the same offset again, or its coordinator was away.
        let is_back = key.among(&self.carried).is_none() && key.among(&self.lapsed) == Some(wanted);
        if target.pairing.is_some() && is_back { ResetRule::Filling } else { target.rule }
    }

    /// Notes the positions that have left the source. `source` has all its groups.
    pub(super) fn note_lapses(&mut self, source: &GroupOffsets, targets: &Targets) {
        let wanted = targets.wanted_by_all(source);
        let has_lapsed = |key: GroupPartition<'_>| targets.is_paired(key.topic) && key.among(&wanted).is_none();

        let lapsed = take(&mut self.carried, &has_lapsed);
        take(&mut self.lapsed, &|key| key.among(&self.carried).is_some());
        remember_all(&mut self.lapsed, lapsed);
    }

    /// Forgets those of the `known` lapsed positions that are not among this cluster's `own` either.
    pub(super) fn prune_lapsed(&mut self, known: &GroupOffsets, own: &GroupOffsets) {
        take(&mut self.lapsed, &|key| key.among(known).is_some() && key.among(own).is_none());
    }

    pub(super) fn forget(&mut self, topic: &str) {
        for all in [&mut self.carried, &mut self.lapsed] {
            take_topics(all, &|name| name == topic);
        }
    }

    /// Forgets the topics that are deleted, or that are copied again.
    pub(super) fn prune(&mut self, image: &ClusterImage, has_prefix: bool) {
        let is_lost = |topic: &str, stages: &[Stage]| {
            image
                .topic(topic)
                .is_none_or(|topic| topic.mirror.as_ref().is_some_and(|mirror| stages.contains(&mirror.stage)))
        };
        let copied: &[Stage] = &[Stage::Returning, Stage::Following, Stage::Draining];
        let unremembered = if has_prefix { &[Stage::Returning] } else { copied };

        self.served.retain(|topic| !is_lost(topic, copied));
        let is_recreated = |topic: &str| image.topic(topic).is_some_and(|topic| topic.mirror.is_none());
        take_topics(&mut self.owed, &|topic| is_lost(topic, copied) || is_recreated(topic));
        for all in [&mut self.carried, &mut self.lapsed] {
            take_topics(all, &|topic| is_lost(topic, unremembered));
        }
        self.overruns.values_mut().for_each(|all| all.retain(|overrun| image.topic(&overrun.topic).is_some()));
    }

    /// The positions that the link may have written last.
    pub(super) fn into_written(mut self) -> GroupOffsets {
        remember_all(&mut self.lapsed, self.carried);
        self.lapsed
    }
}

pub(super) fn remember_all(memory: &mut GroupOffsets, groups: GroupOffsets) {
    groups.into_iter().for_each(|(group, topics)| remember(memory, &group, topics));
}

pub(super) fn remember(memory: &mut GroupOffsets, group: &str, topics: TopicOffsets) {
    for (topic, offsets) in topics.into_iter().filter(|(_, offsets)| !offsets.is_empty()) {
        memory.entry(group.to_owned()).or_default().entry(topic).or_default().extend(offsets);
    }
}

/// Removes the positions with these keys, and returns them.
pub(super) fn take(groups: &mut GroupOffsets, is_taken: &dyn Fn(GroupPartition<'_>) -> bool) -> GroupOffsets {
    let mut taken = GroupOffsets::new();
    for (group, topics) in groups.iter_mut() {
        for (topic, offsets) in topics.iter_mut() {
            offsets.retain(|partition, at| {
                if !is_taken(GroupPartition { group, topic, partition: *partition }) {
                    return true;
                }
                taken
                    .entry(group.clone())
                    .or_default()
                    .entry(topic.clone())
                    .or_default()
                    .insert(*partition, at.clone());
                false
            });
        }
        topics.retain(|_, offsets| !offsets.is_empty());
    }
    groups.retain(|_, topics| !topics.is_empty());
    taken
}

/// Removes the positions in these topics, and returns them.
pub(super) fn take_topics(groups: &mut GroupOffsets, is_taken: &dyn Fn(&str) -> bool) -> GroupOffsets {
    let mut taken = GroupOffsets::new();
    for (group, topics) in groups.iter_mut() {
        let (gone, kept) = std::mem::take(topics).into_iter().partition(|(topic, _)| is_taken(topic));
        *topics = kept;
        remember(&mut taken, group, gone);
    }
    groups.retain(|_, topics| !topics.is_empty());
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: GroupPartition<'_> = GroupPartition { group: "group", topic: "east.orders", partition: 0 };

    fn at(offset: i64) -> GroupOffset {
        GroupOffset { offset, metadata: String::new(), has_epoch: false }
    }

    fn group_at(topic: &str, offset: i64) -> GroupOffsets {
        [("group".to_owned(), [(topic.to_owned(), [(0, at(offset))].into())].into())].into()
    }

    fn carried(offset: i64) -> Book {
        Book { carried: group_at("east.orders", offset), ..Book::default() }
    }

    #[test]
    fn a_position_is_remembered_until_neither_cluster_has_it() {
        let targets = Targets::of_prefixed_mirror();
        let mut book = carried(5);
        book.note_lapses(&group_at("orders", 7), &targets);
        assert!(book == carried(5));

        book.note_lapses(&GroupOffsets::new(), &targets);
        let rules = [3, 5, 7].map(|offset| book.rule(&targets, KEY, &at(offset)));
        assert_eq!(rules, [ResetRule::Yielding, ResetRule::Filling, ResetRule::Yielding]);

        let known = book.lapsed.clone();
        book.prune_lapsed(&known, &group_at("east.orders", 5));
        book.prune_lapsed(&GroupOffsets::new(), &GroupOffsets::new());
        assert_eq!(book.clone().into_written(), group_at("east.orders", 5));

        book.prune_lapsed(&known, &GroupOffsets::new());
        assert!(book == Book::default());
    }

    #[test]
    fn a_book_of_release_0_3_0_is_read() {
        let stored = r#"{"served":[],"carried":{"group":{"east.orders":{"0":{"offset":5}}}},"owed":{},"overruns":{}}"#;
        assert!(serde_json::from_str::<Book>(stored).ok() == Some(carried(5)));
    }
}
