//! The lanes between nodes with different numbers of cores. Sans-IO.
//!
//! A group's core is its id modulo the number of cores. So the groups of one of 64 cores lie on all cores of a peer
//! with 63, and direct lanes would take 4 032 connections with a tiny frame each. Instead a core sends everything to one
//! core of such a peer, which relays it over the mesh.

use thalweg_model::CoreId;
use thalweg_protocol::NodeId;

/// Up to this many lanes from a core to one peer cost less than the further hop.
const DIRECT_LANES_MAX: usize = 4;

pub(super) fn is_relayed(sender_cores: usize, receiver_cores: usize) -> bool {
    let suffice = |lanes: usize| lanes.saturating_mul(sender_cores).is_multiple_of(receiver_cores);
    !(1..=DIRECT_LANES_MAX).any(suffice)
}

/// The receiver's core for one of the sender's. Small senders use different parts of a large receiver.
pub(super) fn relay(sender: NodeId, core: CoreId, sender_cores: usize, receiver_cores: usize) -> usize {
    (sender.0.unsigned_abs() as usize * sender_cores + core.0) % receiver_cores
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use thalweg_raft_types::GroupId;

    use super::*;

    #[test]
    fn only_cores_that_would_need_many_lanes_use_a_relay() {
        for sender in 1..=64 {
            for receiver in 1..=64 {
                let groups = (1..=64).map(|number| GroupId(number * sender as u64));
                let lanes: BTreeSet<usize> = groups.map(|group| CoreId::of(group, receiver).0).collect();
                assert_eq!(is_relayed(sender, receiver), lanes.len() > DIRECT_LANES_MAX, "{sender} to {receiver}");
            }
        }
    }

    #[test]
    fn small_nodes_share_the_cores_of_a_large_one() {
        let relays = (1..=8).flat_map(|node| (0..8).map(move |core| relay(NodeId(node), CoreId(core), 8, 64)));
        assert_eq!(relays.collect::<BTreeSet<_>>().len(), 64);
    }
}
