//! OffsetDelete (KIP-496)
//!
//! Behaviour: a request of more than one [piece](crate::handlers::pieces) is written in several batches. An error of the
//! group ends it. The earlier pieces stay deleted, and the response lists them.

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use thalweg_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use thalweg_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use thalweg_protocol::{PartitionIndex, VersionRange};

use crate::handlers::groups;
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

of_topic!(OffsetDeleteRequestTopic, name, partitions: OffsetDeleteRequestPartition);
of_topic!(OffsetDeleteResponseTopic, name, partitions: OffsetDeleteResponsePartition);

pub(crate) async fn handle(context: Context, mut request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let fits = groups::may_repeat(&request.group_id, context.memory.size.get().elements);
    let mut pieces = Pieces::of_size(groups::piece_size(&request.group_id), std::mem::take(&mut request.topics));

    let mut topics = Vec::new();
    while let Some(piece) = pieces.next_piece().await {
        let response = if fits {
            delete(&context, request.clone().with_topics(piece), !topics.is_empty()).await
        } else {
            OffsetDeleteResponse::default().with_error_code(ErrorCode::InvalidRequest.code())
        };
        if response.error_code != 0 {
            context.discard(pieces).await;
            return response.with_topics(topics);
        }
        pieces::append(&mut topics, response.topics);
    }
    OffsetDeleteResponse::default().with_topics(topics)
}

async fn delete(context: &Context, mut request: OffsetDeleteRequest, is_later: bool) -> OffsetDeleteResponse {
    let group = request.group_id.0.clone();
    let image = context.core.image();
    if let Err(code) = context.check_group(Operation::Delete, &group) {
        return OffsetDeleteResponse::default().with_error_code(code.code());
    }
    if image.spaces.check_deletion("group", &group).is_err() {
        return OffsetDeleteResponse::default().with_error_code(ErrorCode::PolicyViolation.code());
    }
    let refused = take_refused(context, &mut request);
    // A group ends with its last offset, which an earlier piece may have deleted.
    let if_ended: Option<Vec<_>> = is_later.then(|| request.topics.iter().map(|topic| answer(topic, 0)).collect());
    match groups::tell(context, &group, move |shard, caller, now| shard.delete_offsets(&request, caller, now)).await {
        Ok(mut response) => {
            if let Some(topics) = if_ended.filter(|_| response.error_code == ErrorCode::GroupIdNotFound.code()) {
                response = OffsetDeleteResponse::default().with_topics(topics);
            }
            for topic in &mut response.topics {
                let known = image.topic(topic.name.0.as_str());
                for partition in topic.partitions.iter_mut().filter(|partition| partition.error_code == 0) {
                    let index = PartitionIndex(partition.partition_index);
                    if known.and_then(|topic| topic.partition(index)).is_none() {
                        partition.error_code = ErrorCode::UnknownTopicOrPartition.code();
                    }
                }
            }
            if response.error_code == 0 {
                response.topics.extend(refused);
            }
            response
        }
        Err(code) => OffsetDeleteResponse::default().with_error_code(code.code()),
    }
}

/// Removes the topics without READ permission from the request, and returns their error responses.
fn take_refused(context: &Context, request: &mut OffsetDeleteRequest) -> Vec<OffsetDeleteResponseTopic> {
    let mut refused = Vec::new();
    request.topics.retain(|topic| {
        let checked = context.check_topic(Operation::Read, &topic.name);
        refused.extend(checked.err().map(|code| answer(topic, code.code())));
        checked.is_ok()
    });
    refused
}

/// The same result for each partition.
fn answer(topic: &OffsetDeleteRequestTopic, code: i16) -> OffsetDeleteResponseTopic {
    let partitions = topic.partitions.iter().map(|partition| {
        OffsetDeleteResponsePartition::default().with_partition_index(partition.partition_index).with_error_code(code)
    });
    OffsetDeleteResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
}
