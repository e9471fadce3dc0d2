//! AlterPartitionReassignments (KIP-455)
//!
//! Behaviour: follows Kafka's controller. An accepted reassignment is in the controller's log before the response is
//! sent. The partition's leader then changes the Raft group's members, and ListPartitionReassignments lists the
//! partition until that is complete. A cancellation reassigns the partition back, so the adding replicas briefly appear
//! as removing.
//!
//! Version notes:
//! - v1 says whether the replication factor may change (KIP-860)

use std::collections::BTreeSet;

use thalweg_messages::space::REPLICAS;
use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::Operation;
use thalweg_model::space_rules::TopicRules;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::alter_partition_reassignments_request::ReassignablePartition;
use thalweg_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use thalweg_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId};
use thalweg_protocol::{PartitionIndex, Quoted, VersionRange};

use super::PartitionSlot;
use crate::handlers::changes::{Changes, catch_up};
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

struct Plan {
    response: AlterPartitionReassignmentsResponse,
    changes: Changes,
    /// The position of each command's result.
    slots: Vec<PartitionSlot>,
}

pub(crate) async fn handle(
    context: Context,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    // The plan checks brokers and replication factors, which may just have changed.
    if context.check_cluster(Operation::Alter).is_ok() {
        catch_up(&context.core).await;
    }
    let Plan { mut response, changes, slots } = context.compute(0, move |view| plan(view, &request)).await;

    let fail = |command: usize, refused: Refused| {
        let Some(slot) = slots.get(command) else { return };
        let topic = response.responses.get_mut(slot.topic);
        if let Some(result) = topic.and_then(|topic| topic.partitions.get_mut(slot.partition)) {
            refused.write(&mut result.error_code, &mut result.error_message);
        }
    };
    changes.commit(&context.core, fail).await;
    response
}

fn plan(view: &View, request: &AlterPartitionReassignmentsRequest) -> Plan {
    let may_resize = request.allow_replication_factor_change;
    let allowed = view.check_cluster(Operation::Alter);
    let response = AlterPartitionReassignmentsResponse::default()
        .with_error_code(allowed.err().unwrap_or(ErrorCode::None).code())
        .with_allow_replication_factor_change(may_resize);

    let mut plan = Plan { response, changes: Changes::default(), slots: Vec::new() };
    for topic in &request.topics {
        let mut results = Vec::with_capacity(topic.partitions.len());
        for wanted in &topic.partitions {
            let mut result = ReassignablePartitionResponse::default().with_partition_index(wanted.partition_index);
            let planned =
                allowed.map_err(Refused::from).and_then(|()| command(&view.image, &topic.name, wanted, may_resize));
            match planned.and_then(|command| check_bound(view, &topic.name, wanted).map(|()| command)) {
                Ok(command) => {
                    plan.changes.push(plan.slots.len(), command);
                    plan.slots.push(PartitionSlot { topic: plan.response.responses.len(), partition: results.len() });
                }
                Err(refused) => view.brief(refused).write(&mut result.error_code, &mut result.error_message),
            }
            results.push(result);
        }
        let answered = ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(results);
        plan.response.responses.push(answered);
    }
    plan
}

fn command(
    image: &ClusterImage,
    name: &str,
    wanted: &ReassignablePartition,
    may_resize: bool,
) -> Result<Command, Refused> {
    let unknown = |message| Refused::new(ErrorCode::UnknownTopicOrPartition, message);
    let topic = image.topic(name).ok_or_else(|| unknown(format!("Unable to find a topic named {}.", Quoted(name))))?;
    let index = PartitionIndex(wanted.partition_index);
    let info = topic.partition(index).ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
    let replicas = match &wanted.replicas {
        Some(replicas) => {
            check_replicas(image, replicas)?;
            if !may_resize {
                check_size(info, replicas.len())?;
            }
            if let Some(own) = OwnTopic::of(topic) {
                own.check_replicas(image, info, replicas.len())?;
            }
            Some(replicas.iter().map(|node| node.0).collect())
        }
        None if info.is_reassigning() => None,
        None => {
            let message = "No partition reassignment is in progress.";
            return Err(Refused::new(ErrorCode::NoReassignmentInProgress, message));
        }
    };
    Ok(Command::ReassignPartition { id: topic.id, partition: index.0, replicas, assigned: None })
}

/// A move that keeps the number of replicas passes, even if that lies outside the space's bound.
fn check_bound(view: &View, name: &str, wanted: &ReassignablePartition) -> Result<(), Refused> {
    let info = view.image.topic(name).and_then(|topic| topic.partition(PartitionIndex(wanted.partition_index)));
    if let Some(rules) = TopicRules::of(&view.image, name, &view.config.layers)
        && let Some(replicas) = &wanted.replicas
        && info.is_some_and(|info| info.replication_factor() != replicas.len())
    {
        rules.check_count(REPLICAS, replicas.len())?;
    }
    Ok(())
}

