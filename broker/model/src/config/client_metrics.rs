//! Subscriptions to client metrics (KIP-714): the settings of CLIENT_METRICS resources.

use std::collections::BTreeMap;

use thalweg_protocol::Quoted;

use super::alter::{self, AlterError, Alteration, Change, Of};
use super::describe::{self, Described, DescribedSynonym, Wanted};
use super::layers::{ConfigSource, Overrides};
use super::schema::Check::Any;
use super::schema::DefaultValue::Is;
use super::schema::Use::Used;
use super::schema::{ConfigKey, keys};
use super::value::split_list;
use crate::java_pattern::{WholePattern, is_compact};

const METRICS: &str = "metrics";
const INTERVAL_MS: &str = "interval.ms";
const MATCH: &str = "match";

/// The default push interval, also for clients that match no subscription.
pub const INTERVAL_MS_DEFAULT: i32 = 300_000;
const INTERVAL_MS_RANGE: std::ops::RangeInclusive<i32> = 100..=3_600_000;
/// Every node compiles each pattern, and matches it for each client. A client has six properties.
const PATTERNS_MAX: usize = 12;

static KEYS: &[ConfigKey] = keys! {
    "metrics": List = Is(""), Any, Medium, ClusterWide, Used;
        "Name prefixes of the metrics that clients push; `*` for all."
    "interval.ms": Int = Is("300000"), Any, Medium, ClusterWide, Used;
        "Push interval of a client, from 100 ms to 1 hour."
    "match": List = Is(""), Any, Medium, ClusterWide, Used;
        "Client selectors, as `property=regex` pairs. Empty matches all clients."
};

fn key(name: &str) -> Option<&'static ConfigKey> {
    KEYS.iter().find(|key| key.name == name)
}

/// A client property that `match` can select on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Property {
    InstanceId,
    ClientId,
    SoftwareName,
    SoftwareVersion,
    SourceAddress,
    SourcePort,
}

impl Property {
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "client_instance_id" => Self::InstanceId,
            "client_id" => Self::ClientId,
            "client_software_name" => Self::SoftwareName,
            "client_software_version" => Self::SoftwareVersion,
            "client_source_address" => Self::SourceAddress,
            "client_source_port" => Self::SourcePort,
            _ => return None,
        })
    }
}

/// The metrics that matching clients push, and their push interval.
#[derive(Clone, Debug)]
pub struct Subscription {
    pub metrics: Vec<String>,
    pub interval_ms: i32,
    patterns: Vec<(Property, WholePattern)>,
}

impl Subscription {
    /// Parses the settings of a resource (`ClientMetricsConfigs.validate`).
    ///
    /// # Errors
    /// If a key is unknown or a value is invalid.
    pub fn parse(settings: &Overrides) -> Result<Self, AlterError> {
        if let Some(unknown) = settings.keys().find(|name| key(name).is_none()) {
            return Err(AlterError::request(format!("Unknown client metrics configuration: {unknown}")));
        }
        let list = |name: &str| settings.get(name).map(|text| split_list(text)).unwrap_or_default();
        let patterns = list(MATCH).iter().map(|pattern| parse_pattern(pattern)).collect::<Result<_, _>>()?;
        Ok(Self { metrics: list(METRICS), interval_ms: interval_ms(settings)?, patterns })
    }

    /// Whether a client matches all patterns. `value_of` returns its properties.
    pub fn matches<'a>(&self, value_of: impl Fn(Property) -> &'a str) -> bool {
        self.patterns.iter().all(|(property, pattern)| pattern.matches(value_of(*property)) == Ok(true))
    }
}

fn interval_ms(settings: &Overrides) -> Result<i32, AlterError> {
    let Some(text) = settings.get(INTERVAL_MS) else { return Ok(INTERVAL_MS_DEFAULT) };
    let Some(key) = key(INTERVAL_MS) else { return Ok(INTERVAL_MS_DEFAULT) };
    key.parse(text).map_err(|invalid| AlterError::config(invalid.to_string()))?;
    let interval = text.trim().parse().ok().filter(|interval| INTERVAL_MS_RANGE.contains(interval));
    interval.ok_or_else(|| {
        AlterError::request(format!(
            "Invalid value {} for {INTERVAL_MS}, interval must be between 100 and 3600000 (1 hour)",
            text.trim()
        ))
    })
}

/// Parses `property=regex`. The regex must match the whole value.
fn parse_pattern(text: &str) -> Result<(Property, WholePattern), AlterError> {
    let illegal = || illegal_pattern(text);
    let (name, pattern) = text.split_once('=').ok_or_else(illegal)?;
    let (property, pattern) = (Property::parse(name.trim()).ok_or_else(illegal)?, pattern.trim());
    if pattern.is_empty() || pattern.contains('=') {
        return Err(illegal());
    }
    WholePattern::parse(pattern).map(|regex| (property, regex)).map_err(|_| illegal())
}

/// IncrementalAlterConfigs of a subscription whose settings are `current`.
///
/// # Errors
/// If the request or the resulting settings are invalid.
pub fn alter(name: &str, current: &Overrides, alterations: &[Alteration]) -> Result<Change, AlterError> {
    let after = alter::apply(current, alterations, Of::ClientMetrics)?;
    check(name, &after)?;
    Ok(alter::difference(current, after, key))
}

/// AlterConfigs: `entries` replace all settings.
///
/// # Errors
/// As [`alter`].
pub fn replace(name: &str, current: &Overrides, entries: &[(String, Option<String>)]) -> Result<Change, AlterError> {
    let after = alter::apply(&Overrides::new(), &alter::as_alterations(entries), Of::ClientMetrics)?;
    check(name, &after)?;
    Ok(alter::difference(current, after, key))
}

