//! From which replica a consumer reads (KIP-392).
//!
//! With `replica.selector.class` = RackAwareReplicaSelector a leader sends consumers of another rack to a replica of theirs that has
//! what they want. A consumer that asks a follower is served, whatever is configured, up to the high watermark that this
//! follower knows.

use thalweg_protocol::{KafkaOffset, NodeId, StrBytes};
use thalweg_raft::raft_id;

use crate::cores::Core;
use crate::partition::Partition;

/// Who fetches.
#[derive(Clone, Default, Debug)]
pub struct Reader {
    /// A consumer that can be told of a replica, from version 11 on; older ones, and replicas, read from leaders only.
    pub takes_any_replica: bool,
    /// Another broker, as it says.
    pub is_replica: bool,
    /// `client.rack`; empty for none.
    pub rack: StrBytes,
    /// By which it came: it reaches only replicas that have one of the same name.
    pub listener: usize,
}

/// The replica that a reader should ask instead of this leader, if there is one: among those in its rack that are in sync and have
/// what it asks for, the one whose log goes farthest.
pub fn closer_replica(core: &Core, partition: &Partition, reader: &Reader, from: KafkaOffset) -> Option<NodeId> {
    let config = &core.shared.config;
    if !(config.replica_selector_is_rack_aware && reader.takes_any_replica) || reader.rack.is_empty() {
        return None;
    }
    let rack = Some(reader.rack.as_str());
    if config.broker_rack.as_deref() == rack {
        return None;
    }
    let image = core.image();
    let listener = config.listener_name(reader.listener);
    let in_rack = |node: i32| {
        let broker = image.brokers.get(&node);
        broker.is_some_and(|broker| broker.rack.as_deref() == rack && broker.endpoint(listener).is_some())
    };
    let me = config.node_id.0;
    let closer: Vec<i32> = partition.in_sync().into_iter().filter(|node| *node != me && in_rack(*node)).collect();
    if closer.is_empty() {
        return None;
    }
    let matched = core.replicas.raft.borrow().matched(partition.group);
    let log = partition.log.borrow();
    let candidates = closer.into_iter().map(NodeId).filter(|node| core.is_up(*node)).filter_map(|node| {
        let (_, index) = matched.iter().find(|(id, _)| *id == raft_id(node))?;
        log.is_held_up_to(from, *index).then_some((*index, node))
    });
    candidates.max_by_key(|(index, node)| (*index, std::cmp::Reverse(node.0))).map(|(_, node)| node)
}
