//! The responses and effects of a transaction shard.

use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes};

use super::ErrorCode;
use super::version::TransactionVersion;
use crate::reply::declare_replies;

/// An action for the driver.
pub type Effect = crate::Effect<Response, Marking>;

/// A producer id with its epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Producer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// No producer.
    pub const NONE: Self = Self { id: ProducerId::NONE, epoch: NO_EPOCH };
}

/// The epoch of a producer that is not initialised yet.
pub(super) const NO_EPOCH: ProducerEpoch = ProducerEpoch(-1);

/// A partition of a transaction.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct TopicPartition {
    pub topic: StrBytes,
    pub index: i32,
}

declare_replies! {
    /// The response to a request.
    #[derive(Clone, PartialEq, Eq, Debug)]
    pub enum Response {
        /// For InitProducerId.
        Init(Result<Producer, ErrorCode>),
        /// For AddPartitionsToTxn and AddOffsetsToTxn: one result for all partitions.
        Added(ErrorCode),
        /// For a verification: one result per partition, in request order.
        Verified(Vec<ErrorCode>),
        /// For EndTxn: the next producer id and epoch, or [`Producer::NONE`] before transactions V2.
        Ended(Result<Producer, ErrorCode>),
    }
}

impl Response {
    /// Whether the producer only has to repeat its request, because the previous transaction is still ending.
    pub(super) fn asks_to_wait(&self) -> bool {
        match self {
            Self::Init(Ok(_)) | Self::Ended(Ok(_)) => false,
            Self::Init(Err(code)) | Self::Added(code) | Self::Ended(Err(code)) => {
                *code == ErrorCode::ConcurrentTransactions
            }
            Self::Verified(codes) => codes.iter().all(|code| *code == ErrorCode::ConcurrentTransactions),
        }
    }
}

/// A request to write a marker (a control batch with the decision) to each of `partitions`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Marking {
    pub transactional_id: StrBytes,
    pub producer: Producer,
    /// The leader epoch of the partition of `__transaction_state`.
    pub coordinator_epoch: i32,
    pub commit: bool,
    /// The version in use at the decision. With V2, the marker has a higher epoch than the records.
    pub version: TransactionVersion,
    /// A previous coordinator added partitions, which this node's image may still lack.
    pub inherited: bool,
    pub partitions: Vec<TopicPartition>,
}
