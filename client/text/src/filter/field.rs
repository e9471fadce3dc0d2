//! The parts of a record that a filter can name.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use thalweg_schema::json::{Json, Number};

use super::{Content, Encoded, Searchable};

#[derive(Clone, Serialize, Deserialize)]
pub enum Field {
    Key(Vec<Step>),
    Value(Vec<Step>),
    Header(String),
    Partition,
    Offset,
    Timestamp,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Step {
    Member(String),
    Item(usize),
}

pub enum Operand<'a> {
    Missing,
    Null,
    Number(Number),
    /// Also a boolean, an array or an object, as JSON.
    Text(Cow<'a, [u8]>),
}

impl<'a> Operand<'a> {
    pub fn text(&self) -> Option<&[u8]> {
        match self {
            Self::Number(number) => Some(number.as_str().as_bytes()),
            Self::Text(text) => Some(text),
            Self::Missing | Self::Null => None,
        }
    }

    fn whole(number: i64) -> Self {
        if let Json::Number(number) = number.into() { Self::Number(number) } else { Self::Missing }
    }

    fn of_json(json: &'a Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Number(number) => Self::Number(number.clone()),
            Json::String(text) => Self::Text(text.as_bytes().into()),
            other => Self::Text(other.to_string().into_bytes().into()),
        }
    }

    fn of_raw(raw: &'a RawValue) -> Self {
        let raw = raw.get();
        match raw.starts_with('"').then(|| serde_json::from_str::<Name<'a>>(raw).ok()).flatten() {
            Some(Name(Cow::Borrowed(text))) => Self::Text(text.as_bytes().into()),
            Some(Name(Cow::Owned(text))) => Self::Text(text.into_bytes().into()),
            None if raw == "null" => Self::Null,
            None => super::number(raw.as_bytes()).map_or(Self::Text(raw.as_bytes().into()), Self::Number),
        }
    }
}

impl Field {
    pub fn of<'a>(&self, record: &'a impl Searchable) -> Operand<'a> {
        match self {
            Self::Key(path) => within(record.key(), path),
            Self::Value(path) => within_encoded(record, path).unwrap_or_else(|| within(record.value(), path)),
            Self::Header(name) => match record.headers().filter(|(other, _)| *other == name.as_bytes()).last() {
                Some((_, value)) => value.map_or(Operand::Null, Operand::Text),
                None => Operand::Missing,
            },
            Self::Partition => Operand::whole(record.partition().into()),
            Self::Offset => Operand::whole(record.offset()),
            Self::Timestamp => Operand::whole(record.timestamp_ms()),
        }
    }
}

fn within_encoded(record: &impl Searchable, path: &[Step]) -> Option<Operand<'static>> {
    let (Step::Member(name), rest) = path.split_first()? else { return None };
    let Encoded { schema, framed, budget } = record.encoded_value()?;
    let member = schema.decode_member(&framed, name, budget)?;
    Some(match rest.iter().try_fold(&member, |json, step| step.in_tree(json)).map(Operand::of_json) {
        Some(Operand::Text(text)) => Operand::Text(text.into_owned().into()),
        Some(Operand::Number(number)) => Operand::Number(number),
        Some(Operand::Null) => Operand::Null,
        Some(Operand::Missing) | None => Operand::Missing,
    })
}

fn within<'a>(content: Content<'a>, path: &[Step]) -> Operand<'a> {
    match (content, path.split_first()) {
        (Content::Null, None) => Operand::Null,
        (Content::Bytes(bytes), None) => Operand::Text(bytes.into()),
        (Content::Bytes(bytes), Some((first, rest))) => {
            let found = first
                .in_text(bytes)
                .and_then(|raw| rest.iter().try_fold(raw, |raw, step| step.in_text(raw.get().as_bytes())));
            found.map_or(Operand::Missing, Operand::of_raw)
        }
        (Content::Decoded(json), _) => {
            path.iter().try_fold(json, |json, step| step.in_tree(json)).map_or(Operand::Missing, Operand::of_json)
        }
        (Content::Null | Content::Hidden, _) => Operand::Missing,
    }
}

impl Step {
    fn in_tree<'a>(&self, json: &'a Json) -> Option<&'a Json> {
        match self {
            Self::Member(name) => json.get(name),
            Self::Item(index) => json.as_array()?.get(*index),
        }
    }

    /// Skips the other members, which is several times faster than building a tree.
    fn in_text<'a>(&self, json: &'a [u8]) -> Option<&'a RawValue> {
        let is_container = matches!(json.trim_ascii_start().first(), Some(b'{' | b'['));
        is_container.then(|| serde_json::Deserializer::from_slice(json).deserialize_any(self).ok())??
    }
}

/// A plain `Cow` would always copy.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'a> Visitor<'a> for &Step {
    type Value = Option<&'a RawValue>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_map<M: MapAccess<'a>>(self, mut members: M) -> Result<Self::Value, M::Error> {
        let mut found = None;
        while let Some(Name(name)) = members.next_key()? {
            match self {
                Step::Member(wanted) if *wanted == name => found = Some(members.next_value()?),
                _ => drop(members.next_value::<IgnoredAny>()?),
            }
        }
        Ok(found)
    }

    fn visit_seq<S: SeqAccess<'a>>(self, mut items: S) -> Result<Self::Value, S::Error> {
        let (mut found, mut index) = (None, 0);
        while let Some(item) = items.next_element()? {
            found = found.or(matches!(self, Step::Item(wanted) if *wanted == index).then_some(item));
            index += 1;
        }
        Ok(found)
    }
}
