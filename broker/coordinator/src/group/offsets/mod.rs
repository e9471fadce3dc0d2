//! The durable offsets of a group, by topic and partition, and the memory that they take.

pub(super) mod commit;
pub(super) mod delete;
pub(super) mod expiry;
pub(super) mod fetch;
pub(super) mod orphans;
pub(super) mod pending;
pub(super) mod reset;
pub(super) mod txn_commit;

use std::collections::BTreeMap;
use std::ops::Deref;

use thalweg_protocol::StrBytes;

use super::classic::CommittedOffset;

/// The minimum cost of a topic, because a B-tree node has space for eleven entries.
const TOPIC_BYTES: usize = 12 * size_of::<CommittedOffset>();

/// The cost of a partition, assuming half-full B-tree nodes.
const OFFSET_BYTES: usize = 2 * size_of::<CommittedOffset>();

#[derive(Debug, Default)]
pub(crate) struct Offsets {
    by_topic: BTreeMap<StrBytes, BTreeMap<i32, CommittedOffset>>,
    size_bytes: usize,
    count: usize,
}

impl Offsets {
    /// An upper bound on the size of a new offset.
    pub(crate) fn size_of_new(topic: &str, metadata: &str) -> usize {
        TOPIC_BYTES + topic.len() + OFFSET_BYTES + metadata.len()
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn of(&self, topic: &str, partition: i32) -> Option<&CommittedOffset> {
        self.by_topic.get(topic.as_bytes())?.get(&partition)
    }

    pub(crate) fn insert(&mut self, topic: &StrBytes, partition: i32, value: CommittedOffset) {
        let Self { by_topic, size_bytes, count } = self;
        let partitions = by_topic.entry(topic.clone()).or_insert_with(|| {
            *size_bytes += TOPIC_BYTES + topic.len();
            BTreeMap::new()
        });
        *size_bytes += OFFSET_BYTES + value.metadata.len();
        match partitions.insert(partition, value) {
            Some(before) => *size_bytes -= OFFSET_BYTES + before.metadata.len(),
            None => *count += 1,
        }
    }

    pub(crate) fn remove(&mut self, topic: &StrBytes, partition: i32) {
        let Some(partitions) = self.by_topic.get_mut(topic) else { return };
        if let Some(gone) = partitions.remove(&partition) {
            self.size_bytes -= OFFSET_BYTES + gone.metadata.len();
            self.count -= 1;
        }
        if partitions.is_empty() {
            self.by_topic.remove(topic);
            self.size_bytes -= TOPIC_BYTES + topic.len();
        }
    }
}

impl Deref for Offsets {
    type Target = BTreeMap<StrBytes, BTreeMap<i32, CommittedOffset>>;

    fn deref(&self) -> &Self::Target {
        &self.by_topic
    }
}
