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

impl Core {
    /// Wakes when this core gains a leader or a node's state changes.
    pub(crate) async fn run_relief(self: Rc<Self>) {
        let mut seen = 0;
        loop {
            if self.image().may_lead(self.shared.config.node_id) {
                seen = self.leadership.relief.wait(seen).await;
                continue;
            }
            self.give_all(self.led_for_now()).await;
            // Retry periodically, because a lagging successor may catch up.
            seen = within(RELIEF_INTERVAL, self.leadership.relief.wait(seen)).await.unwrap_or(seen);
        }
    }

    /// The groups that this core leads and can transfer, including the controller's.
    fn led_for_now(&self) -> Vec<(GroupId, NodeId)> {
        let partitions = self.replicas.partitions.borrow();
        let led = partitions.iter().filter(|(_, partition)| partition.borrow().serves()).map(|(group, _)| *group);
        let led: Vec<GroupId> = led.collect();
        drop(partitions);
        led.into_iter().filter_map(|group| Some((group, self.heir(group)?))).collect()
    }

    /// Picks an eligible successor. The choice varies by group to spread the load.
    fn heir(&self, group: GroupId) -> Option<NodeId> {
        let members = self.replicas.raft.borrow().membership(group)?;
        let voters = members.voters.iter().filter_map(|id| thalweg_raft::node_id(*id));
        let heirs: Vec<NodeId> = voters.filter(|node| self.may_take_over(group, *node)).collect();
        let turn = usize::try_from(group.0).unwrap_or(0).checked_rem(heirs.len())?;
        heirs.get(turn).copied()
    }
}
