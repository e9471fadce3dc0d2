//! Checks a space's definition, and topics against its bounds (ADR 0089). Sans-IO.

mod bound;
#[cfg(test)]
mod tests;

use thalweg_messages::space::{PARTITIONS, REPLICAS, Space, is_count};
use thalweg_messages::topics::{RETENTION_PAUSED, is_mark};
use thalweg_protocol::check_topic_name;

use self::bound::{Bound, ENDLESS};
use crate::config::value::Value;
use crate::config::{BrokerLayers, Overrides, TopicConfig, alter, tables};
use crate::limits::{SPACE_ENTRIES_MAX, SPACE_TEXT_MAX_BYTES};
use crate::metadata::{ClusterImage, Topic};

const NAME_LENGTH_MAX: usize = 64;

/// A definition that cannot be a space.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSpace(String);

/// A topic's value outside a bound.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("Space `{space}` bounds {key} to {bound}; topic `{topic}` has {value}.")]
pub struct Violation {
    space: String,
    topic: String,
    key: String,
    bound: String,
    value: String,
}

/// The bounds of one space, as they apply to one of its topics.
///
/// Every request that creates or changes a topic for a client must check them. Links and restores are not bound by
/// them.
#[derive(Clone, Copy)]
pub struct TopicRules<'a> {
    pub space: &'a Space,
    pub topic: &'a str,
    /// They give the values of the settings that the topic lacks.
    pub layers: &'a BrokerLayers,
}

impl<'a> TopicRules<'a> {
    /// `None` for a topic outside all spaces.
    pub fn of(image: &'a ClusterImage, topic: &'a str, layers: &'a BrokerLayers) -> Option<Self> {
        Some(Self { space: &image.spaces.of(topic)?.space, topic, layers })
    }

    /// Checks the number of [`PARTITIONS`] or [`REPLICAS`].
    pub fn check_count(&self, key: &str, count: usize) -> Result<(), Violation> {
        self.check(key, &Value::Integer(i64::try_from(count).unwrap_or(i64::MAX)))
    }

    /// Checks the settings whose values differ from those `before`, so that an old violation blocks no other change.
    pub fn check_settings(&self, before: Option<&Overrides>, after: &Overrides) -> Result<(), Violation> {
        for key in self.space.bounds.keys().filter(|key| !is_count(key)) {
            let Some(value) = self.effective(key, after) else { continue };
            if before.is_none_or(|before| self.effective(key, before).as_ref() != Some(&value)) {
                self.check(key, &value)?;
            }
        }
        Ok(())
    }

    /// All bounds that an existing topic breaks. A pause of its retention is an operator's, and breaks none.
    pub fn violations(&self, topic: &Topic) -> Vec<Violation> {
        let mut configs = topic.configs.clone();
        configs.remove(RETENTION_PAUSED);

        let mut checks = vec![self.check_count(PARTITIONS, topic.partitions.len())];
        checks.push(topic.partitions.iter().try_for_each(|info| self.check_count(REPLICAS, info.replication_factor())));
        for key in self.space.bounds.keys().filter(|key| !is_count(key)) {
            checks.extend(self.effective(key, &configs).map(|value| self.check(key, &value)));
        }
        checks.into_iter().filter_map(Result::err).collect()
    }

    fn check(&self, key: &str, value: &Value) -> Result<(), Violation> {
        let Some(text) = self.space.bounds.get(key) else { return Ok(()) };
        if parse_bound(key, text).is_ok_and(|bound| bound.allows(value)) {
            return Ok(());
        }

        let value = match value {
            _ if *value == ENDLESS && is_retention(key) => "no limit".to_owned(),
            Value::List(list) if list.is_empty() => "none".to_owned(),
            value => format!("{:.100}", value.to_string()),
        };
        let space = self.space.name.clone();
        Err(Violation { space, topic: self.topic.to_owned(), key: key.to_owned(), bound: text.clone(), value })
    }

    /// A setting's value by its effect. A retention that deletes nothing is [`ENDLESS`], whichever setting causes that.
    fn effective(&self, key: &str, overrides: &Overrides) -> Option<Value> {
        let value_of = |key| TopicConfig::value_of(key, overrides, self.layers);
        let value = value_of(key)?;
        if key == "segment.bytes" {
            return value_of("internal.segment.bytes").or(Some(value));
        }
        if !is_retention(key) {
            return Some(value);
        }

        if let Some(total) = key.strip_prefix("local.")
            && value == Value::Integer(-2)
        {
            return self.effective(total, overrides);
        }
        let is_paused = value_of(RETENTION_PAUSED) == Some(Value::Boolean(true));
        let has_no_policy = value_of("cleanup.policy") == Some(Value::List(Vec::new()));
        Some(if is_paused || has_no_policy { ENDLESS } else { endless_if_negative(key, value) })
    }
}

