//! Encodes keys and values with the schemas of a registry.

use std::cell::RefCell;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use clap::{ArgGroup, Args};
use thalweg_schema::json::Json;
use thalweg_schema::wire::{SchemaKey, Side};
use thalweg_schema::{Conversions, Format, Notation, Schema};
use thalweg_text::files::{Header, Record};

use super::Arguments;
use crate::client::Overrides;
use crate::failure::Failure;
use crate::global::Global;
use crate::progress;
use crate::registry::{Address, Among, Optional as _, Registry, Selector, Version};

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Schemas", groups = [
    ArgGroup::new("of_values").args(["schema", "schema_id"]),
    ArgGroup::new("of_keys").args(["key_schema", "key_schema_id"]),
    ArgGroup::new("of_either").args(["schema", "schema_id", "key_schema", "key_schema_id"]).multiple(true),
])]
pub(super) struct Options {
    /// Encode each value, given as JSON or as a row of CSV, with this schema. Default: the latest version
    #[arg(long, value_name = "SUBJECT[:VERSION]")]
    schema: Option<Selector>,
    /// The same, by the schema's id
    #[arg(long, value_name = "ID")]
    schema_id: Option<i32>,
    /// The Protobuf message of the values. Default: the first one
    #[arg(long, value_name = "NAME", requires = "of_values")]
    message: Option<String>,
    /// Encode each key with this schema
    #[arg(long, value_name = "SUBJECT[:VERSION]")]
    key_schema: Option<Selector>,
    /// The same, by the schema's id
    #[arg(long, value_name = "ID")]
    key_schema_id: Option<i32>,
    /// The Protobuf message of the keys
    #[arg(long, value_name = "NAME", requires = "of_keys")]
    key_message: Option<String>,
    /// Name the schema by its GUID in a header, instead of its id before the payload
    #[arg(long, requires = "of_either")]
    guid_header: bool,
    #[command(flatten)]
    address: Address,
}

impl Options {
    pub(super) const fn encodes_values(&self) -> bool {
        self.schema.is_some() || self.schema_id.is_some()
    }

    pub(super) const fn encodes_keys(&self) -> bool {
        self.key_schema.is_some() || self.key_schema_id.is_some()
    }
}

#[derive(Default)]
pub(super) struct Schemas {
    key: Option<Encoder>,
    value: Option<Encoder>,
    /// `None` if nothing is encoded.
    registry: Option<Registry>,
    /// The schemas that the lines of decoded records name for their keys.
    of_lines: RefCell<HashMap<SchemaKey, Encoder>>,
    conversions: RefCell<Conversions>,
}

struct Encoder {
    schema: Schema,
    /// "the value does not fit `orders-value:3`"
    complaint: String,
    message: Option<String>,
    id: SchemaKey,
    side: Side,
}

impl Schemas {
    pub(super) fn fetch(global: &Global, options: &Options, overrides: &Overrides) -> Result<Self, Failure> {
        if !options.encodes_keys() && !options.encodes_values() {
            return Ok(Self::default());
        }
        let registry = Registry::open(global, &options.address, overrides)?;
        let encoder = |side, selector: &Option<Selector>, id: Option<i32>, message: &Option<String>| {
            let (name, version) = match (selector, id) {
                (Some(selector), _) => {
                    let version = registry.named(selector, Among::Live)?;
                    (format!("`{}`", version.selector()), version)
                }
                (None, Some(id)) => {
                    let unknown = || Failure::new(format!("there is no schema with id {id}"));
                    (format!("schema {id}"), registry.by_key(SchemaKey::Id(id), "").optional()?.ok_or_else(unknown)?)
                }
                (None, None) => return Ok(None),
            };
            let encoder = Encoder::new(&registry, &version, side, message.clone(), options.guid_header);
            let encoder = encoder.map_err(|failure| failure.context(&name))?;
            Ok::<_, Failure>(Some(Encoder { complaint: format!("the {side} does not fit {name}"), ..encoder }))
        };
        Ok(Self {
            key: encoder(Side::Key, &options.key_schema, options.key_schema_id, &options.key_message)?,
            value: encoder(Side::Value, &options.schema, options.schema_id, &options.message)?,
            registry: Some(registry),
            ..Self::default()
        })
    }

