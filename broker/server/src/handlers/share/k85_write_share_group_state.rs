//! WriteShareGroupState (KIP-932)
//!
//! Behaviour: stores changes to share-partitions, and responds once they are durable.
//!
//! Version notes:
//! - v1 the count of records after the start offset whose delivery is complete (KIP-1226)

use thalweg_coordinator::share::partition::StateChange;
use thalweg_coordinator::share::{Ask, partition as kept};
use thalweg_model::limits::NESTED_JOINS_AT_ONCE_MAX;
use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::write_share_group_state_request::StateBatch;
use thalweg_protocol::messages::write_share_group_state_response::{PartitionResult, WriteStateResult};
use thalweg_protocol::messages::{WriteShareGroupStateRequest, WriteShareGroupStateResponse};
use thalweg_reactor::{join_at_most, join_bounded};

use super::state;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: WriteShareGroupStateRequest) -> WriteShareGroupStateResponse {
    let group = state::admit(&context, &request.group_id);
    // An empty group id gets an empty response. Partitions run concurrently, so that they share a write to the drive.
    let topics = request.topics.iter().filter(|_| !request.group_id.is_empty());
    let results = topics.map(async |topic| {
        let partitions = topic.partitions.iter().map(async |partition| {
            let change = StateChange {
                start_offset: partition.start_offset,
                delivery_complete_count: partition.delivery_complete_count,
                batches: partition.state_batches.iter().map(batch).collect(),
            };
            let (state_epoch, leader_epoch) = (partition.state_epoch, partition.leader_epoch);
            let ask = Ask::Write { state_epoch, leader_epoch, change };
            let kept = state::ask(&context, &group, (topic.topic_id, partition.partition), ask).await;
            let (code, message) = state::told(kept.err());
            let result = PartitionResult::default().with_partition(partition.partition);
            result.with_error_code(code).with_error_message(message)
        });
        WriteStateResult::default().with_topic_id(topic.topic_id).with_partitions(join_bounded(partitions).await)
    });
    let results = join_at_most(NESTED_JOINS_AT_ONCE_MAX, results).await;
    context.discard(request).await;
    WriteShareGroupStateResponse::default().with_results(results)
}

fn batch(batch: &StateBatch) -> kept::StateBatch {
    kept::StateBatch {
        first: batch.first_offset,
        last: batch.last_offset,
        state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}
