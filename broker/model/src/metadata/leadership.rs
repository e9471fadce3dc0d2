//! This node's view of a partition's leader and in-sync replicas.
//!
//! It is the only mutable part of an image, so that any core can serve Metadata requests locally. It is not in the
//! controller's log: Raft elects leaders, and they notify all nodes. A larger epoch is newer.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock};

use thalweg_protocol::{LeaderEpoch, NodeId};

/// A partition's leader and its epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Leader {
    /// `None` while no leader is known for this epoch.
    pub node: Option<NodeId>,
    pub epoch: LeaderEpoch,
}

/// Shared by all cores of a node and all images.
#[derive(Debug)]
pub struct Leadership {
    /// The epoch, and the leader's node id; each as the bits of an `i32`.
    leader: AtomicU64,
    /// Written only on a change, which is rare. The lock is held only to copy the list.
    in_sync: RwLock<Vec<i32>>,
}

impl Default for Leadership {
    fn default() -> Self {
        Self {
            leader: AtomicU64::new(pack(Leader { node: None, epoch: LeaderEpoch::NONE })),
            in_sync: RwLock::default(),
        }
    }
}

impl Leadership {
    pub fn leader(&self) -> Leader {
        unpack(self.leader.load(Ordering::Relaxed))
    }

    pub fn epoch(&self) -> LeaderEpoch {
        self.leader().epoch
    }

    /// Adopts a larger epoch, or the leader of a current epoch that has none. Returns whether anything changed.
    pub fn learn(&self, told: Leader) -> bool {
        let newer = |known: Leader| told.epoch > known.epoch || told.epoch == known.epoch && known.node.is_none();
        let update = |bits: u64| (newer(unpack(bits)) && bits != pack(told)).then(|| pack(told));
        self.leader.try_update(Ordering::Relaxed, Ordering::Relaxed, update).is_ok()
    }

    /// Clears the leader if it is `lost`, and keeps the epoch.
    pub fn lose(&self, lost: NodeId) -> bool {
        let update = |bits: u64| {
            let known = unpack(bits);
            (known.node == Some(lost)).then(|| pack(Leader { node: None, ..known }))
        };
        self.leader.try_update(Ordering::Relaxed, Ordering::Relaxed, update).is_ok()
    }

    /// Those of `replicas` that are in sync.
    pub fn in_sync(&self, replicas: &[i32]) -> Vec<i32> {
        let in_sync = self.in_sync.read().unwrap_or_else(PoisonError::into_inner);
        replicas.iter().filter(|replica| in_sync.contains(replica)).copied().collect()
    }

    pub fn set_in_sync(&self, in_sync: &[i32]) {
        let mut known = self.in_sync.write().unwrap_or_else(PoisonError::into_inner);
        known.clear();
        known.extend_from_slice(in_sync);
    }
}

fn pack(leader: Leader) -> u64 {
    let node = leader.node.map_or(-1, |node| node.0);
    u64::from(leader.epoch.0.cast_unsigned()) << 32 | u64::from(node.cast_unsigned())
}

#[expect(clippy::cast_possible_truncation, reason = "the halves are taken apart")]
fn unpack(bits: u64) -> Leader {
    let node = (bits as u32).cast_signed();
    Leader { node: (node >= 0).then_some(NodeId(node)), epoch: LeaderEpoch(((bits >> 32) as u32).cast_signed()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(node: i32, epoch: i32) -> Leader {
        Leader { node: (node >= 0).then_some(NodeId(node)), epoch: LeaderEpoch(epoch) }
    }

    #[test]
    fn a_larger_epoch_wins_in_any_order() {
        let known = Leadership::default();
        assert_eq!(known.leader(), leader(-1, -1));
        assert!(known.learn(leader(2, 5)));
        assert!(!known.learn(leader(2, 5)), "nothing new");
        assert!(!known.learn(leader(3, 4)), "an old message");
        assert!(known.learn(leader(-1, 6)), "an election began");
        assert!(known.learn(leader(1, 6)));
        assert_eq!(known.leader(), leader(1, 6));
    }

    #[test]
    fn a_leader_that_went_away_is_forgotten_with_its_epoch_kept() {
        let known = Leadership::default();
        known.learn(leader(0, 0));
        assert!(!known.lose(NodeId(1)));
        assert!(known.lose(NodeId(0)));
        assert_eq!(known.leader(), leader(-1, 0));
        assert!(!known.lose(NodeId(0)));
    }

    #[test]
    fn who_is_in_sync_keeps_the_replicas_order() {
        let known = Leadership::default();
        known.set_in_sync(&[3, 5, 9]);
        assert_eq!(known.in_sync(&[5, 1, 3]), [5, 3]);
        assert_eq!(known.in_sync(&[9, 3]), [9, 3], "replicas were reassigned meanwhile");
        known.set_in_sync(&[]);
        assert!(known.in_sync(&[5, 1, 3]).is_empty());
    }
}
