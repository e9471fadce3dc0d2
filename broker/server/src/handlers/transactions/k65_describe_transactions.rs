//! DescribeTransactions (KIP-664)
//!
//! Behaviour: a transaction that is completing lists only the partitions that still lack a marker.

use thalweg_coordinator::transaction::{Described, TopicPartition, TransactionShard};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use thalweg_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TopicName, TransactionalId,
};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;

use crate::coordination::transaction_routes;
use crate::cores::Core;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: DescribeTransactionsRequest) -> DescribeTransactionsResponse {
    let described = request.transactional_ids.into_iter().map(|id| one(&context, id));
    DescribeTransactionsResponse::default().with_transaction_states(join_bounded(described).await)
}

async fn one(context: &Context, id: TransactionalId) -> TransactionState {
    let state = TransactionState::default().with_transactional_id(id.clone());
    match describe(context, id).await {
        Ok(mut described) => {
            let is_seen = |of: &TopicPartition| context.is_allowed(Operation::Describe, ResourceType::Topic, &of.topic);
            described.partitions.retain(is_seen);
            state
                .with_transaction_state(StrBytes::from_static_str(described.state.name()))
                .with_transaction_timeout_ms(described.timeout_ms)
                .with_transaction_start_time_ms(described.started_at.0)
                .with_producer_id(ProducerId(described.producer.id.0))
                .with_producer_epoch(described.producer.epoch.0)
                .with_topics(topics(described.partitions))
        }
        Err(code) => state.with_error_code(code.code()),
    }
}

async fn describe(context: &Context, id: TransactionalId) -> Result<Described, ErrorCode> {
    context.check_transactional_id(Operation::Describe, &id)?;
    if id.0.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let shard = transaction_routes::shard_of(&context.core, &id.0)?;
    let asked = context.core.on(context.core.owner(shard), move |core: Core| async move {
        let hosted = core.shard::<TransactionShard>(shard).await?;
        let shard = hosted.shard.borrow();
        shard.describe(&id.0)
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// Groups sorted partitions by topic.
fn topics(partitions: Vec<TopicPartition>) -> Vec<TopicData> {
    let mut topics: Vec<TopicData> = Vec::new();
    for TopicPartition { topic, index } in partitions {
        match topics.last_mut() {
            Some(last) if last.topic.0 == topic => last.partitions.push(index),
            _ => topics.push(TopicData::default().with_topic(TopicName(topic)).with_partitions(vec![index])),
        }
    }
    topics
}
