//! `thalweg drive …`: the data directories of nodes, and moves between them (KIP-113).

use std::path::Path;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_admin::scope::{self, Scope};
use thalweg_client::metadata::known;
use thalweg_client::{error_name, text, topic_name};
use thalweg_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use thalweg_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use thalweg_protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest};

use crate::cli::Global;
use crate::cluster::{self, Cluster};
use crate::failure::Failure;
use crate::output::{Table, bytes, count, or_dash};
use crate::progress;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the data directories; with --replicas or --topic, the replicas in them
    #[command(visible_alias = "ls")]
    List(List),
    /// Move replicas to another data directory of their node
    Move(Move),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only this node; may be repeated
    #[arg(long)]
    node: Vec<i32>,
    /// Show a row for each replica
    #[arg(long)]
    replicas: bool,
    /// Show the replicas of this topic; may be repeated
    #[arg(long)]
    topic: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Move {
    /// A topic, or the listed partitions of it
    #[arg(value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
    scope: Scope,
    /// The node whose replicas move
    #[arg(long)]
    node: i32,
    /// One of that node's directories, as `thalweg drive list` shows it
    #[arg(long, value_name = "DIRECTORY")]
    to: String,
    /// Do not wait for the moves to finish
    #[arg(long)]
    no_wait: bool,
}

#[derive(Serialize)]
struct Directories {
    directories: Vec<Directory>,
}

#[derive(Serialize)]
struct Directory {
    node: i32,
    path: String,
    /// Kafka's name for the error of an offline directory.
    error: Option<String>,
    total_bytes: Option<u64>,
    free_bytes: Option<u64>,
    replicas: Vec<Replica>,
}

#[derive(Serialize)]
struct Replica {
    topic: String,
    partition: i32,
    size_bytes: u64,
    /// It is the unfinished copy of a move.
    is_future: bool,
}

#[derive(Serialize)]
struct Moved<'a> {
    node: i32,
    directory: &'a str,
    topic: &'a str,
    partitions: &'a [i32],
    done: bool,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    match command {
        Command::List(arguments) => list(global, &mut cluster, arguments),
        Command::Move(arguments) => move_replicas(global, &mut cluster, arguments),
    }
}

/// With `only`, it lists just that topic's partitions.
fn directories(cluster: &mut Cluster, node: i32, only: Option<(&str, &[i32])>) -> Result<Vec<Directory>, Failure> {
    let topics = only.map(|(topic, partitions)| {
        vec![DescribableLogDirTopic::default().with_topic(topic_name(topic)).with_partitions(partitions.to_vec())]
    });
    let response = cluster.node(node)?.call(&DescribeLogDirsRequest::default().with_topics(topics))?;
    Failure::check(format_args!("cannot list the directories of node {node}"), response.error_code, None)?;
    let directories = response.results.iter().map(|result| {
        let replicas = result.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| Replica {
                topic: topic.name.to_string(),
                partition: it.partition_index,
                size_bytes: it.partition_size.try_into().unwrap_or(0),
                is_future: it.is_future_key,
            })
        });
        let mut replicas: Vec<Replica> = replicas.collect();
        replicas.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        let [total_bytes, free_bytes] =
            [result.total_bytes, result.usable_bytes].map(|it| known(it).map(i64::unsigned_abs));
        let (path, error) = (result.log_dir.to_string(), error_name(result.error_code));
        Directory { node, path, error, total_bytes, free_bytes, replicas }
    });
    Ok(directories.collect())
}

fn list(global: &Global, cluster: &mut Cluster, arguments: &List) -> Result<(), Failure> {
    arguments.topic.iter().try_for_each(|name| cluster.topic(name).map(drop))?;
    let nodes = cluster.named_or_running(&arguments.node)?;
    let mut all = Vec::new();
    for node in nodes {
        all.extend(directories(cluster, node, None)?);
    }
    if !arguments.topic.is_empty() {
        all.iter_mut().for_each(|it| it.replicas.retain(|replica| arguments.topic.contains(&replica.topic)));
    }
    let text = if arguments.replicas || !arguments.topic.is_empty() { replicas_text } else { directories_text };
    global.output().emit(&Directories { directories: all }, text)?;

    let (_, registered) = cluster.nodes()?;
    match registered.iter().find(|node| node.is_fenced && arguments.node.is_empty()) {
        Some(down) => Err(Failure::new(format!("node {} is down, so its directories are missing", down.broker_id.0))
            .hint("--node lists those of single nodes")),
        None => Ok(()),
    }
}

