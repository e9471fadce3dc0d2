//! Links the workers of one consumer, so that they can hand partitions to each other.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::Partition;

/// A partition in transit to its leader's worker, and its fetch offset.
pub(super) type Handover = (Partition, i64);

/// By leader, the partitions that its worker must take over.
#[derive(Default)]
pub(super) struct Peers(Mutex<BTreeMap<i32, Vec<Handover>>>);

impl Peers {
    /// Registers a worker for this leader.
    pub(super) fn join(&self, leader: i32) {
        self.lock().entry(leader).or_default();
    }

    pub(super) fn has(&self, leader: i32) -> bool {
        self.lock().contains_key(&leader)
    }

    pub(super) fn give(&self, leader: i32, handover: Handover) {
        self.lock().entry(leader).or_default().push(handover);
    }

    pub(super) fn take(&self, leader: i32) -> Vec<Handover> {
        self.lock().get_mut(&leader).map(std::mem::take).unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Vec<Handover>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
