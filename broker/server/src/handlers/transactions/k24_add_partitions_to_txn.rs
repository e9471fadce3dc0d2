//! AddPartitionsToTxn
//!
//! Behaviour: adds all of a transaction's partitions or none. If one does not exist, the others get
//! OPERATION_NOT_ATTEMPTED.
//!
//! Version notes:
//! - v2 PRODUCER_FENCED (KIP-588)
//! - v4 is for brokers: several transactions per request, and verify-only mode (KIP-890); additions use transactions V2
//! - v5 TRANSACTION_ABORTABLE (KIP-890)

use thalweg_coordinator::transaction::{Producer, TransactionVersion};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use thalweg_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use thalweg_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, TopicName};
use thalweg_protocol::{ProducerEpoch, ProducerId, VersionRange};
use thalweg_reactor::join_bounded;

use crate::coordination::transaction_routes;
use crate::handlers::stepwise::{self, Pace};
use crate::handlers::{split, topics, transactions};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

pub(crate) async fn handle(context: Context, request: AddPartitionsToTxnRequest) -> AddPartitionsToTxnResponse {
    if context.version < 4 {
        let only = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(request.v3_and_below_transactional_id)
            .with_producer_id(request.v3_and_below_producer_id)
            .with_producer_epoch(request.v3_and_below_producer_epoch)
            .with_topics(request.v3_and_below_topics);
        let result = one(&context, only).await;
        return AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(result.topic_results);
    }
    if let Err(code) = context.check_cluster(Operation::ClusterAction) {
        context.discard(request).await;
        return AddPartitionsToTxnResponse::default().with_error_code(code.code());
    }
    let results = request.transactions.into_iter().map(|transaction| one(&context, transaction));
    AddPartitionsToTxnResponse::default().with_results_by_transaction(join_bounded(results).await)
}

async fn one(context: &Context, transaction: AddPartitionsToTxnTransaction) -> AddPartitionsToTxnResult {
    let codes = match check(context, &transaction).await {
        Ok(()) => ask(context, &transaction).await,
        Err(codes) => codes,
    };

    let mut codes = codes.into_iter();
    let mut topics = Vec::with_capacity(transaction.topics.len());
    let mut pace = Pace::default();
    for topic in transaction.topics {
        pace.advance().await;
        let result = |index| {
            let code = codes.next().unwrap_or(ErrorCode::UnknownServerError);
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(index)
                .with_partition_error_code(code.code())
        };
        let results = stepwise::map(topic.partitions, result).await;
        topics.push(AddPartitionsToTxnTopicResult::default().with_name(topic.name).with_results_by_partition(results));
    }
    AddPartitionsToTxnResult::default().with_transactional_id(transaction.transactional_id).with_topic_results(topics)
}

/// Every partition, in the order of the request.
fn partitions(topics: &[AddPartitionsToTxnTopic]) -> impl Iterator<Item = (&TopicName, i32)> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(move |index| (&topic.name, *index)))
}

/// Fails with a code for every partition if any is unknown or unauthorized. From v4 on, the sender is a broker that has
/// already authorized the client.
async fn check(context: &Context, transaction: &AddPartitionsToTxnTransaction) -> Result<(), Vec<ErrorCode>> {
    let topics = &transaction.topics;
    let needed = (context.version < 4).then_some(Operation::Write);
    if needed.is_some()
        && let Err(code) = context.check_transactional_id(Operation::Write, &transaction.transactional_id)
    {
        return Err(vec![code; topics.iter().map(|topic| topic.partitions.len()).sum()]);
    }
    let find = |topic: &TopicName| {
        // Clients must add groups with AddOffsetsToTxn, which checks the permission on the group.
        if needed.is_some() && crate::handlers::is_broker_owned(&context.core, &topic.0) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
        topics::find(context, needed, false, topic, uuid::Uuid::nil())
    };

    let mut codes = Vec::new();
    let mut has_failed = false;
    let mut pace = Pace::default();
    for topic in topics {
        pace.advance().await;
        let found = find(&topic.name);
        for index in &topic.partitions {
            pace.advance().await;
            let failure = split::group_of(&found, *index).err();
            has_failed |= failure.is_some();
            codes.push(failure.unwrap_or(ErrorCode::OperationNotAttempted));
        }
    }
    if has_failed { Err(codes) } else { Ok(()) }
}

async fn ask(context: &Context, transaction: &AddPartitionsToTxnTransaction) -> Vec<ErrorCode> {
    let producer =
        Producer { id: ProducerId(transaction.producer_id.0), epoch: ProducerEpoch(transaction.producer_epoch) };
    let id = transaction.transactional_id.0.as_str();
    let named = partitions(&transaction.topics);
    let wanted = stepwise::map(named, |(topic, index)| transaction_routes::partition(topic, index)).await;
    if transaction.verify_only {
        return transaction_routes::verify_partitions(&context.core, id, producer, wanted).await;
    }
    let version = if context.version < 4 { TransactionVersion::V0 } else { TransactionVersion::V2 };
    let count = wanted.len();
    let connection = super::delayed::checked_connection(context, version);
    let code = transaction_routes::add_partitions(&context.core, id, producer, wanted, version, connection).await;
    let code = super::delayed::close_if_superseded(context, code);
    vec![transactions::fenced_as_known(code, context.version >= 2); count]
}
