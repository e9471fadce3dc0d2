//! Config APIs: DescribeConfigs, AlterConfigs, IncrementalAlterConfigs and ListConfigResources.
//!
//! The shared code here resolves a resource, reads its settings and validates their changes.

mod alterations;
pub(crate) mod k32_describe_configs;
pub(crate) mod k33_alter_configs;
pub(crate) mod k44_incremental_alter_configs;
pub(crate) mod k74_list_config_resources;

use std::sync::Arc;
use std::time::Instant;

use thalweg_messages::dead_letters::QUEUE_SETTING;
use thalweg_messages::topics::{MIRROR_ORIGIN, RETENTION_PAUSED};
use thalweg_model::config::alter::{self, Alteration, BrokerTarget, Change};
use thalweg_model::config::describe::{self, Described, Wanted};
use thalweg_model::config::loggers::{LevelChanges, alter_loggers, kafka_name};
use thalweg_model::config::{Overrides, client_metrics, group};
use thalweg_model::metadata::{ClusterLevel, Command, Topic};
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_model::space_rules::TopicRules;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{Quoted, check_topic_name};

use crate::logging::levels;
use crate::refused::Refused;
use crate::request::View;

/// Kafka's `ConfigResource.Type`.
pub const TOPIC: i8 = 2;
pub const BROKER: i8 = 4;
pub const BROKER_LOGGER: i8 = 8;
pub const CLIENT_METRICS: i8 = 16;
pub const GROUP: i8 = 32;

/// Maximum length of a group resource's name, the same as for a group id.
const GROUP_NAME_LENGTH_MAX: usize = i16::MAX as usize;

/// A resource that has settings.
pub enum Resource {
    Topic(Arc<Topic>),
    Broker(BrokerTarget),
    /// The group need not exist.
    Group(String),
    /// This broker's log levels, which last until it restarts (KIP-412).
    Logger,
    /// A client metrics subscription, which may have no settings yet.
    ClientMetrics(String),
}

/// The requested change to a resource.
#[derive(Clone)]
pub enum Wish {
    /// IncrementalAlterConfigs
    Alter(Vec<Alteration>),
    /// AlterConfigs: the complete set of dynamic settings.
    Replace(Vec<(String, Option<String>)>),
}

/// Authorizes the operation `needed` and resolves the resource.
pub fn find(view: &View, needed: Operation, kind: i8, name: &str) -> Result<Resource, Refused> {
    match kind {
        TOPIC => view.check_topic(needed, name)?,
        GROUP => view.check(needed, ResourceType::Group, name)?,
        BROKER | BROKER_LOGGER | CLIENT_METRICS => view.check_cluster(needed)?,
        _ => {}
    }
    let config = &view.config;
    match kind {
        TOPIC => {
            check_topic_name(name).map_err(|why| {
                Refused::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {why}"))
            })?;
            let topic = view.image.topic(name).cloned();
            topic.map(Resource::Topic).ok_or_else(|| {
                Refused::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
            })
        }
        BROKER => Ok(Resource::Broker(BrokerTarget::parse(name, config)?)),
        BROKER_LOGGER => {
            match BrokerTarget::parse(name, config)? {
                BrokerTarget::This => Ok(Resource::Logger),
                // Loggers are per broker and have no cluster-wide default.
                BrokerTarget::Default => Err(Refused::new(ErrorCode::InvalidRequest, "Broker id must not be empty")),
            }
        }
        CLIENT_METRICS if name.is_empty() && needed == Operation::DescribeConfigs => {
            Err(Refused::new(ErrorCode::InvalidRequest, "Client metrics subscription name must not be empty"))
        }
        CLIENT_METRICS => Ok(Resource::ClientMetrics(name.to_owned())),
        GROUP if name.is_empty() => {
            Err(Refused::new(ErrorCode::InvalidRequest, "Default group resources are not allowed."))
        }
        GROUP if name.len() > GROUP_NAME_LENGTH_MAX => {
            Err(Refused::new(ErrorCode::InvalidRequest, "The name of the group is too long."))
        }
        GROUP => Ok(Resource::Group(name.to_owned())),
        other => Err(Refused::new(
            ErrorCode::InvalidRequest,
            format!("Unexpected resource type {other} for resource {}.", Quoted(name)),
        )),
    }
}

