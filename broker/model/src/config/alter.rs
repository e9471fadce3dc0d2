//! AlterConfigs, IncrementalAlterConfigs and the settings of CreateTopics, as pure functions over the tables.
//!
//! The messages follow Kafka's `ConfigAdminManager` and `ConfigurationControlManager`.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::topics::{MIRROR_ORIGIN, is_mark};

use super::broker::Config;
use super::layers::{BrokerLayers, Overrides};
use super::relations::has_twice;
use super::schema::{Check, ConfigKey, UpdateMode, Use};
use super::scope::{self, Scope};
use super::value::split_list;
use super::{BrokerTable, TopicConfig, tables};
use crate::limits::{RESOURCE_SETTINGS_MAX_BYTES, SETTING_VALUE_MAX_BYTES};

/// The operation on one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AlterOp {
    Set,
    Delete,
    /// Adds elements to a list.
    Append,
    /// Removes elements from a list.
    Subtract,
}

impl AlterOp {
    /// Kafka's `AlterConfigOp.OpType`.
    pub fn from_wire(id: i8) -> Result<Self, AlterError> {
        match id {
            0 => Ok(Self::Set),
            1 => Ok(Self::Delete),
            2 => Ok(Self::Append),
            3 => Ok(Self::Subtract),
            other => Err(AlterError::request(format!("Unknown operation type {other}"))),
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Set => "SET",
            Self::Delete => "DELETE",
            Self::Append => "APPEND",
            Self::Subtract => "SUBTRACT",
        }
    }
}

/// One entry of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Alteration {
    pub name: String,
    pub op: AlterOp,
    pub value: Option<String>,
}

/// The reason for rejecting a change to a resource.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AlterError {
    /// INVALID_REQUEST
    #[error("{0}")]
    InvalidRequest(String),
    /// INVALID_CONFIG
    #[error("{0}")]
    InvalidConfig(String),
}

impl AlterError {
    pub(super) fn request(message: impl Into<String>) -> Self {
        Self::InvalidRequest(message.into())
    }

    pub(super) fn config(message: impl Into<String>) -> Self {
        Self::InvalidConfig(message.into())
    }
}

/// The difference to store. Unchanged settings are omitted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Change {
    pub set: Overrides,
    pub unset: Vec<String>,
    /// Keys that were set but have no effect, each with the reason to log.
    pub without_effect: Vec<(String, &'static str)>,
}

/// The broker resource that a request names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BrokerTarget {
    /// This broker.
    This,
    /// The default of all brokers: the empty name.
    Default,
}

impl BrokerTarget {
    /// Parses the resource name. Another broker's id is rejected, because each broker validates its own settings.
    pub fn parse(name: &str, config: &Config) -> Result<Self, AlterError> {
        if name.is_empty() {
            return Ok(Self::Default);
        }
        let id: i32 = name
            .parse()
            .map_err(|_| AlterError::request(format!("Broker id must be an integer, but it is: {name}")))?;
        if id == config.node_id.0 {
            return Ok(Self::This);
        }
        let expected = config.node_id;
        Err(AlterError::request(format!(
            "Unexpected broker id, expected {expected} or empty string, but received {name}"
        )))
    }
}

/// Refuses a setting of a topic or a group that the nodes of release 0.4.0 would ignore.
pub fn check_known_before_level_7(set: &Overrides) -> Result<(), AlterError> {
    const NEW: [&str; 5] =
        ["thalweg.deletion.", "thalweg.validation.", "thalweg.share.", "thalweg.deadletterqueue.", "thalweg.table."];
    match set.keys().find(|key| NEW.iter().any(|prefix| key.starts_with(prefix))) {
        Some(key) => Err(AlterError::config(format!("{key} needs cluster level 7: upgrade all nodes first."))),
        None => Ok(()),
    }
}

/// The settings that a new topic is created with.
pub fn new_topic(entries: &[(String, Option<String>)], layers: &BrokerLayers) -> Result<Overrides, AlterError> {
    let mut overrides = Overrides::new();
    let mut nulls = Vec::new();
    for (name, value) in entries {
        match value {
            Some(value) => {
                check_length(value)?;
                if let Some(key) = tables::topic_key(name) {
                    check_elements(key, value).map_err(AlterError::InvalidConfig)?;
                }
                overrides.insert(name.clone(), value.clone());
            }
            None => nulls.push(name.as_str()),
        }
    }
    if !nulls.is_empty() {
        return Err(AlterError::config(format!("Null value not supported for topic configs: {}", nulls.join(","))));
    }
    check_total(&Overrides::new(), &overrides)?;
    check_topic(&Overrides::new(), &overrides, layers)?;
    Ok(overrides)
}