/// Rejects a change of the replication factor. During a reassignment, the target's size counts.
fn check_size(info: &PartitionInfo, wanted: usize) -> Result<(), Refused> {
    let size = info.target().len();
    if size == wanted {
        return Ok(());
    }
    let message = format!("The replication factor is changed from {size} to {wanted}");
    Err(Refused::new(ErrorCode::InvalidReplicationFactor, message))
}

/// The list must be non-empty and name distinct, registered brokers.
fn check_replicas(image: &ClusterImage, replicas: &[BrokerId]) -> Result<(), Refused> {
    let refused = |message: String| Err(Refused::new(ErrorCode::InvalidReplicaAssignment, message));
    if replicas.is_empty() {
        return refused("The manual partition assignment includes an empty replica list.".to_owned());
    }
    let mut seen = BTreeSet::new();
    for BrokerId(node) in replicas {
        if !image.brokers.contains_key(node) {
            return refused(format!(
                "The manual partition assignment includes broker {node}, but no such broker is registered."
            ));
        }
        if !seen.insert(node) {
            return refused(format!("The manual partition assignment includes the broker {node} more than once."));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use thalweg_model::metadata::Command;

    use super::*;

    /// Two brokers; partition 0 of `t` on the first.
    fn image() -> ClusterImage {
        let mut image = ClusterImage::default();
        let register = |node_id| Command::RegisterBroker {
            node_id,
            endpoints: Vec::new(),
            rack: None,
            rpc: None,
            directory_id: uuid::Uuid::nil(),
        };
        let topic = Command::CreateTopic {
            name: "t".to_owned(),
            id: uuid::Uuid::from_u128(1),
            internal: false,
            assignments: vec![vec![1]],
            configs: std::collections::BTreeMap::new(),
        };
        for command in [register(1), register(2), topic] {
            assert!(image.apply(command).is_ok());
        }
        image
    }

    fn ask(
        image: &ClusterImage,
        name: &str,
        index: i32,
        replicas: Option<&[i32]>,
        may_resize: bool,
    ) -> Result<Command, ErrorCode> {
        let replicas = replicas.map(|nodes| nodes.iter().map(|node| BrokerId(*node)).collect());
        let wanted = ReassignablePartition::default().with_partition_index(index).with_replicas(replicas);
        command(image, name, &wanted, may_resize).map_err(|refused| refused.code)
    }

    #[test]
    fn mistakes_get_kafkas_codes() {
        let image = image();
        for (name, index, replicas, code) in [
            ("t", 0, Some(&[][..]), ErrorCode::InvalidReplicaAssignment),
            ("t", 0, Some(&[3]), ErrorCode::InvalidReplicaAssignment),
            ("t", 0, Some(&[1, 1]), ErrorCode::InvalidReplicaAssignment),
            ("t", 0, None, ErrorCode::NoReassignmentInProgress),
            ("t", 1, Some(&[1]), ErrorCode::UnknownTopicOrPartition),
            ("u", 0, Some(&[1]), ErrorCode::UnknownTopicOrPartition),
        ] {
            assert_eq!(ask(&image, name, index, replicas, true), Err(code), "{name}:{index} {replicas:?}");
        }
        assert_eq!(ask(&image, "t", 0, Some(&[1, 2]), false), Err(ErrorCode::InvalidReplicationFactor));
    }

    #[test]
    fn a_reassignment_is_under_way_until_it_is_finished_and_can_be_cancelled_until_then() {
        let mut image = image();
        let moved = ask(&image, "t", 0, Some(&[2]), false).unwrap_or_else(|code| panic!("{code:?}"));
        assert!(image.apply(moved).is_ok());
        assert_eq!(ask(&image, "t", 0, Some(&[1, 2]), false), Err(ErrorCode::InvalidReplicationFactor));
        let cancelled = ask(&image, "t", 0, None, true).unwrap_or_else(|code| panic!("{code:?}"));
        assert!(image.clone().apply(cancelled).is_ok());
        let (id, assigned) = (uuid::Uuid::from_u128(1), image.version);
        assert!(image.apply(Command::FinishReassignment { id, partition: 0, assigned }).is_ok());
        assert_eq!(ask(&image, "t", 0, None, true), Err(ErrorCode::NoReassignmentInProgress));
        let info = image.topic("t").and_then(|topic| topic.partition(PartitionIndex(0)));
        assert_eq!(info.map(|info| info.replicas.clone()), Some(vec![2]));
    }
}