/// The dynamic settings of a broker resource, from the image that a change's condition names. `view.config` can lag.
fn dynamic(view: &View, target: BrokerTarget) -> Arc<Overrides> {
    let node_id = (target == BrokerTarget::This).then_some(view.config.node_id.0);
    view.image.broker_configs.get(&node_id).map(|stored| view.config.decrypted(stored)).unwrap_or_default()
}

/// The dynamic settings of a group.
fn of_group(view: &View, name: &str) -> Arc<Overrides> {
    view.image.group_configs.get(name).cloned().unwrap_or_default()
}

/// The settings of a subscription; empty if it does not exist.
fn subscription(view: &View, name: &str) -> Arc<Overrides> {
    view.image.client_metrics.get(name).cloned().unwrap_or_default()
}

pub fn describe(view: &View, resource: &Resource, wanted: Wanted<'_>) -> Vec<Described> {
    let config = &view.config;
    match resource {
        Resource::Topic(topic) => describe::topic(&topic.configs_with_marks(), &config.layers, wanted),
        Resource::Broker(BrokerTarget::This) => {
            describe::broker_among(config, view.image.staying_nodes().count(), wanted)
        }
        Resource::Broker(BrokerTarget::Default) => describe::broker_default(&config.layers, wanted),
        Resource::Group(name) => describe::group(&of_group(view, name), &config.layers, wanted),
        Resource::ClientMetrics(name) => client_metrics::describe(&subscription(view, name), wanted),
        Resource::Logger => describe::loggers(
            &levels::loggers().into_iter().map(|logger| (kafka_name(&logger.name), logger.level)).collect(),
            wanted,
        ),
    }
}

/// The circumstances of a request's planning.
#[derive(Clone, Copy)]
struct Mode {
    validate_only: bool,
    /// The image has every change that was acknowledged before the request arrived.
    is_current: bool,
}

/// Validates a change, and returns its command if it needs one. Log levels change at once.
fn plan(view: &View, resource: &Resource, wish: Wish, mode: Mode) -> Result<Option<Command>, Refused> {
    let Mode { validate_only, is_current } = mode;
    let config = &view.config;
    let change = match resource {
        Resource::Topic(topic) => topic_change(view, topic, wish)?,
        Resource::Broker(target) => {
            let current = dynamic(view, *target);
            match wish {
                Wish::Alter(alterations) => alter::alter_broker(*target, &current, &alterations, config)?,
                Wish::Replace(entries) => alter::replace_broker(*target, &current, &entries, config)?,
            }
        }
        Resource::Group(name) => {
            let current = of_group(view, name);
            let change = match wish {
                Wish::Alter(alterations) => group::alter_group(&current, &alterations, &config.layers)?,
                Wish::Replace(entries) => group::replace_group(&current, &entries, &config.layers)?,
            };
            if let Some(queue) = change.set.get(QUEUE_SETTING).filter(|queue| current.get(QUEUE_SETTING) != Some(queue))
            {
                check_queue(view, queue.trim())?;
            }
            change
        }
        Resource::ClientMetrics(name) => {
            let current = subscription(view, name);
            match wish {
                Wish::Alter(alterations) => client_metrics::alter(name, &current, &alterations)?,
                Wish::Replace(entries) => client_metrics::replace(name, &current, &entries)?,
            }
        }
        Resource::Logger => return change_loggers(view, wish, validate_only).map(|()| None),
    };
    for (key, reason) in &change.without_effect {
        tracing::warn!(client = %view.address, "{key} was set and has no effect: {reason}");
    }

    let has_conditions = view.image.level >= ClusterLevel::SAFEGUARDS;
    if !has_conditions && matches!(resource, Resource::Topic(_) | Resource::Group(_)) {
        alter::check_known_before_level_7(&change.set)?;
    }
    let is_empty = change.set.is_empty() && change.unset.is_empty();
    // In an image that lags, a real change can look empty. The condition reveals that.
    if validate_only || (is_empty && (is_current || !has_conditions)) {
        return Ok(None);
    }
    let command = command(resource, config.node_id.0, change);
    Ok(Some(if has_conditions { view.image.if_unchanged(command) } else { command }))
}

