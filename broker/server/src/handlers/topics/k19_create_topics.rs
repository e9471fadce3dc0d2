//! CreateTopics
//!
//! Behaviour: all topics of a request share a write to the drive. The response is sent once every core has the topics,
//! so a client can produce at once. Errors are per topic.
//!
//! Version notes:
//! - v4 accepts -1 for the broker's default partition count and replication factor (KIP-464)
//! - v5 returns the topic's configuration (KIP-525)
//! - v6 rejects topics over the client's quota (KIP-599)
//! - v7 returns the topic id (KIP-516)

use std::collections::{BTreeMap, HashMap};

use thalweg_cluster::balance::Placer;
use thalweg_cluster::controller::propose;
use thalweg_model::config::alter;
use thalweg_model::config::describe::{self, Wanted};
use thalweg_model::internal_topics::is_internal;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use thalweg_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::yield_if_due;
use uuid::Uuid;

use crate::creation::{self, NewTopic};
use crate::handlers::audited;
use crate::refused::Refused;
use crate::request::{Answer, Context};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 2, max: 7 };

/// The response has all settings of each topic, so a longer one is large.
const FEW_TOPICS_MAX: usize = 64;

pub(crate) async fn answer(context: &Context, request: CreateTopicsRequest) -> Answer {
    let response = audited::handle(context.clone(), request, handle).await;
    if response.topics.len() <= FEW_TOPICS_MAX {
        context.respond(&response)
    } else {
        context.respond_apart(response).await
    }
}

async fn handle(context: Context, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let mut seen: HashMap<TopicName, usize> = HashMap::new();
    for topic in &request.topics {
        *seen.entry(topic.name.clone()).or_default() += 1;
    }
    let may_create_all = context.is_allowed_to_cluster(Operation::Create);
    let image = context.core.image();
    let wants_strangers = |topic| {
        asks_for_strangers(&context, topic, &image) && check_right(&context, &topic.name, may_create_all).is_ok()
    };
    if request.topics.iter().any(wants_strangers) {
        // The image may lack a broker that just joined. An empty command brings it up to date. If the command fails,
        // the validation below reports the missing brokers.
        let _ = propose::change(&context.core, Command::nothing()).await;
    }
    let mut room = PARTITIONS_PER_REQUEST_MAX;
    let mut placer = Placer::new(&context.core, &context.core.image());
    let mut results: Vec<CreatableTopicResult> = Vec::with_capacity(request.topics.len());
    let mut accepted: Vec<(usize, NewTopic)> = Vec::new();
    for topic in &request.topics {
        yield_if_due().await;
        // A duplicate name gets a single error.
        match seen.get_mut(&topic.name) {
            Some(0) => continue,
            Some(count) if *count > 1 => {
                *count = 0;
                let refused = Refused::new(ErrorCode::InvalidRequest, "Duplicate topic name.");
                results.push(failure(&topic.name, refused));
                continue;
            }
            _ => {}
        }
        let checked = check_right(&context, &topic.name, may_create_all);
        match checked.and_then(|()| check(&context, topic, &mut room, &mut placer)) {
            Ok(new) => {
                results.push(success(&context, topic, &new));
                accepted.push((results.len() - 1, new));
            }
            Err(refused) => results.push(failure(&topic.name, refused)),
        }
    }
    if !request.validate_only && !accepted.is_empty() {
        create(&context, accepted, &mut results).await;
    }
    CreateTopicsResponse::default().with_topics(results)
}

/// Whether a topic needs brokers that are missing from this node's image.
fn asks_for_strangers(context: &Context, topic: &CreatableTopic, image: &ClusterImage) -> bool {
    let factor = match topic.replication_factor {
        -1 => context.core.shared.config.replication_factor_of(&topic.name).among(image.brokers.len()),
        factor => usize::try_from(factor).unwrap_or_default(),
    };
    let mut assigned = topic.assignments.iter().flat_map(|assignment| &assignment.broker_ids);
    factor > image.brokers.len() || assigned.any(|node| !image.brokers.contains_key(&node.0))
}

fn check_right(context: &Context, name: &TopicName, may_create_all: bool) -> Result<(), Refused> {
    if may_create_all {
        return Ok(());
    }
    context.check_topic(Operation::Create, name).map_err(|code| Refused::new(code, "Authorization failed."))
}

async fn create(context: &Context, accepted: Vec<(usize, NewTopic)>, results: &mut [CreatableTopicResult]) {
    let (slots, new): (Vec<usize>, Vec<NewTopic>) = accepted.into_iter().unzip();
    for (slot, outcome) in slots.into_iter().zip(creation::create(&context.core, new).await) {
        let Some(result) = results.get_mut(slot) else { continue };
        match outcome {
            Ok(id) => result.topic_id = id,
            Err(refused) => *result = failure(&result.name.clone(), refused),
        }
    }
}

