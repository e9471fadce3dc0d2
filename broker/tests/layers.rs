//! The order of the modules in the server and in the cluster's crate.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs;
use std::path::{Path, PathBuf};

/// From the bottom up. Each module uses only those before it.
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
    "usage",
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
    "accounting",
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
    "test_images",
    "concerns",
    "compatibility",
    "gate",
    "generations",
    "clocks",
    "identity",
    "requests",
    "census",
    "node",
    "host",
    "accepting",
    "peer",
    "controller",
    "leadership",
    "membership",
    "balance",
];

#[test]
fn the_servers_modules_form_layers() {
    assert_layers("server/src", SERVER);
}

/// Any module can add a method to `Core`, and its callers need no import.
#[test]
fn no_module_calls_a_method_that_a_higher_one_adds_to_core() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("server/src");
    let mut calls_below = Vec::<(&str, String)>::new();
    let mut methods_count = 0;

    for module in SERVER {
        let paths = entries(&folder).filter(|path| path.file_stem().unwrap() == *module);
        let code: String = paths.map(|path| code_in(&path)).collect();

        for method in blocks(&code, "impl Core {").flat_map(visible_methods) {
            methods_count += 1;
            for (lower, calls) in &calls_below {
                let is_called = ["(", "::<"].iter().any(|next| calls.contains(&format!("core.{method}{next}")));
                assert!(!is_called, "{lower} calls Core::{method} of {module}, which is above it");
            }
        }
        calls_below.push((module, with_plain_calls(&code)));
    }
    assert!(methods_count > 0);
}

#[test]
fn the_clusters_modules_form_layers() {
    assert_layers("cluster/src", CLUSTER);
}

fn assert_layers(folder: &str, layers: &[&str]) {
    let height_of = |module: &str| layers.iter().position(|name| *name == module);

    for path in entries(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)) {
        let module = path.file_stem().unwrap().to_str().unwrap();
        if module == "lib" {
            continue;
        }

        let height = height_of(module);
        assert!(height.is_some(), "{folder}: give {module} a layer");
        for used in code_in(&path).split("crate::").skip(1).flat_map(first_segments) {
            assert!(height_of(used) <= height, "{folder}: {module} uses {used}, which is above it");
        }
    }
}

/// The bodies of the top-level blocks whose first line ends with `head`.
fn blocks<'a>(code: &'a str, head: &'a str) -> impl Iterator<Item = &'a str> {
    code.split(head).skip(1).filter_map(|rest| rest.split("\n}").next())
}

fn visible_methods(block: &str) -> impl Iterator<Item = &str> {
    let heads = block.lines().filter(|line| line.starts_with("    pub"));
    heads.filter_map(|head| head.split_once("fn ")?.1.split(['(', '<']).next())
}

/// Spells the usual calls on a core as `core.method(`. It misses a variable with another name.
fn with_plain_calls(code: &str) -> String {
    let mut text = code.to_owned();
    text.extend(blocks(code, " Core {").map(|block| block.replace("self", "core").replace("Self::", "core.")));

    text.retain(|letter| !letter.is_whitespace());
    text.replace(".clone()", "").replace("Core::", "core.")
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
    code.lines().filter_map(|line| line.split("//").next()).flat_map(|line| [line, "\n"]).collect()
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
