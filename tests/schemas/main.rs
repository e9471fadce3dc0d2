//! The schema formats, compared with Apache Avro's Java library and with `protoc`.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod avro_java;
mod choices;
mod protoc;

use std::process::{Command, Output};

/// A program's output, or its complaint.
fn run(command: &mut Command) -> Result<Vec<u8>, String> {
    let Output { status, stdout, stderr } = command.output().unwrap();
    if status.success() { Ok(stdout) } else { Err(String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned()) }
}
