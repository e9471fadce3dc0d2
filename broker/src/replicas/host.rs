//! A core as the host of its partitions.

use bytes::Bytes;
use thalweg_model::state_memory::Kind;
use thalweg_raft::ProposeError;
use thalweg_raft_types::{GroupId, RaftIndex, Term};
use thalweg_storage::store::Store;

use crate::cores::{Core, PRODUCER_BYTES};
use crate::partition::Host;

impl Host for Core {
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        self.propose(group, batch)
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn verifies_transactions(&self) -> bool {
        self.view.config.borrow().transaction_partition_verification_enable
    }

    fn note_produced(&self, group: GroupId, bytes: u64, records: u64) {
        self.recorder.note_produced(group, bytes, records);
    }

    fn has_room_for_producer(&self) -> bool {
        self.shared.state_memory.check(Kind::Producers, PRODUCER_BYTES).is_ok()
    }
}
