//! Replicas that the disk had no room for when they were to be made: made as soon as there is some.

use std::sync::Arc;

use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::PartitionIndex;
use thalweg_storage::StorageError;
use uuid::Uuid;

use crate::cores::Core;

/// A replica of this core that is not there, by its topic's name and id.
pub(crate) type WithoutRoom = (Arc<str>, Uuid, PartitionIndex);

impl Core {
    /// A full disk ends nothing: other partitions go on, and whoever deletes topics to make room is served.
    pub(super) fn note_without_room(&self, topic: &Topic, index: PartitionIndex, error: &StorageError) {
        let mut all = self.replicas.without_room.borrow_mut();
        // The first one is told: where a thousand follow, their lines would take the room that is left.
        if all.is_empty() {
            tracing::error!(
                topic = %topic.name, partition = index.0, %error,
                "no room for this replica, and perhaps others; free space or delete topics, and they are made within a second"
            );
        }
        all.insert((Arc::clone(&topic.name), topic.id, index));
    }

    /// Those to try again: what is not to be on this core any more is forgotten, and so is what has been made.
    pub(super) fn replicas_without_room(&self, image: &ClusterImage) -> Vec<(Arc<Topic>, PartitionIndex)> {
        let mut all = self.replicas.without_room.borrow_mut();
        let mut again = Vec::new();
        all.retain(|(name, id, index)| {
            let topic = image.topics.get(name).filter(|topic| topic.id == *id);
            let info = topic.and_then(|topic| topic.partition(*index));
            let missing = info.is_some_and(|info| self.hosts(info) && self.partition(info.group).is_none());
            again.extend(topic.filter(|_| missing).map(|topic| (Arc::clone(topic), *index)));
            missing
        });
        again
    }

    /// Has the newest image carried out once more while something is to be tried again.
    pub(crate) fn try_for_room(&self) {
        if !self.replicas.without_room.borrow().is_empty() {
            self.view.adopted.raise();
        }
    }
}
