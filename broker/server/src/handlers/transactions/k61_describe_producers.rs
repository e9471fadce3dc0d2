//! DescribeProducers (KIP-664)
//!
//! Behaviour: returns the producer state on a partition's leader, including open transactions. Tools use it to find
//! hanging transactions. A repeated partition is answered once, because each answer can take megabytes.

use std::collections::{HashMap, HashSet};

use thalweg_model::security::acl::Operation;
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_producers_request::TopicRequest;
use thalweg_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use thalweg_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ProducerId, TopicName};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::yield_if_due;

use crate::cores::Core;
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::handlers::split::{Asked, ask_owners};
use crate::handlers::stepwise;
use crate::request::{Allowance, Context};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

/// The wire value for an unknown field.
const NONE: i64 = -1;

/// The partitions of an invalid topic that get a message besides their error code.
const MESSAGES_PER_TOPIC_MAX: usize = 4;

/// The memory of one producer: its struct, and its encoded form.
const PRODUCER_BYTES: usize = size_of::<ProducerState>() + 40;

of_topic!(TopicRequest, name, partition_indexes: i32);
of_topic!(TopicResponse, name, partitions: PartitionResponse);

pub(crate) async fn handle(context: Context, request: DescribeProducersRequest) -> DescribeProducersResponse {
    let mut pieces = Pieces::new(stepwise::apart(&context, move || once(request.topics)).await);
    let mut topics = Vec::new();
    while let Some(piece) = pieces.next_piece().await {
        pieces::append(&mut topics, describe_topics(&context, piece).await);
    }
    DescribeProducersResponse::default().with_topics(topics)
}

fn once(mut topics: Vec<TopicRequest>) -> Vec<TopicRequest> {
    let mut seen: HashMap<TopicName, HashSet<i32>> = HashMap::new();
    for topic in &mut topics {
        let seen = seen.entry(topic.name.clone()).or_default();
        topic.partition_indexes.retain(|index| seen.insert(*index));
    }
    topics
}

async fn describe_topics(context: &Context, topics: Vec<TopicRequest>) -> Vec<TopicResponse> {
    let allowance = context.allowance();
    let mut asked = Vec::new();
    for topic in &topics {
        let ask = |index: &i32| Asked { topic: topic.name.clone(), partition: *index, question: allowance.clone() };
        asked.extend(topic.partition_indexes.iter().map(ask));
    }

    let mut answers = ask_owners(context, Some(Operation::Read), &asked, describe).await.into_iter();
    let topics = topics.into_iter().map(|topic| {
        let invalid = check_topic_name(&topic.name.0).err();
        let message = invalid.map(|why| StrBytes::from_string(format!("Topic name is invalid: {why}")));
        let results = topic.partition_indexes.iter().zip(answers.by_ref());
        let partitions = results.enumerate().map(|(position, (index, answer))| {
            let response = PartitionResponse::default().with_partition_index(*index);
            match (&message, answer) {
                (Some(message), _) => response
                    .with_error_code(ErrorCode::InvalidTopicException.code())
                    .with_error_message((position < MESSAGES_PER_TOPIC_MAX).then(|| message.clone())),
                (None, Ok(producers)) => response.with_active_producers(producers),
                (None, Err(code)) => response.with_error_code(code.code()),
            }
        });
        let partitions = partitions.collect();
        TopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    topics.collect()
}

async fn describe(core: Core, group: GroupId, allowance: Allowance) -> Result<Vec<ProducerState>, ErrorCode> {
    let partition = core.partition_here(group)?;
    if !partition.borrow().serves() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    let producers = partition.borrow().log.borrow().producers().clone();
    allowance.pay(PRODUCER_BYTES * producers.len())?;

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
