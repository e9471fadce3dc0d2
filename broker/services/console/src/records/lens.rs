//! A record as the visitor may see it: decoded with its schema, and without its masked fields.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use thalweg_protocol::records::{BatchHeader, RecordRef};
use thalweg_schema::json::Json;
use thalweg_schema::wire::{Framed, KEY_HEADER, SchemaKey, VALUE_HEADER};
use thalweg_schema::{Error, Format, Schema};
use thalweg_service::schemas::Refusal;
use thalweg_service::{Broker, Caller};

use crate::limits::{DECODED_BYTES_MAX, DECODED_ROOM};

const MASK: &str = "••••";
/// Binary keys can look like any number of ids, and each unknown one is a request.
const MISSES_MAX: usize = 16;
const SCHEMAS_MAX: usize = 256;

pub(super) struct Lens {
    topic: String,
    /// As [`letters`] spells them.
    masked: Vec<String>,
    /// Without it, nothing is decoded.
    registry: Option<(Broker, Caller)>,
    schemas: Mutex<Schemas>,
}

/// By the side and the key. The error is the reason, unless the schema is merely unknown.
type Schemas = HashMap<(&'static str, SchemaKey), Result<Arc<Schema>, Option<String>>>;

/// The outcome of a record's transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    /// Also a record outside of any.
    Committed,
    Aborted,
    /// It lies after the first open transaction, so the broker does not tell.
    Undecided,
}

/// A key or a value.
pub(super) enum Part<'a> {
    Null,
    /// `flaw` is the reason that its schema does not decode it.
    Bytes {
        bytes: &'a [u8],
        flaw: Option<String>,
    },
    Decoded {
        json: Json,
        schema: Option<(Format, SchemaKey)>,
    },
    /// The topic has masks, and this has no fields to apply them to.
    Hidden,
}

/// Decodes its parts when they are first asked for.
pub(super) struct Seen<'a> {
    lens: &'a Lens,
    record: RecordRef<'a>,
    pub(super) partition: i32,
    pub(super) timestamp_ms: i64,
    pub(super) fate: Fate,
    key: OnceCell<Part<'a>>,
    value: OnceCell<Part<'a>>,
}

/// `card_number`, `cardNumber` and `Card-Number` are one name.
fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|it| it.is_alphanumeric()).flat_map(char::to_lowercase)
}

fn frame<'a>(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Framed<'a>> {
    Framed::of(bytes, header).filter(|framed| !matches!(framed.key, SchemaKey::Id(..=0)))
}

impl Lens {
    pub(super) fn new(topic: &str, masked: Vec<String>, registry: Option<(Broker, Caller)>) -> Self {
        // A path masks its last name everywhere.
        let names = masked.iter().flat_map(|name| [name.as_str(), name.rsplit('.').next().unwrap_or_default()]);
        Self {
            topic: topic.to_owned(),
            masked: names.map(|name| letters(name).collect()).collect(),
            registry,
            schemas: Mutex::default(),
        }
    }

    pub(super) const fn has_masks(&self) -> bool {
        !self.masked.is_empty()
    }

    fn is_masked(&self, name: &str) -> bool {
        self.masked.iter().any(|masked| letters(name).eq(masked.chars()))
    }

