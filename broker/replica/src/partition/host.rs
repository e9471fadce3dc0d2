//! The environment that a partition needs for appending, and for proving its leadership.

use bytes::Bytes;
use thalweg_raft::ProposeError;
use thalweg_raft_types::{GroupId, RaftIndex, Term};
use thalweg_storage::store::Store;

use super::Proof;

/// Implemented by a broker's core and by a simulated host.
pub trait Host {
    /// Proposes a batch to the partition's Raft group.
    ///
    /// The caller adds the entry to the log at once, and does not wait for Raft's ready (ADR 0005).
    ///
    /// # Errors
    /// Fails if this replica is not the leader, or if too much data is uncommitted.
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError>;
    /// `MultiRaft::cache`.
    fn cache(&self, group: GroupId, index: RaftIndex) -> bool;
    /// `ReplicaSet::prove_leadership`.
    fn prove_leadership(&self, group: GroupId) -> Proof;

    fn store(&self) -> &Store;
    /// See [`thalweg_model::metadata::ClusterImage::needs_full_replica_to_move`].
    fn needs_full_replica_to_move(&self, group: GroupId) -> bool;
    /// Whether the coordinator must verify a transaction before it begins on a partition.
    fn verifies_transactions(&self) -> bool;
    /// Records the size of an accepted batch.
    fn note_produced(&self, group: GroupId, bytes: u64, records: u64);
    /// Whether there is memory for one more idempotent producer. Reports a shortage to the operator.
    fn has_room_for_producer(&self) -> bool;
}
