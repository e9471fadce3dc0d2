//! `thalweg topic describe`

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use thalweg_admin::sizes::Sizes;
use thalweg_client::metadata::Partition;
use thalweg_client::offsets::Moment;
use thalweg_messages::admin::PartitionFork;
use thalweg_protocol::ErrorCode;

use super::forks;
use crate::cli::Global;
use crate::cluster::{Cluster, offset_or_warn, wait};
use crate::commands::config::{Entry, Resource, describe};
use crate::commands::remote;
use crate::failure::Failure;
use crate::output::{Table, bytes, commas, count, or_dash};
use crate::progress;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
}

#[derive(Serialize)]
struct Described {
    topics: Vec<DescribedTopic>,
}

#[derive(Serialize)]
struct DescribedTopic {
    name: String,
    id: Option<String>,
    internal: bool,
    replication_factor: usize,
    partitions: Vec<DescribedPartition>,
    /// Present if a partition has forked, and the user may describe the cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    forks: Vec<PartitionFork>,
    /// The settings that differ from the brokers' defaults, if the user may see them.
    config: Option<Vec<Entry>>,
}

#[derive(Serialize)]
struct DescribedPartition {
    partition: i32,
    leader: Option<i32>,
    leader_epoch: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    offline: Vec<i32>,
    start_offset: Option<i64>,
    end_offset: Option<i64>,
    /// On the leader's disk.
    size_bytes: Option<u64>,
    /// Present if the cluster has a remote store, and the user may describe the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<Remote>,
}

#[derive(Clone, Copy, Serialize)]
struct Remote {
    local_start_offset: i64,
    end_offset: i64,
    size_bytes: u64,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let mut topics = Vec::new();
    for name in &arguments.topics {
        topics.push(describe_topic(&mut cluster, name)?);
    }
    global
        .output()
        .emit(&Described { topics }, |described| described.topics.iter().map(text_of).collect::<Vec<_>>().join("\n"))
}

fn describe_topic(cluster: &mut Cluster, name: &str) -> Result<DescribedTopic, Failure> {
    let topic = cluster.topic(name)?;
    let starts = cluster.offsets(&topic, Moment::Earliest)?;
    let ends = cluster.offsets(&topic, Moment::Latest { read_committed: false })?;
    let partitions: Vec<_> = topic.partitions.iter().map(|partition| (name, partition)).collect();
    let sizes = wait(Sizes::of_leaders(cluster.brokers(), &partitions))?;
    let config = match describe(cluster, &Resource::Topic(name.to_owned()), &[]) {
        Err(failure) if failure.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            progress::note(format!("note: the settings of `{name}` need the operation describe-configs"));
            None
        }
        described => Some(described?.into_iter().filter(Entry::is_set_on_topic).collect()),
    };
    // Other brokers lack the request.
    let nodes = remote::status_of(cluster, Some(name)).map(|status| status.nodes).unwrap_or_default();
    let remote: BTreeMap<_, _> = nodes
        .iter()
        .flat_map(|node| &node.partitions)
        .map(|it| {
            (
                it.partition,
                Remote { local_start_offset: it.local_start, end_offset: it.remote_end, size_bytes: it.remote_bytes },
            )
        })
        .collect();
    let partition = |partition: &Partition| DescribedPartition {
        partition: partition.index,
        leader: partition.leader,
        leader_epoch: partition.leader_epoch,
        replicas: partition.replicas.clone(),
        in_sync: partition.in_sync.clone(),
        offline: partition.offline.clone(),
        start_offset: starts.get(partition.index).ok(),
        end_offset: offset_or_warn(&ends, name, partition.index),
        size_bytes: sizes.on_leader(name, partition),
        remote: remote.get(&partition.index).copied(),
    };
    Ok(DescribedTopic {
        replication_factor: topic.replication_factor(),
        partitions: topic.partitions.iter().map(partition).collect(),
        forks: forks::forks_of(cluster, name).unwrap_or_default(),
        config,
        id: topic.id_text(),
        name: topic.name,
        internal: topic.internal,
    })
}

fn text_of(topic: &DescribedTopic) -> String {
    let mut text = format!(
        "topic {}{}\nid    {}\n{}, {} of each\n",
        topic.name,
        if topic.internal { " (internal)" } else { "" },
        or_dash(topic.id.as_ref()),
        count(topic.partitions.len() as u64, "partition"),
        count(topic.replication_factor as u64, "replica"),
    );
    for entry in topic.config.iter().flatten() {
        text.push_str(&format!("config {}={}\n", entry.key, entry.value.as_deref().unwrap_or("(hidden)")));
    }
    let has_remote = topic.partitions.iter().any(|partition| partition.remote.is_some());
    let headings = ["partition", "leader", "epoch", "replicas", "in sync", "offline", "start", "end", "size"];
    let remote_headings = ["local start", "remote size"].into_iter().filter(|_| has_remote);
    let mut table = Table::with_headings(headings.into_iter().chain(remote_headings).map(str::to_uppercase));
    for partition in &topic.partitions {
        let remote = [
            partition.remote.map(|it| it.local_start_offset.to_string()),
            partition.remote.map(|it| bytes(it.size_bytes)),
        ];
        table.row(
            [
                partition.partition.to_string(),
                or_dash(partition.leader),
                or_dash(partition.leader_epoch),
                commas(&partition.replicas),
                commas(&partition.in_sync),
                or_dash((!partition.offline.is_empty()).then(|| commas(&partition.offline))),
                or_dash(partition.start_offset),
                or_dash(partition.end_offset),
                or_dash(partition.size_bytes.map(bytes)),
            ]
            .into_iter()
            .chain(remote.map(or_dash).into_iter().filter(|_| has_remote)),
        );
    }
    text + &table.render() + &forks::text_of(&topic.forks)
}