fn check(name: &str, settings: &Overrides) -> Result<(), AlterError> {
    if name.is_empty() {
        return Err(AlterError::request("Subscription name can't be empty"));
    }
    for (key, text) in settings.iter().filter_map(|(name, text)| Some((key(name)?, text))) {
        alter::check_elements(key, text).map_err(AlterError::InvalidConfig)?;
    }
    settings.get(MATCH).map_or(Ok(()), |text| check_cost(text))?;
    Subscription::parse(settings).map(drop)
}

/// Only changes are checked, so a subscription of an earlier release keeps working.
fn check_cost(selectors: &str) -> Result<(), AlterError> {
    let selectors = split_list(selectors);
    if selectors.len() > PATTERNS_MAX {
        return Err(AlterError::config(format!("A subscription can have at most {PATTERNS_MAX} matching patterns.")));
    }
    let is_too_large = |selector: &&String| selector.split_once('=').is_some_and(|(_, text)| !is_compact(text.trim()));
    selectors.iter().find(is_too_large).map_or(Ok(()), |selector| Err(illegal_pattern(selector)))
}

fn illegal_pattern(text: &str) -> AlterError {
    AlterError::config(format!("Illegal client matching pattern: {}", Quoted(text)))
}

/// DescribeConfigs: all settings, including defaults.
pub fn describe(settings: &Overrides, wanted: Wanted<'_>) -> Vec<Described> {
    let entries = KEYS.iter().filter(|key| wanted.wants(key.name)).map(|key| {
        let own = settings.get(key.name);
        let source = if own.is_some() { ConfigSource::DynamicClientMetrics } else { ConfigSource::Default };
        let value = own.map(String::as_str).or(key.default.text()).map(|text| describe::canonical(key, text));
        let synonym = own.map(|own| DescribedSynonym { name: key.name.to_owned(), value: Some(own.clone()), source });
        let synonyms = synonym.into_iter().collect();
        describe::entry(key, value, false, synonyms, wanted)
    });
    describe::sorted(entries.collect())
}

/// Subscriptions by name, as stored in the image.
pub type Subscriptions = imbl::OrdMap<std::sync::Arc<str>, std::sync::Arc<BTreeMap<String, String>>>;

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::config::alter::AlterOp;

    fn settings(pairs: &[(&str, &str)]) -> Overrides {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn set(name: &str, value: &str) -> Alteration {
        Alteration { name: name.to_owned(), op: AlterOp::Set, value: Some(value.to_owned()) }
    }

    #[test]
    fn a_client_is_meant_when_every_pattern_fits_its_whole_value() {
        let text = "client_software_name=apache-.*, client_id = a|b";
        let subscription = Subscription::parse(&settings(&[("match", text), ("metrics", "*")])).unwrap();
        let is_meant = |name: &'static str, id: &'static str| {
            subscription.matches(|property| match property {
                Property::SoftwareName => name,
                Property::ClientId => id,
                _ => "",
            })
        };
        assert!(is_meant("apache-kafka-java", "b"));
        assert!(!is_meant("apache-kafka-java", "bb"));
        assert!(!is_meant("librdkafka", "a"));
        assert_eq!((subscription.interval_ms, subscription.metrics), (INTERVAL_MS_DEFAULT, vec!["*".to_owned()]));
        assert!(Subscription::parse(&Overrides::new()).unwrap().matches(|_| "anybody"));
    }

    #[test]
    fn mistakes_are_told_apart_as_kafka_does() {
        let request = |pairs: &[(&str, &str)]| {
            matches!(Subscription::parse(&settings(pairs)), Err(AlterError::InvalidRequest(_)))
        };
        let config =
            |pairs: &[(&str, &str)]| matches!(Subscription::parse(&settings(pairs)), Err(AlterError::InvalidConfig(_)));
        assert!(request(&[("metric", "*")]));
        assert!(request(&[("interval.ms", "99")]) && request(&[("interval.ms", "3600001")]));
        assert!(config(&[("interval.ms", "often")]));
        for pattern in ["client_id", "client_id=", "client_id=a=b", "who=a", "client_id=("] {
            assert!(config(&[("match", pattern)]), "{pattern}");
        }
    }

    #[test]
    fn the_patterns_of_a_subscription_take_bounded_memory() {
        let is_accepted = |text: &str| alter("s", &Overrides::new(), &[set("match", text)]).is_ok();
        let patterns =
            |count: usize| (0..count).map(|number| format!("client_id=a{number}")).collect::<Vec<_>>().join(",");
        assert!(is_accepted(&patterns(PATTERNS_MAX)));
        assert!(!is_accepted(&patterns(PATTERNS_MAX + 1)));
        assert!(is_accepted(r"client_id=(?!admin-)\w+-.*"));
        assert!(!is_accepted(&format!("client_id={}", "(?!(?:ab|.){200})".repeat(100))));
    }

    #[test]
    fn settings_are_changed_and_described_with_their_defaults() {
        let change = alter("s", &Overrides::new(), &[set("interval.ms", "1000")]).unwrap();
        assert_eq!(change.set, settings(&[("interval.ms", "1000")]));
        assert_eq!(alter("", &Overrides::new(), &[]), Err(AlterError::request("Subscription name can't be empty")));
        let described = describe(&change.set, Wanted::default());
        let shown: Vec<_> =
            described.iter().map(|entry| (entry.name.as_str(), entry.value.as_deref(), entry.source)).collect();
        assert_eq!(
            shown,
            [
                ("interval.ms", Some("1000"), ConfigSource::DynamicClientMetrics),
                ("match", Some(""), ConfigSource::Default),
                ("metrics", Some(""), ConfigSource::Default),
            ]
        );
    }
}
