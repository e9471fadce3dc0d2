//! `thalweg cluster recover`: lists and recovers partitions that lost their majority. `--metadata` does the same for
//! the cluster's metadata.

use clap::{ArgGroup, Args};
use serde::Serialize;
use thalweg_protocol::admin::{AdminReply, AdminRequest, LeftReplica, LeftState, Leftover};

use super::recover_metadata;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::Table;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").args(["partition", "metadata"])))]
pub(crate) struct Arguments {
    /// The partition to recover, as `topic:partition`; omit it to list all leaderless partitions
    #[arg(value_parser = partition)]
    partition: Option<(String, i32)>,
    /// Recover the cluster's metadata (topics, settings, ACLs) after losing a majority of the voters
    #[arg(long)]
    metadata: bool,
    /// Keep this node's replica or metadata; the other nodes copy it
    #[arg(long, value_name = "NODE", requires = "what")]
    keep: Option<i32>,
    /// Perform the recovery; the default is a dry run
    #[arg(long, requires = "keep")]
    execute: bool,
}

fn partition(text: &str) -> Result<(String, i32), String> {
    let parsed = text.rsplit_once(':').and_then(|(topic, number)| Some((topic.to_owned(), number.parse().ok()?)));
    parsed.ok_or_else(|| "expected topic:partition".to_owned())
}

#[derive(Serialize)]
struct Report {
    /// Partitions without a leader.
    partitions: Vec<Leftover>,
    /// The node whose replica was kept.
    kept: Option<i32>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.metadata {
        return recover_metadata::run(global, arguments.keep, arguments.execute);
    }
    let mut cluster = Cluster::connect(global)?;
    let AdminReply::Leftovers(mut partitions) = cluster.admin(&AdminRequest::Leftovers)? else {
        return Err(Failure::new("cannot list the leaderless partitions"));
    };
    if let Some((topic, number)) = &arguments.partition {
        partitions.retain(|one| one.topic == *topic && one.partition == *number);
        if partitions.is_empty() {
            return Err(Failure::new(format!("{topic}:{number} has a leader, or there is no such partition"))
                .hint("`thalweg cluster recover` lists the leaderless partitions"));
        }
    }
    let mut kept = None;
    if let (Some(node), Some(wanted)) = (arguments.keep, partitions.first()) {
        let known = wanted.replicas.iter().find(|replica| replica.node == node);
        if known.is_none_or(|replica| replica.end_offset.is_none() && !is_all_lost(wanted)) {
            return Err(Failure::new(format!("node {node} has no live replica of this partition"))
                .hint("`thalweg cluster recover` lists the replicas"));
        }
        if arguments.execute {
            let (topic, partition) = (wanted.topic.clone(), wanted.partition);
            cluster.admin(&AdminRequest::Keep { topic, partition, node })?;
            kept = Some(node);
        }
    }
    global.output().emit(&Report { partitions, kept }, |report| text_of(report, arguments))
}

fn is_all_lost(partition: &Leftover) -> bool {
    partition.replicas.iter().all(|replica| replica.state == Some(LeftState::Missing))
}

fn state_of(replica: &LeftReplica) -> &'static str {
    match replica.state {
        Some(LeftState::Intact) => "intact",
        Some(LeftState::Fenced) => "before a recovery",
        Some(LeftState::Damaged) => "damaged",
        Some(LeftState::OnDeadDrive) => "on a dead drive",
        Some(LeftState::Missing) => "missing",
        Some(LeftState::Down) => "down",
        None => "-",
    }
}

fn text_of(report: &Report, arguments: &Arguments) -> String {
    if report.partitions.is_empty() {
        return "every partition has a leader\n".to_owned();
    }
    let mut table = Table::new(["topic", "partition", "node", "epoch", "end offset", "replica"]);
    for one in &report.partitions {
        for replica in &one.replicas {
            let absent = if replica.state == Some(LeftState::Missing) { "-" } else { "down" };
            let number = |value: Option<i64>| value.map_or_else(|| absent.to_owned(), |value| value.to_string());
            let (epoch, end) = (number(replica.epoch.map(i64::from)), number(replica.end_offset));
            let (partition, node) = (one.partition.to_string(), replica.node.to_string());
            table.row([one.topic.clone(), partition, node, epoch, end, state_of(replica).to_owned()]);
        }
    }
    let has_no_replica = report.partitions.iter().all(is_all_lost);
    let what = match (report.kept, arguments.keep) {
        (Some(node), _) => format!("node {node} went on alone; the other replicas copy its records when they return\n"),
        (None, Some(node)) if has_no_replica => {
            format!("nothing was changed: --execute starts an empty partition on node {node}, from offset 0\n")
        }
        (None, None) if has_no_replica => {
            "no replica is left. To continue without the records: thalweg cluster recover TOPIC:PARTITION --keep NODE\n"
                .to_owned()
        }
        (None, Some(node)) => format!(
            "nothing was changed: --execute recovers from node {node} alone; records held only by other replicas \
             are then lost permanently\n"
        ),
        (None, None) => {
            "to lose nothing, restart the down nodes with their data. If that is impossible, keep the replica with \
         the highest epoch, then the highest end offset: thalweg cluster recover TOPIC:PARTITION --keep NODE\n"
                .to_owned()
        }
    };
    table.render() + &what
}
