//! CreateTopics
//!
//! Behaviour: the response is sent once every core has the topics, so a client can produce at once. Errors are per topic.
//! The topics that do not fit the response's budget are created, and returned without their configuration.
//!
//! Version notes:
//! - v4 accepts -1 for the broker's default partition count and replication factor (KIP-464)
//! - v5 returns the topic's configuration (KIP-525)
//! - v6 rejects topics over the client's quota (KIP-599)
//! - v7 returns the topic id (KIP-516)

use std::collections::{BTreeMap, HashMap};

use thalweg_cluster::balance::Placer;
use thalweg_messages::space::REPLICAS;
use thalweg_model::config::alter;
use thalweg_model::config::describe::{self, Wanted};
use thalweg_model::internal_topics::is_internal;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use thalweg_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, TopicName};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::yield_if_due;
use uuid::Uuid;

use crate::creation::{self, NewTopic, PartitionBudgets};
use crate::handlers::changes::catch_up;
use crate::refused::Refused;
use crate::request::{Context, OverBudget, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 2, max: 7 };

/// The memory of a topic's default settings in the response.
const SETTINGS_PRICE_BYTES: usize = 16 * 1024;

/// The needs of a request that precede its plan.
struct Survey {
    /// A permitted topic needs brokers that are missing from this node's image, or has a space, whose rules may just
    /// have changed.
    is_behind: bool,
    /// The size of the settings' values, which the response repeats.
    given_bytes: usize,
}

struct Plan {
    results: Vec<CreatableTopicResult>,
    /// The valid topics, each with the position of its result.
    accepted: Vec<(usize, NewTopic)>,
}

pub(crate) async fn handle(context: Context, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let count = request.topics.len();
    let validate_only = request.validate_only;
    let surveying = move |view: &View| (Survey::of(view, &request), request);
    let (Survey { is_behind, given_bytes }, request) = context.compute(count, surveying).await;
    if is_behind {
        catch_up(&context.core).await;
    }

    if context.version >= 5 {
        context.expect_response(count * SETTINGS_PRICE_BYTES + 4 * given_bytes).await;
    }
    let placer = Placer::new(&context.core, &context.core.image());
    // A short request can ask for many partitions.
    let Plan { mut results, accepted } = context.apart(move |view| plan(view, &request, placer)).await;

    let mut slots = Vec::with_capacity(accepted.len());
    let mut admitted = Vec::with_capacity(accepted.len());
    for (slot, topic) in accepted {
        yield_if_due().await;
        match context.change_partitions(topic.assignments.len(), 6) {
            Ok(()) if validate_only => {}
            Ok(()) => {
                slots.push(slot);
                admitted.push(topic);
            }
            Err(refused) => finish(&mut results, slot, Err(refused)),
        }
    }
    for (slot, outcome) in slots.into_iter().zip(creation::create(&context.core, admitted).await) {
        yield_if_due().await;
        finish(&mut results, slot, outcome);
    }
    CreateTopicsResponse::default().with_topics(results)
}

fn finish(results: &mut [CreatableTopicResult], slot: usize, outcome: Result<Uuid, Refused>) {
    let Some(result) = results.get_mut(slot) else { return };
    match outcome {
        Ok(id) => result.topic_id = id,
        Err(refused) => *result = failure(&result.name.clone(), refused),
    }
}

impl Survey {
    fn of(view: &View, request: &CreateTopicsRequest) -> Self {
        let given = request.topics.iter().flat_map(|topic| &topic.configs);
        let given_bytes = given.filter_map(|entry| entry.value.as_deref()).map(str::len).sum();
        Self { is_behind: is_behind(view, request), given_bytes }
    }
}

fn is_behind(view: &View, request: &CreateTopicsRequest) -> bool {
    let may_create_all = view.is_allowed_to_cluster(Operation::Create);
    let may_create = |name: &str| may_create_all || view.is_allowed(Operation::Create, ResourceType::Topic, name);
    let needs_news =
        |topic: &CreatableTopic| asks_for_strangers(view, topic) || view.image.spaces.of(&topic.name).is_some();
    request.topics.iter().any(|topic| needs_news(topic) && may_create(&topic.name))
}

fn asks_for_strangers(view: &View, topic: &CreatableTopic) -> bool {
    let brokers = &view.image.brokers;
    let factor = match topic.replication_factor {
        -1 => creation::default_of_space(&view.image, &topic.name, REPLICAS)
            .unwrap_or_else(|| view.shared.config.replication_factor_of(&topic.name).among(brokers.len())),
        factor => usize::try_from(factor).unwrap_or_default(),
    };
    let mut assigned = topic.assignments.iter().flat_map(|assignment| &assignment.broker_ids);
    factor > brokers.len() || assigned.any(|node| !brokers.contains_key(&node.0))
}

