//! Requests the contents of a bundle.

use std::collections::BTreeMap;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use thalweg_client::metadata::{Partition, Topic};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::diagnostics::{BundleFile, BundlePart, DiagnosticsReply, DiagnosticsRequest};
use thalweg_protocol::error::ErrorCode;

use super::archive;
use super::bundle::Arguments;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::cluster::{health, members};
use crate::commands::config::{self, Documentation, Entry, Resource};
use crate::diagnostics::{self, Target, unexpected_response};
use crate::failure::Failure;
use crate::time;

/// At the start, the middle and the end.
const METRICS_SAMPLES: u32 = 3;
/// The time for a node to load symbols and to fold stacks.
const PROFILE_EXTRA_SECONDS: u64 = 20;

#[derive(Default)]
pub(super) struct Folder {
    pub(super) files: Vec<BundleFile>,
    pub(super) missing: Vec<(String, Failure)>,
}

impl Folder {
    fn add(&mut self, part: &str, files: Result<Vec<BundleFile>, Failure>) {
        match files {
            Ok(files) => self.files.extend(files),
            Err(failure) => self.missing.push((part.to_owned(), failure)),
        }
    }

    pub(super) fn add_json(&mut self, path: &str, value: Result<impl Serialize, Failure>) {
        let text = value
            .and_then(|value| serde_json::to_string_pretty(&value).map_err(|error| Failure::new(error.to_string())));
        self.add(path, text.map(|text| vec![BundleFile::new(path, text + "\n")]));
    }

    pub(super) fn add_folder(&mut self, name: &str, folder: Result<Self, Failure>) {
        let Self { files, missing } = match folder {
            Ok(folder) => folder,
            Err(failure) => return self.add(name, Err(failure)),
        };
        self.files.extend(files.into_iter().map(|file| BundleFile::new(format!("{name}/{}", file.path), file.text)));
        self.missing.extend(missing.into_iter().map(|(part, failure)| (format!("{name}/{part}"), failure)));
    }
}

pub(super) fn cluster(cluster: &mut Cluster) -> Folder {
    let mut folder = Folder::default();
    folder.add_json("health.json", health::gather(cluster));
    folder.add_json("members.json", members::gather(cluster));
    folder.add_json("balance.json", cluster.admin(&AdminRequest::Balance));
    let topics = cluster.topics();
    if let Ok(topics) = &topics {
        folder.add_json("topic-settings.json", topic_settings(cluster, topics));
    }
    folder.add_json("topics.json", topics.map(|topics| topics.iter().map(topic).collect::<Value>()));
    folder
}

fn topic(topic: &Topic) -> Value {
    let partitions = topic.partitions.iter().map(|Partition { index, leader, leader_epoch, replicas, in_sync, .. }| {
        json!({ "partition": index, "leader": leader, "leader_epoch": leader_epoch, "replicas": replicas, "in_sync": in_sync })
    });
    json!({ "name": topic.name, "id": topic.id.to_string(), "partitions": partitions.collect::<Value>() })
}

fn topic_settings(cluster: &mut Cluster, topics: &[Topic]) -> Result<BTreeMap<String, Value>, Failure> {
    let resources: Vec<_> = topics.iter().map(|topic| Resource::Topic(topic.name.clone())).collect();
    let described = config::describe_each(cluster, &resources, &[], Documentation::Omitted);

    let mut settings = BTreeMap::new();
    for (Topic { name, .. }, entries) in topics.iter().zip(described) {
        let own = match entries {
            Ok(entries) => {
                entries.into_iter().filter(Entry::is_set_on_topic).map(|entry| (entry.key, entry.value)).collect()
            }
            Err(refusal) if refusal.code().is_some() => json!({ "error": refusal.to_string() }),
            Err(failure) => return Err(failure),
        };
        settings.insert(name.clone(), own);
    }
    Ok(settings)
}

/// Fails if the node is unreachable or denies access.
pub(super) fn node(global: &Global, arguments: &Arguments, target: &Target) -> Result<Folder, Failure> {
    let (mut node, mut folder) = (target.connect(global)?, Folder::default());
    match part(&mut node, BundlePart::Raft) {
        Err(failure) if failure.code() == Some(ErrorCode::ClusterAuthorizationFailed) => return Err(failure),
        files => folder.add("raft.jsonl", files),
    }
    folder.add("host", part(&mut node, BundlePart::Host));
    thread::scope(|scope| {
        let profiling = (!arguments.no_profile).then(|| scope.spawn(|| profile(global, target, arguments.seconds)));
        sample_metrics(&mut node, Duration::from_secs(arguments.seconds), &mut folder);
        if let Some(thread) = profiling {
            folder.add("cpu.folded", join(thread));
        }
    });
    folder.add("thalwegd.log", part(&mut node, BundlePart::Log));
    folder.add_json("loggers.json", diagnostics::ask(&mut node, DiagnosticsRequest::Loggers));
    // This comes last: the client learns the other nodes here, and could then fail over to them.
    folder.add_json("settings.json", settings(&mut node, target));
    Ok(folder)
}

pub(super) fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn part(node: &mut Cluster, part: BundlePart) -> Result<Vec<BundleFile>, Failure> {
    match diagnostics::ask(node, DiagnosticsRequest::Collect(part))? {
        DiagnosticsReply::Files(files) if files.iter().all(|file| archive::stays_inside(&file.path)) => Ok(files),
        _ => Err(unexpected_response()),
    }
}

fn profile(global: &Global, target: &Target, seconds: u64) -> Result<Vec<BundleFile>, Failure> {
    let patient = Global { timeout: global.timeout + seconds + PROFILE_EXTRA_SECONDS, ..global.clone() };
    part(&mut target.connect(&patient)?, BundlePart::Profile { seconds })
}

fn sample_metrics(node: &mut Cluster, duration: Duration, folder: &mut Folder) {
    for number in 1..=METRICS_SAMPLES {
        let path = format!("metrics-{number}.prom");
        match metrics(node) {
            Ok(text) => folder.files.push(BundleFile::new(path, text)),
            Err(failure) => return folder.add(&path, Err(failure)),
        }
        if number < METRICS_SAMPLES {
            crate::progress::show("sampling metrics and the CPU profile");
            thread::sleep(duration / (METRICS_SAMPLES - 1));
        }
    }
}

fn metrics(node: &mut Cluster) -> Result<String, Failure> {
    match node.admin(&AdminRequest::Metrics { prefixes: Vec::new(), detail: None })? {
        AdminReply::Metrics(text) => Ok(format!("# Sampled at {}\n{text}", time::format_ms(time::now_ms()))),
        _ => Err(unexpected_response()),
    }
}

/// DescribeConfigs never returns the value of a secret.
fn settings(node: &mut Cluster, target: &Target) -> Result<Value, Failure> {
    let id = target.node.ok_or_else(|| Failure::new("the node does not serve clients yet"))?;
    let entries = config::describe(node, &Resource::Broker(id), &[])?.into_iter();
    Ok(entries
        .map(|Entry { key, value, source, sensitive, .. }| {
            (key, json!({ "value": value, "source": source, "sensitive": sensitive }))
        })
        .collect())
}
