//! `thalweg topic describe`

use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use thalweg_admin::extents::{Extent, Extents};
use thalweg_admin::sizes::Sizes;
use thalweg_client::block_on;
use thalweg_client::metadata::{Partition, Topic};
use thalweg_messages::admin::PartitionFork;
use thalweg_messages::remote::NodeStatus;
use thalweg_protocol::ErrorCode;

use super::accounts::{self, Batch, Position, UserAccount};
use super::forks;
use crate::cli::Global;
use crate::cluster::{Cluster, offset_or_warn, wait};
use crate::commands::config::{Documentation, Entry, Resource, describe_each};
use crate::commands::remote;
use crate::failure::Failure;
use crate::output::{Table, bytes, commas, count, or_dash};
use crate::progress;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Name the user who wrote the batch with this record
    #[arg(long, value_name = "PARTITION:OFFSET", value_parser = accounts::position_of)]
    writer_of: Option<Position>,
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
    /// Its writers and readers, as far as the user may see them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accounts: Vec<UserAccount>,
    /// Present with `--writer-of`.
    #[serde(skip_serializing_if = "Option::is_none")]
    batch: Option<Batch>,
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
    let names: Vec<&str> = arguments.topics.iter().map(String::as_str).collect();
    // Only the JSON has each setting's documentation.
    let documentation = if global.json { Documentation::Included } else { Documentation::Omitted };
    let topics = describe(&mut cluster, &names, documentation, arguments.writer_of)?;
    global
        .output()
        .emit(&Described { topics }, |described| described.topics.iter().map(text_of).collect::<Vec<_>>().join("\n"))
}

fn describe(
    cluster: &mut Cluster,
    names: &[&str],
    documentation: Documentation,
    writer_of: Option<Position>,
) -> Result<Vec<DescribedTopic>, Failure> {
    let topics = cluster.topics_named(names)?;
    let topics: Vec<&Topic> = topics.iter().collect();
    let extents = block_on(Extents::look_up(cluster.brokers(), &topics));
    let extents = names.iter().map(|name| extents.of(name, None)).collect::<Result<Vec<_>, _>>()?;
    let sizes = wait(Sizes::of_topics(cluster.brokers(), &topics))?;

    let resources: Vec<_> = names.iter().map(|name| Resource::Topic((*name).to_owned())).collect();
    let settings = describe_each(cluster, &resources, &[], documentation);
    let mut stores = remote::statuses_of(cluster, &names.iter().copied().map(Some).collect::<Vec<_>>()).into_iter();
    let mut forks = forks::forks_of(cluster, names).into_iter();
    let mut accounts = accounts::accounts_of(cluster, names);

    let mut described = Vec::new();
    for ((topic, extent), settings) in topics.into_iter().zip(extents).zip(settings) {
        let config = own_settings(&topic.name, settings)?;
        // Other brokers lack the request.
        let nodes = stores.next().and_then(Result::ok).map(|status| status.nodes).unwrap_or_default();
        let accounts = accounts.remove(&topic.name).unwrap_or_default();
        let batch = writer_of.map(|position| accounts::batch_at(cluster, topic, position, &accounts)).transpose()?;
        described.push(DescribedTopic {
            name: topic.name.clone(),
            id: topic.id_text(),
            internal: topic.internal,
            replication_factor: topic.replication_factor(),
            partitions: partitions_of(topic, extent, &sizes, &nodes),
            forks: forks.next().unwrap_or_default(),
            config,
            accounts: accounts::by_user(accounts),
            batch,
        });
    }
    Ok(described)
}

/// `None` if the user may not see them.
fn own_settings(name: &str, described: Result<Vec<Entry>, Failure>) -> Result<Option<Vec<Entry>>, Failure> {
    match described {
        Err(failure) if failure.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            progress::note(format!("note: the settings of `{name}` need the operation describe-configs"));
            Ok(None)
        }
        described => Ok(Some(described?.into_iter().filter(Entry::is_set_on_topic).collect())),
    }
}

fn partitions_of(topic: &Topic, extent: Extent<'_>, sizes: &Sizes, nodes: &[NodeStatus]) -> Vec<DescribedPartition> {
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
        start_offset: extent.starts.get(partition.index).ok(),
        end_offset: offset_or_warn(extent.ends, &topic.name, partition.index),
        size_bytes: sizes.on_leader(&topic.name, partition),
        remote: remote.get(&partition.index).copied(),
    };
    topic.partitions.iter().map(partition).collect()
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
    let batch = topic.batch.as_ref().map(Batch::text).unwrap_or_default();
    text + &table.render() + &forks::text_of(&topic.forks) + &accounts::text_of(&topic.accounts) + &batch
}
