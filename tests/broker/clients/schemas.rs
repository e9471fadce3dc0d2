//! The schema registry's client libraries in Python, Node.js and Go, on topics that validate ids and payloads.
//!
//! Each program runs twice. In the step `write`, its libraries register the schemas of `schemas/`, write the values of
//! `schemas/values.json` to topics named `WRITER-KIND`, and try their admin calls. In the step `read`, they decode the
//! topics of all writers and compare the values.

use std::path::Path;
use std::process::Command;

use thalweg_testkit::{Broker, Options};

use super::tls::said;
use crate::toolchain::source_dir;

/// The topics of the step `write`. A format's topic has an order of each version, and a derived one only the first.
fn topics() -> String {
    let writers = ["python", "python-guid", "confluent", "confluent-guid", "franz"];
    let kinds = ["avro", "protobuf", "json", "scan"];
    let topics = writers.map(|writer| kinds.map(|kind| format!("{writer}-{kind}"))).concat().join(" ");
    format!("{topics} confluent-derived-avro confluent-derived-json kafkajs-avro kafkajs-protobuf kafkajs-json")
}

/// Descriptor sets stand in for generated code, which Confluent's Protobuf serializers need.
fn compile_descriptors(dir: &Path) {
    for file in ["v1", "v2", "incompatible", "scan"] {
        let mut protoc = Command::new("protoc");
        protoc.current_dir(source_dir("schemas/protobuf")).args(["--include_imports", &format!("{file}.proto"), "-o"]);
        said(protoc.arg(dir.join(format!("{file}.pb"))), b"");
    }
}

pub fn run() {
    let python = || super::python_program("schemas.py");
    let node = || super::node_program("schemas.js");
    let go = || {
        let mut go = Command::new(super::go_installed().join("suite"));
        go.arg("schemas");
        go
    };
    let runs = [
        ("schemas-python-write", "write", 14, python()),
        ("schemas-node-write", "write", 19, node()),
        ("schemas-go-write", "write", 8, go()),
        ("schemas-python-read", "read", 26, python()),
        ("schemas-node-read", "read", 39, node()),
        ("schemas-go-read", "read", 26, go()),
    ];
    let descriptors = tempfile::tempdir().unwrap();
    compile_descriptors(descriptors.path());
    let mut broker = Broker::start(Options::default().with_registry().property("group.initial.rebalance.delay.ms", 0));
    for (suite, step, checks_min, mut program) in runs {
        program.env("SCHEMAS_URL", format!("http://{}", broker.registry()));
        program.env("SCHEMAS_SOURCES", source_dir("schemas")).env("SCHEMAS_DESCRIPTORS", descriptors.path());
        program.env("SCHEMAS_STEP", step).env("SCHEMAS_TOPICS", topics());
        super::run_suite(suite, checks_min, program, [broker.bootstrap(), "s-"]);
    }
    broker.stop();
}
