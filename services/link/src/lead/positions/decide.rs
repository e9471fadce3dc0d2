//! Decides which of the source's positions a group gets in this cluster. Sans-IO.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{Cut, CutKind, GroupOffset, GroupOffsets, LinkState, MetadataVersion, Roles, Stage};
use thalweg_model::metadata::{ClusterImage, Link, Topic};
use thalweg_service::cluster::TopicOffsets;
use thalweg_service::cut::Covers;
use uuid::Uuid;

use crate::status::View;

/// How the source's position of a group meets one in this cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Rule {
    Exact,
    /// A higher offset stays if a consumer has committed it here.
    Yielding,
    /// Any higher offset stays.
    Raising,
    /// Any offset stays.
    Filling,
}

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
    pub(super) rule: Rule,
    /// The link's writes outlast its leader, so that it writes only when the source changes.
    pub(super) is_remembered: bool,
    /// It was promoted earlier. A link that has no memory of that takes the source's positions as carried.
    pub(super) is_promoted: bool,
    pub(super) pairing: Option<Pairing>,
    /// `None` for a partition that is stopped, or whose end is unknown.
    ends: Vec<Option<i64>>,
}

impl Target {
    /// Whether it is this cluster's own topic in active-active.
    fn is_original(&self) -> bool {
        self.rule == Rule::Raising && !self.is_promoted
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

            // The old site's own offsets may lie in the records that it has set aside.
            let rule = if seen.mirror.has_returned { Rule::Exact } else { Rule::Yielding };
            self.add(
                seen.source_name,
                seen.topic,
                Target { rule, is_remembered: false, is_promoted: false, pairing: None, ends: ends.collect() },
            );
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
        let served =
            Target { rule: Rule::Raising, is_remembered: true, is_promoted: false, pairing: None, ends: Vec::new() };
        for topic in promoted(&view.image, &view.link) {
            let partitions = topic.mirror.iter().flat_map(|mirror| &mirror.partitions);
            let ends = partitions.map(|partition| Some(partition.end.offset)).collect();
            self.add(view.link.source_name(&topic.name), topic, Target { is_promoted: true, ends, ..served.clone() });
        }
        for (source_name, topic) in originals(&view.image, &view.link, own_cluster, roles) {
            let role = roles.and_then(|roles| roles.get(source_name));
            let pairing = role.map(|role| Pairing { mirror: role.id, ..Pairing::default() });
            let ends = vec![Some(i64::MAX); topic.partitions.len()];
            self.add(source_name, topic, Target { pairing, ends, ..served.clone() });
        }
    }

    pub(super) fn exact(mut self) -> Self {
        self.topics.values_mut().for_each(|target| target.rule = Rule::Exact);
        self
    }

    pub(super) fn remembered(mut self) -> Self {
        self.topics.values_mut().for_each(|target| target.is_remembered = true);
        self
    }

    pub(super) fn has_mirrors(&self) -> bool {
        self.topics.values().any(|target| target.rule != Rule::Raising)
    }

    pub(super) fn is_paired(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(|target| target.pairing.is_some())
    }

    pub(super) fn is_original(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(Target::is_original)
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

pub(super) fn has_served(image: &ClusterImage, link: &Link, own_cluster: &str, roles: Option<&Roles>) -> bool {
    promoted(image, link).next().is_some() || originals(image, link, own_cluster, roles).next().is_some()
}

/// Consumers may move after their topics. After a failover, the source's positions belong to other records.
fn promoted<'a>(image: &'a ClusterImage, link: &'a Link) -> impl Iterator<Item = &'a Topic> {
    let follows = matches!(link.state, LinkState::Active | LinkState::Promoted);
    let mirrors = image.mirrors(&link.spec.name).filter(move |(_, mirror)| follows && mirror.stage == Stage::Promoted);
    mirrors.map(|(topic, _)| &**topic).filter(|topic| !topic.succession.has_failed_over)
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

/// Those of the wanted positions that must be written.
pub(super) fn changes(
    wanted: &TopicOffsets,
    present: &TopicOffsets,
    rule_of: &dyn Fn(&str, i32, &GroupOffset) -> Rule,
) -> TopicOffsets {
    let mut changes = TopicOffsets::new();
    for (topic, offsets) in wanted {
        for (index, wanted) in offsets {
            let present = present.get(topic).and_then(|offsets| offsets.get(index));
            let stays = present.is_some_and(|present| match rule_of(topic, *index, wanted) {
                Rule::Filling => true,
                Rule::Raising => present.offset >= wanted.offset,
                Rule::Yielding if present.has_epoch => present.offset >= wanted.offset,
                Rule::Yielding | Rule::Exact => present == wanted,
            });
            if !stays {
                changes.entry(topic.clone()).or_default().insert(*index, wanted.clone());
            }
        }
    }
    changes
}

/// The present positions that are at the wanted offsets.
pub(super) fn agreeing(wanted: &TopicOffsets, mut present: TopicOffsets) -> TopicOffsets {
    for (topic, offsets) in &mut present {
        let wanted = wanted.get(topic);
        offsets.retain(|index, at| {
            wanted.and_then(|wanted| wanted.get(index)).is_some_and(|wanted| wanted.offset == at.offset)
        });
    }
    present.retain(|_, offsets| !offsets.is_empty());
    present
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Targets {
        /// The mirror `east.orders`, with one partition.
        pub(in crate::lead::positions) fn of_prefixed_mirror() -> Self {
            let target = Target {
                rule: Rule::Yielding,
                is_remembered: true,
                is_promoted: false,
                pairing: Some(Pairing::default()),
                ends: vec![Some(10)],
            };
            Self {
                topics: [("east.orders".to_owned(), target)].into(),
                names: [("orders".to_owned(), "east.orders".to_owned())].into(),
            }
        }
    }

    fn offsets(topic: &str, all: &[(i64, bool)]) -> TopicOffsets {
        let at = |&(offset, has_epoch): &(i64, bool)| GroupOffset { offset, metadata: String::new(), has_epoch };
        [(topic.to_owned(), (0..).zip(all.iter().map(at)).collect())].into()
    }

    #[test]
    fn an_offset_never_passes_the_copy_and_undoes_no_local_progress() {
        let source = offsets("t", &[(90, true), (5, true), (5, true), (5, true)]);
        let present = offsets("east.t", &[(1, false), (7, true), (7, false)]);

        for (rule, partitions) in
            [(Rule::Exact, &[0, 1, 2][..]), (Rule::Yielding, &[0, 2]), (Rule::Raising, &[0]), (Rule::Filling, &[])]
        {
            let ends = vec![Some(10), Some(10), Some(10), None];
            let targets = Targets {
                topics: [(
                    "east.t".to_owned(),
                    Target { rule, is_remembered: false, is_promoted: false, pairing: None, ends },
                )]
                .into(),
                names: [("t".to_owned(), "east.t".to_owned())].into(),
            };

            let wanted = targets.wanted(&source);
            assert_eq!(wanted, offsets("east.t", &[(10, false), (5, false), (5, false)]));
            let changes = changes(&wanted, &present, &|_, _, _| rule);
            assert!(changes.values().flat_map(|offsets| offsets.keys()).eq(partitions), "{rule:?}");
        }
    }
}
