//! ReadShareGroupStateSummary (KIP-932)
//!
//! Behaviour: returns the start offset of each share-partition, or -1 if it is uninitialized.
//!
//! Version notes:
//! - v1 the count of records after the start offset whose delivery is complete (KIP-1226)

use thalweg_coordinator::share::partition::KeptState;
use thalweg_model::limits::NESTED_JOINS_AT_ONCE_MAX;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::read_share_group_state_summary_response::{PartitionResult, ReadStateSummaryResult};
use thalweg_protocol::messages::{ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse};
use thalweg_reactor::{join_at_most, join_bounded};

use super::state;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

/// The start offset of an uninitialized share-partition.
const UNKNOWN: i64 = -1;
const UNKNOWN_COUNT: i32 = -1;

pub(crate) async fn handle(
    context: Context,
    request: ReadShareGroupStateSummaryRequest,
) -> ReadShareGroupStateSummaryResponse {
    let group = state::admit(&context, &request.group_id);
    // An empty group id gets an empty response.
    let topics = request.topics.iter().filter(|_| !request.group_id.is_empty());
    let results = topics.map(async |topic| {
        let partitions = topic.partitions.iter().map(async |partition| {
            let of = (topic.topic_id, partition.partition);
            let kept = state::summary(&context, &group, of).await;
            result(partition.partition, kept)
        });
        ReadStateSummaryResult::default().with_topic_id(topic.topic_id).with_partitions(join_bounded(partitions).await)
    });
    let results = join_at_most(NESTED_JOINS_AT_ONCE_MAX, results).await;
    context.discard(request).await;
    ReadShareGroupStateSummaryResponse::default().with_results(results)
}

fn result(index: i32, kept: Result<Option<(KeptState, i32)>, ErrorCode>) -> PartitionResult {
    let result = PartitionResult::default().with_partition(index);
    match kept {
        Ok(Some((kept, leader_epoch))) => result
            .with_state_epoch(kept.state_epoch)
            .with_leader_epoch(leader_epoch)
            .with_start_offset(kept.start_offset)
            .with_delivery_complete_count(kept.delivery_complete_count),
        Ok(None) => result.with_start_offset(UNKNOWN).with_delivery_complete_count(UNKNOWN_COUNT),
        Err(code) => {
            let (code, message) = state::told(Some(code));
            result.with_error_code(code).with_error_message(message)
        }
    }
}
