//! Decides which of the source's positions a group gets in this cluster. Sans-IO.

use std::collections::BTreeMap;

use thalweg_model::metadata::{ClusterImage, Link, Topic};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{CutKind, GroupOffset, LinkState, Roles, Stage};
use thalweg_service::cluster::TopicOffsets;
use thalweg_service::cut::Covers;

use crate::status::View;

/// How the source's position of a group meets one in this cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Rule {
    Exact,
    /// A higher offset stays if a consumer has committed it here.
    Yielding,
    /// Any higher offset stays.
    Raising,
}

/// A topic of this cluster that gets positions.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) rule: Rule,
    /// The link's writes outlast its leader, so that it writes only when the source changes.
    pub(super) is_remembered: bool,
    /// It was promoted earlier. A link that has no memory of that takes the source's positions as carried.
    pub(super) is_promoted: bool,
    /// `None` for a partition that is stopped, or whose end is unknown.
    ends: Vec<Option<i64>>,
}

impl Target {
    /// Whether it is this cluster's own topic in active-active.
    pub(super) fn is_original(&self) -> bool {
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
                Target { rule, is_remembered: false, is_promoted: false, ends: ends.collect() },
            );
        }
    }

    /// Adds the topics that take writes here, and whose readers may still be at the source.
    pub(super) fn add_served(&mut self, view: &View, own_cluster: &str, roles: Option<&Roles>) {
        let served = Target { rule: Rule::Raising, is_remembered: true, is_promoted: false, ends: Vec::new() };
        for topic in promoted(&view.image, &view.link) {
            let partitions = topic.mirror.iter().flat_map(|mirror| &mirror.partitions);
            let ends = partitions.map(|partition| Some(partition.end.offset)).collect();
            self.add(view.link.source_name(&topic.name), topic, Target { is_promoted: true, ends, ..served.clone() });
        }
        for (source_name, topic) in originals(&view.image, &view.link, own_cluster, roles) {
            self.add(
                source_name,
                topic,
                Target { ends: vec![Some(i64::MAX); topic.partitions.len()], ..served.clone() },
            );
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
            Some((name.clone(), clamped.lean_collect()))
        });
        topics.lean_collect()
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
pub(super) fn changes(wanted: &TopicOffsets, present: &TopicOffsets, rule_of: &dyn Fn(&str) -> Rule) -> TopicOffsets {
    let mut changes = TopicOffsets::new();
    for (topic, offsets) in wanted {
        let rule = rule_of(topic);
        for (index, wanted) in offsets {
            let stays = present.get(topic).and_then(|offsets| offsets.get(index)).is_some_and(|present| {
                let is_kept = rule == Rule::Raising || rule == Rule::Yielding && present.has_epoch;
                present == wanted || is_kept && present.offset >= wanted.offset
            });
            if !stays {
                changes.entry(topic.clone()).or_default().insert(*index, wanted.clone());
            }
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(topic: &str, all: &[(i64, bool)]) -> TopicOffsets {
        let at = |&(offset, has_epoch): &(i64, bool)| GroupOffset { offset, metadata: String::new(), has_epoch };
        [(topic.to_owned(), (0..).zip(all.iter().map(at)).collect())].into()
    }

    #[test]
    fn an_offset_never_passes_the_copy_and_undoes_no_local_progress() {
        let source = offsets("t", &[(90, true), (5, true), (5, true), (5, true)]);
        let present = offsets("east.t", &[(1, false), (7, true), (7, false)]);

        for (rule, partitions) in [(Rule::Exact, &[0, 1, 2][..]), (Rule::Yielding, &[0, 2]), (Rule::Raising, &[0])] {
            let ends = vec![Some(10), Some(10), Some(10), None];
            let targets = Targets {
                topics: [("east.t".to_owned(), Target { rule, is_remembered: false, is_promoted: false, ends })].into(),
                names: [("t".to_owned(), "east.t".to_owned())].into(),
            };

            let wanted = targets.wanted(&source);
            assert_eq!(wanted, offsets("east.t", &[(10, false), (5, false), (5, false)]));
            let changes = changes(&wanted, &present, &|_| rule);
            assert!(changes.values().flat_map(|offsets| offsets.keys()).eq(partitions), "{rule:?}");
        }
    }
}
