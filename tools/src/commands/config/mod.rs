//! `thalweg config …`: settings of topics, brokers and groups.

mod diff;
mod get;
pub(crate) mod keys;
mod requests;
mod set;
mod subscriptions;
mod unset;

use std::str::FromStr;

use clap::Subcommand;
use serde::Serialize;
pub(crate) use thalweg_admin::expiry::Change;
use thalweg_admin::expiry::{self, Nodes};
use thalweg_client::block_on;
use thalweg_messages::loss::Losses;
use thalweg_protocol::messages::ListConfigResourcesRequest;
use thalweg_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;

pub(crate) use self::requests::{
    Alteration, Documentation, alter, alter_each, describe, describe_each, describe_topics,
};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::group::find;
use crate::failure::Failure;
use crate::{consent, time};

/// Of ListConfigResources (KIP-1142).
const VERSION_WITH_GROUPS: i16 = 1;
/// Stands for a password in the output.
const HIDDEN: &str = "(hidden)";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show settings
    Get(get::Arguments),
    /// Change settings
    Set(set::Arguments),
    /// Reset settings to their defaults
    Unset(unset::Arguments),
    /// Compare the settings of brokers, topics, clusters or a file
    Diff(diff::Arguments),
    /// List the client-metrics subscriptions (KIP-714)
    Subscriptions,
}

pub(crate) fn run(global: &Global, command: Command) -> Result<(), Failure> {
    match command {
        Command::Get(arguments) => get::run(global, &arguments),
        Command::Set(arguments) => set::run(global, &arguments),
        Command::Diff(arguments) => diff::run(global, &arguments),
        Command::Subscriptions => subscriptions::run(global),
        Command::Unset(arguments) => unset::run(global, &arguments),
    }
}

/// The resource type of a setting, as named on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Kind {
    Topic,
    Broker,
    Group,
    ClientMetrics,
}

/// The owner of settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Resource {
    Topic(String),
    Group(String),
    /// A subscription, which exists while it has settings.
    ClientMetrics(String),
    Broker(i32),
    /// The defaults of all brokers.
    Brokers,
}

impl Resource {
    pub(crate) fn parse(kind: Kind, name: &str) -> Result<Self, Failure> {
        match kind {
            Kind::Topic => Ok(Self::Topic(name.to_owned())),
            Kind::Group => Ok(Self::Group(name.to_owned())),
            Kind::ClientMetrics => Ok(Self::ClientMetrics(name.to_owned())),
            Kind::Broker if name == "default" => Ok(Self::Brokers),
            Kind::Broker => i32::from_str(name).map(Self::Broker).map_err(|_| {
                Failure::usage(format!("`{name}` is not a broker id"))
                    .hint("use an id from `thalweg cluster info`, or `default` for all brokers")
            }),
        }
    }

    /// `org.apache.kafka.common.config.ConfigResource.Type`.
    const fn kafka_type(&self) -> i8 {
        match self {
            Self::Topic(_) => 2,
            Self::ClientMetrics(_) => 16,
            Self::Group(_) => 32,
            Self::Broker(_) | Self::Brokers => 4,
        }
    }

    fn kafka_name(&self) -> String {
        match self {
            Self::Topic(name) | Self::Group(name) | Self::ClientMetrics(name) => name.clone(),
            Self::Broker(id) => id.to_string(),
            Self::Brokers => String::new(),
        }
    }

    /// The broker that must be asked. Any broker serves the settings of other resources.
    fn node(&self) -> Option<i32> {
        match self {
            Self::Broker(id) => Some(*id),
            Self::Topic(_) | Self::Group(_) | Self::ClientMetrics(_) | Self::Brokers => None,
        }
    }
}

impl std::fmt::Display for Resource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic `{name}`"),
            Self::Group(name) => write!(f, "group `{name}`"),
            Self::ClientMetrics(name) => write!(f, "subscription `{name}`"),
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::Brokers => f.write_str("all brokers"),
        }
    }
}

/// One setting.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) key: String,
    /// `None` when it is secret.
    pub(crate) value: Option<String>,
    /// Where the value comes from, in Kafka's words.
    pub(crate) source: &'static str,
    #[serde(rename = "type")]
    pub(crate) kind: &'static str,
    pub(crate) read_only: bool,
    pub(crate) sensitive: bool,
    pub(crate) documentation: Option<String>,
}

impl Entry {
    /// Whether `key` is this password, also with a listener's prefix.
    fn is_password_of(&self, key: &str) -> bool {
        self.sensitive && key.ends_with(&self.key)
    }

    pub(crate) fn is_set_on_topic(&self) -> bool {
        self.source == "DYNAMIC_TOPIC_CONFIG"
    }

    pub(crate) fn is_set_on_group(&self) -> bool {
        self.source == "GROUP_CONFIG"
    }

    pub(crate) fn is_set_on_broker(&self) -> bool {
        self.source == "DYNAMIC_BROKER_CONFIG"
    }

    pub(crate) fn is_default(&self) -> bool {
        self.source == "DEFAULT_CONFIG"
    }

