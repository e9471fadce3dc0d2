//! Avro, Protobuf and JSON Schema, as Confluent's Schema Registry treats them: the text that is stored, the reasons
//! against a change, and payloads to and from JSON, or as [`typed`] values.
//!
//! **Invariant:** nothing here does I/O. An import or a `$ref` resolves to an [`Import`] or to a built-in file.
//!
//! **Invariant:** every recursion of this crate passes a budget or a limit on nesting. Its libraries promise less, so
//! the broker parses and decodes only in a decoder (ADR 0067).

mod avro;
mod conversions;
mod decimal;
mod error;
mod input;
pub mod json;
mod json_schema;
pub mod limits;
mod origin;
mod protobuf;
mod reason;
mod record_names;
mod sample;
pub mod typed;
pub mod wire;

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::limits::{DecodeBudget, Steps};
pub use conversions::Conversions;
pub use error::{Error, Result};
use input::Column;
pub use input::{Encoder, Notation};
use json::Json;
pub use origin::Origin;
pub use protobuf::{decode_without_schema, imports_of, is_built_in};
use reason::Reasons;
pub use reason::{Reason, Roles};
pub use record_names::RecordNames;
use wire::Framed;

/// The member that has the content of an `Any` of an unknown type, in base64.
pub const OPAQUE_MEMBER: &str = "@bytes";

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

impl Format {
    /// The API's `schemaType`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        }
    }
}

impl FromStr for Format {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self> {
        let found = [Self::Avro, Self::Protobuf, Self::Json].into_iter().find(|format| format.name() == name);
        found.ok_or_else(|| Error::Invalid(format!("{name:.40} is no schema type: use AVRO, PROTOBUF or JSON")))
    }
}

impl fmt::Display for Format {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// A schema that another refers to. In a list, each follows those that it refers to itself.
#[derive(Clone, Copy, Debug)]
pub struct Import<'a> {
    /// Protobuf's path, JSON Schema's URL, or Avro's full name.
    pub name: &'a str,
    pub text: &'a str,
}

/// Older registries stored schemas that today's refuse, such as Avro with invalid defaults. Those still serve.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Rigor {
    New,
    Stored,
}

/// The API's `compatibilityPolicy`, which only JSON Schema heeds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Policy {
    #[default]
    Strict,
    /// Optional properties may come and go, also in open objects.
    Lenient,
}

pub struct Schema {
    text: String,
    /// The CRC-32C of the text.
    checksum: u32,
    parsed: Parsed,
}

enum Parsed {
    Avro(avro::Avro),
    Protobuf(Box<protobuf::Protobuf>),
    Json(json_schema::JsonSchema),
}

