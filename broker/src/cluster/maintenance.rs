//! A node that is to lead nothing gives its leaders away: in maintenance, and before it leaves for good.
//!
//! What a node is to do stands in the image, so it holds over restarts. Others do not hand such a node anything
//! (`Core::may_take_over`); what it wins all the same, as elections are free, it gives away at once.

use std::rc::Rc;

use thalweg_model::limits::RELIEF_INTERVAL;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;

use crate::cores::Core;

impl Core {
    /// Looks whenever this core came to lead something, or the nodes' duties changed.
    pub(crate) async fn run_relief(self: Rc<Self>) {
        let mut seen = 0;
        loop {
            if self.image().may_lead(self.shared.config.node_id) {
                seen = self.leadership.relief.wait(seen).await;
                continue;
            }
            self.give_all(self.led_for_now()).await;
            // Whoever could not take over may be in sync by then.
            seen = within(RELIEF_INTERVAL, self.leadership.relief.wait(seen)).await.unwrap_or(seen);
        }
    }

    /// What this core leads and others could, the controller's group included.
    fn led_for_now(&self) -> Vec<(GroupId, NodeId)> {
        let partitions = self.replicas.partitions.borrow();
        let led = partitions.iter().filter(|(_, partition)| partition.borrow().serves()).map(|(group, _)| *group);
        let led: Vec<GroupId> = led.collect();
        drop(partitions);
        led.into_iter().filter_map(|group| Some((group, self.heir(group)?))).collect()
    }

    /// One of those that may take over; another for each group, so that no single node gets all.
    fn heir(&self, group: GroupId) -> Option<NodeId> {
        let members = self.replicas.raft.borrow().membership(group)?;
        let voters = members.voters.iter().filter_map(|id| thalweg_raft::node_id(*id));
        let heirs: Vec<NodeId> = voters.filter(|node| self.may_take_over(group, *node)).collect();
        let turn = usize::try_from(group.0).unwrap_or(0).checked_rem(heirs.len())?;
        heirs.get(turn).copied()
    }
}
