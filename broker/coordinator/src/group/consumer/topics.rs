//! A group's view of the cluster's topics, from the newest image.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use thalweg_model::config::group::GroupBounds;
use thalweg_model::metadata::{ClusterImage, ForkNumber, Mirror, Topic};
use thalweg_protocol::StrBytes;
use uuid::Uuid;

use super::hash::TopicsHash;

/// The cluster as the shard's core knows it.
#[derive(Clone, Default)]
pub(crate) struct Cluster {
    image: Arc<ClusterImage>,
    bounds: GroupBounds,
    last_fork: ForkNumber,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster({})", self.image.version)
    }
}

impl Cluster {
    pub(crate) fn new(image: Arc<ClusterImage>, bounds: GroupBounds) -> Self {
        Self { last_fork: image.last_fork(), image, bounds }
    }

    pub(crate) const fn last_fork(&self) -> ForkNumber {
        self.last_fork
    }

    pub(crate) fn image(&self) -> Arc<ClusterImage> {
        Arc::clone(&self.image)
    }

    pub(crate) fn version(&self) -> u64 {
        self.image.version
    }

    pub(crate) fn mirror(&self, topic: &str) -> Option<&Mirror> {
        if self.image.links.is_empty() { None } else { self.topic(topic)?.mirror.as_deref() }
    }

    /// Increases whenever a topic is created, expanded or deleted.
    pub(crate) fn topics_version(&self) -> u64 {
        self.image.topics_version
    }

    /// See [`ClusterImage::may_topics_differ`].
    pub(crate) fn may_topics_differ(&self, since_version: u64, is_selected: impl Fn(&str) -> bool) -> bool {
        self.image.may_topics_differ(since_version, is_selected)
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&Topic> {
        self.image.topic(name).map(|topic| &**topic)
    }

    pub(crate) fn name_of(&self, id: Uuid) -> Option<&str> {
        self.image.topic_by_id(id).map(|topic| &*topic.name)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.image.topics.keys().map(|name| &**name)
    }

    /// The ids of those topics that exist.
    pub(crate) fn ids(&self, names: &BTreeSet<StrBytes>) -> BTreeSet<Uuid> {
        names.iter().filter_map(|name| self.topic(name)).map(|topic| topic.id).collect()
    }

    /// A group's own setting, if set.
    pub(crate) fn group_text(&self, group: &str, key: &str) -> Option<&str> {
        Some(self.image.group_configs.get(group)?.get(key)?)
    }

    /// A group's own numeric setting, clamped to the broker's limits.
    pub(crate) fn group_number<T: TryFrom<i64>>(&self, group: &str, key: &str) -> Option<T> {
        self.bounds.number(self.image.group_configs.get(group)?, key)
    }

    /// Kafka's `ModernGroup.computeMetadataHash`. It changes with the topics' ids, names and partition counts.
    pub(crate) fn hash(&self, names: &BTreeSet<StrBytes>) -> i64 {
        let mut hash = TopicsHash::default();
        // Java sorts by UTF-16 units. That equals byte order here, because topic names are ASCII.
        for topic in names.iter().filter_map(|name| self.topic(name)) {
            hash.add(topic.id, &topic.name, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
        }
        hash.finish()
    }
}
