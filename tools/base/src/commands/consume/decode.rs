//! Decodes keys and values with the schemas of a registry.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use thalweg_schema::json::Json;
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::{Framed, SchemaKey, Side, is_key_subject};
use thalweg_schema::{Origin, Rigor, Schema};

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
    #[arg(short, long, value_name = "PART", num_args = 0..=1, require_equals = true, default_missing_value = "both", conflicts_with = "no_registry")]
    decode: Option<Parts>,
    /// The registry's context in which the ids count
    #[arg(long, value_name = "NAME", value_parser = context_prefix)]
    context: Option<String>,
    #[command(flatten)]
    pub(super) address: Address,
}

impl Options {
    pub(super) fn context(&self) -> &str {
        self.context.as_deref().unwrap_or_default()
    }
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
    pub(super) schema: Option<Origin>,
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
    /// With `--decode=key`, no key is taken for an integer.
    trusts_keys: bool,
    has_origins: bool,
    context: String,
    /// An id may mean another schema for each topic, because the subject decides the context.
    schemas: HashMap<(String, SchemaKey), Known>,
    /// By topic: whether a schema is one for its keys.
    key_schemas: HashMap<(String, SchemaKey), bool>,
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
        let registry = Registry::open(global, &options.address, overrides)?;
        Ok(Some(Self {
            decodes_keys: parts != Parts::Value && show.has_keys(),
            decodes_values: parts != Parts::Key && show.has_values(),
            trusts_keys: parts == Parts::Key,
            has_origins: show.has_origins(),
            ..Self::with(registry, options.context())
        }))
    }

    pub(super) fn with(registry: Registry, context: &str) -> Self {
        Self {
            registry,
            decodes_keys: true,
            decodes_values: true,
            trusts_keys: false,
            has_origins: false,
            context: context.to_owned(),
            schemas: HashMap::new(),
            key_schemas: HashMap::new(),
            undecoded: 0,
        }
    }

    /// Fails only if the registry does, because the record may then decode later.
    pub(super) fn decode(&mut self, message: &Message<'_>) -> Result<Decoded, Failure> {
        let key = message.record.key.as_deref().filter(|_| self.decodes_keys);
        let value = message.record.value.as_deref().filter(|_| self.decodes_values);
        let key = self.part(message, Side::Key, key)?;
        let value = self.part(message, Side::Value, value)?;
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

    pub(super) fn part(&mut self, message: &Message<'_>, side: Side, bytes: Option<&[u8]>) -> Result<Part, Failure> {
        let Some(bytes) = bytes else { return Ok(Part::default()) };
        let header = message.record.headers.iter().rfind(|(name, _)| name == side.header().as_bytes());
        let header = header.and_then(|(_, value)| value.as_deref());
        let Some(framed) = Framed::of(bytes, header) else {
            // Most keys are plain text.
            let is_expected = side == Side::Value || header.is_some();
            return Ok(Part { error: is_expected.then(|| "it names no schema".to_owned()), ..Part::default() });
        };
        let subject = format!("{}{}-{side}", self.context, message.topic);
        let may_be_integer = side == Side::Key && framed.may_be_integer() && !self.trusts_keys;
        if may_be_integer && !self.is_key_schema(message.topic, &subject, framed.key)? {
            return Ok(Part::default());
        }

        let decoded = self.schema(subject, framed.key)?.and_then(|schema| {
            self.decoded(&schema, &framed)
                .map_err(|error| format!("it does not fit the schema with {}: {error}", framed.key))
        });
        Ok(match decoded {
            Ok(part) => part,
            Err(_) if may_be_integer => Part::default(),
            Err(error) => Part { schema: Some(Origin::of(framed.key)), json: None, error: Some(error) },
        })
    }

    /// The inner error says why there is no such schema.
    pub(super) fn value_schema(&mut self, topic: &str, key: SchemaKey) -> Result<Result<Rc<Schema>, String>, Failure> {
        self.schema(format!("{}{topic}-{}", self.context, Side::Value), key)
    }

    fn decoded(&self, schema: &Schema, framed: &Framed<'_>) -> thalweg_schema::Result<Part> {
        let json = schema.decode(framed)?;
        let origin = if self.has_origins {
            schema.origin(framed, &json, DecodeBudget::UNLIMITED)?
        } else {
            Origin::of(framed.key)
        };
        Ok(Part { schema: Some(origin), json: Some(json), error: None })
    }

    fn is_key_schema(&mut self, topic: &str, subject: &str, key: SchemaKey) -> Result<bool, Failure> {
        let SchemaKey::Id(id @ 1..) = key else { return Ok(false) };
        let place = (topic.to_owned(), key);
        if let Some(known) = self.key_schemas.get(&place) {
            return Ok(*known);
        }

        let is_for_keys = self.registry.subjects_of(id, subject)?.iter().any(|subject| is_key_subject(subject, topic));
        if self.key_schemas.len() >= SCHEMAS_MAX {
            self.key_schemas.clear();
        }
        self.key_schemas.insert(place, is_for_keys);
        Ok(is_for_keys)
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
