//! Moves leadership off a node that must not lead, such as one in maintenance or being decommissioned.
//!
//! The node's state is in the image, so it survives restarts. Peers transfer no leadership to such a node
//! (`may_take_over`). It can still win elections, and then transfers the leadership at once.

use thalweg_model::limits::RELIEF_INTERVAL;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;
use thalweg_replica::replication::in_sync;

use crate::controller::ClusterHost;
use crate::leadership::{LeadershipHost, elections};

/// Wakes when this core gains a leader or a node's state changes.
pub async fn run_relief(host: impl LeadershipHost) {
    let mut seen = 0;
    loop {
        if host.metadata().may_lead(host.node().config.node_id) {
            seen = host.leadership().relief.wait(seen).await;
            continue;
        }
        elections::give_all(&host, led_for_now(&host)).await;
        // Retry periodically, because a lagging successor may catch up.
        seen = within(RELIEF_INTERVAL, host.leadership().relief.wait(seen)).await.unwrap_or(seen);
    }
}

/// The groups that this core leads and can transfer, including the controller's.
fn led_for_now(host: &impl ClusterHost) -> Vec<(GroupId, NodeId)> {
    let partitions = host.replicas().partitions.borrow();
    let led = partitions.iter().filter(|(_, partition)| partition.borrow().serves()).map(|(group, _)| *group);
    let led: Vec<GroupId> = led.collect();
    drop(partitions);
    led.into_iter().filter_map(|group| Some((group, heir(host, group)?))).collect()
}

/// Picks an eligible successor. The choice varies by group to spread the load.
fn heir(host: &impl ClusterHost, group: GroupId) -> Option<NodeId> {
    let members = host.replicas().raft.borrow().membership(group)?;
    let voters = members.voters.iter().filter_map(|id| thalweg_raft::node_id(*id));
    let heirs: Vec<NodeId> = voters.filter(|node| elections::may_take_over(host, group, *node)).collect();
    in_sync::choose_heir(group, &in_sync::preferred_leaders(host, group), &heirs)
}
