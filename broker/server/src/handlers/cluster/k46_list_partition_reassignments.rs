//! ListPartitionReassignments (KIP-455)
//!
//! Behaviour: omits partitions without a running reassignment, including unknown partitions, as in Kafka.

use std::sync::Arc;

use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use thalweg_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

use crate::handlers::topics;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(code) = context.check_cluster(Operation::Describe) {
        return ListPartitionReassignmentsResponse::default().with_error_code(code.code());
    }
    let image = context.core.image();
    let listed = match &request.topics {
        None => image.topics.values().map(|topic| of_topic(topic, |_| true)).collect::<Vec<_>>(),
        Some(wanted) => {
            let found =
                wanted.iter().filter_map(|one| Some((image.topic(one.name.0.as_str())?, &one.partition_indexes)));
            found.map(|(topic, indexes)| of_topic(topic, |index| indexes.contains(&index))).collect()
        }
    };
    let under_way = listed.into_iter().filter(|topic| !topic.partitions.is_empty());
    ListPartitionReassignmentsResponse::default().with_topics(under_way.collect())
}

fn of_topic(topic: &Arc<Topic>, is_wanted: impl Fn(i32) -> bool) -> OngoingTopicReassignment {
    let indexed = (0..).zip(&topic.partitions).filter(|(index, info)| is_wanted(*index) && info.is_reassigning());
    let partitions = indexed.map(|(index, info)| {
        OngoingPartitionReassignment::default()
            .with_partition_index(index)
            .with_replicas(topics::broker_ids(&info.replicas))
            .with_adding_replicas(topics::broker_ids(&info.adding))
            .with_removing_replicas(topics::broker_ids(&info.removing))
    });
    OngoingTopicReassignment::default().with_name(topics::wire(&topic.name)).with_partitions(partitions.collect())
}
