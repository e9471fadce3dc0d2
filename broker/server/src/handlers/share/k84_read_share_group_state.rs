//! ReadShareGroupState (KIP-932)
//!
//! Behaviour: returns the stored state of share-partitions, and fences writes from leader epochs older than the
//! request's. A second read changes nothing more, so the handler may run again.

use thalweg_coordinator::share::partition::KeptState;
use thalweg_coordinator::share::{Ask, partition as kept};
use thalweg_model::limits::NESTED_JOINS_AT_ONCE_MAX;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::read_share_group_state_response::{PartitionResult, ReadStateResult, StateBatch};
use thalweg_protocol::messages::{ReadShareGroupStateRequest, ReadShareGroupStateResponse};
use thalweg_reactor::{join_at_most, join_bounded};

use super::state;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: ReadShareGroupStateRequest) -> ReadShareGroupStateResponse {
    let group = state::admit(&context, &request.group_id);
    // An empty group id gets an empty response. Partitions run concurrently, so that they share a write to the drive.
    let topics = request.topics.iter().filter(|_| !request.group_id.is_empty());
    let results = topics.map(async |topic| {
        let partitions = topic.partitions.iter().map(async |partition| {
            let ask = Ask::Read { leader_epoch: partition.leader_epoch };
            let kept = state::ask(&context, &group, (topic.topic_id, partition.partition), ask).await;
            // An uninitialized share-partition cannot be read.
            let kept = kept.and_then(|kept| kept.ok_or(ErrorCode::InvalidRequest));
            let paid = kept.and_then(|kept| {
                context.allowance().pay(2 * size_of::<StateBatch>() * kept.batches.len())?;
                Ok(kept)
            });
            result(partition.partition, paid)
        });
        ReadStateResult::default().with_topic_id(topic.topic_id).with_partitions(join_bounded(partitions).await)
    });
    let results = join_at_most(NESTED_JOINS_AT_ONCE_MAX, results).await;
    context.discard(request).await;
    ReadShareGroupStateResponse::default().with_results(results)
}

fn result(index: i32, kept: Result<KeptState, ErrorCode>) -> PartitionResult {
    let result = PartitionResult::default().with_partition(index);
    match kept {
        Ok(kept) => result
            .with_state_epoch(kept.state_epoch)
            .with_start_offset(kept.start_offset)
            .with_state_batches(kept.batches.iter().map(batch).collect()),
        Err(code) => {
            let (code, message) = state::told(Some(code));
            result.with_error_code(code).with_error_message(message)
        }
    }
}

fn batch(kept: &kept::StateBatch) -> StateBatch {
    StateBatch::default()
        .with_first_offset(kept.first)
        .with_last_offset(kept.last)
        .with_delivery_state(kept.state)
        .with_delivery_count(kept.delivery_count)
}
