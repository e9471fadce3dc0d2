//! A plan of moves, from a goal on the command line or from a file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use serde::{Deserialize, Serialize};
use thalweg_admin::reassign::{self, Move};
use thalweg_admin::scope::{self, Scope};

use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::files;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("target").required(true).multiple(true))]
pub(crate) struct Goal {
    /// Only this topic, or these partitions of it; may be repeated. Default: all topics
    #[arg(long = "topic", value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
    topics: Vec<Scope>,
    /// Move the replicas off these nodes
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "target")]
    from: Vec<i32>,
    /// Keep the replicas on these nodes only
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "target")]
    to: Vec<i32>,
    /// Change the number of replicas
    #[arg(short, long, value_name = "N", group = "target", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Exactly these replicas; the first is the preferred leader
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "target", requires = "topics",
          conflicts_with_all = ["from", "to", "replication_factor"])]
    replicas: Vec<i32>,
    /// The replicas in a file from `reassign plan --out`, in the format of Kafka's tools
    #[arg(short, long, group = "target",
          conflicts_with_all = ["topics", "from", "to", "replication_factor", "replicas"])]
    file: Option<PathBuf>,
}

/// The JSON of `kafka-reassign-partitions`.
#[derive(Serialize, Deserialize)]
struct PlanFile {
    #[serde(default)]
    version: u32,
    partitions: Vec<Entry>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    #[serde(default, skip_serializing)]
    log_dirs: Vec<String>,
}

impl Goal {
    /// The partitions whose replicas would change.
    pub(super) fn plan(&self, cluster: &mut Cluster) -> Result<Vec<Move>, Failure> {
        let entries = self.file.as_deref().map(read).transpose()?;
        let goal = reassign::Goal {
            scopes: self.topics.clone(),
            from: self.from.clone(),
            to: self.to.clone(),
            replication_factor: self.replication_factor,
            replicas: self.replicas.clone(),
            listed: entries.into_iter().flatten().map(|it| ((it.topic, it.partition), it.replicas)).collect(),
        };
        wait(goal.plan(cluster.brokers()))
    }
}

fn read(path: &Path) -> Result<Vec<Entry>, Failure> {
    let invalid = |reason: &dyn std::fmt::Display| {
        Failure::new(format!("{}: {reason}", path.display()))
            .hint(r#"expected {"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,3]}]}"#)
    };
    let file: PlanFile = serde_json::from_str(&files::read_text(path)?).map_err(|error| invalid(&error))?;
    let mut seen = BTreeSet::new();
    for Entry { topic, partition, log_dirs, .. } in &file.partitions {
        if !seen.insert((topic, partition)) {
            return Err(invalid(&format_args!("{topic}-{partition} is listed twice")));
        }
        if log_dirs.iter().any(|dir| dir != "any") {
            return Err(invalid(&"moves between directories are not supported").hint("remove `log_dirs`"));
        }
    }
    if file.partitions.is_empty() { Err(invalid(&"it lists no partition")) } else { Ok(file.partitions) }
}

/// Writes one side of each move.
pub(super) fn write(path: &Path, moves: &[Move], side: fn(&Move) -> &Vec<i32>) -> Result<(), Failure> {
    let entry = |it: &Move| Entry {
        topic: it.topic.clone(),
        partition: it.partition,
        replicas: side(it).clone(),
        log_dirs: Vec::new(),
    };
    let file = PlanFile { version: 1, partitions: moves.iter().map(entry).collect() };
    let text = serde_json::to_string_pretty(&file).unwrap_or_default() + "\n";
    std::fs::write(path, text).map_err(|error| files::unwritable(path, &error))
}
