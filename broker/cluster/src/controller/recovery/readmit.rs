//! Adds nodes back that a join left outside the controller's group.
//!
//! A join removes its node and then adds it. An attempt that the node has given up can remove it after a later attempt
//! succeeded, and end there if the leader changes. The node would wait for the metadata forever.

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_protocol::NodeId;
use thalweg_raft::{Member, MemberChange, MembershipChange, raft_id};
use thalweg_replica::replication::ready::propose_members;

use super::{MetadataHost, is_recovering};
use crate::controller::GROUP;

/// A node must be missing at two checks, which an ordinary join does not span.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(host: impl MetadataHost) {
    let mut suspects = BTreeSet::new();
    loop {
        host.sleep(CHECK_INTERVAL).await;
        if host.is_stopping() {
            return;
        }

        let missing = missing_nodes(&host);
        if let Some(node) = missing.intersection(&suspects).next() {
            add_learner(&host, *node);
        }
        suspects = missing;
    }
}

/// The registered, live nodes that are no members, if this node leads.
fn missing_nodes(host: &impl MetadataHost) -> BTreeSet<NodeId> {
    if !host.replicas().serves(GROUP) || is_recovering(host) {
        return BTreeSet::new();
    }

    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    let image = host.metadata();
    let is_missing = |node: &NodeId| image.brokers.contains_key(&node.0) && !members.contains(raft_id(*node));
    host.live_peers().into_iter().filter(is_missing).collect()
}

fn add_learner(host: &impl MetadataHost, node: NodeId) {
    let replicas = host.replicas();
    let change = MembershipChange { changes: vec![MemberChange { id: raft_id(node), to: Member::Learner }] };

    // This fails while another change is pending, and the next check repeats it.
    let proposed = propose_members(&mut replicas.raft.borrow_mut(), host.store(), GROUP, &change);
    if let Ok(index) = proposed {
        tracing::warn!(node = node.0, %index, "adding a live node back to the controller's group");
        replicas.turn.raise();
    }
}
