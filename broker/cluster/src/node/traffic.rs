//! Traffic counters per peer, for `GET /metrics`.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use thalweg_model::counters::Counter;
use thalweg_protocol::NodeId;

/// The limit on tracked peers. Traffic of further peers is not counted.
const NODES_MAX: usize = 1000;

/// The traffic with one peer, summed over all cores.
#[derive(Default)]
pub struct NodeTraffic {
    pub sent_bytes: Counter,
    pub sent_frames: Counter,
    pub received_bytes: Counter,
    pub received_frames: Counter,
    /// Connections made to it.
    pub connects: Counter,
    /// Failed connection attempts.
    pub connect_failures: Counter,
    /// Raft messages dropped because the queue was full or the peer unreachable.
    pub dropped_messages: Counter,
}

/// By node.
#[derive(Default)]
pub struct Traffic {
    nodes: RwLock<BTreeMap<NodeId, Arc<NodeTraffic>>>,
}

impl Traffic {
    pub fn all(&self) -> BTreeMap<NodeId, Arc<NodeTraffic>> {
        self.nodes.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The counters of a node.
    pub fn of(&self, node: NodeId) -> Arc<NodeTraffic> {
        if let Some(counters) = self.nodes.read().unwrap_or_else(PoisonError::into_inner).get(&node) {
            return Arc::clone(counters);
        }
        let mut nodes = self.nodes.write().unwrap_or_else(PoisonError::into_inner);
        if nodes.len() >= NODES_MAX {
            return Arc::default();
        }
        Arc::clone(nodes.entry(node).or_default())
    }
}