    fn part<'a>(&self, side: &'static str, bytes: Option<&'a [u8]>, header: Option<&'a [u8]>) -> Part<'a> {
        let Some(bytes) = bytes else { return Part::Null };
        let framed = frame(bytes, header);
        let part = match framed.map(|framed| self.decode(side, &framed, bytes.len())) {
            Some(Ok(decoded)) => decoded,
            Some(Err(flaw)) => Part::Bytes { bytes, flaw },
            None => Part::Bytes { bytes, flaw: None },
        };
        if !self.has_masks() {
            return part;
        }
        let (mut json, schema) = match (part, framed) {
            (Part::Decoded { json, schema }, _) => (json, schema),
            (plain, None) => match plain.as_json() {
                Some(json) => (json, None),
                None if side == "key" && !bytes.trim_ascii_start().starts_with(b"{") => return plain,
                None => return Part::Hidden,
            },
            (_, Some(_)) => return Part::Hidden,
        };
        self.mask(&mut json);
        if side == "key" || matches!(json, Json::Object(_) | Json::Array(_)) {
            Part::Decoded { json, schema }
        } else {
            Part::Hidden
        }
    }

    fn decode(
        &self,
        side: &'static str,
        framed: &Framed<'_>,
        size_bytes: usize,
    ) -> Result<Part<'static>, Option<String>> {
        let schema = self.schema(side, framed.key)?;
        let fits = size_bytes <= DECODED_BYTES_MAX;
        let json = match if fits { schema.decode_within(framed, DECODED_ROOM) } else { Err(Error::TooLarge) } {
            Ok(json) => json,
            Err(Error::TooLarge) => {
                let command = format!("thalweg consume {} --decode", self.topic);
                return Err(Some(format!("It is too large to be decoded here: see `{command}`.")));
            }
            Err(error) => return Err(Some(format!("It cannot be decoded by the schema with {}: {error}", framed.key))),
        };
        Ok(Part::Decoded { json, schema: Some((schema.format(), framed.key)) })
    }

    /// Blocks while the registry answers.
    fn schema(&self, side: &'static str, key: SchemaKey) -> Result<Arc<Schema>, Option<String>> {
        let (broker, caller) = self.registry.as_ref().ok_or(None)?;
        let mut known = self.schemas.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = known.get(&(side, key)) {
            return found.clone();
        }
        if known.len() >= SCHEMAS_MAX {
            known.retain(|_, found| found.is_err());
        }
        let failures =
            || known.iter().filter(|((other, _), _)| *other == side).filter_map(|(_, found)| found.as_ref().err());
        // A registry that fails takes seconds to say so.
        if let Some(failure) =
            failures().flatten().next().cloned().map(Some).or((failures().count() >= MISSES_MAX).then_some(None))
        {
            return Err(failure);
        }
        let asked = broker.host().schemas().ok_or(None)?.schema(caller.clone(), key, &format!("{}-{side}", self.topic));
        let found = futures::executor::block_on(asked)
            .map_err(|Refusal { status, message }| (status >= 500).then_some(message));
        known.entry((side, key)).or_insert(found).clone()
    }

    /// The parser and the decoders bound the depth.
    fn mask(&self, json: &mut Json) {
        match json {
            Json::Array(items) => items.iter_mut().for_each(|item| self.mask(item)),
            Json::Object(members) => {
                for (name, member) in members {
                    if self.is_masked(name) { *member = MASK.into() } else { self.mask(member) }
                }
            }
            // Change streams and envelopes carry documents in strings.
            Json::String(text) if text.trim_start().starts_with(['{', '[']) => {
                if let Ok(mut inner) = text.parse::<Json>() {
                    self.mask(&mut inner);
                    *text = inner.to_string();
                }
            }
            _ => {}
        }
    }
}

impl Part<'_> {
    /// The bytes, or the decoded JSON. A decoded string has no quotes.
    pub(super) fn text(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Self::Bytes { bytes, .. } => Some((*bytes).into()),
            Self::Decoded { json: Json::String(text), .. } => Some(text.as_bytes().into()),
            Self::Decoded { json, .. } => Some(json.to_string().into_bytes().into()),
            Self::Null | Self::Hidden => None,
        }
    }

    /// Bytes that are an object or an array in JSON.
    pub(super) fn as_json(&self) -> Option<Json> {
        let Self::Bytes { bytes, .. } = self else { return None };
        let text = str::from_utf8(bytes).ok().filter(|text| text.len() <= DECODED_BYTES_MAX)?;
        text.trim_start().starts_with(['{', '[']).then(|| text.parse().ok())?
    }
}