fn plan(view: &View, request: &CreateTopicsRequest, mut placer: Placer) -> Plan {
    let mut occurrences: HashMap<&TopicName, usize> = HashMap::new();
    for topic in &request.topics {
        *occurrences.entry(&topic.name).or_default() += 1;
    }
    let may_create_all = view.is_allowed_to_cluster(Operation::Create);
    let mut room = PARTITIONS_PER_REQUEST_MAX;

    let mut budgets = PartitionBudgets::default();
    let mut plan = Plan { results: Vec::with_capacity(occurrences.len()), accepted: Vec::new() };
    for topic in &request.topics {
        let checked = match occurrences.remove(&topic.name) {
            // A duplicate name gets a single error.
            None => continue,
            Some(1) => {
                check_right(view, &topic.name, may_create_all).and_then(|()| check(view, topic, &mut room, &mut placer))
            }
            Some(_) => Err(Refused::new(ErrorCode::InvalidRequest, "Duplicate topic name.")),
        };
        match checked.and_then(|new| budgets.take(&view.image, &new.name, new.assignments.len()).map(|()| new)) {
            Ok(new) => {
                let result = success(view, topic, &new);
                plan.accepted.push((plan.results.len(), new));
                plan.results.push(result);
            }
            Err(refused) => plan.results.push(failure(&topic.name, view.brief(refused))),
        }
    }
    plan
}

fn check_right(view: &View, name: &TopicName, may_create_all: bool) -> Result<(), Refused> {
    if may_create_all {
        return Ok(());
    }
    view.check_topic(Operation::Create, name).map_err(|code| Refused::new(code, "Authorization failed."))
}

fn check(view: &View, topic: &CreatableTopic, room: &mut usize, placer: &mut Placer) -> Result<NewTopic, Refused> {
    let config = &view.shared.config;
    creation::check_free(&view.image, &topic.name.0)?;
    let assignments = if topic.assignments.is_empty() {
        let count = match topic.num_partitions {
            -1 => creation::default_partitions(config, &view.image, &topic.name),
            count => usize::try_from(count).ok().filter(|count| *count > 0).ok_or_else(|| {
                Refused::new(
                    ErrorCode::InvalidPartitions,
                    "Number of partitions was set to an invalid non-positive value.",
                )
            })?,
        };
        let factor = match topic.replication_factor {
            -1 => creation::default_factor(config, &view.image, placer, &topic.name),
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
    creation::check_assignments(&view.image, &assignments)?;
    if let Some(own) = OwnTopic::named(&topic.name.0) {
        own.check_partition_count(assignments.len())?;
    }
    let configs = configs(view, topic)?;
    let is_factor_chosen = topic.replication_factor != -1 || !topic.assignments.is_empty();
    let internal = is_internal(&topic.name.0);
    let new = NewTopic { name: topic.name.0.to_string(), internal, assignments, is_factor_chosen, configs };
    creation::admit(&view.config, &view.image, new)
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

fn configs(view: &View, topic: &CreatableTopic) -> Result<BTreeMap<String, String>, Refused> {
    let entries =
        topic.configs.iter().map(|entry| (entry.name.to_string(), entry.value.as_ref().map(StrBytes::to_string)));
    let config = &view.config;
    let given = alter::new_topic(&entries.collect::<Vec<_>>(), &config.layers)?;
    let Some(own) = OwnTopic::named(&topic.name.0) else { return Ok(given) };

    let mut configs = own.initial_configs();
    let initial = config.topic_config(&configs);
    configs.extend(given);
    own.check_settings(&initial, &config.topic_config(&configs))?;
    Ok(configs)
}

fn success(view: &View, topic: &CreatableTopic, new: &NewTopic) -> CreatableTopicResult {
    let result = CreatableTopicResult::default().with_name(topic.name.clone()).with_topic_id(Uuid::nil());
    if view.version < 5 {
        return result;
    }
    if !view.is_allowed(Operation::DescribeConfigs, ResourceType::Topic, &topic.name) {
        return result.with_topic_config_error_code(ErrorCode::TopicAuthorizationFailed.code());
    }

    let factor = new.assignments.first().map_or(-1, |replicas| i16::try_from(replicas.len()).unwrap_or(-1));
    let result = result
        .with_num_partitions(i32::try_from(new.assignments.len()).unwrap_or(i32::MAX))
        .with_replication_factor(factor);
    match describe_settings(view, new) {
        Ok(settings) => result.with_configs(Some(settings)),
        Err(over) => result.with_topic_config_error_code(ErrorCode::from(over).code()),
    }
}

fn describe_settings(view: &View, new: &NewTopic) -> Result<Vec<CreatableTopicConfigs>, OverBudget> {
    if view.allowance.is_exhausted() {
        return Err(OverBudget);
    }
    let described = describe::topic(&new.configs, &view.config.layers, Wanted::default());
    let settings = described.into_iter().map(|entry| {
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_string(entry.name))
            .with_value(entry.value.map(StrBytes::from_string))
            .with_read_only(entry.read_only)
            .with_config_source(entry.source as i8)
            .with_is_sensitive(entry.sensitive)
    });
    let settings: Vec<_> = settings.collect();
    view.allowance.pay_for_all(&settings)?;
    Ok(settings)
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
