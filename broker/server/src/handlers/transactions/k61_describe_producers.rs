//! DescribeProducers (KIP-664)
//!
//! Behaviour: returns the producer state on a partition's leader, including open transactions. Tools use it to find
//! hanging transactions. A repeated partition is answered once, because each answer can take megabytes.

use std::collections::BTreeSet;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use thalweg_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ProducerId};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::yield_if_due;

use crate::cores::Core;
use crate::handlers::split::{Asked, ask_owners};
use crate::request::{Answer, Context};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

/// The wire value for an unknown field.
const NONE: i64 = -1;

pub(crate) async fn answer(context: &Context, request: DescribeProducersRequest) -> Answer {
    let _turn = context.core.budgets.producer_lists.take(1).await;
    context.respond_apart(handle(context, request).await).await
}

async fn handle(context: &Context, mut request: DescribeProducersRequest) -> DescribeProducersResponse {
    let mut asked = Vec::new();
    let mut seen = BTreeSet::new();
    for topic in &mut request.topics {
        for partition in std::mem::take(&mut topic.partition_indexes) {
            yield_if_due().await;
            if seen.insert((topic.name.clone(), partition)) {
                topic.partition_indexes.push(partition);
                asked.push(Asked { topic: topic.name.clone(), partition, question: () });
            }
        }
    }

    let mut answers = ask_owners(context, Some(Operation::Read), &asked, describe).await.into_iter();
    let topics = request.topics.into_iter().map(|topic| {
        let invalid = check_topic_name(&topic.name.0).err();
        let partitions = topic.partition_indexes.iter().zip(answers.by_ref()).map(|(index, answer)| {
            let response = PartitionResponse::default().with_partition_index(*index);
            match (&invalid, answer) {
                (Some(why), _) => response
                    .with_error_code(ErrorCode::InvalidTopicException.code())
                    .with_error_message(Some(StrBytes::from_string(format!("Topic name is invalid: {why}")))),
                (None, Ok(producers)) => response.with_active_producers(producers),
                (None, Err(code)) => response.with_error_code(code.code()),
            }
        });
        let partitions = partitions.collect();
        TopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    let topics = topics.collect();
    DescribeProducersResponse::default().with_topics(topics)
}

async fn describe(core: Core, group: GroupId, (): ()) -> Result<Vec<ProducerState>, ErrorCode> {
    let partition = core.partition_here(group)?;
    if !partition.borrow().serves() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    let producers = partition.borrow().log.borrow().producers().clone();

    let mut described = Vec::with_capacity(producers.len());
    for (id, entry) in producers.iter() {
        yield_if_due().await;
        let state = ProducerState::default()
            .with_producer_id(ProducerId(id.0))
            .with_producer_epoch(i32::from(entry.epoch.0))
            .with_last_sequence(entry.batches.back().map_or(-1, |batch| batch.last_sequence))
            .with_last_timestamp(entry.last_timestamp().0)
            .with_coordinator_epoch(entry.coordinator_epoch.max(-1))
            .with_current_txn_start_offset(entry.transaction_first_offset.map_or(NONE, |offset| offset.0));
        described.push(state);
    }
    Ok(described)
}