/// A sentence for each budget and bound that a space's existing topics break.
pub fn misfits<'a>(
    image: &'a ClusterImage,
    space: &'a Space,
    layers: &'a BrokerLayers,
    is_wanted: impl Fn(&Topic) -> bool + 'a,
) -> impl Iterator<Item = String> + 'a {
    let partitions: u64 = image.topics_in(space).map(|topic| topic.partitions.len() as u64).sum();
    let excess = space
        .max_partitions
        .filter(|max| partitions > *max)
        .map(|max| format!("Space `{}` has a budget of {max} partitions, and uses {partitions}.", space.name));

    let topics = image.topics_in(space).filter(move |topic| !space.bounds.is_empty() && is_wanted(topic));
    let violations = topics.flat_map(move |topic| TopicRules { space, topic: &topic.name, layers }.violations(topic));
    excess.into_iter().chain(violations.map(|violation| violation.to_string()))
}

/// Checks a space by itself. [`crate::metadata::Spaces::check_room_for`] compares it with the others.
pub fn check_definition(space: &Space, layers: &BrokerLayers) -> Result<(), InvalidSpace> {
    check_texts(space).map_err(InvalidSpace)?;

    for (key, text) in &space.bounds {
        parse_bound(key, text).map_err(|why| InvalidSpace(format!("The bound `{text}` of {key} is invalid: {why}")))?;
    }
    for (key, text) in &space.defaults {
        let invalid = |why: String| InvalidSpace(format!("The default `{text}` of {key} is invalid: {why}"));
        let value = parse_value(key, text).map_err(invalid)?;
        if let Some(bound) = space.bounds.get(key)
            && parse_bound(key, bound).is_ok_and(|bound| !bound.allows(&value))
        {
            return Err(invalid(format!("it lies outside the bound {bound}")));
        }
    }

    let settings: Vec<_> = space.default_settings().map(|(key, text)| (key.clone(), Some(text.clone()))).collect();
    alter::new_topic(&settings, layers)
        .map_err(|why| InvalidSpace(format!("No topic can have the defaults: {why}")))?;
    Ok(())
}

fn check_texts(space: &Space) -> Result<(), String> {
    let is_word =
        |text: &str| text.starts_with(|first: char| first.is_ascii_alphanumeric()) && check_topic_name(text).is_ok();
    if !is_word(&space.name) || space.name.len() > NAME_LENGTH_MAX {
        return Err(format!(
            "A space's name has up to {NAME_LENGTH_MAX} letters, digits, `.`, `_` and `-`, and begins with a letter or a digit."
        ));
    }
    // The cluster's own topics begin with `_`.
    if !is_word(&space.prefix) {
        return Err("A space's prefix is the start of a topic's name, and begins with a letter or a digit.".to_owned());
    }

    let maps = [&space.labels, &space.defaults, &space.bounds];
    if maps.iter().any(|map| map.len() > SPACE_ENTRIES_MAX) {
        return Err(format!("A space has at most {SPACE_ENTRIES_MAX} labels, and as many defaults and bounds."));
    }
    let entries = maps.into_iter().flatten().flat_map(|(key, value)| [key, value]);
    let mut texts = entries.chain([&space.owner, &space.contact]);
    if texts.any(|text| text.len() > SPACE_TEXT_MAX_BYTES || text.contains(char::is_control)) {
        return Err(format!(
            "Each text of a space has at most {SPACE_TEXT_MAX_BYTES} bytes, and no control character."
        ));
    }
    if space.labels.contains_key("") {
        return Err("A label needs a key.".to_owned());
    }
    Ok(())
}

fn parse_bound(key: &str, text: &str) -> Result<Bound, String> {
    Bound::parse(text, |text| parse_value(key, text))
}

fn parse_value(key: &str, text: &str) -> Result<Value, String> {
    if is_count(key) {
        let count: Option<i32> = text.trim().parse().ok().filter(|count| *count > 0);
        return count
            .map(|count| Value::Integer(count.into()))
            .ok_or_else(|| "a positive number is expected".to_owned());
    }

    let Some(row) = tables::topic_key(key).filter(|_| !is_mark(key)) else {
        return Err(format!("it is neither `{PARTITIONS}`, `{REPLICAS}` nor a topic's setting"));
    };
    row.parse(text).map(|value| endless_if_negative(key, value)).map_err(|invalid| invalid.expected)
}

fn is_retention(key: &str) -> bool {
    matches!(key.strip_prefix("local.").unwrap_or(key), "retention.ms" | "retention.bytes")
}

fn endless_if_negative(key: &str, value: Value) -> Value {
    match value {
        Value::Integer(..0) if is_retention(key) => ENDLESS,
        value => value,
    }
}
