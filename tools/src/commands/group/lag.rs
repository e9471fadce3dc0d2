//! `thalweg group lag`

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use clap::Args;
use serde::Serialize;
use thalweg_client::offsets::{Moment, TopicOffsets};
use thalweg_protocol::error::ErrorCode;

use super::committed::{self, Offsets};
use super::find::{self, Listed};
use super::members::{self, Described};
use crate::cli::Global;
use crate::cluster::{Cluster, offset_or_warn};
use crate::escape::printable;
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::repeat::Repeat;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The groups to show; by default, all groups with offsets
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Only these topics
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    repeat: Repeat,
}

#[derive(Serialize)]
struct Lags {
    groups: Vec<GroupLag>,
}

#[derive(Serialize)]
struct GroupLag {
    group: String,
    state: String,
    /// Of the partitions whose lag is known.
    lag: i64,
    partitions: Vec<PartitionLag>,
}

#[derive(Serialize)]
struct PartitionLag {
    topic: String,
    partition: i32,
    committed: Option<i64>,
    committed_leader_epoch: Option<i32>,
    metadata: Option<String>,
    end_offset: Option<i64>,
    lag: Option<i64>,
    member: Option<String>,
    client_id: Option<String>,
    host: Option<String>,
}

/// Start and end offsets by topic. A deleted topic has none.
type Ends = BTreeMap<String, [TopicOffsets; 2]>;

pub(crate) fn run(global: &Global, arguments: Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let text = |lags: &Lags| lags.groups.iter().map(text_of).collect::<Vec<_>>().join("\n");
    arguments.repeat.run(global.output(), move || lags(&mut cluster, &arguments), text)
}

fn lags(cluster: &mut Cluster, arguments: &Arguments) -> Result<Lags, Failure> {
    let all = find::all(cluster)?;
    let mut wanted: Vec<&Listed> = Vec::new();
    for name in &arguments.groups {
        wanted.push(find::one(&all, name)?);
    }
    if arguments.groups.is_empty() {
        wanted.extend(&all);
    }
    let mut ends = Ends::new();
    let mut groups = Vec::new();
    for listed in wanted {
        groups.push(lag(cluster, listed, &arguments.topics, &mut ends)?);
    }
    Ok(Lags { groups })
}

fn lag(cluster: &mut Cluster, listed: &Listed, topics: &[String], ends: &mut Ends) -> Result<GroupLag, Failure> {
    let described = members::describe(cluster, listed)?;
    let committed = committed::of(cluster, &listed.group, listed.is_share())?;
    let mut partitions = Vec::new();
    for (topic, partition) in shown(&described, &committed) {
        if topics.is_empty() || topics.contains(&topic) {
            let extent = extent(cluster, ends, &topic, partition)?;
            partitions.push(row(&described, &committed, topic, partition, extent));
        }
    }
    let lag = partitions.iter().filter_map(|row| row.lag).sum();
    Ok(GroupLag { group: listed.group.clone(), state: described.state, lag, partitions })
}

/// The partitions that have a committed offset or are assigned.
fn shown(described: &Described, committed: &Offsets) -> BTreeSet<(String, i32)> {
    let assigned = described.members.iter().flat_map(|member| &member.assigned);
    let assigned = assigned.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic.clone(), *index)));
    committed.keys().cloned().chain(assigned).collect()
}

/// The offsets that the partition has.
fn extent(cluster: &mut Cluster, ends: &mut Ends, topic: &str, partition: i32) -> Result<Option<Range<i64>>, Failure> {
    if !ends.contains_key(topic) {
        let found = match cluster.topic(topic) {
            Ok(topic) => [
                cluster.offsets(&topic, Moment::Earliest)?,
                cluster.offsets(&topic, Moment::Latest { read_committed: false })?,
            ],
            Err(failure) if failure.code() == Some(ErrorCode::UnknownTopicOrPartition) => Default::default(),
            Err(failure) => return Err(failure),
        };
        ends.insert(topic.to_owned(), found);
    }
    let of = |offsets| offset_or_warn(offsets, topic, partition);
    Ok(ends.get(topic).and_then(|[starts, ends]| Some(of(starts)?..of(ends)?)))
}

fn row(
    described: &Described,
    committed: &Offsets,
    topic: String,
    partition: i32,
    extent: Option<Range<i64>>,
) -> PartitionLag {
    let key = (topic, partition);
    let commit = committed.get(&key);
    // No member is shown if several members of a share group read the partition.
    let mut readers = described.members.iter().filter(|member| member.reads(&key.0, partition));
    let member = readers.next().filter(|_| readers.next().is_none());
    PartitionLag {
        committed: commit.map(|commit| commit.offset),
        committed_leader_epoch: commit.and_then(|commit| commit.leader_epoch),
        metadata: commit.and_then(|commit| commit.metadata.clone()),
        end_offset: extent.as_ref().map(|it| it.end),
        // Deleted records are no lag. A recreated topic may end before the offset committed for its predecessor.
        lag: commit.and_then(|commit| commit.lag.or(extent.map(|it| (it.end - commit.offset.max(it.start)).max(0)))),
        member: member.map(|member| member.member.clone()),
        client_id: member.map(|member| member.client_id.clone()),
        host: member.map(|member| member.host.clone()),
        topic: key.0,
        partition,
    }
}

fn text_of(group: &GroupLag) -> String {
    let mut text = format!("group {}: {}, lag {}\n", printable(&group.group), group.state, group.lag);
    if group.partitions.is_empty() {
        return text + "nothing committed\n";
    }
    let mut table = Table::new(["topic", "partition", "committed", "end", "lag", "member", "client", "host"]);
    for row in &group.partitions {
        table.row([
            row.topic.clone(),
            row.partition.to_string(),
            or_dash(row.committed),
            or_dash(row.end_offset),
            or_dash(row.lag),
            or_dash(row.member.as_ref()),
            or_dash(row.client_id.as_ref()),
            or_dash(row.host.as_ref()),
        ]);
    }
    text.push_str(&table.render());
    text
}
