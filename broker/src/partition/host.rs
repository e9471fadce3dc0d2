//! What a partition needs of whoever it lives with, to append: a core of the reactor, or a host of the simulation.

use std::rc::Rc;

use bytes::Bytes;
use thalweg_raft::ProposeError;
use thalweg_raft_types::{GroupId, RaftIndex, Term};
use thalweg_storage::store::Store;

/// See the module.
pub trait Host {
    /// Hands a batch to the partition's Raft group.
    ///
    /// # Errors
    /// When this replica does not lead its group, or too much waits for commit.
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError>;
    fn store(&self) -> &Store;
    /// Whether the coordinator has to vouch for a transaction before it begins here.
    fn verifies_transactions(&self) -> bool;
    /// A batch of so many bytes was taken.
    fn note_produced(&self, bytes: u64);
    /// Whether one more idempotent producer can be remembered. Says so to operators where it cannot.
    fn has_room_for_producer(&self) -> bool;
}

impl<H: Host> Host for Rc<H> {
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        self.as_ref().propose(group, batch)
    }

    fn store(&self) -> &Store {
        self.as_ref().store()
    }

    fn verifies_transactions(&self) -> bool {
        self.as_ref().verifies_transactions()
    }

    fn note_produced(&self, bytes: u64) {
        self.as_ref().note_produced(bytes);
    }

    fn has_room_for_producer(&self) -> bool {
        self.as_ref().has_room_for_producer()
    }
}