/// IncrementalAlterConfigs of a topic whose own settings are `current`.
pub fn alter_topic(
    current: &Overrides,
    alterations: &[Alteration],
    layers: &BrokerLayers,
) -> Result<Change, AlterError> {
    let after = apply(current, alterations, Of::Topic)?;
    // Tools delete each described setting that their files lack.
    if current.contains_key(MIRROR_ORIGIN) && !after.contains_key(MIRROR_ORIGIN) {
        return Err(AlterError::config(format!(
            "{MIRROR_ORIGIN} keeps links from copying in a circle, and cannot be deleted. After a promotion, an empty \
             value clears it."
        )));
    }
    check_topic(current, &after, layers)?;
    Ok(difference(current, after, tables::topic_key))
}

/// AlterConfigs of a topic: `entries` replace all of its overrides. A mark that they omit stays.
pub fn replace_topic(
    current: &Overrides,
    entries: &[(String, Option<String>)],
    layers: &BrokerLayers,
) -> Result<Change, AlterError> {
    let mut marks = current.clone();
    marks.retain(|key, _| is_mark(key));
    let after = apply(&marks, &as_alterations(entries), Of::Topic)?;
    check_topic(current, &after, layers)?;
    Ok(difference(current, after, tables::topic_key))
}

/// IncrementalAlterConfigs of a broker resource whose own dynamic settings are `current`.
pub fn alter_broker(
    target: BrokerTarget,
    current: &Overrides,
    alterations: &[Alteration],
    config: &Config,
) -> Result<Change, AlterError> {
    let table = config.layers.table;
    let after = apply(current, alterations, Of::Broker(table))?;
    check_broker(target, &after, config)?;
    refuse_foreign_plugins(current, &after)?;
    Ok(difference(current, after, |name| scope::row(table, name)))
}

/// AlterConfigs of a broker resource.
pub fn replace_broker(
    target: BrokerTarget,
    current: &Overrides,
    entries: &[(String, Option<String>)],
    config: &Config,
) -> Result<Change, AlterError> {
    let table = config.layers.table;
    let after = apply(&Overrides::new(), &as_alterations(entries), Of::Broker(table))?;
    check_broker(target, &after, config)?;
    refuse_foreign_plugins(current, &after)?;
    Ok(difference(current, after, |name| scope::row(table, name)))
}

pub(super) fn as_alterations(entries: &[(String, Option<String>)]) -> Vec<Alteration> {
    let set = |(name, value): &(String, Option<String>)| Alteration {
        name: name.clone(),
        op: AlterOp::Set,
        value: value.clone(),
    };
    entries.iter().map(set).collect()
}

/// The kind of resource being altered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Of {
    Topic,
    Broker(BrokerTable),
    Group,
    ClientMetrics,
}

/// Returns the settings after `alterations`. Only the form of the request and the sizes are validated.
pub(super) fn apply(current: &Overrides, alterations: &[Alteration], of: Of) -> Result<Overrides, AlterError> {
    check_form(alterations)?;
    let lookup = |name: &str| match of {
        Of::Topic => tables::topic_key(name),
        Of::Broker(table) => scope::row(table, name),
        Of::Group => tables::group_key(name),
        // Kafka's APPEND and SUBTRACT do not recognise these keys.
        Of::ClientMetrics => None,
    };
    let mut after = current.clone();
    for alteration in alterations {
        let (name, value) = (&alteration.name, alteration.value.as_deref().unwrap_or_default());
        check_length(value)?;
        match alteration.op {
            AlterOp::Set => drop(after.insert(name.clone(), set_value(lookup(name), value, of)?)),
            AlterOp::Delete => drop(after.remove(name)),
            op @ (AlterOp::Append | AlterOp::Subtract) => {
                let Some(key) = lookup(name).filter(|key| key.is_list()) else {
                    return Err(AlterError::config(not_a_list(op, name, of)));
                };
                let old = after.get(name).map(String::as_str).or(key.default.text()).unwrap_or_default();
                let list = change_list(old, op, value);
                if list.len() > old.len() {
                    check_length(&list)?;
                }
                after.insert(name.clone(), list);
            }
        }
    }
    check_total(current, &after)?;
    Ok(after)
}

fn check_length(value: &str) -> Result<(), AlterError> {
    if value.len() <= SETTING_VALUE_MAX_BYTES {
        return Ok(());
    }
    Err(AlterError::config(format!(
        "The configuration value cannot be added because it exceeds the maximum value size of \
         {SETTING_VALUE_MAX_BYTES} bytes."
    )))
}

/// Larger settings that an older release has stored may stay, and may shrink.
fn check_total(before: &Overrides, after: &Overrides) -> Result<(), AlterError> {
    let size_bytes =
        |settings: &Overrides| settings.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
    if size_bytes(after) <= size_bytes(before).max(RESOURCE_SETTINGS_MAX_BYTES) {
        return Ok(());
    }
    Err(AlterError::config(format!(
        "The settings of one resource can have at most {RESOURCE_SETTINGS_MAX_BYTES} bytes: delete unused ones."
    )))
}

