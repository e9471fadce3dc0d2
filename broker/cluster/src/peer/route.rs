//! The lanes between nodes with different numbers of cores. Sans-IO.
//!
//! A group's core is its id modulo the number of cores. So the groups of one of 64 cores lie on all cores of a peer
//! with 63, and direct lanes would take 4 032 connections with a tiny frame each. Instead a core sends everything to one
//! core of such a peer, which relays it over the mesh.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use thalweg_model::CoreId;
use thalweg_model::limits::PEER_RECEIVE_MEMORY_BYTES;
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

/// The Raft messages that wait in the mesh for one core. The mesh itself has no limit.
#[derive(Default)]
pub struct Relayed {
    bytes: AtomicUsize,
    /// The senders of dropped messages, until the core has heard of those.
    missed: Mutex<BTreeSet<NodeId>>,
}

impl Relayed {
    /// Each relay can exceed the limit by one message.
    pub(super) fn admit(&self, bytes: usize) -> bool {
        let has_room = self.bytes.load(Ordering::Relaxed) < PEER_RECEIVE_MEMORY_BYTES;
        if has_room {
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        has_room
    }

    pub(super) fn release(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns whether the core must be told.
    pub(super) fn note_missed(&self, sender: NodeId) -> bool {
        self.missed.lock().unwrap_or_else(PoisonError::into_inner).insert(sender)
    }

    pub(super) fn take_missed(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut self.missed.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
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
    fn a_slow_core_gets_a_limited_backlog_and_one_notice_of_the_rest() {
        let relayed = Relayed::default();
        assert_eq!([PEER_RECEIVE_MEMORY_BYTES, 1].map(|bytes| relayed.admit(bytes)), [true, false]);
        assert_eq!([2, 2].map(|node| relayed.note_missed(NodeId(node))), [true, false]);

        relayed.release(PEER_RECEIVE_MEMORY_BYTES);
        assert_eq!(relayed.take_missed(), [NodeId(2)].into());
        assert!(relayed.admit(1) && relayed.note_missed(NodeId(2)));
    }

    #[test]
    fn small_nodes_share_the_cores_of_a_large_one() {
        let relays = (1..=8).flat_map(|node| (0..8).map(move |core| relay(NodeId(node), CoreId(core), 8, 64)));
        assert_eq!(relays.collect::<BTreeSet<_>>().len(), 64);
    }
}
