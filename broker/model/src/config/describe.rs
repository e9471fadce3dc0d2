//! DescribeConfigs as pure functions over the tables (Kafka's `ConfigHelper`).

use std::collections::BTreeMap;

use thalweg_messages::topics::{RETENTION_PAUSED, is_mark};
use thalweg_protocol::redact::redact_urls;

use super::broker::Config;
use super::layers::{BrokerLayers, ConfigSource, Overrides};
use super::schema::{ConfigKey, UpdateMode, ValueKind};
use super::{scope, tables};

/// The options of a DescribeConfigs request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wanted<'a> {
    /// The keys to describe; `None` or empty means all.
    pub keys: Option<&'a [String]>,
    /// Whether to include synonyms.
    pub synonyms: bool,
    /// Whether to include the help text.
    pub documentation: bool,
}

impl Wanted<'_> {
    pub(super) fn wants(&self, name: &str) -> bool {
        match self.keys {
            None | Some([]) => true,
            Some(keys) => keys.iter().any(|key| key == name),
        }
    }
}

/// One entry of the response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Described {
    pub name: String,
    /// `None` for null values and secrets.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub read_only: bool,
    pub sensitive: bool,
    /// `DescribeConfigsResponse.ConfigType`.
    pub config_type: i8,
    pub documentation: Option<&'static str>,
    /// In order of precedence; empty unless requested.
    pub synonyms: Vec<DescribedSynonym>,
}

/// The value of a key, or of one of its synonyms, in one layer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DescribedSynonym {
    pub name: String,
    /// `None` for secrets.
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// The settings of a topic with `overrides`, sorted by name.
///
/// The synonyms include every broker key that can supply the default. Kafka omits the entries before the first one for
/// the main key, so that `segment.ms` would never show `log.roll.hours`.
pub fn topic(overrides: &Overrides, layers: &BrokerLayers, wanted: Wanted<'_>) -> Vec<Described> {
    let shown = |key: &&ConfigKey| !key.internal || overrides.contains_key(key.name);
    let keys = tables::topic_keys().filter(|key| wanted.wants(key.name)).filter(shown);
    sorted(keys.map(|key| topic_entry(key, overrides, layers, wanted)).collect())
}

fn topic_entry(key: &'static ConfigKey, overrides: &Overrides, layers: &BrokerLayers, wanted: Wanted<'_>) -> Described {
    let chain = tables::topic_synonyms(key.name);
    let own = overrides.get(key.name);
    let inherited =
        || layers.topic_default(chain).map(|(_, text)| text).or_else(|| key.default.text().map(str::to_owned));
    let value = match key.name {
        // Its default depends on write caching.
        "flush.messages" if own.is_none() => {
            Some(super::TopicConfig::resolve_leniently(overrides, layers).flush_messages.to_string())
        }
        _ => own.cloned().or_else(inherited).map(|text| canonical(key, &text)),
    };
    let mut synonyms: Vec<DescribedSynonym> = Vec::new();
    // Tools would delete a pause that they saw as the topic's own setting. An origin must look like one, because a
    // further link copies only those.
    if own.is_some() && key.name != RETENTION_PAUSED {
        let name = key.name.to_owned();
        synonyms.push(DescribedSynonym { name, value: value.clone(), source: ConfigSource::DynamicTopic });
    }
    let names: Vec<&'static str> = chain.iter().map(|synonym| synonym.name).collect();
    synonyms.extend(layers.all(&names).into_iter().map(|place| synonym(key, place)));
    entry(key, value, own.is_some() && is_mark(key.name), synonyms, wanted)
}

/// The settings of a group with `overrides`, sorted by name.
pub fn group(overrides: &Overrides, layers: &BrokerLayers, wanted: Wanted<'_>) -> Vec<Described> {
    let keys = tables::GROUP_KEYS.iter().filter(|key| wanted.wants(key.name));
    sorted(keys.map(|key| group_entry(key, overrides, layers, wanted)).collect())
}

fn group_entry(key: &'static ConfigKey, overrides: &Overrides, layers: &BrokerLayers, wanted: Wanted<'_>) -> Described {
    let of_broker: Vec<&'static str> = tables::group_synonyms(key.name).default.into_iter().collect();
    let own = overrides.get(key.name).map(|text| (key.name, text.as_str(), ConfigSource::DynamicGroup));
    let places: Vec<_> = own.into_iter().chain(layers.all(&of_broker)).collect();
    let value = places.first().map(|(_, text, _)| *text).or(key.default.text()).map(|text| canonical(key, text));
    let synonyms = places.into_iter().map(|place| synonym(key, place)).collect();
    entry(key, value, false, synonyms, wanted)
}

/// The settings of this broker. Sorted by name.
pub fn broker(config: &Config, wanted: Wanted<'_>) -> Vec<Described> {
    let shown = |key: &&ConfigKey| !key.internal || config.layers.is_set(key.name);
    let keys = config.layers.table.keys().filter(|key| wanted.wants(key.name)).filter(shown);
    let entries = keys.map(|key| broker_entry(key, config, wanted));
    sorted(entries.chain(listener_entries(&config.layers, wanted)).collect())
}

/// Like [`broker`], with the replication factor that a new topic gets in a cluster of so many nodes.
pub fn broker_among(config: &Config, nodes: usize, wanted: Wanted<'_>) -> Vec<Described> {
    let mut entries = broker(config, wanted);
    if let Some(entry) = entries.iter_mut().find(|entry| entry.name == "default.replication.factor") {
        entry.value = Some(config.default_replication_factor.among(nodes).to_string());
        for synonym in entry.synonyms.iter_mut().filter(|synonym| synonym.source == entry.source) {
            synonym.value.clone_from(&entry.value);
        }
    }
    entries
}

