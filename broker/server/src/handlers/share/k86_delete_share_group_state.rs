//! DeleteShareGroupState (KIP-932)
//!
//! Behaviour: deletes the state of share-partitions. A share-partition without state counts as deleted.

use thalweg_coordinator::share::Ask;
use thalweg_model::limits::NESTED_JOINS_AT_ONCE_MAX;
use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::delete_share_group_state_response::{DeleteStateResult, PartitionResult};
use thalweg_protocol::messages::{DeleteShareGroupStateRequest, DeleteShareGroupStateResponse};
use thalweg_reactor::{join_at_most, join_bounded};

use super::state;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: DeleteShareGroupStateRequest) -> DeleteShareGroupStateResponse {
    let group = state::admit(&context, &request.group_id);
    // An empty group id gets an empty response. Partitions run concurrently, so that they share a write to the drive.
    let topics = request.topics.iter().filter(|_| !request.group_id.is_empty());
    let results = topics.map(async |topic| {
        let partitions = topic.partitions.iter().map(async |partition| {
            let ask = Ask::Delete;
            let kept = state::ask(&context, &group, (topic.topic_id, partition.partition), ask).await;
            let (code, message) = state::told(kept.err());
            let result = PartitionResult::default().with_partition(partition.partition);
            result.with_error_code(code).with_error_message(message)
        });
        DeleteStateResult::default().with_topic_id(topic.topic_id).with_partitions(join_bounded(partitions).await)
    });
    let results = join_at_most(NESTED_JOINS_AT_ONCE_MAX, results).await;
    context.discard(request).await;
    DeleteShareGroupStateResponse::default().with_results(results)
}