    fn from_answer(entry: &DescribeConfigsResourceResult) -> Self {
        Self {
            key: entry.name.to_string(),
            value: entry.value.as_ref().map(ToString::to_string),
            source: source(entry.config_source),
            kind: kind(entry.config_type),
            read_only: entry.read_only,
            sensitive: entry.is_sensitive,
            documentation: entry.documentation.as_ref().map(ToString::to_string),
        }
    }
}

/// `DescribeConfigsResponse.ConfigSource`.
const fn source(id: i8) -> &'static str {
    match id {
        1 => "DYNAMIC_TOPIC_CONFIG",
        2 => "DYNAMIC_BROKER_CONFIG",
        3 => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        4 => "STATIC_BROKER_CONFIG",
        5 => "DEFAULT_CONFIG",
        6 => "DYNAMIC_BROKER_LOGGER_CONFIG",
        7 => "CLIENT_METRICS_CONFIG",
        8 => "GROUP_CONFIG",
        _ => "UNKNOWN",
    }
}

/// `DescribeConfigsResponse.ConfigType`.
const fn kind(id: i8) -> &'static str {
    match id {
        1 => "BOOLEAN",
        2 => "STRING",
        3 => "INT",
        4 => "SHORT",
        5 => "LONG",
        6 => "DOUBLE",
        7 => "LIST",
        8 => "CLASS",
        9 => "PASSWORD",
        _ => "UNKNOWN",
    }
}

/// The groups that have settings of their own. A broker before Kafka 4.1 cannot list them, and yields none.
pub(crate) fn configured_groups(cluster: &mut Cluster) -> Result<Vec<String>, Failure> {
    let connection = cluster.any()?;
    if !connection.version::<ListConfigResourcesRequest>().is_ok_and(|version| version >= VERSION_WITH_GROUPS) {
        return Ok(Vec::new());
    }
    let kind = Resource::Group(String::new()).kafka_type();
    let response = connection.call(&ListConfigResourcesRequest::default().with_resource_types(vec![kind]))?;
    Failure::check("cannot list the groups that have settings", response.error_code, None)?;

    let mut names: Vec<_> = response.config_resources.iter().map(|group| group.resource_name.to_string()).collect();
    names.sort();
    Ok(names)
}

#[derive(Serialize)]
struct Altered<'a> {
    resource: AlteredResource<'a>,
    changes: &'a [Change],
    losses: Losses,
    validate_only: bool,
}

#[derive(Serialize)]
struct AlteredResource<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    name: String,
}

/// Changes the named settings (KIP-339), and prints the changes with the records that they expire.
pub(crate) fn alter_and_say(
    cluster: &mut Cluster,
    global: &Global,
    resource: &Resource,
    changes: &[Change],
    validate_only: bool,
) -> Result<(), Failure> {
    if let Resource::Group(name) = resource
        && let Ok(groups) = find::all(cluster)
    {
        find::note_if_unknown(&groups, name, "the settings apply once it exists");
    }
    if let Resource::Topic(name) = resource {
        cluster.topic(name)?;
    }
    let losses = forecast(cluster, resource, changes);
    alter(cluster, &[Alteration { resource: resource.clone(), changes: changes.to_vec() }], validate_only)?;
    let changes = &without_passwords(cluster, resource, changes);
    let kind = match resource {
        Resource::Topic(_) => "topic",
        Resource::Group(_) => "group",
        Resource::ClientMetrics(_) => "client-metrics",
        Resource::Broker(_) | Resource::Brokers => "broker",
    };
    let altered =
        Altered { resource: AlteredResource { kind, name: resource.kafka_name() }, changes, losses, validate_only };
    global.output().emit(&altered, |altered| {
        let would = if validate_only { "could be " } else { "" };
        let line = |change: &Change| match &change.value {
            Some(value) => format!("{resource}: {would}set {}={value}\n", change.key),
            None => format!("{resource}: {would}unset {}\n", change.key),
        };
        altered.changes.iter().map(line).collect::<String>() + &consent::render(&altered.losses)
    })
}

/// The output often ends in a pipeline's log. Only single brokers have passwords, and say which settings those are.
fn without_passwords(cluster: &mut Cluster, resource: &Resource, changes: &[Change]) -> Vec<Change> {
    if !matches!(resource, Resource::Broker(_)) {
        return changes.to_vec();
    }
    let known = describe(cluster, resource, &[]).ok();
    let hide = |change: &Change| {
        let is_its_password = |entry: &Entry| entry.is_password_of(&change.key);
        let may_be_password = known.as_ref().is_none_or(|known| known.iter().any(is_its_password));
        if may_be_password && change.value.is_some() { Change::set(&change.key, HIDDEN) } else { change.clone() }
    };
    changes.iter().map(hide).collect()
}

/// The stored records that the changes would expire.
fn forecast(cluster: &mut Cluster, resource: &Resource, changes: &[Change]) -> Losses {
    let brokers = cluster.brokers();
    let now_ms = time::now_ms();
    match resource {
        Resource::Topic(name) => block_on(expiry::of_topics(brokers, &[(name.as_str(), changes)], now_ms)),
        Resource::Broker(node) => block_on(expiry::of_defaults(brokers, Nodes::One(*node), changes, now_ms)),
        Resource::Brokers => block_on(expiry::of_defaults(brokers, Nodes::All, changes, now_ms)),
        Resource::Group(_) | Resource::ClientMetrics(_) => Losses::default(),
    }
}
