//! Parses values with the rules and messages of Kafka's `ConfigDef.parseType` and its validators.

use std::fmt;

use super::schema::{Check, ConfigKey, ValueKind};

/// A value validated against its key's type and range.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// [`ValueKind::Boolean`].
    Boolean(bool),
    /// [`ValueKind::Int`], [`ValueKind::Short`] and [`ValueKind::Long`].
    Integer(i64),
    /// [`ValueKind::Double`].
    Double(f64),
    /// [`ValueKind::String`], [`ValueKind::Class`] and [`ValueKind::Password`].
    Text(String),
    /// [`ValueKind::List`].
    List(Vec<String>),
}

/// An invalid value. The message has the format of Kafka's `ConfigException`.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("Invalid value {given} for configuration {name}: {expected}")]
pub struct InvalidValue {
    /// The key.
    pub name: String,
    /// The rejected value; `[hidden]` for a secret.
    pub given: String,
    /// A description of the valid values.
    pub expected: String,
}

impl ConfigKey {
    /// Parses and checks `text`.
    pub fn parse(&self, text: &str) -> Result<Value, InvalidValue> {
        let invalid = |given: String, expected: String| InvalidValue {
            name: self.name.to_owned(),
            given: if self.is_sensitive() { "[hidden]".to_owned() } else { given },
            expected,
        };
        let value = parse_kind(self.kind, text).map_err(|expected| invalid(text.to_owned(), expected))?;
        check(self.check, self.name, &value).map_err(|expected| invalid(at_fault(self.check, &value), expected))?;
        Ok(value)
    }

    /// The default, parsed; `None` where it is null.
    ///
    /// # Panics
    /// When the table holds a default that its own row forbids, which a test rules out.
    pub fn default_value(&self) -> Option<Value> {
        let parse = |text| self.parse(text).unwrap_or_else(|error| panic!("configuration table: {error}"));
        self.default.text().map(parse)
    }
}

pub(super) fn parse_boolean(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err("Expected value to be either true or false".to_owned()),
    }
}

fn parse_kind(kind: ValueKind, text: &str) -> Result<Value, String> {
    let text = text.trim();
    match kind {
        ValueKind::Boolean => parse_boolean(text).map(Value::Boolean),
        ValueKind::Int => parse_integer(text, "INT", i32::MIN.into(), i32::MAX.into()),
        ValueKind::Short => parse_integer(text, "SHORT", i16::MIN.into(), i16::MAX.into()),
        ValueKind::Long => parse_integer(text, "LONG", i64::MIN, i64::MAX),
        ValueKind::Double => match text.parse::<f64>() {
            Ok(number) if !number.is_nan() => Ok(Value::Double(number)),
            _ => Err("Not a number of type DOUBLE".to_owned()),
        },
        ValueKind::List => Ok(Value::List(split_list(text))),
        ValueKind::String | ValueKind::Class | ValueKind::Password => Ok(Value::Text(text.to_owned())),
    }
}

fn parse_integer(text: &str, kind: &str, min: i64, max: i64) -> Result<Value, String> {
    match text.parse::<i64>() {
        Ok(number) if (min..=max).contains(&number) => Ok(Value::Integer(number)),
        _ => Err(format!("Not a number of type {kind}")),
    }
}

/// Splits a list as Kafka does: at commas, trimming whitespace. Empty text is the empty list.
pub fn split_list(text: &str) -> Vec<String> {
    let text = text.trim();
    if text.is_empty() {
        return Vec::new();
    }
    text.split(',').map(|part| part.trim().to_owned()).collect()
}

/// The part of a value to quote in the error.
fn at_fault(check: Check, value: &Value) -> String {
    match (check, value) {
        (Check::OneOf(words), Value::List(list)) => {
            list.iter().find(|word| !words.contains(&word.as_str())).cloned().unwrap_or_default()
        }
        (Check::ThrottledReplicas, Value::List(list)) => format!("[{}]", list.join(", ")),
        _ => value.to_string(),
    }
}

