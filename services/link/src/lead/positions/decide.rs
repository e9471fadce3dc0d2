//! Decides which of the source's positions a group gets in this cluster. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_client::metadata;
use thalweg_messages::link::{Cut, CutKind, GroupOffset, GroupOffsets, LinkState, MetadataVersion, Roles, Stage};
use thalweg_model::metadata::{ClusterImage, ForkNumber, Link, Topic};
use thalweg_service::cluster::{ResetRule, TopicOffsets};
use thalweg_service::cut::Covers;
use uuid::Uuid;

use super::{Read, Unread};
use crate::life::is_other_topic;
use crate::status::View;

/// The mirror, at either site, through which a link with a prefix exchanges a topic's positions. What the link remembers
/// holds only for that mirror.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Pairing {
    mirror: Uuid,
    /// Unknown for a mirror at the source.
    began: MetadataVersion,
}

/// A topic of this cluster that gets positions.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) rule: ResetRule,
    /// The link's writes outlast its leader, so that it writes only when the source changes.
    pub(super) is_remembered: bool,
    /// It was promoted earlier. A link that has no memory of that takes the source's positions as carried.
    pub(super) is_promoted: bool,
    pub(super) pairing: Option<Pairing>,
    /// The beginning of a mirror's copy.
    pub(super) began: MetadataVersion,
    /// `None` for a partition that is stopped, or whose end is unknown.
    ends: Vec<Option<i64>>,
}

impl Target {
    /// Whether it is this cluster's own topic in active-active.
    fn is_original(&self) -> bool {
        self.rule == ResetRule::Raising && !self.is_promoted
    }
}

#[derive(Default)]
pub(super) struct Targets {
    /// By the name in this cluster.
    pub(super) topics: BTreeMap<String, Target>,
    /// Those names, by the names at the source.
    names: BTreeMap<String, String>,
}

impl Targets {
    fn add(&mut self, source_name: &str, topic: &Topic, target: Target) {
        self.names.insert(source_name.to_owned(), topic.name.to_string());
        self.topics.insert(topic.name.to_string(), target);
    }

    /// With `covers`, no position passes a mirror's cut.
    pub(super) fn add_mirrors(&mut self, view: &View, covers: Option<&Covers<'_>>, is_wanted: &dyn Fn(Stage) -> bool) {
        for seen in view.mirrors().filter(|seen| is_wanted(seen.mirror.stage)) {
            let cover = covers.and_then(|covers| covers.of(seen.topic));
            let cover = cover.filter(|cover| cover.kind != CutKind::Deleted && !seen.lacks(cover));

            let partitions = seen.status.partitions.iter().zip(&seen.mirror.partitions).enumerate();
            let ends = partitions.map(|(index, (status, known))| match (cover, status.end) {
                (Some(cover), _) => Some(cover.bounds(index).end.offset),
                (None, _) if status.stop.is_some() => None,
                (None, None) if seen.mirror.stage == Stage::Sealed => Some(known.end.offset),
                (None, end) => end.map(|end| end.offset),
            });

            let target = Target {
                rule: rule_in_mirrors(&view.link),
                is_remembered: false,
                is_promoted: false,
                pairing: None,
                began: seen.mirror.began,
                ends: ends.collect(),
            };
            self.add(seen.source_name, seen.topic, target);
        }
    }

    /// Like [`Self::add_mirrors`], between switches. Under a prefix, this cluster's groups have their own progress in them.
    pub(super) fn add_followed(&mut self, view: &View, covers: Option<&Covers<'_>>) {
        self.add_mirrors(view, covers, &Stage::is_copying);
        if view.link.spec.prefix.is_empty() {
            return;
        }

        for seen in view.mirrors().filter(|seen| seen.mirror.stage.is_copying()) {
            let Some(target) = self.topics.get_mut(&*seen.topic.name) else { continue };
            target.is_remembered = true;
            target.pairing = Some(Pairing { mirror: seen.topic.id, began: seen.mirror.began });
        }
    }

    /// Removes the mirrors that were rewound or created again after the cut. Its positions belong to other records.
    pub(super) fn drop_later_copies(&mut self, view: &View, cut: &Cut) {
        let covers = Covers::new(cut, &view.link);
        for seen in view.mirrors() {
            if cut.topics.contains_key(seen.source_name) && covers.of(seen.topic).is_none() {
                self.topics.remove(&*seen.topic.name);
            }
        }
    }

    /// Adds the topics that take writes here, and whose readers may still be at the source.
    pub(super) fn add_served(&mut self, view: &View, own_cluster: &str, roles: Option<&Roles>) {
        let served = Target {
            rule: ResetRule::Raising,
            is_remembered: true,
            is_promoted: false,
            pairing: None,
            began: MetadataVersion::default(),
            ends: Vec::new(),
        };
        for topic in promoted(&view.image, &view.link) {
            let ends = shared_ends(topic);
            self.add(view.link.source_name(&topic.name), topic, Target { is_promoted: true, ends, ..served.clone() });
        }
        for (source_name, topic) in originals(&view.image, &view.link, own_cluster, roles) {
            let role = roles.and_then(|roles| roles.get(source_name));
            let pairing = role.map(|role| Pairing { mirror: role.id, ..Pairing::default() });
            let ends = vec![Some(i64::MAX); topic.partitions.len()];
            self.add(source_name, topic, Target { pairing, ends, ..served.clone() });
        }
    }

