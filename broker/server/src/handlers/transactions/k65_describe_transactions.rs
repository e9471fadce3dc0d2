//! DescribeTransactions (KIP-664)
//!
//! Behaviour: a transaction that is completing lists only the partitions that still lack a marker. A repeated id is
//! answered once.

use thalweg_coordinator::transaction::{Described, TopicPartition, TransactionShard};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use thalweg_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ProducerId, TopicName, TransactionalId,
};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::{join_bounded, yield_if_due};

use crate::coordination::transaction_routes;
use crate::cores::Core;
use crate::handlers::stepwise;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: DescribeTransactionsRequest) -> DescribeTransactionsResponse {
    let ids = stepwise::apart(&context, move || stepwise::once(request.transactional_ids, |id| &id.0)).await;
    let described = ids.into_iter().map(|id| one(&context, id));
    DescribeTransactionsResponse::default().with_transaction_states(join_bounded(described).await)
}

async fn one(context: &Context, id: TransactionalId) -> TransactionState {
    let state = TransactionState::default().with_transactional_id(id.clone());
    match describe(context, id).await {
        Ok(described) => {
            let is_seen = |of: &TopicData| context.is_allowed(Operation::Describe, ResourceType::Topic, &of.topic);
            state
                .with_transaction_state(StrBytes::from_static_str(described.state.name()))
                .with_transaction_timeout_ms(described.timeout_ms)
                .with_transaction_start_time_ms(described.started_at.0)
                .with_producer_id(ProducerId(described.producer.id.0))
                .with_producer_epoch(described.producer.epoch.0)
                .with_topics(stepwise::filter(topics(described.partitions), is_seen).await)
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
    let allowance = context.allowance();
    let asked = context.core.on(context.core.owner(shard), move |core: Core| async move {
        let hosted = core.shard::<TransactionShard>(shard).await?;
        // The jobs for many ids can arrive together.
        yield_if_due().await;
        allowance.check()?;
        let described = hosted.shard.borrow().describe(&id.0)?;
        allowance.pay(described.partitions.iter().map(|of| size_of::<TopicData>() + of.topic.len()).sum())?;
        Ok::<_, ErrorCode>(described)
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
