//! JSON as Confluent reads it: a number or flag may be quoted, text may be unquoted, and null means absent.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

pub(crate) fn scalar<'de, D: Deserializer<'de>, T: FromStr<Err: Display>>(from: D) -> Result<Option<T>, D::Error> {
    text::<D>(Value::deserialize(from)?)?.map(|text| text.parse().map_err(D::Error::custom)).transpose()
}

pub(crate) fn texts<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let values: BTreeMap<String, Value> = or_default(from)?;
    let present = |(name, value)| text::<D>(value).transpose().map(|text| Ok((name, text?)));
    values.into_iter().filter_map(present).collect()
}

fn text<'de, D: Deserializer<'de>>(value: Value) -> Result<Option<String>, D::Error> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => Ok(Some(text)),
        Value::Bool(_) | Value::Number(_) => Ok(Some(value.to_string())),
        Value::Array(_) | Value::Object(_) => Err(D::Error::custom("a string, number or flag is expected")),
    }
}

/// An enum whose variants have names in the API.
macro_rules! named {
    ($(#[$attribute:meta])* $name:ident { $($(#[$inner:meta])* $variant:ident = $text:literal),* $(,)? }) => {
        #[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
        $(#[$attribute])*
        pub(crate) enum $name {
            $($(#[$inner])* #[serde(rename = $text)] $variant),*
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str(match self { $(Self::$variant => $text),* })
            }
        }

        /// Ignores case. The error lists the names.
        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> std::result::Result<Self, String> {
                match text.to_ascii_uppercase().as_str() {
                    $($text => Ok(Self::$variant),)*
                    _ => Err(format!("Valid values are {}.", [$($text),*].join(", "))),
                }
            }
        }
    };
}

pub(crate) use named;
