//! A record as the visitor may see it: decoded with its schema, and without its masked fields.

use std::borrow::Cow;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use thalweg_coordinator::group::{OFFSETS_TOPIC, readable};
use thalweg_decoder::{Serial, Shelf};
use thalweg_protocol::ProducerId;
use thalweg_protocol::records::{BatchHeader, RecordRef};
use thalweg_schema::json::Json;
use thalweg_schema::wire::{Framed, SchemaKey, Side};
use thalweg_schema::{Error, Format, Schema, decode_without_schema};
pub(super) use thalweg_text::filter::as_text;
use thalweg_text::filter::{Content, as_integer};

use super::catalog::{Catalog, Found, IdOrigin, SCHEMAS_MAX, Wanted};
use super::masks::Masks;
use super::query::Appearance;
use crate::limits::{DECODED_BUDGET, DECODED_BYTES_MAX};

/// How a request decodes, masks and shows a topic's records.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct DisplayRules {
    pub(super) topic: String,
    /// All of the topic's, also those that are not selected.
    pub(super) partitions: usize,
    pub(super) masks: Masks,
    pub(super) appearance: Appearance,
}

pub(super) struct Lens<'a> {
    rules: &'a DisplayRules,
    catalog: &'a Catalog,
    shelf: &'a Shelf,
    /// Most records have the schema of the one before.
    last: Cell<Option<(Wanted, Serial)>>,
    /// The schemas that the catalog lacks. Whatever was seen without them must not be shown.
    missing: RefCell<HashSet<Wanted>>,
}

/// The outcome of a record's transaction.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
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
        by: Decoding<'a>,
    },
    /// The topic has masks, and this has no fields to apply them to.
    Hidden,
}

#[derive(Clone, Copy)]
pub(super) enum Decoding<'a> {
    Schema(&'a Schema, Framed<'a>),
    /// Text that was taken apart for its masks.
    Json,
    /// No schema would encode it again, so a download has the bytes.
    Convention {
        label: &'static str,
        bytes: &'a [u8],
    },
}

/// Decodes its parts when they are first asked for.
pub(super) struct Seen<'a> {
    lens: &'a Lens<'a>,
    record: RecordRef<'a>,
    pub(super) partition: i32,
    pub(super) timestamp_ms: i64,
    pub(super) producer: ProducerId,
    pub(super) fate: Fate,
    key: OnceCell<Part<'a>>,
    value: OnceCell<Part<'a>>,
}

impl<'a> Lens<'a> {
    pub(super) fn new(rules: &'a DisplayRules, catalog: &'a Catalog, shelf: &'a Shelf) -> Self {
        Self { rules, catalog, shelf, last: Cell::default(), missing: RefCell::default() }
    }

    pub(super) fn into_missing(self) -> HashSet<Wanted> {
        self.missing.into_inner()
    }

    const fn has_masks(&self) -> bool {
        !self.rules.masks.is_empty()
    }

    const fn decodes(&self) -> bool {
        self.has_masks() || matches!(self.rules.appearance, Appearance::Decoded | Appearance::Protobuf)
    }

