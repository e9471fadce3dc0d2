//! Replica selection for consumers (KIP-392).
//!
//! With `replica.selector.class` = RackAwareReplicaSelector, a leader redirects a consumer in another rack to a replica
//! in that rack that has the requested offset. A follower serves consumers regardless of this setting, up to its own
//! high watermark.

use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft::raft_id;
use thalweg_replica::partition::Partition;

use crate::clients::endpoint;
use crate::clients::fetch::session::Reader;
use crate::cores::Core;

/// The preferred read replica, if any. Candidates are the in-sync replicas in the reader's rack that have offset
/// `from`. The candidate with the longest log wins.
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
    let in_rack = |node: i32| {
        let broker = image.brokers.get(&node);
        broker
            .is_some_and(|broker| broker.rack.as_deref() == rack && endpoint(config, broker, reader.listener).is_some())
    };
    let me = config.node_id.0;
    let closer: Vec<i32> = partition.in_sync().into_iter().filter(|node| *node != me && in_rack(*node)).collect();
    if closer.is_empty() {
        return None;
    }
    let matched = core.replicas.raft.borrow().matched(partition.group);
    let log = partition.log.borrow();
    let is_fit = |node: &NodeId| core.is_up(*node) && !core.replicas.avoids(*node);
    let candidates = closer.into_iter().map(NodeId).filter(is_fit).filter_map(|node| {
        let (_, index) = matched.iter().find(|(id, _)| *id == raft_id(node))?;
        log.is_held_up_to(from, *index).then_some((*index, node))
    });
    candidates.max_by_key(|(index, node)| (*index, std::cmp::Reverse(node.0))).map(|(_, node)| node)
}