/// The text to store for a value. Kafka removes duplicates from a topic's list, but rejects them in a broker's.
fn set_value(key: Option<&ConfigKey>, text: &str, of: Of) -> Result<String, AlterError> {
    let Some(key) = key.filter(|key| is_checked_list(key)) else { return Ok(text.to_owned()) };
    let wrong = if matches!(of, Of::Broker(_)) { AlterError::InvalidRequest } else { AlterError::InvalidConfig };
    check_elements(key, text).map_err(wrong)?;
    match of {
        Of::Broker(_) if has_twice(text) => {
            Err(AlterError::request(format!("Configuration '{}' values must not be duplicated.", key.name)))
        }
        Of::Topic if has_twice(text) => Ok(change_list("", AlterOp::Append, text)),
        _ => Ok(text.to_owned()),
    }
}

fn is_checked_list(key: &ConfigKey) -> bool {
    key.is_list() && key.check != Check::ThrottledReplicas
}

/// Rejects empty elements, like Kafka's `ValidList`. An earlier invalid element is left for the key's check to report.
pub(super) fn check_elements(key: &ConfigKey, text: &str) -> Result<(), String> {
    let list = if is_checked_list(key) { split_list(text) } else { Vec::new() };
    match list.iter().find(|element| element.is_empty() || key.parse(element).is_err()) {
        Some(element) if element.is_empty() => Err(format!("Configuration '{}' values must not be empty.", key.name)),
        _ => Ok(()),
    }
}

/// Kafka has two messages: its controller alters topics and groups, and each broker alters itself.
fn not_a_list(op: AlterOp, name: &str, of: Of) -> String {
    if matches!(of, Of::Broker(_)) {
        format!("Config value {} is not allowed for config key: {name}", op.name().to_lowercase())
    } else {
        format!("Can't {} to key {name} because its type is not LIST.", op.name())
    }
}

/// Rejects duplicate keys and null values.
pub(super) fn check_form(alterations: &[Alteration]) -> Result<(), AlterError> {
    let names: BTreeSet<&str> = alterations.iter().map(|alteration| alteration.name.as_str()).collect();
    if names.len() != alterations.len() {
        return Err(AlterError::request("Error due to duplicate config keys"));
    }
    let null = |alteration: &&Alteration| alteration.op != AlterOp::Delete && alteration.value.is_none();
    let nulls: Vec<&str> = alterations.iter().filter(null).map(|alteration| alteration.name.as_str()).collect();
    if nulls.is_empty() {
        return Ok(());
    }
    Err(AlterError::request(format!("Null value not supported for : {}", nulls.join(","))))
}

/// Keeps the order of the elements and adds no duplicates.
fn change_list(old: &str, op: AlterOp, value: &str) -> String {
    let parts = |text: &str| split_list(text).into_iter().filter(|part| !part.is_empty());
    let mut list: Vec<String> = parts(old).collect();
    if op == AlterOp::Subtract {
        let removed: BTreeSet<String> = parts(value).collect();
        list.retain(|element| !removed.contains(element));
    } else {
        let mut known: BTreeSet<String> = list.iter().cloned().collect();
        list.extend(parts(value).filter(|part| known.insert(part.clone())));
    }
    list.join(",")
}

/// Kafka's `LogConfig.validate`: names, then values, then conflicts between settings.
fn check_topic(before: &Overrides, overrides: &Overrides, layers: &BrokerLayers) -> Result<(), AlterError> {
    for (name, text) in overrides {
        let Some(key) = tables::topic_key(name) else {
            return Err(AlterError::config(format!("Unknown topic config name: {name}")));
        };
        key.parse(text).map_err(|invalid| AlterError::config(invalid.to_string()))?;
        if let Use::Refused(reason) = key.usage
            && !key.is_harmless(text)
        {
            return Err(AlterError::config(format!("Invalid value {text} for configuration {name}: {reason}")));
        }
    }
    let config = TopicConfig::resolve(overrides, layers).map_err(|invalid| AlterError::config(invalid.to_string()))?;
    if config.min_compaction_lag_ms > config.max_compaction_lag_ms {
        return Err(AlterError::config(format!(
            "conflict topic config setting min.compaction.lag.ms ({}) > max.compaction.lag.ms ({})",
            config.min_compaction_lag_ms, config.max_compaction_lag_ms
        )));
    }

    let before = TopicConfig::resolve_leniently(before, layers);
    if config.table_mode != "none" && config.table_mode != before.table_mode && !layers.is_set("thalweg.tables.url") {
        return Err(AlterError::config(
            "thalweg.table.mode needs a place for tables: set thalweg.tables.url on all nodes",
        ));
    }
    config.check_tiering(before.remote_storage_enable, layers).map_err(AlterError::config)
}

