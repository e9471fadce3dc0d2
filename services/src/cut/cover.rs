//! Finds a mirror in its link's stored cut. Sans-IO.

use thalweg_messages::link::{Bounds, Cut, CutKind, GroupOffset, GroupOffsets};
use thalweg_model::metadata::{Link, Topic};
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
}

impl Cover<'_> {
    /// A partition that was created after the cut is empty in it.
    pub fn bounds(&self, index: usize) -> Bounds {
        self.partitions.get(index).copied().unwrap_or_default()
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
        is_this_copy.then_some(Cover { partitions: &stored.partitions, as_of_ms, kind: stored.kind })
    }

    /// Raises a mirror's offsets in `own` to those of the cut, which the link commits only after storing it.
    pub fn adopt_offsets(&self, topic: &Topic, own: &mut GroupOffsets, is_adopted: &dyn Fn(&str) -> bool) {
        let Some(cover) = self.of(topic) else { return };
        for (group, topics) in self.cut.groups.iter().filter(|(group, _)| is_adopted(group)) {
            let Some(source) = topics.get(self.link.source_name(&topic.name)) else { continue };
            let own = own.entry(group.clone()).or_default().entry(topic.name.to_string()).or_default();

            for (index, committed) in source {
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
        is_later.then_some(Cover { partitions: &[], as_of_ms: self.cut.taken_ms, kind: CutKind::Exact })
    }
}
