//! Maps a key to the partition and the node that coordinate it.

use std::collections::BTreeMap;

use thalweg_coordinator::partition_for;
use thalweg_model::CoreId;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;

use crate::cores::Core;

/// The index and the Raft group of the partition of `topic` that coordinates `name`.
pub fn partition_of(core: &Core, topic: &str, name: &str) -> Option<(i32, GroupId)> {
    let image = core.image();
    let topic = image.topic(topic)?;
    let index = partition_for(name, u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX));
    topic.partition(index).map(|info| (index.0, info.group))
}

/// The node that leads the partition of `topic` which coordinates `name`, if that is known.
pub fn leader_for(core: &Core, topic: &str, name: &str) -> Option<NodeId> {
    let image = core.image();
    let topic = image.topic(topic)?;
    let index = partition_for(name, u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX));
    core.peers.leader_of(topic.partition(index)?).node
}

/// Every partition of a coordinator's topic that this node leads, by the core that owns it.
pub fn all_shards(core: &Core, topic: &str) -> BTreeMap<CoreId, Vec<GroupId>> {
    let mut shards = BTreeMap::<CoreId, Vec<GroupId>>::new();
    let here = Some(core.shared.config.node_id);
    if let Some(topic) = core.image().topic(topic) {
        for info in topic.partitions.iter().filter(|info| info.leadership.leader().node == here) {
            shards.entry(core.owner(info.group)).or_default().push(info.group);
        }
    }
    shards
}
