//! Decides which offsets to commit, and whether a cut has arrived. Sans-IO.

use std::collections::BTreeMap;

use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Link};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{Bounds, Cut, CutTopic, GroupOffset, LinkStatus, Stage};
use thalweg_service::cluster::TopicOffsets;
use uuid::Uuid;

/// How the source's offset of a group meets one in this cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Rule {
    Exact,
    /// A higher offset stays if a consumer has committed it here.
    Yielding,
    /// Any higher offset stays.
    Raising,
}

struct Target {
    name: String,
    rule: Rule,
    /// `None` for a partition that is stopped, or whose end is unknown.
    ends: Vec<Option<i64>>,
}

/// The mirrors that get offsets, by their names at the source.
pub(super) struct Mirrors(BTreeMap<String, Target>);

impl Mirrors {
    pub(super) fn of(
        link: &Link,
        image: &ClusterImage,
        status: &LinkStatus,
        is_wanted: impl Fn(Stage) -> bool,
    ) -> Self {
        let targets = status.mirrors.iter().filter(|mirror| is_wanted(mirror.stage)).filter_map(|mirror| {
            let rule = match image.topic(&mirror.name)?.mirror.as_ref()? {
                known if known.stage == Stage::Promoted => Rule::Raising,
                // The old site's own offsets may lie in the records that it has set aside.
                known if known.has_returned => Rule::Exact,
                _ => Rule::Yielding,
            };
            let ends = mirror.partitions.iter().map(|it| it.end.filter(|_| it.stop.is_none()).map(|end| end.offset));
            Some((
                link.source_name(&mirror.name).to_owned(),
                Target { name: mirror.name.clone(), rule, ends: ends.collect() },
            ))
        });
        Self(targets.lean_collect())
    }

    pub(super) fn with_rule(mut self, rule: Rule) -> Self {
        self.0.values_mut().for_each(|target| target.rule = rule);
        self
    }

    /// A group's offsets under the mirrors' names, and not beyond their ends.
    pub(super) fn wanted(&self, source: &TopicOffsets) -> TopicOffsets {
        let topics = source.iter().filter_map(|(topic, offsets)| {
            let target = self.0.get(topic)?;
            let clamped = offsets.iter().filter_map(|(index, at)| {
                let end = (*target.ends.get(usize::try_from(*index).ok()?)?)?;
                Some((
                    *index,
                    GroupOffset { offset: at.offset.min(end), metadata: at.metadata.clone(), has_epoch: false },
                ))
            });
            Some((target.name.clone(), clamped.lean_collect()))
        });
        topics.lean_collect()
    }

    /// Those of the wanted offsets that must be committed.
    pub(super) fn changes(&self, wanted: &TopicOffsets, present: &TopicOffsets) -> TopicOffsets {
        let mut changes = TopicOffsets::new();
        for target in self.0.values() {
            for (index, wanted) in wanted.get(&target.name).into_iter().flatten() {
                let stays = present.get(&target.name).and_then(|offsets| offsets.get(index)).is_some_and(|present| {
                    let is_kept = target.rule == Rule::Raising || target.rule == Rule::Yielding && present.has_epoch;
                    present == wanted || is_kept && present.offset >= wanted.offset
                });
                if !stays {
                    changes.entry(target.name.clone()).or_default().insert(*index, wanted.clone());
                }
            }
        }
        changes
    }
}

/// The cut as it is stored, if all its records have arrived. `earlier` has the mirrors that existed before it was taken.
pub(super) fn completed(
    link: &Link,
    image: &ClusterImage,
    status: &LinkStatus,
    cut: &Cut,
    earlier: &[String],
    is_skipped: impl Fn(&str) -> bool,
) -> Option<Cut> {
    let mut stored = cut.clone();
    let mirrors: BTreeMap<_, _> = status.mirrors.iter().map(|it| (link.source_name(&it.name), it)).lean_collect();
    if cut.topics.keys().any(|name| !mirrors.contains_key(name.as_str()) && !is_skipped(name)) {
        return None;
    }
    for (name, mirror) in mirrors.into_iter().filter(|(_, mirror)| mirror.stage != Stage::Promoted) {
        let id = image.topic(&mirror.name)?.mirror.as_ref()?.source_id;
        match cut.topics.get(name).filter(|topic| topic.id == id) {
            Some(topic) => {
                let has_arrived = |(index, bounds): (usize, &Bounds)| match mirror.partitions.get(index) {
                    Some(partition) => partition.end.is_some_and(|end| end.offset >= bounds.end.offset),
                    None => bounds.end.offset == 0 || !link.spec.follows.partitions,
                };
                topic.partitions.iter().enumerate().all(has_arrived).then_some(())?;
            }
            // The source has deleted the topic, or the link no longer selects it. A failover keeps all of the mirror.
            None if earlier.contains(&mirror.name) => {
                let whole = mirror.partitions.iter().map(|it| it.end.map(|end| Bounds { start: 0, end }));
                stored.topics.insert(name.to_owned(), CutTopic { id, partitions: whole.collect::<Option<_>>()? });
                stored.groups.values_mut().for_each(|offsets| drop(offsets.remove(name)));
            }
            None => drop(stored.topics.remove(name)),
        }
    }
    Some(stored)
}

/// The mirrors whose log starts, or `with_compaction` whose compaction, can follow the stored cut further.
pub(super) fn settlements(
    link: &Link,
    (image, config): (&ClusterImage, &Config),
    cut: &Cut,
    with_compaction: bool,
) -> Vec<(Uuid, Vec<(i64, i64)>)> {
    let copying = image.mirrors(&link.spec.name).filter(|(_, mirror)| mirror.stage.is_copying());
    let settled = copying.filter_map(|(topic, mirror)| {
        let bounds = &cut.topics.get(link.source_name(&topic.name)).filter(|it| it.id == mirror.source_id)?.partitions;
        let pairs = || bounds.iter().zip(&mirror.partitions);
        let may_delete = mirror.follows_start && pairs().any(|(bounds, known)| bounds.start > known.settled_start);
        let may_compact = with_compaction
            && pairs().any(|(bounds, known)| bounds.end.stable > known.settled_end)
            && config.topic_config(&topic.configs).cleanup_policy.compact;
        (may_delete || may_compact).then(|| (topic.id, bounds.iter().map(|it| (it.start, it.end.stable)).collect()))
    });
    settled.collect()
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
            let target = Target { name: "east.t".to_owned(), rule, ends: vec![Some(10), Some(10), Some(10), None] };
            let mirrors = Mirrors([("t".to_owned(), target)].into());
            let wanted = mirrors.wanted(&source);
            assert_eq!(wanted, offsets("east.t", &[(10, false), (5, false), (5, false)]));
            let changes = mirrors.changes(&wanted, &present);
            assert!(changes.values().flat_map(|offsets| offsets.keys()).eq(partitions), "{rule:?}");
        }
    }
}
