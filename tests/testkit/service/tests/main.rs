//! Tests of the async client with real brokers: inside them, as a service, and over sockets.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

#[path = "../src/commands.rs"]
mod commands;
mod in_process;
mod sockets;

use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use thalweg_testkit::{Program, eventually};

const PATIENCE: Duration = Duration::from_secs(60);

/// Runs a program that must succeed, and returns its output.
fn run(program: Program, bootstrap: &str, line: &str) -> String {
    let mut command = Command::new(program.path());
    let output = command.args(line.split(' ')).args(["--bootstrap", bootstrap]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn thalweg(bootstrap: &str, line: &str) -> String {
    run(Program::CommandLine, bootstrap, line)
}

/// A list of records, in an order that producers and consumers share.
#[track_caller]
fn sorted(records: &Value) -> Vec<String> {
    let records = records.as_array().unwrap_or_else(|| panic!("{records}"));
    let mut lines: Vec<_> = records.iter().map(Value::to_string).collect();
    lines.sort_unstable();
    lines
}
