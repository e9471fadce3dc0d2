//! Topic creation, shared by CreateTopics, CreatePartitions, auto-creation and the coordinators.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_cluster::balance::Placer;
use thalweg_cluster::controller::{ControllerError, LOG_TOPIC, propose};
use thalweg_cluster::leadership::leaders;
use thalweg_messages::space::{PARTITIONS, REPLICAS};
use thalweg_model::config::{Config, alter};
use thalweg_model::internal_topics::is_internal;
use thalweg_model::limits::FAULT_TOLERANT_COPIES;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, SpaceInfo, Topic};
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::space_rules::TopicRules;
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use crate::audit::Entry;
use crate::cores::Core;
use crate::refused::Refused;

/// A commit takes topics until they have this many partitions.
const PARTITIONS_PER_COMMIT: usize = 500;
/// A topic itself costs the controller as much as this many partitions.
const PARTITIONS_PER_TOPIC: usize = 3;

/// A validated topic, ready to be created.
#[derive(Clone, Debug)]
pub struct NewTopic {
    pub name: String,
    pub internal: bool,
    pub assignments: Vec<Vec<i32>>,
    /// The request named the replication factor, or the replicas.
    pub is_factor_chosen: bool,
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    fn has_few_replicas_by_choice(&self) -> bool {
        self.is_factor_chosen && self.assignments.iter().any(|replicas| replicas.len() < FAULT_TOLERANT_COPIES)
    }
}

/// The number of partitions of a topic whose creator names none.
pub fn default_partitions(config: &Config, image: &ClusterImage, name: &str) -> usize {
    default_of_space(image, name, PARTITIONS).unwrap_or(config.num_partitions)
}

/// The replication factor of a topic whose creator names none.
pub fn default_factor(config: &Config, image: &ClusterImage, placer: &Placer, name: &str) -> usize {
    default_of_space(image, name, REPLICAS)
        .unwrap_or_else(|| config.replication_factor_of(name).among(placer.cluster_size()))
}

pub(crate) fn default_of_space(image: &ClusterImage, name: &str, key: &str) -> Option<usize> {
    image.spaces.of(name)?.space.default_count(key)
}

/// Gives a new topic its space's default settings, and checks it against the space's bounds and budget. Every topic
/// that a client causes passes here. `config` includes the dynamic settings.
pub fn admit(config: &Config, image: &ClusterImage, mut topic: NewTopic) -> Result<NewTopic, Refused> {
    if image.level < ClusterLevel::SAFEGUARDS {
        alter::check_known_before_level_7(&topic.configs)?;
    }
    let Some(info) = image.spaces.of(&topic.name) else { return Ok(topic) };

    for (key, text) in info.space.default_settings() {
        topic.configs.entry(key.clone()).or_insert_with(|| text.clone());
    }
    let entries: Vec<_> = topic.configs.iter().map(|(key, text)| (key.clone(), Some(text.clone()))).collect();
    alter::new_topic(&entries, &config.layers)?;
    topic.is_factor_chosen |= info.space.defaults.contains_key(REPLICAS);

    let rules = TopicRules { space: &info.space, topic: &topic.name, layers: &config.layers };
    rules.check_count(PARTITIONS, topic.assignments.len())?;
    topic.assignments.iter().try_for_each(|replicas| rules.check_count(REPLICAS, replicas.len()))?;
    rules.check_settings(None, &topic.configs)?;
    info.check_partitions(topic.assignments.len())?;
    Ok(topic)
}

/// The partitions that one request adds to each space. The controller decides in the end, but a dry run needs this.
#[derive(Default)]
pub(crate) struct PartitionBudgets(BTreeMap<String, usize>);

impl PartitionBudgets {
    pub(crate) fn take(&mut self, image: &ClusterImage, topic: &str, partitions: usize) -> Result<(), Refused> {
        let Some(info) = image.spaces.of(topic) else { return Ok(()) };
        let taken = self.0.entry(info.space.name.clone()).or_default();
        SpaceInfo { partitions: info.partitions + *taken, ..info.clone() }.check_partitions(partitions)?;
        *taken += partitions;
        Ok(())
    }
}