/// Bytes that a person can read.
pub(super) fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.bytes().any(|byte| byte < b'\t'))
}

pub(super) const fn format_name(format: Format) -> &'static str {
    match format {
        Format::Avro => "Avro",
        Format::Protobuf => "Protobuf",
        Format::Json => "JSON Schema",
    }
}

impl<'a> Seen<'a> {
    pub(super) const fn new(
        lens: &'a Lens,
        partition: i32,
        batch: &BatchHeader,
        record: RecordRef<'a>,
        fate: Fate,
    ) -> Self {
        let timestamp_ms = record.timestamp(batch).0;
        Self { lens, record, partition, timestamp_ms, fate, key: OnceCell::new(), value: OnceCell::new() }
    }

    /// Without what it has decoded.
    pub(super) fn slim(self) -> Self {
        Self { key: OnceCell::new(), value: OnceCell::new(), ..self }
    }

    pub(super) const fn offset(&self) -> i64 {
        self.record.offset.0
    }

    pub(super) fn key(&self) -> &Part<'a> {
        self.key.get_or_init(|| self.lens.part("key", self.record.key, self.header(KEY_HEADER)))
    }

    pub(super) fn value(&self) -> &Part<'a> {
        self.value.get_or_init(|| self.lens.part("value", self.record.value, self.header(VALUE_HEADER)))
    }

    /// The value and its schema, for a look that is cheaper than decoding it. `None` if the topic has masks.
    pub(super) fn encoded_value(&self) -> Option<(Arc<Schema>, Framed<'a>)> {
        let is_wanted = !self.lens.has_masks() && self.value.get().is_none();
        let bytes = self.record.value.filter(|bytes| is_wanted && bytes.len() <= DECODED_BYTES_MAX)?;
        let framed = frame(bytes, self.header(VALUE_HEADER))?;
        Some((self.lens.schema("value", framed.key).ok().filter(|it| it.format() != Format::Json)?, framed))
    }

    pub(super) fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
        self.record.headers().map(|(name, value)| {
            let is_masked = self.lens.has_masks() && self.lens.is_masked(&String::from_utf8_lossy(name));
            (name, if is_masked { Some(MASK.as_bytes()) } else { value })
        })
    }

    /// The record as it is stored. `None` if the topic has masks.
    pub(super) fn stored(&self) -> Option<&RecordRef<'a>> {
        (!self.lens.has_masks()).then_some(&self.record)
    }

    fn header(&self, name: &str) -> Option<&'a [u8]> {
        self.record.has_headers().then(|| self.record.last_header(name.as_bytes()))?
    }
}

#[cfg(test)]
mod tests {
    use super::{Lens, Part};

    #[test]
    fn whatever_could_hold_a_masked_field_is_masked_or_hidden() {
        let lens = Lens::new("t", vec!["card".to_owned()], None);
        let shown = |side, bytes: &[u8]| match lens.part(side, Some(bytes), None) {
            Part::Hidden => "hidden".to_owned(),
            part => String::from_utf8_lossy(&part.text().unwrap_or_default()).into_owned(),
        };
        for (side, bytes, expected) in [
            ("value", &br#"[{"a": {"CARD": [1]}, "b": 1}]"#[..], r#"[{"a":{"CARD":"••••"},"b":1}]"#),
            (
                "value",
                br#"{"c\u0061rd": 1, "after": "{\"card\": 2}"}"#,
                r#"{"card":"••••","after":"{\"card\":\"••••\"}"}"#,
            ),
            ("value", br#"{"card": 4111"#, "hidden"),
            ("value", b"card=4111", "hidden"),
            ("value", b"\0\0\0\0\x014111", "hidden"),
            ("key", b"\0\0\0\0\x014111", "hidden"),
            ("key", br#"{"card": 4111"#, "hidden"),
            ("key", b"order-1", "order-1"),
        ] {
            assert_eq!(shown(side, bytes), expected);
        }
    }
}
