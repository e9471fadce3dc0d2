//! Leader notices: a partition's leader reports itself and its in-sync replicas directly to every node.
//!
//! Notices are neither durable nor ordered. Within an incarnation, the highest epoch wins.

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ClusterImage, Leader};
use thalweg_protocol::{LeaderEpoch, NodeId};
use thalweg_raft_types::{GroupId, Incarnation};

use super::{ReplicaHost, lifecycle};

/// The leader id in a notice from a leader that lost its quorum and resigned.
const NO_LEADER: i32 = -1;

/// A leader's report on its partition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaderNotice {
    pub group: u64,
    pub incarnation: u64,
    pub leader: i32,
    pub epoch: i32,
    pub in_sync: Vec<i32>,
}

impl LeaderNotice {
    /// The notice of a replica that leads, or that resigned and knows no successor.
    pub fn of(host: &impl ReplicaHost, group: GroupId) -> Option<Self> {
        let replicas = host.replicas();
        let partition = replicas.get(group)?;
        let partition = partition.borrow();
        let (group, incarnation) = (group.0, partition.incarnation().0);
        if let Some(LeaderEpoch(epoch)) = partition.resigned() {
            return Some(Self { group, incarnation, leader: NO_LEADER, epoch, in_sync: Vec::new() });
        }
        partition.leads().then(|| Self {
            group,
            incarnation,
            leader: replicas.node.0,
            epoch: partition.leader_epoch().0,
            in_sync: partition.in_sync(),
        })
    }

    pub fn group(&self) -> GroupId {
        GroupId(self.group)
    }

    /// Updates the node's view of the leader. Returns false if the image lacks the group or its incarnation, in which
    /// case the sender repeats the notice.
    pub fn update_view(&self, image: &ClusterImage) -> bool {
        let Some(info) = image.partition_of_group(self.group()) else { return false };
        if self.incarnation != info.recovery.incarnation.0 {
            return self.incarnation < info.recovery.incarnation.0;
        }
        if self.leader == NO_LEADER {
            let known = info.leadership.leader();
            known.node.filter(|_| known.epoch.0 == self.epoch).map(|node| info.leadership.lose(node));
            return true;
        }
        let leader = Leader { node: Some(NodeId(self.leader)), epoch: LeaderEpoch(self.epoch) };
        info.leadership.learn(leader);
        if info.leadership.leader() == leader {
            info.leadership.set_in_sync(&self.in_sync);
        }
        true
    }

    /// Whether [`Self::update_replica`] could have an effect.
    pub fn concerns_replica(&self) -> bool {
        self.incarnation > 0
    }

    /// Fences a replica of an older incarnation. Runs on the core that owns the group.
    pub fn update_replica(&self, host: &impl ReplicaHost) {
        lifecycle::fence(host, self.group(), Incarnation(self.incarnation));
    }
}
