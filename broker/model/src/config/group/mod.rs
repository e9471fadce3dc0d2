//! Altering group settings (the `GROUP` resources of KIP-848), as pure functions over the table.
//!
//! The checks and messages follow Kafka's `GroupConfig.validate`.

pub mod share;
pub mod share_reset;
pub mod streams;

use std::str::FromStr;
use std::sync::Arc;

use self::share_reset::ShareReset;
use super::alter::{self, AlterError, Alteration, Change, Of};
use super::layers::{BrokerLayers, Overrides};
use super::relations::has_twice;
use super::tables;

/// The broker's bounds for numeric group settings. They may have been narrowed after a group set its value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupBounds(Arc<[(&'static str, Bounds)]>);

/// Minimum and maximum.
type Bounds = (Option<i64>, Option<i64>);

impl GroupBounds {
    pub(super) fn new(layers: &BrokerLayers) -> Self {
        Self(tables::GROUP_KEYS.iter().map(|key| (key.name, bounds(key.name, layers))).collect())
    }

    /// A group's override, clamped to the bounds.
    pub fn number<T: TryFrom<i64>>(&self, own: &Overrides, name: &str) -> Option<T> {
        let value: i64 = own.get(name)?.trim().parse().ok()?;
        let (min, max) = self.0.iter().find(|(key, _)| *key == name).map(|(_, bounds)| *bounds).unwrap_or_default();
        value.max(min.unwrap_or(i64::MIN)).min(max.unwrap_or(i64::MAX)).try_into().ok()
    }
}

fn bounds(name: &str, layers: &BrokerLayers) -> Bounds {
    let synonyms = tables::group_synonyms(name);
    let bound = |key: Option<&str>| layers.text(key?)?.trim().parse::<i64>().ok();
    (bound(synonyms.min), bound(synonyms.max))
}

/// A group's own value of a setting that the broker does not bound.
pub fn setting<T: FromStr>(own: &Overrides, name: &str) -> Option<T> {
    own.get(name)?.trim().parse().ok()
}

/// Like [`setting`], with the default of the setting's row.
pub fn setting_or_default<T: FromStr>(own: &Overrides, name: &str) -> Option<T> {
    setting(own, name).or_else(|| tables::group_key(name)?.default.text()?.parse().ok())
}

/// IncrementalAlterConfigs of a group whose own settings are `current`.
pub fn alter_group(
    current: &Overrides,
    alterations: &[Alteration],
    layers: &BrokerLayers,
) -> Result<Change, AlterError> {
    let after = alter::apply(current, alterations, Of::Group)?;
    check(&after, layers)?;
    Ok(alter::difference(current, after, tables::group_key))
}

/// AlterConfigs of a group: `entries` replace all of its overrides.
pub fn replace_group(
    current: &Overrides,
    entries: &[(String, Option<String>)],
    layers: &BrokerLayers,
) -> Result<Change, AlterError> {
    let replaced = alter_group(&Overrides::new(), &alter::as_alterations(entries), layers)?;
    Ok(alter::difference(current, replaced.set, tables::group_key))
}

fn check(overrides: &Overrides, layers: &BrokerLayers) -> Result<(), AlterError> {
    for (name, text) in overrides {
        let Some(key) = tables::group_key(name) else {
            return Err(AlterError::config(format!("Unknown group config name: {name}")));
        };
        key.parse(text).map_err(|invalid| AlterError::config(invalid.to_string()))?;
        check_bounds(name, text, layers)?;
        check_reset(name, text)?;
        check_assignor(name, text, layers)?;
        check_dead_letter_queue(name, text)?;
    }
    for kind in ["consumer", "share", "streams"] {
        let of = |rest: &str| number(&format!("{kind}.{rest}"), overrides, layers);
        if of("session.timeout.ms") <= of("heartbeat.interval.ms") {
            let message = format!("{kind}.session.timeout.ms must be greater than {kind}.heartbeat.interval.ms");
            return Err(AlterError::config(message));
        }
    }
    Ok(())
}

/// Validates the task assignment settings of a streams group.
fn check_assignor(name: &str, text: &str, layers: &BrokerLayers) -> Result<(), AlterError> {
    match name {
        "streams.rack.aware.assignment.tags" if has_twice(text) => {
            Err(AlterError::config(format!("{name} must not contain duplicate tag keys.")))
        }
        "streams.assignor.name" => {
            let known = layers.text("group.streams.assignors").unwrap_or_default();
            let known: Vec<&str> = known.split(',').map(str::trim).collect();
            if known.contains(&text.trim()) {
                return Ok(());
            }
            let known = known.join(", ");
            let text = text.trim();
            let message =
                format!("{name} '{text}' is not a registered task assignor. Registered assignors are: [{known}].");
            Err(AlterError::config(message))
        }
        _ => Ok(()),
    }
}

/// Accepts the values of Kafka's `ShareGroupAutoOffsetResetStrategy`.
fn check_reset(name: &str, text: &str) -> Result<(), AlterError> {
    if name != "share.auto.offset.reset" || ShareReset::parse(text).is_some() {
        return Ok(());
    }
    let text = text.trim();
    let expected = "The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.";
    let message = format!("Invalid value `{text}` for configuration {name}. {expected}");
    Err(AlterError::config(format!("Invalid value {text} for configuration {name}: {message}")))
}

/// Checks only the name. The topic's existence and eligibility are checked when the first dead letter is written.
fn check_dead_letter_queue(name: &str, text: &str) -> Result<(), AlterError> {
    if name != "errors.deadletterqueue.topic.name" || !text.trim().starts_with("__") {
        return Ok(());
    }
    Err(AlterError::config(format!("{name}: DLQ topic name must not start with '__'")))
}

/// Checks a numeric value against the broker's bounds.
fn check_bounds(name: &str, text: &str, layers: &BrokerLayers) -> Result<(), AlterError> {
    let Ok(value) = text.trim().parse::<i64>() else { return Ok(()) };
    let (min, max) = bounds(name, layers);
    if min.is_none_or(|min| value >= min) && max.is_none_or(|max| value <= max) {
        return Ok(());
    }
    let message = match (min, max) {
        (Some(min), Some(max)) => format!("{name} must be in the range {min} to {max} inclusive."),
        (Some(min), None) => format!("{name} must be greater than or equal to {min}"),
        (None, max) => format!("{name} must be less than or equal to {}", max.unwrap_or(i64::MAX)),
    };
    Err(AlterError::config(message))
}

/// The group's override, or else the broker's value.
fn number(name: &str, overrides: &Overrides, layers: &BrokerLayers) -> Option<i64> {
    let own = overrides.get(name).map(String::as_str);
    own.or_else(|| layers.text(tables::group_synonyms(name).default?))?.trim().parse().ok()
}
