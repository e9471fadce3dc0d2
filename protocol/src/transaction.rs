//! The types that coordinators and partition logs share about transactions.

use crate::{ProducerEpoch, ProducerId};

/// The end of a transaction, as a coordinator asks a leader to write it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EndRequest {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    pub coordinator_epoch: i32,
    /// `transaction.version` of the transaction.
    pub transaction_version: i8,
}
