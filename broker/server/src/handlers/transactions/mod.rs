//! Transaction APIs:
//!
//! - for producers: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, TxnOffsetCommit, EndTxn
//! - for brokers and tools: WriteTxnMarkers, DescribeProducers, DescribeTransactions, ListTransactions
//!
//! The shared code here asks a transaction's coordinator, on any node.

mod delayed;
pub(crate) mod k22_init_producer_id;
pub(crate) mod k24_add_partitions_to_txn;
pub(crate) mod k25_add_offsets_to_txn;
pub(crate) mod k26_end_txn;
pub(crate) mod k27_write_txn_markers;
pub(crate) mod k28_txn_offset_commit;
pub(crate) mod k61_describe_producers;
pub(crate) mod k65_describe_transactions;
pub(crate) mod k66_list_transactions;
pub mod verification;

use thalweg_cluster::requests::transactions::Vouching;
use thalweg_coordinator::transaction::{Producer, STATE_TOPIC, TransactionVersion};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::TopicName;
use thalweg_protocol::{ProducerEpoch, ProducerId};

use crate::coordination::locate;
use crate::coordination::transaction_routes::{add_partitions, partition, verify_partitions};
use crate::request::Context;

/// Verifies that partitions are in a transaction, or adds them with transactions V2. Runs before the transaction's
/// first write to a partition. Returns the coordinator's code for each partition.
///
/// A producer that has moved here over a link is unknown. Java's client takes Kafka's error for that as fatal, so it is
/// told to abort, and EndTxn then gives it another id.
pub async fn verify_or_add(
    context: &Context,
    transactional_id: &str,
    producer_id: i64,
    producer_epoch: i16,
    partitions: &[(TopicName, i32)],
    add: bool,
) -> Vec<ErrorCode> {
    let mut codes = ask_coordinator(context, transactional_id, producer_id, producer_epoch, partitions, add).await;
    for code in codes.iter_mut().filter(|code| **code == ErrorCode::InvalidProducerIdMapping) {
        if add && context.core.image().has_had_links() {
            *code = ErrorCode::TransactionAbortable;
        }
    }
    codes
}

async fn ask_coordinator(
    context: &Context,
    transactional_id: &str,
    producer_id: i64,
    producer_epoch: i16,
    partitions: &[(TopicName, i32)],
    add: bool,
) -> Vec<ErrorCode> {
    let count = partitions.len();
    let leader = locate::leader_for(&context.core, STATE_TOPIC, transactional_id);
    if let Some(node) = leader.filter(|node| *node != context.core.shared.config.node_id) {
        let named = partitions.iter().map(|(topic, index)| (topic.0.to_string(), *index)).collect();
        let metadata_version = context.core.image().version;
        let id = transactional_id.to_owned();
        let vouching = Vouching { id, producer_id, producer_epoch, partitions: named, add, metadata_version };
        return context.core.ask_to_vouch(node, vouching, count).await;
    }
    if !context.core.catch_up(context.core.image().version).await {
        return vec![ErrorCode::CoordinatorNotAvailable; count];
    }
    let producer = Producer { id: ProducerId(producer_id), epoch: ProducerEpoch(producer_epoch) };
    let partitions: Vec<_> = partitions.iter().map(|(topic, index)| partition(topic, *index)).collect();
    if add {
        let code =
            add_partitions(&context.core, transactional_id, producer, partitions, TransactionVersion::V2, None).await;
        vec![code; count]
    } else {
        verify_partitions(&context.core, transactional_id, producer, partitions).await
    }
}

/// Maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for clients that predate KIP-588.
pub fn fenced_as_known(code: ErrorCode, known: bool) -> ErrorCode {
    if code == ErrorCode::ProducerFenced && !known { ErrorCode::InvalidProducerEpoch } else { code }
}
