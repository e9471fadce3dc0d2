//! CreatePartitions
//!
//! Behaviour: the count is the new total and must exceed the current count. Responds once every core has the
//! partitions. From v3 on, additions over the client's quota are rejected (KIP-599).

use std::collections::HashSet;

use thalweg_cluster::balance::Placer;
use thalweg_cluster::controller::propose;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::Command;
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::creation;
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 3 };

pub(crate) async fn handle(context: Context, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let mut names = HashSet::new();
    let duplicates: HashSet<_> =
        request.topics.iter().filter(|topic| !names.insert(&topic.name)).map(|topic| topic.name.clone()).collect();
    let mut results = Vec::with_capacity(request.topics.len());
    let (mut answered, mut room) = (HashSet::new(), PARTITIONS_PER_REQUEST_MAX);
    for topic in request.topics.iter().filter(|topic| answered.insert(&topic.name)) {
        let done = if duplicates.contains(&topic.name) {
            Err(Refused::new(ErrorCode::InvalidRequest, "Duplicate topic name."))
        } else {
            add(&context, topic, &mut room, request.validate_only).await
        };
        let mut result = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
        if let Err(refused) = done {
            result.error_code = refused.code.code();
            result.error_message = Some(StrBytes::from_string(refused.message));
        }
        results.push(result);
    }
    CreatePartitionsResponse::default().with_results(results)
}

async fn add(
    context: &Context,
    wanted: &CreatePartitionsTopic,
    room: &mut usize,
    validate_only: bool,
) -> Result<(), Refused> {
    context.check_topic(Operation::Alter, &wanted.name)?;
    let assigned = wanted.assignments.iter().flatten().flat_map(|assignment| &assignment.broker_ids);
    creation::learn_of(&context.core, assigned.copied()).await;
    let image = context.core.image();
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
        None => creation::assign(&mut Placer::new(&context.core, &image), Some(topic), added, factor)?,
        Some(given) if given.len() != added => {
            let message = format!(
                "Attempted to add {added} additional partition(s), but only {} assignment(s) were specified.",
                given.len()
            );
            return Err(Refused::new(ErrorCode::InvalidReplicaAssignment, message));
        }
        Some(given) => given.iter().map(|one| one.broker_ids.iter().map(|id| id.0).collect()).collect(),
    };
    creation::check_assignments(&image, &assignments)?;
    context.change_partitions(added, 3)?;
    if !validate_only {
        propose::change(&context.core, Command::AddPartitions { id: topic.id, existing, assignments }).await?;
    }
    Ok(())
}
