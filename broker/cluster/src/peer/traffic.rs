//! Traffic counters per peer, for `GET /metrics`.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use thalweg_protocol::NodeId;

use crate::metrics::{Counter, Metric, Series};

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

    pub(crate) fn report(&self, series: &mut Series) {
        for (node, traffic) in &*self.nodes.read().unwrap_or_else(PoisonError::into_inner) {
            let node = &[node.0.into()];
            series.add(Metric::peer_sent_bytes_total, node, traffic.sent_bytes.get());
            series.add(Metric::peer_sent_frames_total, node, traffic.sent_frames.get());
            series.add(Metric::peer_received_bytes_total, node, traffic.received_bytes.get());
            series.add(Metric::peer_received_frames_total, node, traffic.received_frames.get());
            series.add(Metric::peer_connects_total, node, traffic.connects.get());
            series.add(Metric::peer_connect_failures_total, node, traffic.connect_failures.get());
            series.add(Metric::peer_dropped_messages_total, node, traffic.dropped_messages.get());
        }
    }
}
