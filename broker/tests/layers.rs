//! The order of the modules in the server and in the cluster's crate.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::{Path, PathBuf};

/// From the bottom up. The modules of one row may use each other.
const SERVER: &[&str] = &[
    "logging",
    "telemetry",
    "probe",
    "refused",
    "service_manager",
    "startup_io",
    "drives",
    "preflight",
    "metrics",
    "audit",
    "quota",
    "security",
    "clients",
    "timeline",
    "traces",
    "cores",
    "replicas",
    "append",
    "reads",
    "creation",
    "coordination",
    "scrape",
    "host",
    "audit_topic",
    "services",
    "debug",
    "admin",
    "request",
    "handlers",
    "dispatch",
    "net",
    "node",
];

const CLUSTER: &[&str] = &[
    "concerns",
    "compatibility",
    "generations",
    "clocks",
    "peer",
    "controller",
    "leadership",
    "membership",
    "balance",
];

/// These name the state and the messages of all layers, and all layers use them.
const CLUSTER_COMMON: &[&str] = &["host", "node", "question"];

#[test]
fn the_servers_modules_form_layers() {
    assert_layers("server/src", SERVER, &[]);
}

#[test]
fn the_clusters_modules_form_layers() {
    assert_layers("cluster/src", CLUSTER, CLUSTER_COMMON);
}

fn assert_layers(folder: &str, layers: &[&str], common: &[&str]) {
    let height_of = |module: &str| layers.iter().position(|row| row.split(' ').any(|name| name == module));

    for path in entries(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)) {
        let module = path.file_stem().unwrap().to_str().unwrap();
        if module == "lib" || common.contains(&module) {
            continue;
        }

        let height = height_of(module);
        assert!(height.is_some(), "{folder}: give {module} a layer");
        for used in code_in(&path).split("crate::").skip(1).flat_map(first_segments) {
            assert!(height_of(used) <= height, "{folder}: {module} uses {used}, which is above it");
        }
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path())
}

/// The code of a file or a folder, without comments and tests.
fn code_in(path: &Path) -> String {
    if path.file_stem().unwrap() == "tests" {
        return String::new();
    }
    if path.is_dir() {
        return entries(path).map(|entry| code_in(&entry)).collect();
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return String::new();
    }

    let text = fs::read_to_string(path).unwrap();
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    code.lines().filter_map(|line| line.split("//").next()).collect()
}

/// The first segment of the path that begins the text, or of each path in its braces.
fn first_segments(text: &str) -> impl Iterator<Item = &str> {
    let paths = match text.strip_prefix('{') {
        Some(list) => list.split(';').next().unwrap().split(',').collect(),
        None => vec![text],
    };
    let ends_name = |letter: char| !letter.is_alphanumeric() && letter != '_';
    paths.into_iter().filter_map(move |path| path.trim_start().split(ends_name).next())
}
