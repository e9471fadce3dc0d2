//! OffsetDelete (KIP-496)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use thalweg_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use thalweg_protocol::{PartitionIndex, VersionRange};

use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, mut request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let group = request.group_id.0.clone();
    let image = context.core.image();
    if let Err(code) = context.check_group(Operation::Delete, &group) {
        return OffsetDeleteResponse::default().with_error_code(code.code());
    }
    let refused = take_refused(&context, &mut request);
    match groups::tell(&context, &group, move |shard, caller, now| shard.delete_offsets(&request, caller, now)).await {
        Ok(mut response) => {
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
        refused.extend(checked.err().map(|code| {
            let partitions = topic.partitions.iter().map(|partition| {
                OffsetDeleteResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code.code())
            });
            OffsetDeleteResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
        }));
        checked.is_ok()
    });
    refused
}
