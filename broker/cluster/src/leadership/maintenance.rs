//! Moves leadership off a node that must not lead, such as one in maintenance or being decommissioned.
//!
//! The node's state is in the image, so it survives restarts. Peers transfer no leadership to such a node
//! (`Core::may_take_over`). It can still win elections, and then transfers the leadership at once.

use std::rc::Rc;

use thalweg_model::limits::RELIEF_INTERVAL;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;

use crate::cores::Core;

/// Wakes when this core gains a leader or a node's state changes.
pub(crate) async fn run_relief(core: Rc<Core>) {
    let mut seen = 0;
    loop {
        if core.image().may_lead(core.shared.config.node_id) {
            seen = core.leadership.relief.wait(seen).await;
            continue;
        }
        core.give_all(led_for_now(&core)).await;
        // Retry periodically, because a lagging successor may catch up.
        seen = within(RELIEF_INTERVAL, core.leadership.relief.wait(seen)).await.unwrap_or(seen);
    }
}

/// The groups that this core leads and can transfer, including the controller's.
fn led_for_now(core: &Core) -> Vec<(GroupId, NodeId)> {
    let partitions = core.replicas.partitions.borrow();
    let led = partitions.iter().filter(|(_, partition)| partition.borrow().serves()).map(|(group, _)| *group);
    let led: Vec<GroupId> = led.collect();
    drop(partitions);
    led.into_iter().filter_map(|group| Some((group, heir(core, group)?))).collect()
}

/// Picks an eligible successor. The choice varies by group to spread the load.
fn heir(core: &Core, group: GroupId) -> Option<NodeId> {
    let members = core.replicas.raft.borrow().membership(group)?;
    let voters = members.voters.iter().filter_map(|id| thalweg_raft::node_id(*id));
    let heirs: Vec<NodeId> = voters.filter(|node| core.may_take_over(group, *node)).collect();
    let turn = usize::try_from(group.0).unwrap_or(0).checked_rem(heirs.len())?;
    heirs.get(turn).copied()
}
