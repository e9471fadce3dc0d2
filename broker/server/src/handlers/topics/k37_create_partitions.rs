//! CreatePartitions
//!
//! Behaviour: the count is the new total and must exceed the current count. Responds once every core has the
//! partitions. From v3 on, additions over the client's quota are rejected (KIP-599).

use std::collections::HashMap;

use thalweg_cluster::balance::Placer;
use thalweg_messages::space::{PARTITIONS, REPLICAS};
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::Command;
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_model::space_rules::TopicRules;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse, TopicName};

use crate::creation::{self, PartitionBudgets};
use crate::handlers::changes::{Changes, catch_up};
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 3 };

/// A valid addition of partitions.
struct Addition {
    command: Command,
    partitions: usize,
}

pub(crate) async fn handle(context: Context, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let validate_only = request.validate_only;
    let (is_behind, request) = context.compute(0, move |view| (is_behind(view, &request), request)).await;
    if is_behind {
        catch_up(&context.core).await;
    }

    let placer = Placer::new(&context.core, &context.core.image());
    // A short request can ask for many partitions.
    let (mut results, changes) = context.apart(move |view| plan(view, &request, placer)).await;

    let mut fail = |slot: usize, refused: Refused| {
        if let Some(result) = results.get_mut(slot) {
            refused.write(&mut result.error_code, &mut result.error_message);
        }
    };
    let changes = changes.within_quota(&context, 3, &mut fail).await;
    if !validate_only {
        changes.commit(&context.core, fail).await;
    }
    CreatePartitionsResponse::default().with_results(results)
}

/// Whether a permitted topic names a broker that is missing from this node's image, or has a space.
fn is_behind(view: &View, request: &CreatePartitionsRequest) -> bool {
    request.topics.iter().any(|topic| {
        let mut assigned = topic.assignments.iter().flatten().flat_map(|assignment| &assignment.broker_ids);
        let names_stranger = assigned.any(|node| !view.image.brokers.contains_key(&node.0));
        (names_stranger || view.image.spaces.of(&topic.name).is_some())
            && view.is_allowed(Operation::Alter, ResourceType::Topic, &topic.name)
    })
}

fn plan(
    view: &View,
    request: &CreatePartitionsRequest,
    mut placer: Placer,
) -> (Vec<CreatePartitionsTopicResult>, Changes) {
    let mut occurrences: HashMap<&TopicName, usize> = HashMap::new();
    for topic in &request.topics {
        *occurrences.entry(&topic.name).or_default() += 1;
    }

    let mut results = Vec::with_capacity(occurrences.len());
    let mut changes = Changes::default();
    let mut budgets = PartitionBudgets::default();
    let mut room = PARTITIONS_PER_REQUEST_MAX;
    for topic in &request.topics {
        let checked = match occurrences.remove(&topic.name) {
            // A duplicate name gets a single error.
            None => continue,
            Some(1) => check(view, topic, &mut room, &mut budgets, &mut placer),
            Some(_) => Err(Refused::new(ErrorCode::InvalidRequest, "Duplicate topic name.")),
        };
        let mut result = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
        match checked {
            Ok(Addition { command, partitions }) => changes.push_partitions(results.len(), command, partitions),
            Err(refused) => view.brief(refused).write(&mut result.error_code, &mut result.error_message),
        }
        results.push(result);
    }
    (results, changes)
}

fn check(
    view: &View,
    wanted: &CreatePartitionsTopic,
    room: &mut usize,
    budgets: &mut PartitionBudgets,
    placer: &mut Placer,
) -> Result<Addition, Refused> {
    view.check_topic(Operation::Alter, &wanted.name)?;
    let image = &view.image;
    let topic = image.topic(wanted.name.0.as_str()).ok_or_else(|| {
        Refused::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
    })?;
    crate::audit_topic::protect(topic)?;
    if let Some(own) = OwnTopic::of(topic) {
        return Err(own.forbid_partitions().into());
    }
    if let Some(mirror) = topic.active_mirror() {
        let message = format!("The topic is a mirror of link `{}`; add partitions at its source.", mirror.link);
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    }
    let existing = topic.partitions.len();
    let count = usize::try_from(wanted.count).unwrap_or(0);
    if count <= existing {
        let message = format!(
            "The topic {} currently has {existing} partition(s); {} would not be an increase.",
            topic.name, wanted.count
        );
        return Err(Refused::new(ErrorCode::InvalidPartitions, message));
    }
    let added = count - existing;
    let Some(left) = room.checked_sub(added) else {
        let message = format!("One request can add at most {PARTITIONS_PER_REQUEST_MAX} partitions.");
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    };
    *room = left;
    let factor = topic.partitions.first().map_or(1, |info| info.replicas.len());
    let assignments = match &wanted.assignments {
        None => creation::assign(placer, Some(topic), added, factor)?,
        Some(given) if given.len() != added => {
            let message = format!(
                "Attempted to add {added} additional partition(s), but only {} assignment(s) were specified.",
                given.len()
            );
            return Err(Refused::new(ErrorCode::InvalidReplicaAssignment, message));
        }
        Some(given) => given.iter().map(|one| one.broker_ids.iter().map(|id| id.0).collect()).collect(),
    };
    creation::check_assignments(image, &assignments)?;
    if let Some(rules) = TopicRules::of(image, &topic.name, &view.config.layers) {
        rules.check_count(PARTITIONS, count)?;
        assignments.iter().try_for_each(|replicas| rules.check_count(REPLICAS, replicas.len()))?;
    }
    budgets.take(image, &topic.name, added)?;
    Ok(Addition { command: Command::AddPartitions { id: topic.id, existing, assignments }, partitions: added })
}