fn check(
    context: &Context,
    topic: &CreatableTopic,
    room: &mut usize,
    placer: &mut Placer,
) -> Result<NewTopic, Refused> {
    let image = context.core.image();
    let config = &context.core.shared.config;
    creation::check_free(&image, &topic.name.0)?;
    let assignments = if topic.assignments.is_empty() {
        let count = match topic.num_partitions {
            -1 => config.num_partitions,
            count => usize::try_from(count).ok().filter(|count| *count > 0).ok_or_else(|| {
                Refused::new(
                    ErrorCode::InvalidPartitions,
                    "Number of partitions was set to an invalid non-positive value.",
                )
            })?,
        };
        let factor = match topic.replication_factor {
            -1 => creation::default_factor(&context.core, placer, &topic.name),
            factor => usize::try_from(factor).ok().filter(|factor| *factor > 0).ok_or_else(|| {
                Refused::new(
                    ErrorCode::InvalidReplicationFactor,
                    "Replication factor must be larger than 0, or -1 to use the default value.",
                )
            })?,
        };
        within(room, count)?;
        creation::assign(placer, None, count, factor)?
    } else {
        manual(topic, room)?
    };
    creation::check_assignments(&image, &assignments)?;
    if let Some(own) = OwnTopic::named(&topic.name.0) {
        own.check_partition_count(assignments.len())?;
    }
    let configs = configs(context, topic)?;
    context.change_partitions(assignments.len(), 6)?;
    let is_factor_chosen = topic.replication_factor != -1 || !topic.assignments.is_empty();
    Ok(NewTopic {
        name: topic.name.0.to_string(),
        internal: is_internal(&topic.name.0),
        assignments,
        is_factor_chosen,
        configs,
    })
}

fn within(room: &mut usize, count: usize) -> Result<(), Refused> {
    *room = room.checked_sub(count).ok_or_else(|| {
        let message = format!("One request can create at most {PARTITIONS_PER_REQUEST_MAX} partitions.");
        Refused::new(ErrorCode::PolicyViolation, message)
    })?;
    Ok(())
}

/// A manual assignment, whose partitions must be numbered 0, 1, 2, …
fn manual(topic: &CreatableTopic, room: &mut usize) -> Result<Vec<Vec<i32>>, Refused> {
    if topic.num_partitions != -1 || topic.replication_factor != -1 {
        let message = "A manual partition assignment was specified, but numPartitions or replicationFactor was not -1.";
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    within(room, topic.assignments.len())?;
    let by_index: BTreeMap<i32, Vec<i32>> = topic
        .assignments
        .iter()
        .map(|assignment| (assignment.partition_index, assignment.broker_ids.iter().map(|id| id.0).collect()))
        .collect();
    let consecutive = by_index.keys().enumerate().all(|(index, key)| usize::try_from(*key) == Ok(index));
    if !consecutive || by_index.len() != topic.assignments.len() {
        let message = "Partitions should be a consecutive 0-based integer sequence.";
        return Err(Refused::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    Ok(by_index.into_values().collect())
}

fn configs(context: &Context, topic: &CreatableTopic) -> Result<BTreeMap<String, String>, Refused> {
    let entries =
        topic.configs.iter().map(|entry| (entry.name.to_string(), entry.value.as_ref().map(StrBytes::to_string)));
    let config = context.core.config();
    let given = alter::new_topic(&entries.collect::<Vec<_>>(), &config.layers)?;
    let Some(own) = OwnTopic::named(&topic.name.0) else { return Ok(given) };

    let mut configs = own.initial_configs();
    let initial = config.topic_config(&configs);
    configs.extend(given);
    own.check_settings(&initial, &config.topic_config(&configs))?;
    Ok(configs)
}

fn success(context: &Context, topic: &CreatableTopic, new: &NewTopic) -> CreatableTopicResult {
    let result = CreatableTopicResult::default().with_name(topic.name.clone()).with_topic_id(Uuid::nil());
    if !context.is_allowed(Operation::DescribeConfigs, ResourceType::Topic, &topic.name) {
        return result.with_topic_config_error_code(ErrorCode::TopicAuthorizationFailed.code());
    }
    let described = describe::topic(&new.configs, &context.core.config().layers, Wanted::default());
    let configs = described.into_iter().map(|entry| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_string(entry.name))
            .with_value(entry.value.map(StrBytes::from_string))
            .with_read_only(entry.read_only)
            .with_config_source(entry.source as i8)
            .with_is_sensitive(entry.sensitive)
    });
    result
        .with_num_partitions(i32::try_from(new.assignments.len()).unwrap_or(i32::MAX))
        .with_replication_factor(
            new.assignments.first().map_or(-1, |replicas| i16::try_from(replicas.len()).unwrap_or(-1)),
        )
        .with_configs(Some(configs.collect()))
}

fn failure(name: &TopicName, refused: Refused) -> CreatableTopicResult {
    CreatableTopicResult::default()
        .with_name(name.clone())
        .with_error_code(refused.code.code())
        .with_error_message(Some(StrBytes::from_string(refused.message)))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_configs(Some(Vec::new()))
}