    /// Gives no position to a mirror whose records may not be those that the source's positions count. `source` was read
    /// after the positions. Its topic may have been created again, or may have lost records since the last comparison.
    pub(super) fn withhold_unshared(&mut self, view: &View, source: &[metadata::Topic]) {
        let by_name: BTreeMap<&str, _> = source.iter().map(|topic| (topic.name.as_str(), topic)).collect();
        for seen in view.mirrors() {
            let Some(target) = self.topics.get_mut(&*seen.topic.name).filter(|target| !target.is_original()) else {
                continue;
            };
            let found = by_name.get(seen.source_name).filter(|topic| !is_other_topic(topic.id, seen.mirror.source_id));
            let Some(found) = found else {
                target.ends.clear();
                continue;
            };
            if target.is_promoted {
                continue;
            }

            let partitions = seen.status.partitions.iter().zip(&found.partitions);
            for (end, (status, partition)) in target.ends.iter_mut().zip(partitions) {
                if *end != Some(0) && status.confirmed_epoch < partition.leader_epoch {
                    *end = None;
                }
            }
        }
    }

    /// With `None`, the partition gets no position.
    pub(super) fn lower_end(&mut self, topic: &str, index: usize, limit: Option<i64>) {
        let target = self.topics.get_mut(topic).filter(|target| target.is_promoted);
        if let Some(end) = target.and_then(|target| target.ends.get_mut(index)) {
            *end = (*end).min(limit);
        }
    }

    /// For positions that a promotion could not read. They replace the link's earlier ones, also higher ones.
    pub(super) fn follow_in(&mut self, unread: &Unread, link: &Link) {
        for (topic, target) in &mut self.topics {
            if target.is_promoted && unread.has(topic) {
                target.rule = rule_in_mirrors(link);
            }
        }
    }

    pub(super) fn remembered(mut self) -> Self {
        self.topics.values_mut().for_each(|target| target.is_remembered = true);
        self
    }

    pub(super) fn is_paired(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(|target| target.pairing.is_some())
    }

    pub(super) fn is_original(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(Target::is_original)
    }

    /// The topics that cannot take one of these positions, because the end of their shared records is unknown.
    pub(super) fn withheld_from(&self, read: &Read) -> BTreeSet<&str> {
        let mut withheld = BTreeSet::new();
        for (source_name, offsets) in read.consumers.values().chain(read.shares.values()).flatten() {
            let Some(name) = self.names.get(source_name) else { continue };
            let ends = self.topics.get(name).map_or(&[][..], |target| &target.ends);
            if ends.iter().zip(0..).any(|(end, index)| end.is_none() && offsets.contains_key(&index)) {
                withheld.insert(name.as_str());
            }
        }
        withheld
    }

    pub(super) fn wanted_by_all(&self, source: &GroupOffsets) -> GroupOffsets {
        source.iter().map(|(group, offsets)| (group.clone(), self.wanted(offsets))).collect()
    }

    /// A group's positions under the names in this cluster, and not beyond the ends.
    pub(super) fn wanted(&self, source: &TopicOffsets) -> TopicOffsets {
        let topics = source.iter().filter_map(|(topic, offsets)| {
            let (name, target) = self.topics.get_key_value(self.names.get(topic)?)?;
            let clamped = offsets.iter().filter_map(|(index, at)| {
                let end = (*target.ends.get(usize::try_from(*index).ok()?)?)?;
                Some((
                    *index,
                    GroupOffset { offset: at.offset.min(end), metadata: at.metadata.clone(), has_epoch: false },
                ))
            });
            Some((name.clone(), clamped.collect()))
        });
        topics.collect()
    }
}

/// Under a prefix a group may move back and forth, so its progress at either site counts.
pub(super) fn rule_in_mirrors(link: &Link) -> ResetRule {
    if link.spec.prefix.is_empty() { ResetRule::Following } else { ResetRule::Yielding }
}

pub(super) fn has_served(image: &ClusterImage, link: &Link, own_cluster: &str, roles: Option<&Roles>) -> bool {
    promoted(image, link).next().is_some() || originals(image, link, own_cluster, roles).next().is_some()
}

/// Consumers may move after their topics. After a failover, the source's positions belong to other records.
pub(super) fn promoted<'a>(image: &'a ClusterImage, link: &'a Link) -> impl Iterator<Item = &'a Topic> {
    let follows = matches!(link.state, LinkState::Active | LinkState::Promoted);
    let mirrors = image.mirrors(&link.spec.name).filter(move |(_, mirror)| follows && mirror.stage == Stage::Promoted);
    mirrors.map(|(topic, _)| &**topic).filter(|topic| !topic.succession.has_failed_over)
}

