//! Keys and values between JSON and their stored bytes.

mod jobs;
pub(crate) mod json;
mod schemas;

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde_json::value::RawValue;
use thalweg_schema::Format as SchemaFormat;

pub use self::jobs::JOBS;
pub(crate) use self::jobs::{Decode, Payload};
pub(crate) use self::schemas::{Choice, Chosen, Schemas};
use crate::error::{Code, Result};

/// As in Java, the padding may be missing.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Format {
    Binary,
    Json,
    /// UTF-8 text, without JSON's quotes.
    String,
    Schema(SchemaFormat),
}

impl Format {
    const ALL: [Self; 6] = [
        Self::Binary,
        Self::Json,
        Self::String,
        Self::Schema(SchemaFormat::Avro),
        Self::Schema(SchemaFormat::Protobuf),
        Self::Schema(SchemaFormat::Json),
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Binary => "BINARY",
            Self::Json => "JSON",
            Self::String => "STRING",
            Self::Schema(SchemaFormat::Avro) => "AVRO",
            Self::Schema(SchemaFormat::Protobuf) => "PROTOBUF",
            Self::Schema(SchemaFormat::Json) => "JSONSCHEMA",
        }
    }

    pub(crate) const fn media_type(self) -> &'static str {
        match self {
            Self::Binary => "application/vnd.kafka.binary.v2+json",
            Self::Json => "application/vnd.kafka.json.v2+json",
            Self::String => "application/vnd.kafka.string.v2+json",
            Self::Schema(SchemaFormat::Avro) => "application/vnd.kafka.avro.v2+json",
            Self::Schema(SchemaFormat::Protobuf) => "application/vnd.kafka.protobuf.v2+json",
            Self::Schema(SchemaFormat::Json) => "application/vnd.kafka.jsonschema.v2+json",
        }
    }

    pub(crate) fn of_media_type(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.media_type().eq_ignore_ascii_case(name))
    }

    /// The stored bytes of a key or value. With a schema they are still JSON, for a decoder to encode.
    pub(crate) fn to_bytes(self, data: &RawValue) -> Result<Vec<u8>> {
        let text = || {
            json::string(data)
                .ok_or_else(|| Code::BadRequest.because(format_args!("{} data must be a string.", self.name())))
        };
        match self {
            Self::Binary => BASE64
                .decode(&*text()?)
                .map_err(|error| Code::BadRequest.because(format_args!("It is not base64. {error}"))),
            Self::String => Ok(text()?.into_owned().into_bytes()),
            Self::Json | Self::Schema(_) => {
                let mut bytes = Vec::with_capacity(data.get().len());
                json::write_compact(&mut bytes, data);
                Ok(bytes)
            }
        }
    }
}

impl FromStr for Format {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|format| format.name().eq_ignore_ascii_case(name));
        found.ok_or("The format must be binary, json, string, avro, protobuf or jsonschema.")
    }
}

/// Appends bytes as a JSON string in base64.
pub(crate) fn write_base64(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    out.extend_from_slice(BASE64.encode(bytes).as_bytes());
    out.push(b'"');
}

/// RFC 3339, as Unix milliseconds.
pub(crate) fn parse_time(text: &str) -> Result<i64> {
    match thalweg_text::time::parse(text, 0) {
        Some(unix_ms @ 0..) if text.contains('T') => Ok(unix_ms),
        _ => Err(Code::BadRequest.because("A timestamp looks like 2024-01-01T00:00:00Z.")),
    }
}
