//! Encodes keys and values with the schemas of a registry.

use clap::{ArgGroup, Args};
use thalweg_schema::json::Json;
use thalweg_schema::wire::{Framed, KEY_HEADER, SchemaKey, VALUE_HEADER};
use thalweg_schema::{Error, Format, Schema};
use thalweg_text::files::{Header, Record};

use super::Arguments;
use crate::client::Overrides;
use crate::failure::Failure;
use crate::global::Global;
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
}

struct Encoder {
    schema: Schema,
    /// "the value does not fit `orders-value:3`"
    complaint: String,
    message: Option<String>,
    id: SchemaKey,
    header: &'static str,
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
            key: encoder("key", &options.key_schema, options.key_schema_id, &options.key_message)?,
            value: encoder("value", &options.schema, options.schema_id, &options.message)?,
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
        if let Some((encoder, key)) = self.key.as_ref().zip(record.key.as_mut()) {
            let value = encoder.key_of(key, arguments);
            *key = encoder.frame(value, &mut record.headers)?;
        }
        if let Some((encoder, bytes)) = self.value.as_ref().zip(record.value.as_mut()) {
            let value = encoder.read(bytes).map(|value| if arguments.csv { encoder.row(&value) } else { value });
            *bytes = encoder.frame(value, &mut record.headers)?;
        }
        Ok(record)
    }
}

impl Encoder {
    fn new(
        registry: &Registry,
        version: &Version,
        side: &str,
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
        let header = if side == "key" { KEY_HEADER } else { VALUE_HEADER };
        Ok(Self { schema, complaint: String::new(), message, id, header })
    }

    fn read(&self, bytes: &[u8]) -> Result<Json, String> {
        self.schema.read(bytes, self.message.as_deref())
    }

    /// A key schema with fields takes the value of `--key-field` as its field of that name.
    fn key_of(&self, bytes: &[u8], arguments: &Arguments) -> Result<Json, String> {
        let field = arguments.key_field.as_ref().filter(|name| self.schema.field_names().contains(&name.as_str()));
        let Some(name) = field else { return self.read(bytes) };
        let value: Json = String::from_utf8_lossy(bytes).parse().map_err(|error: Error| error.to_string())?;
        let key = Json::Object([(name.clone(), value)].into());
        Ok(if arguments.csv { self.row(&key) } else { key })
    }

    fn row(&self, strings: &Json) -> Json {
        self.schema.row(strings, self.message.as_deref())
    }

    /// Returns the bytes of the key or value, and replaces the header that names its schema.
    fn frame(&self, value: Result<Json, String>, headers: &mut Vec<Header>) -> Result<Vec<u8>, Failure> {
        let misfit = |problem: String| {
            Failure::new(format!("{}: {problem}", self.complaint)).hint("`thalweg schema show` prints the schema")
        };
        let value = value.map_err(misfit)?;
        let mut bytes = Vec::new();
        self.id.put(&mut bytes);
        let id_size = bytes.len();
        let encoded = self.schema.encode(&value, self.message.as_deref(), &mut bytes);
        encoded.map_err(|error| misfit(self.schema.locate(&value, self.message.as_deref(), &error)))?;
        headers.retain(|(name, _)| name != self.header.as_bytes());
        if matches!(self.id, SchemaKey::Id(_)) {
            return Ok(bytes);
        }
        // Protobuf's path to the message goes into the header too.
        let framed = Framed::of(&bytes, None).filter(|_| self.schema.format() == Format::Protobuf);
        let message = framed.and_then(|framed| framed.message().ok());
        let payload = bytes.split_off(message.map_or(id_size, |(_, payload)| bytes.len() - payload.len()));
        headers.push((self.header.into(), Some(bytes)));
        Ok(payload)
    }
}
