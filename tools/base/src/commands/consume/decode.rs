//! Decodes keys and values with the schemas of a registry.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use thalweg_schema::json::Json;
use thalweg_schema::wire::{Framed, KEY_HEADER, SchemaKey, VALUE_HEADER};
use thalweg_schema::{Rigor, Schema};

use super::show::{Message, Show};
use crate::client::Overrides;
use crate::escape::printable;
use crate::failure::Failure;
use crate::global::Global;
use crate::output::count;
use crate::progress;
use crate::registry::{Address, Optional as _, Registry, context_prefix};

/// Further records that do not decode are only counted.
const WARNINGS_MAX: u64 = 10;
/// Binary keys can look like any number of ids.
const SCHEMAS_MAX: usize = 10_000;
/// The time until the registry is asked again for an id that it did not have.
const UNKNOWN_AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(next_help_heading = "Schemas")]
pub(super) struct Options {
    /// Show keys and values as JSON, with the schemas that their ids or GUIDs name
    #[arg(short, long, value_name = "PART", num_args = 0..=1, require_equals = true, default_missing_value = "both")]
    decode: Option<Parts>,
    /// The registry's context in which the ids count
    #[arg(long, value_name = "NAME", requires = "decode", value_parser = context_prefix)]
    context: Option<String>,
    #[command(flatten)]
    address: Address,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Parts {
    Both,
    Key,
    Value,
}

pub(super) struct Decoded {
    pub(super) key: Part,
    pub(super) value: Part,
}

/// With neither a value nor an error, the bytes are null or were not meant to be decoded.
#[derive(Default)]
pub(super) struct Part {
    pub(super) schema: Option<SchemaKey>,
    pub(super) json: Option<Json>,
    pub(super) error: Option<String>,
}

struct Known {
    schema: Result<Rc<Schema>, String>,
    fetched: Instant,
}

pub(super) struct Decoder {
    registry: Registry,
    decodes_keys: bool,
    decodes_values: bool,
    context: String,
    /// An id may mean another schema for each topic, because the subject decides the context.
    schemas: HashMap<(String, SchemaKey), Known>,
    undecoded: u64,
}

impl Decoder {
    pub(super) fn new(
        global: &Global,
        options: &Options,
        overrides: &Overrides,
        show: &Show,
    ) -> Result<Option<Self>, Failure> {
        let Some(parts) = options.decode else { return Ok(None) };
        Ok(Some(Self {
            registry: Registry::open(global, &options.address, overrides)?,
            decodes_keys: parts != Parts::Value && show.has_keys(),
            decodes_values: parts != Parts::Key && show.has_values(),
            context: options.context.clone().unwrap_or_default(),
            schemas: HashMap::new(),
            undecoded: 0,
        }))
    }

    /// Fails only if the registry does, because the record may then decode later.
    pub(super) fn decode(&mut self, message: &Message<'_>) -> Result<Decoded, Failure> {
        let key = message.record.key.as_deref().filter(|_| self.decodes_keys);
        let value = message.record.value.as_deref().filter(|_| self.decodes_values);
        let key = self.part(message, "key", KEY_HEADER, key)?;
        let value = self.part(message, "value", VALUE_HEADER, value)?;
        self.undecoded += u64::from(key.error.is_some() || value.error.is_some());
        for (side, error) in [("key", &key.error), ("value", &value.error)] {
            if let Some(error) = error.as_ref().filter(|_| self.undecoded <= WARNINGS_MAX) {
                let place = format!("{}/{}@{}", message.topic, message.partition, message.record.offset.0);
                progress::note(printable(&format!("warning: the {side} at {place} is not decoded: {error}")));
            }
        }
        Ok(Decoded { key, value })
    }

    pub(super) fn finish(&self) -> Result<(), Failure> {
        if self.undecoded == 0 {
            return Ok(());
        }
        Err(Failure::new(format!("{} did not decode", count(self.undecoded, "record")))
            .also("the output has their bytes")
            .hint("--json gives each reason, and --decode=value leaves binary keys alone"))
    }

    fn part(&mut self, message: &Message<'_>, side: &str, header: &str, bytes: Option<&[u8]>) -> Result<Part, Failure> {
        let Some(bytes) = bytes else { return Ok(Part::default()) };
        let header = message.record.headers.iter().rfind(|(name, _)| name == header.as_bytes());
        let header = header.and_then(|(_, value)| value.as_deref());
        let Some(framed) = Framed::of(bytes, header) else {
            // Most keys are plain text.
            let is_expected = side == "value" || header.is_some();
            return Ok(Part { error: is_expected.then(|| "it names no schema".to_owned()), ..Part::default() });
        };
        let schema = self.schema(format!("{}{}-{side}", self.context, message.topic), framed.key)?;
        let json = schema.and_then(|schema| {
            schema.decode(&framed).map_err(|error| format!("it does not fit the schema with {}: {error}", framed.key))
        });
        Ok(Part { schema: Some(framed.key), error: json.as_ref().err().cloned(), json: json.ok() })
    }

    fn schema(&mut self, subject: String, key: SchemaKey) -> Result<Result<Rc<Schema>, String>, Failure> {
        let place = (subject, key);
        let is_fresh = |known: &&Known| known.schema.is_ok() || known.fetched.elapsed() < UNKNOWN_AGE_MAX;
        if let Some(known) = self.schemas.get(&place).filter(is_fresh) {
            return Ok(known.schema.clone());
        }
        let schema = self.fetch(&place.0, key).map_err(|it| it.context(format_args!("the schema with {key}")))?;
        if self.schemas.len() >= SCHEMAS_MAX {
            self.schemas.clear();
        }
        self.schemas.insert(place, Known { schema: schema.clone(), fetched: Instant::now() });
        Ok(schema)
    }

    fn fetch(&self, subject: &str, key: SchemaKey) -> Result<Result<Rc<Schema>, String>, Failure> {
        let is_possible = !matches!(key, SchemaKey::Id(..0));
        let found = if is_possible { self.registry.by_key(key, subject).optional()? } else { None };
        let Some(version) = found else { return Ok(Err(format!("the registry has no schema with {key}"))) };
        let parsed = self.registry.imports(&version)?.parse(&version.definition, Rigor::Stored);
        Ok(parsed.map(Rc::new).map_err(|failure| format!("{key}: {failure}")))
    }
}
