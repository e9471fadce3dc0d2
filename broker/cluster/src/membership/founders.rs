//! Waits for the other founders at a node's start. The first topics would otherwise get the replicas of a smaller cluster.

use std::time::{Duration, Instant};

use thalweg_model::limits::CONTROLLER_SEARCH_INTERVAL;
use thalweg_protocol::NodeId;
use thalweg_raft::node_id;
use thalweg_reactor::sleep;

use crate::controller::{ClusterHost, GROUP};

/// All founders ran when the cluster formed. One that takes longer than this has failed since.
const REGISTRATION_TIME_MAX: Duration = Duration::from_secs(10);

/// On the first core, after this node has registered. Founders that stay away still count for the cluster's size.
pub async fn await_founders(host: &impl ClusterHost) {
    let deadline = Instant::now() + REGISTRATION_TIME_MAX;
    while !unregistered_voters(host).is_empty() && Instant::now() < deadline && !host.is_stopping() {
        sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
    host.node().late_founders.get_or_init(|| unregistered_voters(host));
}

/// Only a founder votes before it has registered.
fn unregistered_voters(host: &impl ClusterHost) -> Vec<NodeId> {
    let Some(controller) = host.metadata_controller() else { return Vec::new() };
    let image = controller.image();
    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    members.voters.into_iter().filter_map(node_id).filter(|node| !image.brokers.contains_key(&node.0)).collect()
}
