//! The layers in which a broker setting is looked up (KIP-226).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::schema::ConfigKey;
use super::tables::{BrokerTable, Synonym};
use super::value::{InvalidValue, Value};

/// The keys and values set explicitly on one resource.
pub type Overrides = BTreeMap<String, String>;

/// The source of a value, numbered as in DescribeConfigs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[repr(i8)]
pub enum ConfigSource {
    /// Set on the topic.
    DynamicTopic = 1,
    /// Set for this broker at run time.
    DynamicBroker = 2,
    /// Set as the default of all brokers at run time.
    DynamicDefaultBroker = 3,
    /// `server.properties` or `--override`.
    StaticBroker = 4,
    /// Not set.
    Default = 5,
    /// A logger's level, set at run time.
    DynamicBrokerLogger = 6,
    /// Set on a subscription to clients' metrics.
    DynamicClientMetrics = 7,
    /// Set on the group.
    DynamicGroup = 8,
}

/// All explicit settings of one broker. Cheap to clone; shared by the cores.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BrokerLayers {
    /// Dynamic settings of this broker.
    pub dynamic_broker: Arc<Overrides>,
    /// Dynamic defaults of all brokers.
    pub dynamic_default: Arc<Overrides>,
    /// The properties file and `--override`.
    pub fixed: Arc<Overrides>,
    /// The rows of all keys, with their defaults.
    pub table: BrokerTable,
}

impl BrokerLayers {
    /// The layers in order of precedence.
    fn set(&self) -> [(ConfigSource, &Overrides); 3] {
        [
            (ConfigSource::DynamicBroker, &*self.dynamic_broker),
            (ConfigSource::DynamicDefaultBroker, &*self.dynamic_default),
            (ConfigSource::StaticBroker, &*self.fixed),
        ]
    }

    /// Every layer that has one of `names`, in Kafka's order: by layer, and within a layer in the order of `names`.
    pub fn all<'a>(&'a self, names: &[&'static str]) -> Vec<(&'static str, &'a str, ConfigSource)> {
        let mut found = Vec::new();
        for (source, layer) in self.set() {
            found.extend(names.iter().filter_map(|name| Some((*name, layer.get(*name)?.as_str(), source))));
        }
        let default = |name: &&'static str| Some((*name, self.table.key(name)?.default.text()?, ConfigSource::Default));
        found.extend(names.iter().filter_map(default));
        found
    }

    /// The effective values of all per-listener keys that are set.
    pub(super) fn of_listeners(&self) -> Vec<(&str, &str, ConfigSource)> {
        let mut found: BTreeMap<&str, (&str, ConfigSource)> = BTreeMap::new();
        for (source, layer) in self.set() {
            for (name, text) in layer.iter().filter(|(name, _)| name.starts_with("listener.name.")) {
                found.entry(name).or_insert((text, source));
            }
        }
        found.into_iter().map(|(name, (text, source))| (name, text, source)).collect()
    }

    /// Whether any layer sets the key.
    pub fn is_set(&self, name: &str) -> bool {
        self.set().iter().any(|(_, layer)| layer.contains_key(name))
    }

    /// The effective value as text; `None` if it is null.
    pub fn text(&self, name: &str) -> Option<&str> {
        let set = self.set().into_iter().find_map(|(_, layer)| layer.get(name));
        set.map(String::as_str).or_else(|| self.table.key(name)?.default.text())
    }

    /// The effective value for a listener: `listener.name.<listener>.[<mechanism>.]<key>`, or else the broker's.
    pub fn text_of_listener(&self, listener: &str, mechanism: Option<&str>, key: &str) -> Option<&str> {
        let listener = listener.to_ascii_lowercase();
        let name = match mechanism {
            Some(mechanism) => format!("listener.name.{listener}.{}.{key}", mechanism.to_ascii_lowercase()),
            None => format!("listener.name.{listener}.{key}"),
        };
        let own = self.set().into_iter().find_map(|(_, layer)| layer.get(&name));
        own.map(String::as_str).or_else(|| self.text(key))
    }

    /// The effective value, parsed.
    pub(super) fn value(&self, key: &ConfigKey) -> Result<Option<Value>, InvalidValue> {
        self.text(key.name).map(|text| key.parse(text)).transpose()
    }

    /// The broker key that supplies a topic setting's default, and its value in the topic setting's unit. `None` if no
    /// synonym has a value.
    pub fn topic_default(&self, synonyms: &[Synonym]) -> Option<(&'static str, String)> {
        let names: Vec<&'static str> = synonyms.iter().map(|synonym| synonym.name).collect();
        let (name, text, _) = *self.all(&names).first()?;
        let synonym = synonyms.iter().find(|synonym| synonym.name == name)?;
        Some((name, scale(text, *synonym)))
    }
}

/// Converts hours and minutes to milliseconds, saturating on overflow.
fn scale(text: &str, synonym: Synonym) -> String {
    match text.trim().parse::<i64>() {
        Ok(number) if number < 0 && synonym.negative_is_unlimited => "-1".to_owned(),
        Ok(number) if synonym.factor != 1 && number > 0 => number.saturating_mul(synonym.factor).to_string(),
        _ => text.to_owned(),
    }
}
