//! Replicas that could not be created on a full drive. Their creation is retried until space is free.

use std::sync::Arc;

use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::PartitionIndex;
use thalweg_storage::StorageError;
use uuid::Uuid;

use crate::cores::Core;

/// A missing replica of this core: topic name, topic id and partition.
pub(crate) type WithoutRoom = (Arc<str>, Uuid, PartitionIndex);

impl Core {
    /// A full drive is not fatal. Other partitions keep working, and operators can delete topics to free space.
    pub(super) fn note_without_room(&self, topic: &Topic, index: PartitionIndex, error: &StorageError) {
        let mut all = self.replicas.without_room.borrow_mut();
        // Log only the first replica: thousands of lines could use up the remaining space.
        if all.is_empty() {
            tracing::error!(
                topic = %topic.name, partition = index.0, %error,
                "no disk space for this replica, and perhaps others; free space or delete topics, and they are created within a second"
            );
        }
        all.insert((Arc::clone(&topic.name), topic.id, index));
    }

    /// The replicas to retry. Forgets those that now exist or have left this core.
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

    /// Triggers another reconciliation while any replica waits for space.
    pub(crate) fn try_for_room(&self) {
        if !self.replicas.without_room.borrow().is_empty() {
            self.view.adopted.raise();
        }
    }
}