/// The ends of the records that a promoted topic still shares with its source. A later fork may have replaced some.
fn shared_ends(topic: &Topic) -> Vec<Option<i64>> {
    let Some(mirror) = &topic.mirror else { return Vec::new() };
    let promotion = ForkNumber(mirror.changed.0);

    let ends = mirror.partitions.iter().zip(&topic.partitions).map(|(copied, info)| {
        let fork = info.forks.offset_after(promotion).map_or(i64::MAX, |fork| fork.0);
        Some(copied.end.offset.min(fork))
    });
    ends.collect()
}

/// Lowers positions that were the source's at a switch to the forks since then.
pub(super) fn lower_to_forks(image: &ClusterImage, offsets: &mut TopicOffsets) {
    for (name, positions) in offsets {
        let Some(topic) = image.topic(name).filter(|topic| topic.active_mirror().is_none()) else { continue };
        for (end, index) in shared_ends(topic).into_iter().zip(0..) {
            if let Some((position, end)) = positions.get_mut(&index).zip(end) {
                position.offset = position.offset.min(end);
            }
        }
    }
}

/// In active-active, the topics of this cluster that the source mirrors, by the names that they have there.
pub(super) fn originals<'a>(
    image: &'a ClusterImage,
    link: &Link,
    own_cluster: &'a str,
    roles: Option<&'a Roles>,
) -> impl Iterator<Item = (&'a str, &'a Topic)> + use<'a> {
    let is_active_active = link.state == LinkState::Active && !link.spec.prefix.is_empty();
    roles.filter(|_| is_active_active).into_iter().flatten().filter_map(move |(name, role)| {
        let original = role.mirrors.as_ref().filter(|original| original.cluster == own_cluster)?;
        let topic = image.topic_by_id(original.id).filter(|topic| topic.active_mirror().is_none())?;
        Some((name.as_str(), &**topic))
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde_json::{from_value, json};
    use thalweg_messages::link::End;
    use thalweg_model::metadata::{Command, MirrorPartition};

    use super::*;

    impl Targets {
        /// The mirror `east.orders`, with one partition.
        pub(in crate::lead::positions) fn of_prefixed_mirror() -> Self {
            let target = Target {
                rule: ResetRule::Yielding,
                is_remembered: true,
                is_promoted: false,
                pairing: Some(Pairing::default()),
                began: MetadataVersion::default(),
                ends: vec![Some(10)],
            };
            Self {
                topics: [("east.orders".to_owned(), target)].into(),
                names: [("orders".to_owned(), "east.orders".to_owned())].into(),
            }
        }
    }

    fn offsets(topic: &str, all: &[i64]) -> TopicOffsets {
        let at = |offset: &i64| GroupOffset { offset: *offset, metadata: String::new(), has_epoch: false };
        [(topic.to_owned(), (0..).zip(all.iter().map(at)).collect())].into()
    }

    /// A topic that was promoted in version 50, with all its partitions' copies up to offset 10.
    fn promoted_topic(partitions: usize) -> Topic {
        let id = Uuid::from_u128(1);
        let mut image = ClusterImage::default();
        let register =
            Command::RegisterBroker { node_id: 1, endpoints: Vec::new(), rack: None, rpc: None, directory_id: id };
        let assignments = vec![vec![1]; partitions];
        let create = Command::CreateTopic {
            name: "orders".to_owned(),
            id,
            internal: false,
            assignments,
            configs: BTreeMap::new(),
        };
        image.apply(register).unwrap();
        image.apply(create).unwrap();

        let copied = MirrorPartition { end: End { offset: 10, stable: 10 }, ..MirrorPartition::default() };
        let mirror = json!({
            "link": "east", "source_id": id, "stage": Stage::Promoted, "quiet_ms": 0, "has_returned": false,
            "follows_start": true, "has_cuts": true, "partitions": vec![copied; partitions], "changed": 50,
        });
        let mut topic = Topic::clone(image.topic("orders").unwrap());
        topic.mirror = Some(std::sync::Arc::new(from_value(mirror).unwrap()));
        topic
    }

    #[test]
    fn an_offset_never_passes_a_fork_after_the_promotion() {
        let mut topic = promoted_topic(4);
        for (info, (number, offset)) in topic.partitions.iter_mut().zip([(60, 4), (60, 15), (40, 4)]) {
            let fork = json!({
                "number": number, "offset": offset, "epoch": 10_000, "known_epoch": 0, "cause": "recovery", "date_ms": 0,
            });
            info.forks = from_value(json!([fork])).unwrap();
        }
        assert_eq!(shared_ends(&topic), [4, 10, 10, 10].map(Some));
    }

    #[test]
    fn an_offset_never_passes_the_copy() {
        let mut targets = Targets::of_prefixed_mirror();
        targets.topics.values_mut().for_each(|target| target.ends = vec![Some(10), Some(10), None]);
        assert_eq!(targets.wanted(&offsets("orders", &[90, 5, 5])), offsets("east.orders", &[10, 5]));
    }
}