fn check(check: Check, name: &str, value: &Value) -> Result<(), String> {
    let (ok, expected) = match (check, value) {
        (Check::AtLeast(min), Value::Integer(number)) => (*number >= min, format!("Value must be at least {min}")),
        (Check::Between(min, max), Value::Integer(number)) => (
            (min..=max).contains(number),
            // Kafka's Range names the one bound that was crossed.
            if *number < min {
                format!("Value must be at least {min}")
            } else {
                format!("Value must be no more than {max}")
            },
        ),
        (Check::BetweenOr(min, max, or), Value::Integer(number)) => (
            (min..=max).contains(number) || *number == or,
            format!("Value must be between {min} and {max} or equal to {or}"),
        ),
        (Check::Fraction(min, max), Value::Double(number)) => (
            (min..=max).contains(number),
            if *number < min {
                format!("Value must be at least {min}")
            } else {
                format!("Value must be no more than {max}")
            },
        ),
        (Check::OneOf(words), Value::Text(text)) => (words.contains(&text.as_str()), one_of(words)),
        (Check::OneOf(words), Value::List(list)) => {
            (list.iter().all(|word| words.contains(&word.as_str())), one_of(words))
        }
        (Check::OneOfAnyCase(words), Value::Text(text)) => {
            (words.iter().any(|word| word.eq_ignore_ascii_case(text)), one_of(words))
        }
        (Check::NonEmpty, Value::Text(text)) => (!text.is_empty(), "String must be non-empty".to_owned()),
        (Check::NonEmpty, Value::List(list)) => (!list.is_empty(), "List must have at least one element".to_owned()),
        (Check::ThrottledReplicas, Value::List(list)) => {
            (throttled_replicas(list), format!("{name} {THROTTLED_REPLICAS}"))
        }
        _ => return Ok(()),
    };
    if ok { Ok(()) } else { Err(expected) }
}

fn one_of(words: &[&str]) -> String {
    format!("String must be one of: {}", words.join(", "))
}

const THROTTLED_REPLICAS: &str = "must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...";

fn throttled_replicas(list: &[String]) -> bool {
    let pair = |text: &String| match text.split_once(':') {
        Some((partition, broker)) => digits(partition) && digits(broker),
        None => false,
    };
    match list {
        [only] if only == "*" => true,
        pairs => pairs.iter().all(pair),
    }
}

fn digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

impl Check {
    /// A description of the valid values; empty if every value of the type is allowed.
    pub fn describe(self) -> String {
        match self {
            Self::Any => String::new(),
            Self::AtLeast(min) => format!("{min} or more"),
            Self::Between(min, max) => format!("{min} to {max}"),
            Self::BetweenOr(min, max, or) => format!("{min} to {max}, or {or}"),
            Self::Fraction(min, max) => format!("{min} to {max}"),
            Self::OneOf(words) => words.join(", "),
            Self::OneOfAnyCase(words) => format!("{} (in any case)", words.join(", ")),
            Self::NonEmpty => "not empty".to_owned(),
            Self::ThrottledReplicas => "`*`, or comma-separated `partition:broker` pairs".to_owned(),
        }
    }
}

impl fmt::Display for Value {
    /// As `ConfigDef.convertToString` writes it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean(value) => value.fmt(f),
            Self::Integer(value) => value.fmt(f),
            Self::Double(value) => f.write_str(&double(*value)),
            Self::Text(text) => f.write_str(text),
            Self::List(list) => f.write_str(&list.join(",")),
        }
    }
}

/// Java's `Double.toString`: uses an exponent below 1e-3 and from 1e7 up.
fn double(value: f64) -> String {
    if value == 0.0 || !value.is_finite() || (1e-3..1e7).contains(&value.abs()) {
        return format!("{value:?}");
    }
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((digits, exponent)) if digits.contains('.') => format!("{digits}E{exponent}"),
        Some((digits, exponent)) => format!("{digits}.0E{exponent}"),
        None => text,
    }
}
