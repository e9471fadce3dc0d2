//! Groups' figures for metrics, and their offsets for links.

use thalweg_messages::link::{GroupOffset, GroupOffsets};
use thalweg_protocol::{KafkaOffset, PartitionIndex, StrBytes};

use super::shard::GroupShard;

/// The durable state of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupSummary {
    pub id: StrBytes,
    /// Kafka's group type: classic, consumer, share or streams.
    pub protocol: StrBytes,
    pub state: StrBytes,
    pub members: usize,
    /// The generation of a classic group, or the epoch of any other.
    pub epoch: i32,
    /// Committed offsets, by topic. A share group has none.
    pub offsets: Vec<(StrBytes, Vec<(PartitionIndex, KafkaOffset)>)>,
}

impl GroupShard {
    /// The durable offsets of the wanted groups in the wanted topics, for a link's cut.
    pub fn committed_offsets(
        &self,
        is_group: impl Fn(&str) -> bool,
        is_topic: impl Fn(&str) -> bool,
    ) -> Option<GroupOffsets> {
        self.check_serving().ok()?;
        let mut all = GroupOffsets::new();
        for (id, group) in self.groups.iter().filter(|(id, _)| is_group(id)) {
            for (topic, partitions) in group.offsets.iter().filter(|(topic, _)| is_topic(topic)) {
                let offsets = partitions.iter().map(|(index, at)| {
                    (*index, GroupOffset { offset: at.offset, metadata: at.metadata.to_string(), has_epoch: false })
                });
                all.entry(id.to_string()).or_default().insert(topic.to_string(), offsets.collect());
            }
        }
        Some(all)
    }

    /// The group at `position`, below [`Self::groups_count`]. Deleting a group moves the last one to its position.
    #[must_use]
    pub fn summary(&self, position: usize) -> Option<GroupSummary> {
        self.check_serving().ok()?;
        let (id, group) = self.groups.get_index(position)?;
        let (members, epoch) = match (group.modern.durable(), group.streams.durable()) {
            (Some(modern), _) => (modern.members.len(), modern.epoch.epoch),
            (_, Some(streams)) => (streams.members.len(), streams.epoch.epoch),
            _ => (group.members.len(), group.generation),
        };
        let offsets = group.offsets.iter().map(|(topic, partitions)| {
            let offsets = partitions.iter().map(|(index, at)| (PartitionIndex(*index), KafkaOffset(at.offset)));
            (topic.clone(), offsets.collect())
        });
        let listed = group.listed();
        let (protocol, state) = (listed.group_type, listed.group_state);
        Some(GroupSummary { id: id.clone(), protocol, state, members, epoch, offsets: offsets.collect() })
    }
}
