//! ListPartitionReassignments (KIP-455)
//!
//! Behaviour: omits partitions without a running reassignment, including unknown partitions, as in Kafka.

use std::collections::BTreeSet;

use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use thalweg_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
use thalweg_protocol::{PartitionIndex, VersionRange};

use crate::handlers::topics;
use crate::refused::Refused;
use crate::request::{Context, OverBudget, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let items = if request.topics.is_none() { context.core.image().partition_count() } else { 0 };
    let listing = move |view: &View| {
        let mut response = ListPartitionReassignmentsResponse::default();
        if let Err(code) = view.check_cluster(Operation::Describe) {
            return response.with_error_code(code.code());
        }
        match list(view, &request) {
            Ok(topics) => response.topics = topics,
            Err(over) => Refused::from(over).write(&mut response.error_code, &mut response.error_message),
        }
        response
    };
    context.compute(items, listing).await
}

fn list(view: &View, request: &ListPartitionReassignmentsRequest) -> Result<Vec<OngoingTopicReassignment>, OverBudget> {
    let mut listed = Vec::new();
    let Some(wanted) = &request.topics else {
        for topic in view.image.topics.values() {
            listed.extend(of_topic(view, topic, (0..).take(topic.partitions.len()))?);
        }
        return Ok(listed);
    };

    for named in wanted {
        if let Some(topic) = view.image.topic(named.name.0.as_str()) {
            let indexes: BTreeSet<i32> = named.partition_indexes.iter().copied().collect();
            listed.extend(of_topic(view, topic, indexes.into_iter())?);
        }
    }
    Ok(listed)
}

/// `None` if none of these partitions is being reassigned.
fn of_topic(
    view: &View,
    topic: &Topic,
    indexes: impl Iterator<Item = i32>,
) -> Result<Option<OngoingTopicReassignment>, OverBudget> {
    let mut partitions = Vec::new();
    for index in indexes {
        let Some(info) = topic.partition(PartitionIndex(index)).filter(|info| info.is_reassigning()) else { continue };
        let ongoing = OngoingPartitionReassignment::default()
            .with_partition_index(index)
            .with_replicas(topics::broker_ids(&info.replicas))
            .with_adding_replicas(topics::broker_ids(&info.adding))
            .with_removing_replicas(topics::broker_ids(&info.removing));
        view.allowance.pay_for(&ongoing)?;
        partitions.push(ongoing);
    }
    if partitions.is_empty() {
        return Ok(None);
    }

    let ongoing = OngoingTopicReassignment::default().with_name(topics::wire(&topic.name));
    view.allowance.pay_for(&ongoing)?;
    Ok(Some(ongoing.with_partitions(partitions)))
}