/// Checks that a topic name is legal and unused, and collides with no other.
pub fn check_free(image: &ClusterImage, name: &str) -> Result<(), Refused> {
    check_topic_name(name)
        .map_err(|why| Refused::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {why}")))?;
    // The directory of the controller's log is next to the topics' directories, so the names would clash.
    if name == LOG_TOPIC || name == thalweg_model::metadata::CUTS_TOPIC {
        let message = format!("Creation of internal topic {name} is prohibited.");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    if image.topic(name).is_some() {
        return Err(Refused::new(ErrorCode::TopicAlreadyExists, format!("Topic '{name}' already exists.")));
    }
    if name == thalweg_messages::audit::TOPIC {
        let message = format!("The name {name} is reserved for the audit log; see thalweg.audit.topic.enable.");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }
    if let Some(other) = image.colliding_topic(name) {
        let message = format!("Topic '{name}' collides with existing topic: {other}");
        return Err(Refused::new(ErrorCode::InvalidTopicException, message));
    }
    Ok(())
}

/// Assigns `factor` brokers to each of `count` additional partitions. `topic` is `None` for a new topic.
pub fn assign(
    placer: &mut Placer,
    topic: Option<&Topic>,
    count: usize,
    factor: usize,
) -> Result<Vec<Vec<i32>>, Refused> {
    if factor == 0 || factor > placer.nodes() {
        let message = format!(
            "Unable to replicate the partition {factor} time(s): The target replication factor of {factor} cannot be \
             reached because only {} broker(s) are registered.",
            placer.nodes()
        );
        return Err(Refused::new(ErrorCode::InvalidReplicationFactor, message));
    }
    Ok(placer.place(topic, count, factor))
}

/// Validates a manual assignment. Every partition needs the same, non-zero number of distinct, registered brokers.
pub fn check_assignments(image: &ClusterImage, assignments: &[Vec<i32>]) -> Result<(), Refused> {
    let refused = |message: String| Err(Refused::new(ErrorCode::InvalidReplicaAssignment, message));
    let factor = assignments.first().map_or(0, Vec::len);
    for (partition, replicas) in assignments.iter().enumerate() {
        let distinct: BTreeSet<i32> = replicas.iter().copied().collect();
        if replicas.is_empty() {
            return refused(format!("The manual partition assignment for partition {partition} has no replicas."));
        }
        if distinct.len() != replicas.len() {
            return refused(format!("The manual partition assignment includes a broker more than once: {replicas:?}"));
        }
        if replicas.len() != factor {
            return refused(format!(
                "Partition {partition} has {} replicas where others have {factor}.",
                replicas.len()
            ));
        }
        if let Some(unknown) = replicas.iter().find(|node| !image.brokers.contains_key(*node)) {
            return refused(format!(
                "The manual partition assignment includes broker {unknown}, but no such broker is registered."
            ));
        }
    }
    Ok(())
}

/// The results are in the topics' order. The controller applies a commit in one step, so a long list takes several.
pub async fn create(core: &Core, new: Vec<NewTopic>) -> Vec<Result<Uuid, Refused>> {
    let count = new.len();
    let mut results = Vec::with_capacity(count);
    let mut rest = new.into_iter();
    while results.len() < count {
        let mut together = Vec::new();
        let mut partitions = 0;
        while partitions < PARTITIONS_PER_COMMIT
            && let Some(topic) = rest.next()
        {
            partitions += PARTITIONS_PER_TOPIC + topic.assignments.len();
            together.push(topic);
        }

        match create_together(core, together).await {
            Ok(outcomes) => results.extend(outcomes),
            Err(error) => results.resize_with(count, || Err(error.clone().into())),
        }
    }

    // Clients ask for the new topics' leaders next.
    let created: Vec<Uuid> = results.iter().flatten().copied().collect();
    leaders::await_in_sync(core, &created).await;
    results
}

async fn create_together(core: &Core, new: Vec<NewTopic>) -> Result<Vec<Result<Uuid, Refused>>, ControllerError> {
    let ids: Vec<Uuid> = new.iter().map(|_| Uuid::new_v4()).collect();
    let mut choices = Vec::new();
    if core.image().level >= ClusterLevel::SAFEGUARDS {
        let chosen = new.iter().zip(&ids).filter(|(topic, _)| topic.has_few_replicas_by_choice());
        choices.extend(chosen.map(|(_, id)| Command::ChooseFactor { id: *id }));
    }

    let creations = new.into_iter().zip(&ids).map(|(topic, id)| Command::CreateTopic {
        name: topic.name,
        id: *id,
        internal: topic.internal,
        assignments: topic.assignments,
        configs: topic.configs,
    });
    let commands: Vec<Command> = creations.chain(choices).collect();
    let count = commands.len();
    let outcomes = propose::change_all(core, commands).await?;
    if outcomes.len() != count {
        return Err(ControllerError::Unheard);
    }
    let outcomes = outcomes.into_iter().zip(ids);
    Ok(outcomes.map(|(outcome, id)| outcome.map(|_| id).map_err(|why| ControllerError::from(why).into())).collect())
}

pub(crate) fn audit_entry(topic: &NewTopic, cause: &str) -> Entry {
    Entry::topic("topic.create", &topic.name).with("cause", cause).with("partitions", topic.assignments.len())
}

/// A topic with default numbers of partitions and replicas, before [`admit`]. A coordinator's topic uses its own broker
/// settings, such as `offsets.topic.*`.
pub fn by_default(config: &Config, image: &ClusterImage, placer: &mut Placer, name: &str) -> Result<NewTopic, Refused> {
    let (partitions, configs) = match name {
        thalweg_coordinator::group::OFFSETS_TOPIC => {
            (config.offsets_topic_num_partitions, config.offsets_topic_configs())
        }
        thalweg_coordinator::transaction::STATE_TOPIC => {
            (config.transactions.topic_num_partitions, config.transactions.topic_configs())
        }
        thalweg_coordinator::share::STATE_TOPIC => (config.share.topic_num_partitions, config.share.topic_configs()),
        thalweg_messages::topics::SCHEMAS_TOPIC => (1, OwnTopic::Schemas.initial_configs()),
        _ => (default_partitions(config, image, name), BTreeMap::new()),
    };
    let factor = default_factor(config, image, placer, name);
    let assignments = assign(placer, None, partitions, factor)?;
    Ok(NewTopic { internal: is_internal(name), name: name.to_owned(), assignments, is_factor_chosen: false, configs })
}

/// Creates a topic that share groups can use as a dead-letter queue.
pub async fn create_dead_letter_queue(core: &Core, name: &str) -> Result<(), Refused> {
    let image = core.image();
    check_free(&image, name)?;
    let mut topic = by_default(&core.shared.config, &image, &mut Placer::new(core, &image), name)?;
    let settings = [("errors.deadletterqueue.group.enable", "true"), ("message.timestamp.type", "CreateTime")];
    topic.configs.extend(settings.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let topic = admit(&core.config(), &image, topic)?;
    let entry = audit_entry(&topic, "dead_letters");
    create(core, vec![topic]).await.pop().transpose()?;
    core.audit(entry);
    Ok(())
}

/// Creates a coordinator's topic if it is not there yet.
pub async fn ensure_internal(core: &Core, name: &str) -> Result<(), ErrorCode> {
    let image = core.image();
    if image.topic(name).is_some() {
        return Ok(());
    }
    let topic = by_default(&core.shared.config, &image, &mut Placer::new(core, &image), name)
        .map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
    match create(core, vec![topic]).await.pop() {
        Some(Ok(_)) => Ok(()),
        Some(Err(refused)) if refused.code == ErrorCode::TopicAlreadyExists => Ok(()),
        _ => Err(ErrorCode::CoordinatorNotAvailable),
    }
}
