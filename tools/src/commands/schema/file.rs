//! A schema's file, and its format.

use std::path::Path;

use clap::ValueEnum;
use thalweg_schema::json::Json;
use thalweg_schema::{Format, Rigor, Schema, imports_of};

use crate::failure::Failure;
use crate::files;
use crate::registry::Definition;

/// The values of `type` that only Avro has.
const AVRO_TYPES: [&str; 10] = ["record", "error", "enum", "fixed", "map", "int", "long", "float", "double", "bytes"];
/// The values of `type` that both have.
const SHARED_TYPES: [&str; 4] = ["string", "boolean", "null", "array"];
const JSON_TYPES: [&str; 3] = ["object", "integer", "number"];
const JSON_KEYWORDS: [&str; 11] =
    ["$schema", "$id", "$ref", "$defs", "definitions", "properties", "oneOf", "anyOf", "allOf", "enum", "const"];

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Kind {
    Avro,
    #[value(alias = "proto")]
    Protobuf,
    /// JSON Schema
    Json,
}

impl From<Kind> for Format {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Avro => Self::Avro,
            Kind::Protobuf => Self::Protobuf,
            Kind::Json => Self::Json,
        }
    }
}

/// The file may also hold a version as the API or `schema show --json` prints it.
pub(crate) fn read(path: &Path, kind: Option<Kind>) -> Result<Definition, Failure> {
    let text = files::read_as(path, thalweg_protocol::java_text::decode_source)?;
    let failure = |problem: &str| Failure::new(format!("{} {problem}", name_of(path)));
    if text.trim().is_empty() {
        return Err(failure("is empty").hint("is this the right file?"));
    }
    let json = text.parse::<Json>();
    if json.as_ref().is_ok_and(is_version) {
        return serde_json::from_str(&text).map_err(|error| failure(&format!("is no version of a schema: {error}")));
    }
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let format = match (kind, extension.as_str(), &json) {
        (Some(kind), _, _) => Some(kind.into()),
        (_, "avsc", _) => Some(Format::Avro),
        (_, "proto", _) => Some(Format::Protobuf),
        (_, "avdl", _) => return Err(failure("is Avro IDL").hint("convert it: avro-tools idl2schemata FILE")),
        (_, _, Ok(json)) => format_of(json).or((extension == "json" && has_shared_type(json)).then_some(Format::Json)),
        // Avro's parser takes comments.
        _ if Schema::parse(Format::Avro, &text, &[], Rigor::Stored).is_ok() => Some(Format::Avro),
        (_, _, Err(error)) if extension == "json" || text.trim_start().starts_with(['{', '[']) => {
            return Err(failure(&format!("is not JSON: {error}")).hint("correct it, or name its format with --type"));
        }
        _ => (text.contains("syntax") || imports_of(&text).is_ok()).then_some(Format::Protobuf),
    };
    let format = format.ok_or_else(|| {
        failure("does not show which format of schema it has").hint("add --type avro, --type protobuf or --type json")
    })?;
    Ok(Definition { kind: format.name().to_owned(), schema: text, ..Definition::default() })
}

pub(crate) fn name_of(path: &Path) -> String {
    if path.as_os_str() == "-" { "stdin".to_owned() } else { path.display().to_string() }
}

/// As a JSON Schema, such an object would accept every record.
fn is_version(json: &Json) -> bool {
    let is_format = |kind: &Json| kind.as_str().is_some_and(|name| name.parse::<Format>().is_ok());
    json.get("schema").and_then(Json::as_str).is_some()
        && json.get("type").is_none_or(is_format)
        && JSON_KEYWORDS.iter().all(|keyword| json.get(keyword).is_none())
}

/// Many Avro schemas are saved as `.json`, so the content decides.
fn format_of(json: &Json) -> Option<Format> {
    let kind = json.get("type");
    let is_among = |names: &[&str]| kind.and_then(Json::as_str).is_some_and(|name| names.contains(&name));
    match json {
        Json::String(_) | Json::Array(_) => Some(Format::Avro),
        Json::Bool(_) => Some(Format::Json),
        _ if is_among(&AVRO_TYPES) || json.get("logicalType").is_some() => Some(Format::Avro),
        _ if is_among(&JSON_TYPES) || kind.and_then(Json::as_array).is_some() => Some(Format::Json),
        _ if JSON_KEYWORDS.iter().any(|keyword| json.get(keyword).is_some()) => Some(Format::Json),
        _ => json.get("items").filter(|items| items.as_array().is_none()).and_then(format_of),
    }
}

fn has_shared_type(json: &Json) -> bool {
    json.get("type").and_then(Json::as_str).is_some_and(|name| SHARED_TYPES.contains(&name))
}
