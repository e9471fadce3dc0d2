//! The three formats, through the crate's public interface.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod avro_java;
mod choices;
mod hostile;
mod payloads;
mod protoc;
mod texts;
mod verdicts;

use std::process::{Command, Output};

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

/// A program's output, or its complaint.
fn run(command: &mut Command) -> std::result::Result<Vec<u8>, String> {
    let Output { status, stdout, stderr } = command.output().unwrap();
    if status.success() { Ok(stdout) } else { Err(String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned()) }
}