fn directories_text(list: &Directories) -> String {
    let mut table = Table::new(["node", "directory", "state", "replicas", "size", "free", "total"]);
    for it in &list.directories {
        table.row([
            it.node.to_string(),
            it.path.clone(),
            it.error.as_ref().map_or_else(|| "online".to_owned(), |error| format!("offline ({error})")),
            it.replicas.len().to_string(),
            bytes(it.replicas.iter().map(|replica| replica.size_bytes).sum()),
            or_dash(it.free_bytes.map(bytes)),
            or_dash(it.total_bytes.map(bytes)),
        ]);
    }
    table.render()
}

fn replicas_text(list: &Directories) -> String {
    let mut table = Table::new(["node", "directory", "partition", "size", "moving"]);
    for (directory, it) in list.directories.iter().flat_map(|of| of.replicas.iter().map(move |it| (of, it))) {
        let (name, moving) = (format!("{}-{}", it.topic, it.partition), or_dash(it.is_future.then_some("to here")));
        table.row([directory.node.to_string(), directory.path.clone(), name, bytes(it.size_bytes), moving]);
    }
    table.render()
}

fn move_replicas(global: &Global, cluster: &mut Cluster, arguments: &Move) -> Result<(), Failure> {
    let (topic, node) = (cluster::wait(arguments.scope.look_up(cluster.brokers()))?, arguments.node);
    let paths: Vec<String> = directories(cluster, node, None)?.into_iter().map(|directory| directory.path).collect();
    let directory = paths.iter().find(|path| Path::new(path) == Path::new(&arguments.to)).ok_or_else(|| {
        Failure::new(format!("node {node} has no directory {}", arguments.to))
            .hint(format!("it has {}", paths.join(", ")))
    })?;
    let partitions: Vec<i32> =
        topic.partitions.iter().filter(|it| it.replicas.contains(&node)).map(|it| it.index).collect();
    if partitions.is_empty() {
        return Err(Failure::new(format!("node {node} has no such replica"))
            .hint(format!("`thalweg drive list --topic {}` shows the replicas", topic.name)));
    }
    let topics =
        vec![AlterReplicaLogDirTopic::default().with_name(topic_name(&topic.name)).with_partitions(partitions.clone())];
    let target = AlterReplicaLogDir::default().with_path(text(directory)).with_topics(topics);
    let response = cluster.node(node)?.call(&AlterReplicaLogDirsRequest::default().with_dirs(vec![target]))?;
    for result in response.results.iter().flat_map(|topic| &topic.partitions) {
        Failure::check(format_args!("cannot move {}-{}", topic.name, result.partition_index), result.error_code, None)?;
    }
    let moved = Moved { node, directory, topic: &topic.name, partitions: &partitions, done: !arguments.no_wait };
    if moved.done {
        wait(cluster, &moved)?;
    }
    let (verb, replicas) = (if moved.done { "moved" } else { "moving" }, count(partitions.len() as u64, "replica"));
    global.output().emit(&moved, |_| format!("{verb} {replicas} to {directory} on node {node}"))
}

/// A move has failed if its directory has neither the replica nor a copy for the timeout.
fn wait(cluster: &mut Cluster, moved: &Moved<'_>) -> Result<(), Failure> {
    let mut last_copy = Instant::now();
    loop {
        let all = directories(cluster, moved.node, Some((moved.topic, moved.partitions)))?;
        let there = all.into_iter().filter(|it| it.path == moved.directory).flat_map(|it| it.replicas);
        let (copies, arrived): (Vec<_>, Vec<_>) = there.partition(|replica| replica.is_future);
        if arrived.len() == moved.partitions.len() {
            return Ok(());
        }
        if !copies.is_empty() {
            last_copy = Instant::now();
        } else if last_copy.elapsed() > cluster.timeout() {
            let problem = format!("only {} of {} replicas moved", arrived.len(), moved.partitions.len());
            return Err(Failure::new(problem).hint("the node's log has the reason, such as a lack of space"));
        }
        progress::show(format!("{} of {} replicas moved", arrived.len(), moved.partitions.len()));
        std::thread::sleep(POLL_INTERVAL);
    }
}
