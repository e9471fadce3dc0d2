//! The topics that a switch has moved to this cluster, and that were deleted here afterwards.
//!
//! Their sources still exist, and their links would copy them again. The list is empty below cluster level 7.

use serde::{Deserialize, Serialize};
use thalweg_messages::link::Stage;

use crate::metadata::{ClusterImage, ClusterLevel, Topic};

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
    Promotion,
    Failover,
    /// Another cluster had taken the topic over from this one, so the link's source must stay fenced.
    LaterSwitch,
}

impl ClusterImage {
    /// Whether a topic of this name was promoted by the link, and deleted since.
    pub fn has_moved(&self, link: &str, topic: &str) -> bool {
        !self.moved.is_empty() && self.moved.contains_key(&MovedName { link: link.to_owned(), topic: topic.to_owned() })
    }

    /// The names for which [`Self::has_moved`] holds.
    pub fn moved_names<'a>(&'a self, link: &'a str) -> impl Iterator<Item = (&'a str, MovedBy)> {
        let first = MovedName { link: link.to_owned(), topic: String::new() };
        let of_link = self.moved.range(first..).take_while(move |(name, _)| name.link == link);
        of_link.map(|(name, by)| (name.topic.as_str(), *by))
    }

    pub(in crate::metadata) fn note_deleted_topic(&mut self, topic: &Topic) {
        let Some(mirror) = topic.mirror.as_deref() else { return };
        if mirror.stage != Stage::Promoted || self.level < ClusterLevel::SAFEGUARDS {
            return;
        }

        let name = MovedName { link: mirror.link.clone(), topic: topic.name.to_string() };
        let by = if topic.fence.is_some() {
            MovedBy::LaterSwitch
        } else if topic.succession.has_failed_over {
            MovedBy::Failover
        } else {
            MovedBy::Promotion
        };
        self.moved.insert(name, by);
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