/// Kafka's `DynamicBrokerConfig.validateConfigs`, which reports every error as INVALID_REQUEST (KAFKA-13609).
fn check_broker(target: BrokerTarget, overrides: &Overrides, config: &Config) -> Result<(), AlterError> {
    let table = config.layers.table;
    for name in overrides.keys() {
        let (key, of) =
            scope::find(table, name).ok_or_else(|| AlterError::request(super::load::unknown(table, name)))?;
        if of == Scope::Listener && !scope::is_kept_apart(key.name) {
            return Err(AlterError::request(format!("{name} would have no effect: {}", scope::why_not_apart(key))));
        }
    }
    let none = |message: &str, wrong: &dyn Fn(&ConfigKey, Scope) -> bool| none_of(table, overrides, message, wrong);
    none("Cannot update these configs dynamically", &|key, _| key.mode == UpdateMode::ReadOnly)?;
    none(
        "These security configs can be dynamically updated only per-listener using the listener prefix",
        &|key, of| of == Scope::Broker && key.mode == UpdateMode::PerBroker && key.name.starts_with("ssl."),
    )?;
    for (name, text) in overrides {
        check_broker_value(table, name, text)?;
    }
    if target == BrokerTarget::Default {
        none("Cannot update these configs at default cluster level, broker id must be specified", &|key, _| {
            key.mode == UpdateMode::PerBroker
        })?;
    }
    let layers = &config.layers;
    let after = match target {
        BrokerTarget::This => config.with_dynamic(overrides.clone().into(), layers.dynamic_default.clone()),
        BrokerTarget::Default => config.with_dynamic(layers.dynamic_broker.clone(), overrides.clone().into()),
    };
    let checked = after.and_then(|after| {
        super::relations::check(&after)?;
        // Logins that an older release has stored beside an open port do not block other changes.
        if super::relations::peer_port::check(config).is_ok() {
            super::relations::peer_port::check(&after)?;
        }
        Ok(())
    });
    checked.map_err(|invalid| AlterError::request(invalid.to_string()))
}

/// A value that an older release has stored does not block other changes.
fn refuse_foreign_plugins(before: &Overrides, after: &Overrides) -> Result<(), AlterError> {
    for (name, text) in after.iter().filter(|(name, text)| before.get(*name) != Some(text)) {
        if let Some(problem) = super::load::ignored::foreign_plugin(name, text) {
            return Err(AlterError::request(format!("{name} {problem}")));
        }
    }
    Ok(())
}

/// Fails if any key is `wrong`. The error is `message` followed by those keys.
fn none_of(
    table: BrokerTable,
    overrides: &Overrides,
    message: &str,
    wrong: &dyn Fn(&ConfigKey, Scope) -> bool,
) -> Result<(), AlterError> {
    let names = overrides.keys().filter(|name| scope::find(table, name).is_some_and(|(key, of)| wrong(key, of)));
    let names: Vec<&str> = names.map(String::as_str).collect();
    if names.is_empty() { Ok(()) } else { Err(AlterError::request(format!("{message}: [{}]", names.join(", ")))) }
}

fn check_broker_value(table: BrokerTable, name: &str, text: &str) -> Result<(), AlterError> {
    let Some(key) = scope::row(table, name) else { return Ok(()) };
    key.parse(text).map_err(|invalid| AlterError::request(invalid.to_string()))?;
    if matches!(name, "max.connections" | "max.connection.creation.rate") && text.trim() == "0" {
        return Err(AlterError::request(format!("Invalid {name} 0: no client could connect")));
    }
    match key.usage {
        Use::Refused(reason) if !key.is_harmless(text) => {
            Err(AlterError::request(format!("Invalid value {text} for configuration {name}: {reason}")))
        }
        Use::Used | Use::NoEffect(_) | Use::Refused(_) => Ok(()),
    }
}

pub(super) fn difference(
    before: &Overrides,
    after: Overrides,
    lookup: impl Fn(&str) -> Option<&'static ConfigKey>,
) -> Change {
    let unset = before.keys().filter(|name| !after.contains_key(*name)).cloned().collect();
    let set: BTreeMap<String, String> =
        after.into_iter().filter(|(name, value)| before.get(name) != Some(value)).collect();
    let without_effect = |name: &String| match lookup(name)?.usage {
        Use::NoEffect(reason) => Some((name.clone(), reason)),
        Use::Used | Use::Refused(_) => None,
    };
    let without_effect = set.keys().filter_map(without_effect).collect();
    Change { set, unset, without_effect }
}
