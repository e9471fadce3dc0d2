//! Transaction types shared by coordinators and partition logs.

use crate::{ProducerEpoch, ProducerId};

/// A coordinator's request that a partition leader write a transaction's end marker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EndRequest {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    pub coordinator_epoch: i32,
    /// `transaction.version` of the transaction.
    pub transaction_version: i8,
}

impl EndRequest {
    /// Whether each transaction of this producer ends with a higher epoch, as from `transaction.version` 2 (KIP-890).
    pub fn raises_epoch(&self) -> bool {
        self.transaction_version >= 2
    }
}
