//! The clients' view of a partition: the leader's latest notice, minus the nodes known to be down.
//!
//! Kafka's controller fences a silent broker, removes it from all ISRs and elects new leaders. Here each node detects
//! failures itself and reports them to clients at once. The next leader announces itself.

use thalweg_model::metadata::{Broker, ClusterImage, Leader, PartitionInfo};
use thalweg_protocol::NodeId;

use crate::peer::Peers;

/// A partition's replicas, as reported to clients.
pub struct Seen {
    pub leader: Leader,
    pub in_sync: Vec<i32>,
    /// Replicas whose node is down or has lost their data directory.
    pub offline: Vec<i32>,
}

impl Peers {
    /// Whether to hide this broker from clients, like a fenced broker in Kafka. False while its state is unknown.
    pub fn is_fenced(&self, broker: &Broker) -> bool {
        self.is_down(NodeId(broker.node_id))
    }

    /// The known leader, unless its node is down. A replica that waits for the remote store leads only during its start.
    #[inline]
    pub fn leader_of(&self, info: &PartitionInfo) -> Leader {
        let leader = info.leadership.leader();
        let serves = |node: &NodeId| !self.is_down(*node) && !info.recovery.is_closed();
        Leader { node: leader.node.filter(serves), ..leader }
    }

    pub fn seen(&self, image: &ClusterImage, info: &PartitionInfo) -> Seen {
        let is_down = |replica: &i32| self.is_down(NodeId(*replica));
        let told = info.leadership.in_sync(&info.replicas);
        let in_sync: Vec<i32> = told.iter().copied().filter(|replica| !is_down(replica)).collect();
        let seats = info.replicas.iter().zip(&info.seats);
        let offline = seats.filter(|(replica, seat)| {
            let broker = image.brokers.get(*replica);
            is_down(replica) || broker.is_none_or(|broker| !seat.is_home(broker.directory_id))
        });
        Seen {
            leader: self.leader_of(info),
            offline: offline.map(|(replica, _)| *replica).collect(),
            // An ISR is never empty. If all its members are down, report them anyway: they have every committed record.
            in_sync: if in_sync.is_empty() { told } else { in_sync },
        }
    }
}