/// The broker writes a group's dead letters, and may create their queue. It does so for whoever has named it.
fn check_queue(view: &View, queue: &str) -> Result<(), Refused> {
    let may = |operation| view.is_allowed(operation, ResourceType::Topic, queue);
    let is_created = view.config.share.creates_dead_letter_queues && view.image.topic(queue).is_none();
    let needed = match () {
        () if queue.is_empty() => return Ok(()),
        () if is_created && !may(Operation::Create) && !view.is_allowed_to_cluster(Operation::Create) => {
            Operation::Create
        }
        () if may(Operation::AlterConfigs) => return Ok(()),
        () => Operation::Write,
    };
    view.check_topic(needed, queue).map_err(|code| {
        let message = format!(
            "Naming `{}` as a dead-letter queue needs the right to write to it, or to create it if it is missing.",
            Quoted(queue)
        );
        Refused::new(code, message)
    })
}

fn change_loggers(view: &View, wish: Wish, validate_only: bool) -> Result<(), Refused> {
    let Wish::Alter(alterations) = wish else {
        return Err(Refused::new(ErrorCode::InvalidRequest, "Only IncrementalAlterConfigs can change log levels."));
    };
    let changes = alter_loggers(levels::exists, &alterations)?;
    if validate_only { Ok(()) } else { change_log_levels(view, &changes, None) }
}

pub(crate) fn change_log_levels(
    view: &View,
    changes: &LevelChanges,
    expires_at: Option<Instant>,
) -> Result<(), Refused> {
    levels::change(changes, expires_at)?;
    let (principal, client) = (&view.principal, view.address);
    for (name, level) in changes {
        tracing::info!(name, to = level.as_deref().unwrap_or("default"), %principal, %client, "log level changed");
    }
    Ok(())
}

fn command(resource: &Resource, node_id: i32, Change { set, unset, .. }: Change) -> Command {
    match resource {
        Resource::Topic(topic) => Command::SetTopicConfigs { id: topic.id, set, unset },
        Resource::Group(name) => Command::SetGroupConfigs { group: name.clone(), set, unset },
        Resource::ClientMetrics(name) => Command::SetClientMetrics { name: name.clone(), set, unset },
        Resource::Broker(BrokerTarget::Default) => Command::SetBrokerConfigs { node_id: None, set, unset },
        Resource::Broker(BrokerTarget::This) | Resource::Logger => {
            Command::SetBrokerConfigs { node_id: Some(node_id), set, unset }
        }
    }
}

fn topic_change(view: &View, topic: &Topic, wish: Wish) -> Result<Change, Refused> {
    let config = &view.config;
    let current = topic.configs_with_marks();
    let rules = TopicRules::of(&view.image, &topic.name, &config.layers);
    let change = match wish {
        Wish::Alter(alterations) => alter::alter_topic(&current, &alterations, &config.layers)?,
        Wish::Replace(entries) => alter::replace_topic(&current, &entries, &config.layers)?,
    };

    if let Some(mirror) = topic.active_mirror().filter(|_| change.set.contains_key(MIRROR_ORIGIN)) {
        let message = format!("The topic is a mirror of link `{}`, which sets {MIRROR_ORIGIN}.", mirror.link);
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    }
    let mut after = current.clone();
    after.extend(change.set.clone());
    after.retain(|key, _| !change.unset.contains(key));
    if let Some(own) = OwnTopic::of(topic) {
        own.check_settings(&config.topic_config(&current), &config.topic_config(&after))?;
    }
    if let Some(rules) = rules {
        // Only an operator may pause a bounded retention. The bounds hold for the time after the pause, too.
        let mut before = current;
        if before.remove(RETENTION_PAUSED).is_some() || view.is_allowed_to_cluster(Operation::Alter) {
            after.remove(RETENTION_PAUSED);
        }
        rules.check_settings(Some(&before), &after)?;
    }
    Ok(change)
}
