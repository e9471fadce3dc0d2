//! What clients are told of a partition, as of now: what leaders said, without the nodes that are known to be down.
//!
//! Kafka's controller fences a broker that fell silent, takes it out of all ISRs and has others lead. Here each node sees for
//! itself who is down, and says it at once; who leads next is told by that leader.

use thalweg_model::metadata::{Broker, ClusterImage, Leader, PartitionInfo};
use thalweg_protocol::NodeId;

use crate::cores::Core;

/// A partition's replicas, as a client is to see them.
pub(crate) struct Seen {
    pub(crate) leader: Leader,
    pub(crate) in_sync: Vec<i32>,
    /// On nodes that are down, or that lost the replica with its data directory.
    pub(crate) offline: Vec<i32>,
}

impl Core {
    /// Whether clients should not be sent to this broker: Kafka would have fenced it. One that was not heard of yet is no such.
    pub(crate) fn is_fenced(&self, broker: &Broker) -> bool {
        self.peers.is_down(NodeId(broker.node_id))
    }

    /// Who leads, as far as this node knows. A node that is down leads nothing, and nobody is sent to it.
    pub(crate) fn leader_of(&self, info: &PartitionInfo) -> Leader {
        let leader = info.leadership.leader();
        Leader { node: leader.node.filter(|node| !self.peers.is_down(*node)), ..leader }
    }

    pub(crate) fn seen(&self, image: &ClusterImage, info: &PartitionInfo) -> Seen {
        let is_down = |replica: &i32| self.peers.is_down(NodeId(*replica));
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
            // An ISR is never empty: of replicas that are all down, those that were in it last will know all.
            in_sync: if in_sync.is_empty() { told } else { in_sync },
        }
    }
}