impl Schema {
    pub fn parse(format: Format, text: &str, imports: &[Import<'_>], rigor: Rigor) -> Result<Self> {
        let (text, parsed) = match format {
            Format::Avro => {
                let avro = avro::parse(text, imports, rigor)?;
                (avro.text(avro::Form::Stored)?, Parsed::Avro(avro))
            }
            Format::Protobuf => {
                let protobuf = protobuf::Protobuf::parse(text, imports, rigor)?;
                (protobuf.text(), Parsed::Protobuf(Box::new(protobuf)))
            }
            Format::Json => {
                let schema = json_schema::load(text, imports)?;
                (schema.text(), Parsed::Json(schema))
            }
        };
        Ok(Self { checksum: crc32c::crc32c(text.as_bytes()), text, parsed })
    }

    pub const fn format(&self) -> Format {
        match self.parsed {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::Json,
        }
    }

    /// The text that a registry stores, and from which the GUID follows.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The text under `normalize=true`.
    pub fn normalized(&self) -> Result<String> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.text(avro::Form::Normal),
            Parsed::Protobuf(protobuf) => protobuf.normalized(),
            Parsed::Json(schema) => Ok(schema.normalized()),
        }
    }

    /// The text under the API's `format`. An unknown one gives the stored text.
    pub fn formatted(&self, format: &str) -> Result<Cow<'_, str>> {
        Ok(match (&self.parsed, format.trim().to_ascii_lowercase().as_str()) {
            (Parsed::Avro(avro), "resolved") => avro.text(avro::Form::Resolved)?.into(),
            (Parsed::Protobuf(protobuf), "serialized") => protobuf.serialized()?.into(),
            (Parsed::Protobuf(protobuf), "ignore_extensions") => protobuf.without_extensions().into(),
            _ => self.text().into(),
        })
    }

    /// The reasons why this schema cannot read what `writer` wrote.
    pub fn cannot_read(&self, writer: &Self, policy: Policy, roles: Roles) -> Result<Vec<Reason>> {
        let mut reasons = Reasons::new(roles);
        match (&self.parsed, &writer.parsed) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => avro::compare(reader, writer, &mut reasons)?,
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => protobuf::compare(reader, writer, &mut reasons)?,
            (Parsed::Json(reader), Parsed::Json(writer)) => json_schema::compare(reader, writer, policy, &mut reasons)?,
            _ => {
                let (reader, writer) = (self.format(), writer.format());
                let problem = format_args!("has a different schema type ({reader}, not {writer}) than");
                reasons.add("SCHEMA_TYPE_CHANGED", problem);
            }
        }
        Ok(reasons.into_list())
    }

    /// The names of the top-level fields, which must not be among the metadata's reserved names.
    pub fn field_names(&self) -> Vec<&str> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.field_names(),
            Parsed::Protobuf(protobuf) => protobuf.field_names(),
            Parsed::Json(schema) => schema.property_names(),
        }
    }

    /// Checks that a payload decodes. A JSON document must also be valid.
    pub fn check(&self, framed: &Framed<'_>) -> Result<()> {
        self.check_within(framed, &mut Steps::default())
    }

    /// For one of a request's payloads.
    pub fn check_within(&self, framed: &Framed<'_>, steps: &mut Steps) -> Result<()> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::check(avro, framed.payload(), steps),
            Parsed::Protobuf(protobuf) => protobuf.check(framed.message()?, steps),
            Parsed::Json(schema) => schema.check(framed.payload()),
        }
    }

    /// The path of the field in which a payload is wrong. It quotes nothing of the payload, so a map's key is `*`.
    pub fn place_of(&self, error: &Error) -> Option<String> {
        let path = error.field()?;
        Some(match &self.parsed {
            Parsed::Json(schema) => schema.declared_part(path),
            Parsed::Avro(_) | Parsed::Protobuf(_) => path.to_owned(),
        })
    }

    /// A payload as plain JSON: exact numbers and decimals, times in RFC 3339, bytes in base64.
    pub fn decode(&self, framed: &Framed<'_>) -> Result<Json> {
        self.decode_within(framed, DecodeBudget::UNLIMITED)
    }

    /// For a process that must outlive any payload.
    pub fn decode_within(&self, framed: &Framed<'_>, mut budget: DecodeBudget) -> Result<Json> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::decode(avro, framed.payload(), budget),
            Parsed::Protobuf(protobuf) => protobuf.decode(framed.message()?, budget),
            Parsed::Json(_) => budget
                .take(framed.payload().len() * DecodeBudget::TEXT_FACTOR)
                .and_then(|()| json_payload(framed.payload())),
        }
    }

    /// A payload in the JSON that its format specifies. Avro names each union's branch, and has one character for each
    /// byte. Protobuf has lowerCamelCase, and 64-bit numbers as strings.
    pub fn decode_standard(&self, framed: &Framed<'_>, budget: DecodeBudget) -> Result<Json> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::decode_standard(avro, framed.payload(), budget),
            Parsed::Protobuf(protobuf) => protobuf.decode_standard(framed.message()?, budget),
            Parsed::Json(_) => self.decode_within(framed, budget),
        }
    }

    /// The inverse of [`Self::decode_standard`].
    pub fn encode_standard(&self, value: &Json, out: &mut Vec<u8>) -> Result<()> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::encode_standard(avro, value, out),
            Parsed::Protobuf(_) | Parsed::Json(_) => self.encode(value, None, out),
        }
    }

    /// One member of the decoded payload, several times faster. After `None`, only decoding can tell.
    pub fn decode_member(&self, framed: &Framed<'_>, name: &str, budget: DecodeBudget) -> Option<Json> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::decode_field(avro, framed.payload(), name, budget),
            Parsed::Protobuf(protobuf) => protobuf.decode_field(framed.message().ok()?, name, budget),
            Parsed::Json(_) => None,
        }
    }

    /// Calls the listener with each name and each scalar of the decoded payload, several times faster. It may also
    /// hear a value that a later one replaces.
    pub fn each_word(&self, framed: &Framed<'_>, budget: DecodeBudget, listener: &mut dyn FnMut(&str)) -> Result<()> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::each_word(avro, framed.payload(), budget, listener),
            Parsed::Protobuf(protobuf) => protobuf.each_word(framed.message()?, budget, listener),
            Parsed::Json(_) => self.decode_within(framed, budget).map(|json| json.tell(listener)),
        }
    }

    /// Appends what follows the id in a key or value. `message` picks a Protobuf message other than the first.
    pub fn encode(&self, value: &Json, message: Option<&str>, out: &mut Vec<u8>) -> Result<()> {
        match &self.parsed {
            Parsed::Avro(avro) => avro::encode(avro, value, None, out),
            Parsed::Protobuf(protobuf) => protobuf.encode(value, message, out),
            Parsed::Json(schema) => {
                let text = value.to_string();
                schema.check(text.as_bytes())?;
                out.extend_from_slice(text.as_bytes());
                Ok(())
            }
        }
    }
}

fn json_payload(payload: &[u8]) -> Result<Json> {
    let text = std::str::from_utf8(payload).map_err(|_| Error::Payload("it is not UTF-8".to_owned()))?;
    json::parse(text, json::Dialect::PAYLOAD).map_err(|error| Error::Payload(error.to_string()))
}
