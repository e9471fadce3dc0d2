//! The tables of settings, by area, and row lookup.

mod audit;
mod authorizer;
mod broker;
mod cluster;
mod group;
mod groups;
mod groups_modern;
mod internal;
mod log;
mod monitoring;
mod network;
mod quotas_metrics;
mod reasons;
mod replication;
mod retired;
mod sasl;
mod services;
mod share;
mod synonyms;
mod thalweg;
mod tiered;
mod tls;
mod topic;
mod topics;
mod transactions;

use std::collections::HashMap;
use std::sync::LazyLock;

pub use broker::BrokerTable;
pub use group::{GROUP_KEYS, GroupSynonyms, group_key, group_synonyms};
pub(super) use retired::FOREIGN;
pub use retired::usage_of_foreign;
pub use synonyms::{Synonym, broker_synonyms, topic_synonyms};
pub use topic::{TOPIC_SYNONYMS, TopicConfig};

use self::services::{console, proxy, registry, tables};
use super::schema::ConfigKey;

/// The keys of one area of the reference page.
#[derive(Debug)]
pub struct Area {
    pub title: &'static str,
    pub keys: &'static [ConfigKey],
}

/// The model's own keys of `server.properties`. A [`BrokerTable`] adds those of the services.
const BROKER_AREAS: &[Area] = &[
    Area { title: "Thalweg settings", keys: thalweg::KEYS },
    Area { title: "Node and cluster", keys: cluster::KEYS },
    Area { title: "Listeners, connections, requests", keys: network::KEYS },
    Area { title: "Topics", keys: topics::KEYS },
    Area { title: "Log", keys: log::KEYS },
    Area { title: "Replication", keys: replication::KEYS },
    Area { title: "Classic consumer groups", keys: groups::KEYS },
    Area { title: "Consumer and streams groups", keys: groups_modern::KEYS },
    Area { title: "Share groups", keys: share::KEYS },
    Area { title: "Producers and transactions", keys: transactions::KEYS },
    Area { title: "Quotas, metrics, telemetry", keys: quotas_metrics::KEYS },
    Area { title: "Monitoring", keys: monitoring::KEYS },
    Area { title: "Remote store and backups", keys: tiered::KEYS },
    Area { title: "SASL and delegation tokens", keys: sasl::KEYS },
    Area { title: "TLS", keys: tls::KEYS },
    Area { title: "ACLs", keys: authorizer::KEYS },
    Area { title: "Audit log", keys: audit::KEYS },
    Area { title: "Schema registry", keys: registry::KEYS },
    Area { title: "HTTP proxy", keys: proxy::KEYS },
    Area { title: "Tables", keys: tables::KEYS },
    Area { title: "Console", keys: console::KEYS },
    Area { title: "Internal", keys: internal::KEYS },
];

/// All group settings.
pub const GROUP_AREAS: &[Area] = &[Area { title: "Group settings", keys: GROUP_KEYS }];

/// All topic settings.
pub const TOPIC_AREAS: &[Area] = &[
    Area { title: "Topic settings", keys: topic::KEYS },
    Area { title: "Schema validation", keys: registry::TOPIC_KEYS },
    Area { title: "Internal topic settings", keys: internal::TOPIC_KEYS },
];

type Index = HashMap<&'static str, &'static ConfigKey>;

static BROKER_INDEX: LazyLock<Index> = LazyLock::new(|| broker_keys().map(|key| (key.name, key)).collect());
static TOPIC_INDEX: LazyLock<Index> = LazyLock::new(|| topic_keys().map(|key| (key.name, key)).collect());

/// The model's own broker rows.
pub(super) fn broker_keys() -> impl Iterator<Item = &'static ConfigKey> {
    BROKER_AREAS.iter().flat_map(|area| area.keys)
}

/// All topic rows.
pub fn topic_keys() -> impl Iterator<Item = &'static ConfigKey> {
    TOPIC_AREAS.iter().flat_map(|area| area.keys)
}

/// The row of one of the model's own broker keys.
pub(super) fn broker_key(name: &str) -> Option<&'static ConfigKey> {
    BROKER_INDEX.get(name).copied()
}

/// The row of a topic key.
pub fn topic_key(name: &str) -> Option<&'static ConfigKey> {
    TOPIC_INDEX.get(name).copied()
}
