//! The topics that a switch has moved to this cluster, and that were deleted here afterwards.
//!
//! Their sources still exist, and their links would copy them again. The list is empty below cluster level 7.

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{MetadataVersion, Stage, TopicGeneration};
use uuid::Uuid;

use super::{SourceFence, UnfencedSource};
use crate::metadata::{ClusterImage, ClusterLevel, Rejection, Topic};

/// A name for which a link creates no mirror.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MovedName {
    pub link: String,
    /// In this cluster.
    pub topic: String,
}

/// The kind of switch that has moved a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MovedBy {
    /// Or a real failover before that of the whole link, which also moves a topic for good.
    Promotion,
    Failover,
    /// Another cluster had taken the topic over from this one, so the link's source must stay fenced.
    LaterSwitch,
    /// The link before this one had moved it, and a failback has replaced that. It lasts while the source is fenced.
    EarlierLink,
}

/// All that stays of a deleted topic besides its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::metadata) struct Moved {
    pub(in crate::metadata) by: MovedBy,
    /// Present after a failover.
    pub(in crate::metadata) left: Option<LeftSource>,
}

/// The source's topic that a failover has left. It outlasts this cluster's topic, because the fence is still owed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeftSource {
    pub id: Uuid,
    /// The source's generation at the failover.
    pub generation: TopicGeneration,
    /// Another cluster has taken the topic over from this one.
    pub is_handed_on: bool,
    pub fence: SourceFence,
}

impl Topic {
    /// A failover below cluster level 7 looks the same.
    pub fn is_in_rehearsal(&self) -> bool {
        self.left_source().is_some_and(|left| left.fence == SourceFence::Rehearsed)
    }

    /// `None` unless the topic was failed over.
    pub fn left_source(&self) -> Option<LeftSource> {
        if !self.is_failed_over() {
            return None;
        }
        let mirror = self.mirror.as_deref()?;
        let fence = mirror.source_fence.unwrap_or(SourceFence::Rehearsed);

        let own = self.succession.generation;
        let generation = if mirror.stage == Stage::Promoted { TopicGeneration(own.0.saturating_sub(1)) } else { own };
        Some(LeftSource { id: mirror.source_id, generation, is_handed_on: self.fence.is_some(), fence })
    }
}

impl ClusterImage {
    /// Whether a topic of this name was promoted or failed over by the link, and deleted since.
    pub fn has_moved(&self, link: &str, topic: &str) -> bool {
        !self.moved.is_empty() && self.moved.contains_key(&MovedName { link: link.to_owned(), topic: topic.to_owned() })
    }

    /// The link's deleted topics for which [`Topic::has_left_source_open`] holds.
    pub fn open_sources_of_deleted<'a>(&'a self, link: &'a str) -> impl Iterator<Item = UnfencedSource<'a>> {
        self.moved_topics(link).filter_map(|(name, moved)| {
            let left = moved.left?;
            let is_open = !left.is_handed_on && matches!(left.fence, SourceFence::Rehearsed | SourceFence::Withheld);
            is_open.then_some(UnfencedSource { name, topic_id: None, left })
        })
    }

    /// The names for which [`Self::has_moved`] holds.
    pub fn moved_names<'a>(&'a self, link: &'a str) -> impl Iterator<Item = (&'a str, MovedBy)> {
        self.moved_topics(link).map(|(name, moved)| (name, moved.by))
    }

    pub(super) fn moved_topics<'a>(&'a self, link: &'a str) -> impl Iterator<Item = (&'a str, Moved)> {
        let first = MovedName { link: link.to_owned(), topic: String::new() };
        let of_link = self.moved.range(first..).take_while(move |(name, _)| name.link == link);
        of_link.map(|(name, moved)| (name.topic.as_str(), *moved))
    }

    pub(in crate::metadata) fn note_deleted_topic(&mut self, topic: &Topic) {
        let Some(mirror) = topic.mirror.as_deref() else { return };
        // A failover owes its fence from its first step on.
        let is_switched = mirror.stage == Stage::Promoted || topic.is_failed_over();
        if !is_switched || self.level < ClusterLevel::SAFEGUARDS {
            return;
        }

        let name = MovedName { link: mirror.link.clone(), topic: topic.name.to_string() };
        let by = if topic.fence.is_some() {
            MovedBy::LaterSwitch
        } else if topic.is_failed_over() && !mirror.has_moved_first {
            MovedBy::Failover
        } else {
            MovedBy::Promotion
        };
        self.moved.insert(name, Moved { by, left: topic.left_source() });
    }

    /// The whole link is switching. To undo that must not undo the real failovers before it.
    pub(super) fn note_earlier_failovers(&mut self, link: &str) -> Result<(), Rejection> {
        for id in self.mirror_ids(link, |mirror| mirror.stage == Stage::Promoted && mirror.source_fence.is_some()) {
            self.change_mirror(id, |mirror| mirror.has_moved_first = true)?;
        }

        let is_real = |moved: &Moved| moved.left.is_some_and(|left| left.fence != SourceFence::Rehearsed);
        let deleted = self.moved_topics(link).filter(|(_, moved)| moved.by == MovedBy::Failover && is_real(moved));
        let deleted: Vec<_> = deleted.map(|(topic, moved)| (topic.to_owned(), moved)).collect();
        for (topic, moved) in deleted {
            self.moved.insert(MovedName { link: link.to_owned(), topic }, Moved { by: MovedBy::Promotion, ..moved });
        }
        Ok(())
    }

    pub(super) fn set_moved_fence(
        &mut self,
        link: &str,
        topics: Vec<String>,
        fence: SourceFence,
        as_of: MetadataVersion,
    ) {
        for topic in topics {
            let name = MovedName { link: link.to_owned(), topic };
            let Some(left) = self.moved.get_mut(&name).and_then(|moved| moved.left.as_mut()) else { continue };

            // A later failover, or a change of the link's source, has overtaken the decision.
            let is_owed_again = matches!(left.fence, SourceFence::Owed { since } if since > as_of);
            if !is_owed_again && left.fence != SourceFence::Settled {
                left.fence = fence;
            }
        }
    }

    /// The link has another source now. Its topics may have the same ids, and no failover has left them.
    pub(super) fn settle_moved_fences(&mut self, link: &str) {
        let topics = self.moved_names(link).map(|(topic, _)| topic.to_owned()).collect();
        self.set_moved_fence(link, topics, SourceFence::Settled, MetadataVersion(self.version));
    }

    pub(super) fn inherit_moved(&mut self, link: &str, topics: Vec<String>) {
        for topic in topics {
            let name = MovedName { link: link.to_owned(), topic };
            self.moved.insert(name, Moved { by: MovedBy::EarlierLink, left: None });
        }
    }

    pub(super) fn readmit(&mut self, link: &str, topics: Vec<String>) {
        for topic in topics {
            self.moved.remove(&MovedName { link: link.to_owned(), topic });
        }
    }

    pub(super) fn readmit_all(&mut self, link: &str) {
        let topics = self.moved_names(link).map(|(topic, _)| topic.to_owned()).collect();
        self.readmit(link, topics);
    }
}
