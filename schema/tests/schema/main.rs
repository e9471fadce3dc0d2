//! The three formats, through the crate's public interface.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod copies;
mod documents;
mod hostile;
mod payloads;
mod texts;
mod verdicts;

use thalweg_schema::{Format, Result, Rigor, Schema};

fn parse(format: Format, text: &str) -> Result<Schema> {
    Schema::parse(format, text, &[], Rigor::New)
}

/// An Avro record with the given fields.
fn record(fields: &str) -> String {
    format!(r#"{{"type":"record","name":"Gauge","fields":[{fields}]}}"#)
}

fn proto(declarations: &str) -> String {
    format!("syntax = \"proto3\";\npackage river;\n{declarations}")
}