    /// Chooses the input's format if no flag does: CSV by the file's extension, and JSON objects for a record.
    pub(super) fn complete(&self, given: &Arguments) -> Arguments {
        let Some(value) = self.value.as_ref().filter(|_| given.leaves_format_open()) else { return given.clone() };
        let extension = given.named_file().and_then(|path| path.extension()).unwrap_or_default();
        let csv = extension.eq_ignore_ascii_case("csv") || extension.eq_ignore_ascii_case("tsv");
        Arguments {
            csv,
            json_values: !csv && (value.schema.has_fields() || given.key_field.is_some()),
            ..given.clone()
        }
    }

    pub(super) fn encode(&self, mut record: Record, arguments: &Arguments) -> Result<Record, Failure> {
        let Record { key, value, headers, written, .. } = &mut record;
        if let Some(key) = key {
            let notation = if arguments.csv && arguments.key_field.is_none() {
                Notation::Text
            } else {
                written.notation(Side::Key)
            };
            if let Some(encoder) = &self.key {
                *key = encoder.encode(&encoder.key_of(key, arguments), notation, headers)?;
            } else if let Some((named, registry)) = written.key_schema()?.zip(self.registry.as_ref()) {
                let mut known = self.of_lines.borrow_mut();
                let encoder = match known.entry(named.key) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(place) => place.insert(Encoder::of_line(registry, named.key)?),
                };
                if !named.may_be_from(&encoder.schema) {
                    let problem = format!("the key had another schema than this registry's with {}", named.key);
                    return Err(Failure::new(problem).hint("--key-schema names the right one"));
                }
                *key = encoder.encode(key, notation, headers)?;
            }
        }
        if let Some((encoder, value)) = self.value.as_ref().zip(value.as_mut()) {
            let notation = written.notation(Side::Value);
            *value = encoder.encode(value, notation, headers)?;
            self.check_type(encoder, notation)?;
        }
        Ok(record)
    }

    fn check_type(&self, encoder: &Encoder, notation: Notation<'_>) -> Result<(), Failure> {
        let advice = "copy without --decode and --schema, or remove value_schema from the lines to merge the types";
        let admitted = self.conversions.borrow_mut().admit(notation, &encoder.schema, encoder.message.as_deref());
        if let Some(remark) = admitted.map_err(|problem| Failure::new(problem.to_string()).hint(advice))? {
            progress::note(format!("warning: {remark}"));
        }
        Ok(())
    }
}

impl Encoder {
    fn new(
        registry: &Registry,
        version: &Version,
        side: Side,
        message: Option<String>,
        by_guid: bool,
    ) -> Result<Self, Failure> {
        let schema = registry.parse(version)?;
        if message.is_some() && schema.format() != Format::Protobuf {
            return Err(Failure::new("only Protobuf has messages").hint("leave out the message's name"));
        }
        let guid = version.guid.as_deref().and_then(|guid| guid.parse().ok()).map(SchemaKey::Guid);
        let no_guid = || Failure::new("the registry has no GUIDs").hint("leave out --guid-header");
        let id = if by_guid { guid.ok_or_else(no_guid)? } else { SchemaKey::Id(version.id) };
        Ok(Self { schema, complaint: String::new(), message, id, side })
    }

    fn of_line(registry: &Registry, id: SchemaKey) -> Result<Self, Failure> {
        let unknown = || {
            Failure::new(format!("the key had the schema with {id}, which this registry lacks"))
                .hint("--key-schema names another")
        };
        let schema = registry.parse(&registry.by_key(id, "").optional()?.ok_or_else(unknown)?)?;
        let complaint = format!("the key does not fit the schema with {id}");
        Ok(Self { schema, complaint, message: None, id, side: Side::Key })
    }

    /// A key schema with fields takes the value of `--key-field` as its field of that name.
    fn key_of(&self, json: &[u8], arguments: &Arguments) -> Vec<u8> {
        match arguments.key_field.as_deref().filter(|name| self.schema.field_names().contains(name)) {
            Some(name) => format!("{{{}:{}}}", Json::from(name), String::from_utf8_lossy(json)).into_bytes(),
            None => json.to_vec(),
        }
    }

    fn encode(&self, text: &[u8], notation: Notation<'_>, headers: &mut Vec<Header>) -> Result<Vec<u8>, Failure> {
        let message = self.message.as_deref();
        let encoder = thalweg_schema::Encoder { schema: &self.schema, side: self.side, key: self.id, message };
        encoder.encode(text, notation, headers).map_err(|problem| {
            Failure::new(format!("{}: {problem}", self.complaint)).hint("`thalweg schema show` prints the schema")
        })
    }
}
