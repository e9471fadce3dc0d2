//! Finds a mirror in its link's stored cut. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{Bounds, Cut, CutKind, GroupOffset, GroupOffsets, Survey};
use thalweg_model::metadata::{ClusterLevel, Link, Mirror, Topic};
use thalweg_model::selection::Selection;

/// A stored cut, prepared for questions.
pub struct Covers<'a> {
    cut: &'a Cut,
    link: &'a Link,
    /// `None` for a cut of release 0.3.0, which has every matching topic.
    selection: Option<Selection>,
}

/// One topic's part of a cut.
#[derive(Clone, Copy, Debug)]
pub struct Cover<'a> {
    pub partitions: &'a [Bounds],
    pub as_of_ms: i64,
    pub kind: CutKind,
    /// Other parts of the cut have gone on without the topic.
    pub is_held: bool,
}

/// The groups' positions in mirrors that a link leaves alone (ADR 0082).
#[derive(Default)]
pub struct LocalPositions {
    /// Each with all its positions.
    groups: BTreeSet<String>,
    /// By group, topic and partition.
    moved: BTreeMap<String, BTreeMap<String, BTreeSet<i32>>>,
}

impl LocalPositions {
    /// Takes them out of a reading of the groups.
    pub fn take(survey: &mut Survey, level: ClusterLevel) -> Self {
        let mut local = Self::default();
        // Below this level no position has a writer, so only members tell that a group runs here.
        if level < ClusterLevel::SAFEGUARDS {
            local.groups.extend(survey.active_groups.drain(..));
        }
        for position in survey.moved.drain(..) {
            local
                .moved
                .entry(position.group)
                .or_default()
                .entry(position.topic)
                .or_default()
                .insert(position.partition);
        }
        local
    }

    fn has_moved(&self, group: &str, topic: &str, partition: i32) -> bool {
        let partitions = self.moved.get(group).and_then(|topics| topics.get(topic));
        partitions.is_some_and(|partitions| partitions.contains(&partition))
    }
}

impl Cover<'_> {
    /// A partition that was created after the cut is empty in it.
    pub fn bounds(&self, index: usize) -> Bounds {
        self.partitions.get(index).copied().unwrap_or_default()
    }

    /// Whether the link has copied a partition again after this cut. Up to the cut, that copy is no state of the
    /// source: compaction has removed the values whose successors lie beyond it.
    pub fn precedes_copy(&self, mirror: &Mirror, index: usize) -> bool {
        let recopy_end = mirror.partitions.get(index).and_then(|known| known.recopy_end);
        self.kind != CutKind::Deleted && recopy_end.is_some_and(|end| self.bounds(index).end.offset < end)
    }
}

impl<'a> Covers<'a> {
    pub fn new(cut: &'a Cut, link: &'a Link) -> Self {
        Self { cut, link, selection: cut.expression.as_deref().and_then(|text| Selection::parse(text).ok()) }
    }

    /// `None` if the mirror has no cut.
    pub fn of(&self, topic: &Topic) -> Option<Cover<'a>> {
        let mirror = topic.mirror.as_ref()?;
        let name = self.link.source_name(&topic.name);
        let Some(stored) = self.cut.topics.get(name) else { return self.of_later_topic(name) };

        let is_this_copy = stored.id == mirror.source_id && stored.copy.is_none_or(|copy| copy == mirror.began);
        let as_of_ms = stored.as_of_ms.unwrap_or(self.cut.taken_ms);
        // Release 0.4.0 has stored no holds. Its dates show them, except in a chain, where healthy topics differ too.
        let is_chain = self.cut.link_marks.values().any(|mark| !mark.is_final);
        let is_held = stored.is_held || (!is_chain && as_of_ms < self.cut.taken_ms);
        is_this_copy.then_some(Cover { partitions: &stored.partitions, as_of_ms, kind: stored.kind, is_held })
    }

    /// Raises a mirror's offsets in `own` to those of the cut, which the link commits only after storing it.
    pub fn adopt_offsets(
        &self,
        topic: &Topic,
        own: &mut GroupOffsets,
        local: &LocalPositions,
        is_selected: &dyn Fn(&str) -> bool,
    ) {
        let Some(cover) = self.of(topic) else { return };
        for (group, topics) in
            self.cut.groups.iter().filter(|(group, _)| is_selected(group) && !local.groups.contains(*group))
        {
            let Some(source) = topics.get(self.link.source_name(&topic.name)) else { continue };
            let own = own.entry(group.clone()).or_default().entry(topic.name.to_string()).or_default();

            for (index, committed) in source.iter().filter(|(index, _)| !local.has_moved(group, &topic.name, **index)) {
                // A group may have read beyond a topic that is held back.
                let end = usize::try_from(*index).map_or(0, |index| cover.bounds(index).end.offset);
                let offset = committed.offset.min(end);
                if own.get(index).is_none_or(|own| own.offset <= offset) {
                    own.insert(*index, GroupOffset { offset, ..committed.clone() });
                }
            }
        }
    }

    /// An empty cover, if the source has created a topic of this name after the cut.
    pub fn of_later_topic(&self, name: &str) -> Option<Cover<'a>> {
        let was_selected = self.selection.as_ref().is_none_or(|selection| selection.has(name));
        let is_later = was_selected && !self.cut.uncovered.contains(name) && !self.cut.topics.contains_key(name);
        is_later.then_some(Cover { partitions: &[], as_of_ms: self.cut.taken_ms, kind: CutKind::Exact, is_held: false })
    }
}