    /// The error is the reason, unless the schema is merely unknown.
    fn schema(&self, side: Side, framed: &Framed<'_>) -> Result<&'a Schema, Option<String>> {
        let wanted = (IdOrigin { side, may_be_integer: side == Side::Key && framed.may_be_integer() }, framed.key);
        let serial = match self.last.get() {
            Some((last, serial)) if last == wanted => serial,
            _ => self.find(wanted)?,
        };
        self.last.set(Some((wanted, serial)));
        self.shelf.get(serial).map_err(|error| Some(format!("The schema with {} is invalid: {error}", framed.key)))
    }

    fn find(&self, wanted: Wanted) -> Result<Serial, Option<String>> {
        match self.catalog.get(&wanted) {
            Some(Found::Schema(serial)) => Ok(*serial),
            Some(Found::Unknown) => Err(None),
            Some(Found::Failed(reason)) => Err(Some(reason.clone())),
            None => {
                let mut missing = self.missing.borrow_mut();
                if missing.len() < SCHEMAS_MAX {
                    missing.insert(wanted);
                }
                Err(None)
            }
        }
    }

    fn decode(&self, side: Side, framed: Framed<'a>, size_bytes: usize) -> Result<Part<'a>, Option<String>> {
        let schema = self.schema(side, &framed)?;
        let fits = size_bytes <= DECODED_BYTES_MAX;
        match if fits { schema.decode_within(&framed, DECODED_BUDGET) } else { Err(Error::TooLarge) } {
            Ok(json) => Ok(Part::Decoded { json, by: Decoding::Schema(schema, framed) }),
            Err(Error::TooLarge) => Err(Some(format!(
                "It is too large to be decoded here: see `thalweg consume {} --decode`.",
                self.rules.topic
            ))),
            Err(_) if side == Side::Key && framed.may_be_integer() => Err(None),
            Err(error) => Err(Some(format!("It cannot be decoded by the schema with {}: {error}", framed.key))),
        }
    }

    fn masked(&self, side: Side, part: Part<'a>, is_framed: bool) -> Part<'a> {
        let masks = &self.rules.masks;
        let (mut json, by) = match part {
            Part::Decoded { json: Json::Number(_), by: Decoding::Convention { bytes, .. } }
                if masks.show_whole(side.name(), bytes) =>
            {
                return part;
            }
            Part::Decoded { json: Json::Number(_), by: Decoding::Convention { .. } } => return Part::Hidden,
            Part::Decoded { json, by: Decoding::Convention { .. } } => (json, Decoding::Json),
            Part::Decoded { json, by } => (json, by),
            Part::Bytes { bytes, .. } if !is_framed => match part.as_json() {
                Some(json) => (json, Decoding::Json),
                None if side == Side::Key && as_text(bytes).is_some() && masks.show_whole(side.name(), bytes) => {
                    return part;
                }
                None => return Part::Hidden,
            },
            _ => return Part::Hidden,
        };

        if side == Side::Value && !matches!(json, Json::Object(_) | Json::Array(_)) {
            return Part::Hidden;
        }
        masks.apply(side.name(), &mut json);
        Part::Decoded { json, by }
    }
}

/// A message may follow the id of a schema that is gone.
pub(super) fn as_protobuf(bytes: &[u8]) -> Option<Json> {
    let after_id = || decode_without_schema(Framed::of(bytes, None)?.message().ok()?.1);
    (bytes.len() <= DECODED_BYTES_MAX / 4).then(|| decode_without_schema(bytes).or_else(after_id))?
}

impl Decoding<'_> {
    /// Its format, and the name of its type if it has one.
    pub(super) fn names(&self) -> (&'static str, Option<Cow<'_, str>>) {
        match self {
            Self::Schema(schema, framed) => (format_name(schema.format()), schema.type_name(framed)),
            Self::Json => ("JSON", None),
            Self::Convention { label, .. } => (label, None),
        }
    }
}

impl Part<'_> {
    pub(super) const fn content(&self) -> Content<'_> {
        match self {
            Self::Null => Content::Null,
            Self::Bytes { bytes, .. } => Content::Bytes(bytes),
            Self::Decoded { json, .. } => Content::Decoded(json),
            Self::Hidden => Content::Hidden,
        }
    }

    pub(super) fn text(&self) -> Option<Cow<'_, [u8]>> {
        self.content().text()
    }

    /// Bytes that are an object or an array in JSON.
    pub(super) fn as_json(&self) -> Option<Json> {
        let Self::Bytes { bytes, .. } = self else { return None };
        let text = str::from_utf8(bytes).ok().filter(|text| text.len() <= DECODED_BYTES_MAX)?;
        text.trim_start().starts_with(['{', '[']).then(|| text.parse().ok())?
    }
}

const fn format_name(format: Format) -> &'static str {
    match format {
        Format::Avro => "Avro",
        Format::Protobuf => "Protobuf",
        Format::Json => "JSON Schema",
    }
}

impl<'a> Seen<'a> {
    pub(super) const fn new(
        lens: &'a Lens<'a>,
        partition: i32,
        batch: &BatchHeader,
        record: RecordRef<'a>,
        fate: Fate,
    ) -> Self {
        let timestamp_ms = record.timestamp(batch).0;
        let producer = batch.producer_id;
        Self { lens, record, partition, timestamp_ms, producer, fate, key: OnceCell::new(), value: OnceCell::new() }
    }

    /// Without what it has decoded.
    pub(super) fn slim(self) -> Self {
        Self { key: OnceCell::new(), value: OnceCell::new(), ..self }
    }

    pub(super) const fn offset(&self) -> i64 {
        self.record.offset.0
    }

