//! One record for each JSON object. Objects may follow each other or be in an array, and may span lines.

use std::borrow::Cow;
use std::fmt;
use std::io::BufRead;

use serde::de::{DeserializeOwned, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use thalweg_protocol::unicode::TextReader;
use thalweg_schema::Origin;
use thalweg_schema::wire::{Framed, VALUE_HEADER};

use super::{Flaw, Numbered, Options, Record, Written, unreadable};
use crate::encoding::{from_base64, from_hex};
use crate::near::suggestion;

const BYTES_FIELDS: [&str; 6] = ["key", "key_base64", "key_hex", "value", "value_base64", "value_hex"];
/// The last three tell where `thalweg consume --json` read the record.
const OTHER_FIELDS: [&str; 6] = ["headers", "partition", "timestamp", "topic", "offset", "topic_partitions"];
/// `thalweg consume --decode --json` adds these.
const DECODED_FIELDS: [&str; 4] = ["key_schema", "key_error", "value_schema", "value_error"];

pub fn records(text: impl BufRead, options: &Options<'_>) -> impl Iterator<Item = Numbered> {
    let mut objects = Objects { text: TextReader::new(text), line: 1, array_position: ArrayPosition::Outside };
    std::iter::from_fn(move || {
        let object = objects.next().transpose()?;
        let line = objects.line;
        let record = object.and_then(|object| {
            objects.line += object.get().bytes().filter(|byte| *byte == b'\n').count() as u64;
            if options.json_values { from_value(&object, options) } else { from_envelope(&object, options) }
        });
        Some((line, record))
    })
}

struct Objects<R> {
    text: R,
    line: u64,
    array_position: ArrayPosition,
}

#[derive(Clone, Copy)]
enum ArrayPosition {
    Outside,
    BeforeElement,
    AfterElement,
}

impl<R: BufRead> Objects<R> {
    /// Leaves `line` at the start of the object, or at the mistake.
    fn next(&mut self) -> Result<Option<Box<RawValue>>, Flaw> {
        loop {
            let next = self.text.fill_buf().map_err(unreadable)?.first().copied();
            match (self.array_position, next) {
                (ArrayPosition::Outside, None) => return Ok(None),
                (_, None) => return Err(invalid("the input ends inside an array")),
                (_, Some(b'\n')) => self.line += 1,
                (_, Some(b' ' | b'\t' | b'\r')) => {}
                (ArrayPosition::Outside, Some(b'[')) | (ArrayPosition::AfterElement, Some(b',')) => {
                    self.array_position = ArrayPosition::BeforeElement
                }
                (ArrayPosition::BeforeElement | ArrayPosition::AfterElement, Some(b']')) => {
                    self.array_position = ArrayPosition::Outside
                }
                (ArrayPosition::Outside, Some(b'{')) => return self.object().map(Some),
                (ArrayPosition::BeforeElement, Some(b'{')) => {
                    self.array_position = ArrayPosition::AfterElement;
                    return self.object().map(Some);
                }
                (ArrayPosition::AfterElement, _) => return Err(invalid("expected `,` or `]`")),
                (_, Some(other)) => return Err(invalid(format!("expected an object, not `{}`", other.escape_ascii()))),
            }
            self.text.consume(1);
        }
    }

    fn object(&mut self) -> Result<Box<RawValue>, Flaw> {
        // Parsing from memory is several times faster, and most objects are whole in the buffer.
        let mut buffered = serde_json::Deserializer::from_slice(self.text.fill_buf().map_err(unreadable)?);
        if let Ok(object) = Box::<RawValue>::deserialize(&mut buffered) {
            self.text.consume(object.get().len());
            return Ok(object);
        }
        Box::deserialize(&mut serde_json::Deserializer::from_reader(&mut self.text))
            .map_err(|error| if error.is_io() { unreadable(error.into()) } else { invalid(reason(&error)) })
    }
}

fn invalid(reason: impl fmt::Display) -> Flaw {
    Flaw::new(format!("invalid JSON record: {reason}"))
        .hint("expected objects such as {\"key\":\"k\",\"value\":\"v\"}, one after the other or in an array")
}

/// Without the position, which counts from the start of the object.
fn reason(error: &serde_json::Error) -> String {
    error.to_string().rsplit_once(" at line ").map_or_else(|| error.to_string(), |(reason, _)| reason.to_owned())
}

fn from_value(object: &RawValue, options: &Options<'_>) -> Result<Record, Flaw> {
    let fields = Fields::of(object)?;
    let keys = fields.0.iter().filter(|_| options.key_field.is_some());
    let keys = keys.map(|(name, value)| Ok((name.as_ref(), part_of(value, options.encodes_keys)?)));
    let keys = keys.collect::<Result<Vec<_>, Flaw>>()?;
    Record::from_object(object.get().to_owned(), keys.into_iter(), options)
}

/// The shape that `thalweg consume --json` writes.
fn from_envelope(object: &RawValue, options: &Options<'_>) -> Result<Record, Flaw> {
    let fields = Fields::of(object)?;
    let decoded: &[_] = if fields.has("offset") { &DECODED_FIELDS } else { &[] };
    fields.check_names(&[&BYTES_FIELDS, &OTHER_FIELDS, decoded], options)?;
    let partition = fields.parse::<i32>("partition")?;
    if partition.is_some_and(|partition| partition < 0) {
        return Err(invalid("a partition is not negative"));
    }
    let topic_partitions = fields.parse::<usize>("topic_partitions")?;
    let timestamp = match fields.parse::<i64>("timestamp")? {
        // A record that was read keeps its timestamp, even none. In others, 0 means now, as in librdkafka.
        given if fields.get("offset").is_some() && fields.has("timestamp") => given.or(Some(-1)),
        given => given.filter(|ms| *ms != 0),
    };
    let headers = fields.get("headers").map_or(Ok(Vec::new()), |headers| headers_of(headers, options))?;

    if options.keeps_stored_values && fields.has("offset") && !fields.has("value_schema") {
        let value = fields.bytes("value", false)?;
        let header =
            headers.iter().rfind(|(name, _)| name == VALUE_HEADER.as_bytes()).and_then(|(_, id)| id.as_deref());
        if value.as_deref().is_some_and(|value| Framed::of(value, header).is_some()) {
            return Ok(Record {
                key: fields.bytes("key", false)?,
                value,
                headers,
                partition,
                topic_partitions,
                timestamp,
                written: Written::AsStored,
            });
        }
    }

    let is_encoded = options.encodes_keys || options.encodes_values;
    // With a schema for the values, a decoded key gets its own schema back.
    let key_schema = if is_encoded { fields.origin("key") } else { None };
    let value_schema = if options.encodes_values { fields.origin("value") } else { None };
    let loses_key_schema = !is_encoded && fields.origin("key").is_some();
    let loses_schema = loses_key_schema || (!options.encodes_values && fields.origin("value").is_some());
    Ok(Record {
        key: fields
            .bytes("key", options.encodes_keys || key_schema.is_some())?
            .or_else(|| encoded_null(key_schema.as_deref())),
        value: fields.bytes("value", options.encodes_values)?.or_else(|| encoded_null(value_schema.as_deref())),
        written: if loses_schema {
            Written::AsJsonOnly { key_schema }
        } else {
            Written::AsLine { key_schema, value_schema }
        },
        headers,
        partition,
        topic_partitions,
        timestamp,
    })
}

/// A payload that decodes as null is no tombstone.
fn encoded_null(origin: Option<&str>) -> Option<Vec<u8>> {
    origin?.parse::<Origin>().ok().filter(Origin::is_null).map(|_| b"null".to_vec())
}

/// From an object of names and values, or from a list of objects with `key` and `value`.
fn headers_of(headers: &RawValue, options: &Options<'_>) -> Result<Vec<super::Header>, Flaw> {
    let Ok(list) = serde_json::from_str::<Vec<&RawValue>>(headers.get()) else {
        let Fields(fields) = Fields::of(headers).map_err(|_| invalid("`headers` is an object or a list"))?;
        return fields.into_iter().map(|(name, value)| Ok((name.as_bytes().to_vec(), bytes_of(value)?))).collect();
    };
    let header = |header| {
        let mut fields = Fields::of(header)?;
        fields.check_names(&[&BYTES_FIELDS], options)?;
        // A name that is not UTF-8 comes in both spellings.
        if fields.has("key_base64") {
            fields.0.retain(|(name, _)| name != "key");
        }
        let name = fields.bytes("key", false)?.ok_or_else(|| invalid("a header has no `key`"))?;
        Ok((name, fields.bytes("value", false)?))
    };
    list.into_iter().map(header).collect()
}

/// A key or value.
fn part_of(value: &RawValue, has_schema: bool) -> Result<Option<Vec<u8>>, Flaw> {
    if has_schema && value.get() != "null" { Ok(Some(value.get().into())) } else { bytes_of(value) }
}

/// A string's text, nothing for null, and the JSON itself for other types.
fn bytes_of(value: &RawValue) -> Result<Option<Vec<u8>>, Flaw> {
    Ok(match value.get() {
        "null" => None,
        json if json.starts_with('"') => {
            Some(serde_json::from_str::<String>(json).map_err(|error| invalid(reason(&error)))?.into_bytes())
        }
        json => Some(json.as_bytes().to_vec()),
    })
}

/// The members of an object, in order and with repeated names.
struct Fields<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'a> Fields<'a> {
    fn of(object: &'a RawValue) -> Result<Self, Flaw> {
        let fields = serde_json::Deserializer::from_str(object.get()).deserialize_map(Self(Vec::new()));
        fields.map_err(|error| invalid(reason(&error)))
    }

    fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(other, _)| other == name)
    }

    /// Null counts as absent.
    fn get(&self, name: &str) -> Option<&'a RawValue> {
        self.0.iter().find(|(other, value)| other == name && value.get() != "null").map(|(_, value)| *value)
    }

    /// The `key_schema` or `value_schema` of a part that was decoded.
    fn origin(&self, side: &str) -> Option<String> {
        let origin = self.get(&format!("{side}_schema"))?;
        let is_decoded = self.has("offset") && self.has(side) && self.get(&format!("{side}_error")).is_none();
        is_decoded.then(|| origin.get().to_owned())
    }

    fn parse<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Flaw> {
        let parsed = self.get(name).map(|value| serde_json::from_str(value.get())).transpose();
        parsed.map_err(|error| invalid(format!("`{name}`: {}", reason(&error))))
    }

    /// `name`, `name_base64` or `name_hex`.
    fn bytes(&self, name: &str, has_schema: bool) -> Result<Option<Vec<u8>>, Flaw> {
        let spellings = self.0.iter().filter(|(_, value)| value.get() != "null");
        let mut spellings = spellings.filter_map(|(other, value)| {
            Some((other.strip_prefix(name).filter(|suffix| ["", "_base64", "_hex"].contains(suffix))?, *value))
        });
        let Some((suffix, value)) = spellings.next() else { return Ok(None) };
        if spellings.next().is_some() {
            return Err(invalid(format!("there is more than one of {name}, {name}_base64 and {name}_hex")));
        }
        let text = part_of(value, has_schema && suffix.is_empty())?.unwrap_or_default();
        match suffix {
            "_base64" => from_base64(&text).ok_or_else(|| invalid(format!("{name}_base64 is not base64"))),
            "_hex" => from_hex(&text).ok_or_else(|| invalid(format!("{name}_hex is not hexadecimal"))),
            _ => Ok(text),
        }
        .map(Some)
    }

    fn check_names(&self, known: &[&[&'static str]], options: &Options<'_>) -> Result<(), Flaw> {
        let known = || known.iter().copied().flatten().copied();
        let unknown = self.0.iter().find(|(name, _)| known().all(|known| known != name));
        let Some((name, _)) = unknown.filter(|_| !options.ignore_unknown_fields) else { return Ok(()) };
        let guess = suggestion(name, known()).map(|guess| guess + " ").unwrap_or_default();
        Err(invalid(format!("unknown field `{name}`")).hint(format!(
            "{guess}--json-values sends each object as a record's value, and --ignore-unknown-fields drops such fields"
        )))
    }
}

impl<'a> Visitor<'a> for Fields<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(mut self, mut map: M) -> Result<Self, M::Error> {
        /// A plain `Cow` would always copy.
        #[derive(Deserialize)]
        struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

        while let Some((Name(name), value)) = map.next_entry()? {
            self.0.push((name, value));
        }
        Ok(self)
    }
}
