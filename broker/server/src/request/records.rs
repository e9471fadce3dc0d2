//! The memory of a response's records, and their places in their logs.

use bytes::Bytes;
use thalweg_protocol::Few;
use thalweg_raft_types::GroupId;

use crate::clients::fetch::memory::FetchReservation;

/// The reservation for a response's records, and their partitions.
pub(crate) struct ResponseRecords {
    _reservation: FetchReservation,
    pub(crate) shares: Few<PartitionShare>,
}

/// One partition's records: consecutive pieces of the response.
pub(crate) struct PartitionShare {
    pub(crate) group: GroupId,
    /// Identifies the first piece. A response is laid out without copying records.
    pub(crate) address: usize,
    pub(crate) size_bytes: usize,
}

impl ResponseRecords {
    pub(crate) const fn new(reservation: FetchReservation) -> Self {
        Self { _reservation: reservation, shares: Few::new() }
    }

    /// Notes one partition's chunks, each of whole batches.
    pub(crate) fn cover(&mut self, group: GroupId, chunks: &[Bytes]) {
        if let Some(first) = chunks.iter().find(|chunk| !chunk.is_empty()) {
            self.shares.push(PartitionShare {
                group,
                address: first.as_ptr().addr(),
                size_bytes: chunks.iter().map(Bytes::len).sum(),
            });
        }
    }
}