    pub(super) const fn rules(&self) -> &'a DisplayRules {
        self.lens.rules
    }

    pub(super) fn key(&self) -> &Part<'a> {
        self.key.get_or_init(|| self.part(Side::Key, self.record.key))
    }

    pub(super) fn value(&self) -> &Part<'a> {
        self.value.get_or_init(|| self.part(Side::Value, self.record.value))
    }

    /// The value and its schema, for a look that is cheaper than decoding it. `None` if the topic has masks.
    pub(super) fn encoded_value(&self) -> Option<(&'a Schema, Framed<'a>)> {
        let is_wanted = self.lens.decodes() && !self.lens.has_masks() && self.value.get().is_none();
        let bytes = self.record.value.filter(|bytes| is_wanted && bytes.len() <= DECODED_BYTES_MAX)?;
        let framed = self.frame(Side::Value, bytes)?;
        Some((self.lens.schema(Side::Value, &framed).ok().filter(|schema| schema.format() != Format::Json)?, framed))
    }

    pub(super) fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<Cow<'a, [u8]>>)> {
        self.record.headers().map(|(name, value)| {
            if self.lens.has_masks() { self.lens.rules.masks.header(name, value) } else { (name, value.map(Cow::from)) }
        })
    }

    pub(super) fn header_count(&self) -> usize {
        self.record.headers().count()
    }

    /// The record as it is stored. `None` if the topic has masks.
    pub(super) fn stored(&self) -> Option<&RecordRef<'a>> {
        (!self.lens.has_masks()).then_some(&self.record)
    }

    /// The record with its masked fields. It may only go back to the topic that it came from.
    pub(super) const fn unmasked(&self) -> &RecordRef<'a> {
        &self.record
    }

    fn part(&self, side: Side, bytes: Option<&'a [u8]>) -> Part<'a> {
        let Some(bytes) = bytes else { return Part::Null };
        if !self.lens.decodes() {
            return Part::Bytes { bytes, flaw: None };
        }

        let framed = self.frame(side, bytes);
        let part = match framed.map_or(Err(None), |framed| self.lens.decode(side, framed, bytes.len())) {
            Ok(decoded) => decoded,
            Err(None) => match self.by_convention(side, bytes) {
                Some((label, json)) => Part::Decoded { json, by: Decoding::Convention { label, bytes } },
                None => Part::Bytes { bytes, flaw: None },
            },
            Err(flaw) => Part::Bytes { bytes, flaw },
        };
        if self.lens.has_masks() { self.lens.masked(side, part, framed.is_some()) } else { part }
    }

    fn frame(&self, side: Side, bytes: &'a [u8]) -> Option<Framed<'a>> {
        let framed = Framed::of(bytes, self.schema_header(side))?;
        // The records of the offsets' topic begin with a version, whose first byte is that of an id.
        (!matches!(framed.key, SchemaKey::Id(..=0)) && self.rules().topic != OFFSETS_TOPIC).then_some(framed)
    }

    fn schema_header(&self, side: Side) -> Option<&'a [u8]> {
        self.record.has_headers().then(|| self.record.last_header(side.header().as_bytes()))?
    }

    /// The label and the JSON of bytes that name no schema.
    fn by_convention(&self, side: Side, bytes: &[u8]) -> Option<(&'static str, Json)> {
        let rules = self.rules();
        if rules.topic == OFFSETS_TOPIC {
            let record = readable(self.record.key?, self.record.value)?;
            return Some((
                record.kind,
                if side == Side::Key { record.key } else { record.value }.to_string().parse().ok()?,
            ));
        }
        match side {
            Side::Key => as_integer(bytes).filter(|_| self.schema_header(side).is_none()),
            // Its fields have no names that a mask could match.
            Side::Value if rules.appearance == Appearance::Protobuf && rules.masks.is_empty() => {
                Some(("Protobuf", as_protobuf(bytes)?))
            }
            Side::Value => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::fuzzing::with_record;

    fn shown(masked: &[&str], side: Side, bytes: &[u8]) -> String {
        with_record(Masks::new(masked, None), bytes, bytes, &[], |record| {
            match if side == Side::Key { record.key() } else { record.value() } {
                Part::Hidden => "hidden".to_owned(),
                part => String::from_utf8_lossy(&part.text().unwrap_or_default()).into_owned(),
            }
        })
    }

    #[test]
    fn a_binary_key_of_four_or_eight_bytes_is_a_number() {
        for (bytes, expected) in [
            (&7_i32.to_be_bytes()[..], "7"),
            (&(-7_i64).to_be_bytes(), "-7"),
            (&20_000_000_i64.to_be_bytes(), "20000000"),
            (b"abcd", "abcd"),
        ] {
            assert_eq!([shown(&[], Side::Key, bytes), shown(&["card"], Side::Key, bytes)], [expected; 2]);
        }
    }

    #[test]
    fn whatever_could_hold_a_masked_field_is_masked_or_hidden() {
        for (side, bytes, expected) in [
            (Side::Value, &br#"[{"a": {"CARD": [1]}, "b": 1}]"#[..], r#"[{"a":{"CARD":"••••"},"b":1}]"#),
            (
                Side::Value,
                br#"{"c\u0061rd": 1, "after": "{\"card\": 2}"}"#,
                r#"{"card":"••••","after":"{\"card\":\"••••\"}"}"#,
            ),
            (Side::Value, br#"{"card": 4111"#, "hidden"),
            (Side::Value, b"card=4111", "hidden"),
            (Side::Value, b"\0\0\0\0\x014111", "hidden"),
            (Side::Key, b"\0\0\0\0\x014111", "hidden"),
            (Side::Key, br#"{"card": 4111"#, "hidden"),
            (Side::Key, b"order-1", "order-1"),
        ] {
            assert_eq!(shown(&["card"], side, bytes), expected);
        }
    }
}
