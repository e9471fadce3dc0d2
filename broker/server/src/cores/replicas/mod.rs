//! A core's replicas, with the state that only the reactor's host needs.

mod back_pressure;
mod byte_rate;
mod migration;
pub(crate) mod throttle;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::Deref;

use thalweg_protocol::NodeId;
use thalweg_raft::MultiRaft;
use thalweg_replica::drive_shares::DriveShares;
use thalweg_replica::partition::Stamp;
use thalweg_replica::replication::ReplicaSet;
use thalweg_storage::store::Store;
use thalweg_storage::types::WalSequence;

use self::back_pressure::Admission;
use self::migration::Migrations;
use self::throttle::HeldAppends;

/// Owned by one core.
pub(crate) struct Replicas {
    set: ReplicaSet,
    /// The writes of Produce requests that are not durable yet, in WAL order.
    pub(crate) timed_writes: RefCell<VecDeque<(WalSequence, Stamp)>>,
    pub(crate) admission: Admission,
    /// Appends that throttled followers have deferred.
    pub(crate) held_appends: HeldAppends,
    /// This core is renewing the registration of a node that was marked absent.
    pub(crate) is_registering: Cell<bool>,
    pub(crate) migrations: Migrations,
    /// With the number of open replicas for which they were counted.
    pub(crate) drive_shares: RefCell<Option<(usize, DriveShares)>>,
}

impl Replicas {
    pub(crate) fn new(node: NodeId, raft: MultiRaft, store: &Store) -> Self {
        Self {
            set: ReplicaSet::new(node, raft, store),
            timed_writes: RefCell::default(),
            admission: Admission::default(),
            held_appends: HeldAppends::default(),
            drive_shares: RefCell::default(),
            is_registering: Cell::new(false),
            migrations: Migrations::new(store.owners_at_start().clone()),
        }
    }
}

impl Deref for Replicas {
    type Target = ReplicaSet;

    fn deref(&self) -> &ReplicaSet {
        &self.set
    }
}