/// The per-listener settings that are set explicitly.
fn listener_entries(layers: &BrokerLayers, wanted: Wanted<'_>) -> impl Iterator<Item = Described> {
    layers.of_listeners().into_iter().filter(move |(name, ..)| wanted.wants(name)).filter_map(
        move |(name, text, source)| {
            let key = scope::row(layers.table, name)?;
            let mut entry =
                entry(key, Some(canonical(key, text)), key.mode == UpdateMode::ReadOnly, Vec::new(), wanted);
            (entry.name, entry.source) = (name.to_owned(), source);
            Some(entry)
        },
    )
}

fn broker_entry(key: &'static ConfigKey, config: &Config, wanted: Wanted<'_>) -> Described {
    let value = match key.name {
        // Both names report the same id, whichever was set.
        "node.id" | "broker.id" => Some(config.node_id.to_string()),
        // Programs read a number here, so it is that of the smallest cluster.
        "thalweg.balance.moves.max" => Some(config.balance.moves_among(1).to_string()),
        // Their defaults depend on the machine.
        "thalweg.recovery.bytes.per.second" => Some(config.recovery_bytes_per_second.to_string()),
        "thalweg.cores" => Some(config.cores.to_string()),
        "thalweg.memory.bytes" => Some(config.memory_bytes.to_string()),
        "thalweg.state.memory.bytes" => Some(config.state_memory_bytes.to_string()),
        "thalweg.metadata.max.bytes" => Some(config.metadata_max_bytes.to_string()),
        "thalweg.decoder.memory.bytes" => Some(config.decoders.memory_bytes.to_string()),
        "thalweg.read.cache.bytes" => Some(config.read_cache_bytes.to_string()),
        name => config.layers.text(name).map(|text| canonical(key, text)),
    };
    let names: Vec<&'static str> = std::iter::once(key.name).chain(tables::broker_synonyms(key.name)).collect();
    // As in Kafka, the list begins with the key itself, so the entry's source is that of the key, not of a synonym.
    let places = config.layers.all(&names).into_iter().skip_while(|(name, _, _)| *name != key.name);
    let synonyms = places.map(|place| synonym(key, place)).collect();
    entry(key, value, key.mode == UpdateMode::ReadOnly, synonyms, wanted)
}

/// The cluster-wide defaults that are set explicitly, sorted by name.
pub fn broker_default(layers: &BrokerLayers, wanted: Wanted<'_>) -> Vec<Described> {
    let set = layers.dynamic_default.iter().filter(|(name, _)| wanted.wants(name));
    let entries = set.filter_map(|(name, text)| {
        let key = layers.table.key(name)?;
        let place = (key.name, text.as_str(), ConfigSource::DynamicDefaultBroker);
        Some(entry(key, Some(canonical(key, text)), false, vec![synonym(key, place)], wanted))
    });
    sorted(entries.collect())
}

/// The loggers of this broker, with Kafka's level names (TRACE, DEBUG, INFO, WARN, ERROR).
pub fn loggers(levels: &BTreeMap<String, String>, wanted: Wanted<'_>) -> Vec<Described> {
    let entry = |(name, level): (&String, &String)| Described {
        name: name.clone(),
        value: Some(level.clone()),
        source: ConfigSource::DynamicBrokerLogger,
        read_only: false,
        sensitive: false,
        config_type: ValueKind::String.wire_id(),
        documentation: None,
        synonyms: Vec::new(),
    };
    levels.iter().filter(|(name, _)| wanted.wants(name)).map(entry).collect()
}

fn synonym(key: &ConfigKey, (name, text, source): (&'static str, &str, ConfigSource)) -> DescribedSynonym {
    DescribedSynonym { name: name.to_owned(), value: without_secrets(key, text.to_owned()), source }
}

/// Hides a password, and unlike Kafka also the user and the query of a URL. A principal or a path keeps its `@`.
fn without_secrets(key: &ConfigKey, value: String) -> Option<String> {
    if key.is_sensitive() {
        return None;
    }
    let is_url = [".url", ".endpoint", ".issuer"].iter().any(|end| key.name.ends_with(end));
    Some(if is_url && !value.starts_with("file:") { redact_urls(&value) } else { value })
}

pub(super) fn entry(
    key: &'static ConfigKey,
    value: Option<String>,
    read_only: bool,
    synonyms: Vec<DescribedSynonym>,
    wanted: Wanted<'_>,
) -> Described {
    Described {
        name: key.name.to_owned(),
        value: value.and_then(|value| without_secrets(key, value)),
        source: synonyms.first().map_or(ConfigSource::Default, |first| first.source),
        read_only,
        sensitive: key.is_sensitive(),
        config_type: key.kind.wire_id(),
        documentation: wanted.documentation.then_some(key.doc),
        synonyms: if wanted.synonyms { synonyms } else { Vec::new() },
    }
}

/// Formats a value as Kafka does after parsing: no space around list elements, `0.50` as `0.5`.
pub(super) fn canonical(key: &ConfigKey, text: &str) -> String {
    key.parse(text).map_or_else(|_| text.to_owned(), |value| value.to_string())
}

pub(super) fn sorted(mut entries: Vec<Described>) -> Vec<Described> {
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}
