//! Reassignments in a cluster (KIP-455): starting, listing, cancelling and awaiting them.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use thalweg_client::topic_name;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use thalweg_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest};

use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, bytes, commas, or_dash};
use crate::progress;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Serialize)]
pub(crate) struct Move {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) from: Vec<i32>,
    pub(crate) to: Vec<i32>,
    /// On the leader's drive.
    pub(crate) size_bytes: Option<u64>,
}

impl Move {
    pub(crate) fn added(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|node| !self.from.contains(node))
    }

    pub(super) fn bytes_to_copy(&self) -> u64 {
        self.size_bytes.unwrap_or(0) * self.added().count() as u64
    }

    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    fn key(&self) -> (String, i32) {
        (self.topic.clone(), self.partition)
    }
}

pub(super) fn table(moves: &[Move]) -> String {
    let mut table = Table::new(["partition", "from", "to", "size"]);
    for it in moves {
        table.row([it.name(), commas(&it.from), commas(&it.to), or_dash(it.size_bytes.map(bytes))]);
    }
    if moves.is_empty() { String::new() } else { table.render() }
}

/// By topic and partition, without sizes.
pub(crate) fn ongoing(cluster: &mut Cluster) -> Result<BTreeMap<(String, i32), Move>, Failure> {
    let response = cluster.any()?.call(&ListPartitionReassignmentsRequest::default().with_topics(None))?;
    Failure::check(
        "cannot list the reassignments in progress",
        response.error_code,
        response.error_message.as_deref(),
    )?;
    let partitions = response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    let moves = partitions.map(|(topic, it)| {
        let without = |other: &[BrokerId]| it.replicas.iter().filter(|id| !other.contains(id)).map(|id| id.0).collect();
        let (from, to) = (without(&it.adding_replicas), without(&it.removing_replicas));
        Move { topic: topic.name.to_string(), partition: it.partition_index, from, to, size_bytes: None }
    });
    Ok(moves.map(|it| (it.key(), it)).collect())
}

pub(crate) fn start(cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
    alter(cluster, moves, |it| Some(it.to.iter().copied().map(BrokerId).collect()))
}

pub(super) fn cancel(cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
    alter(cluster, moves, |_| None)
}

fn alter(cluster: &mut Cluster, moves: &[Move], replicas: fn(&Move) -> Option<Vec<BrokerId>>) -> Result<(), Failure> {
    let topics = moves.chunk_by(|a, b| a.topic == b.topic).filter_map(|moves| {
        let partition =
            |it: &Move| ReassignablePartition::default().with_partition_index(it.partition).with_replicas(replicas(it));
        let topic = ReassignableTopic::default().with_name(topic_name(&moves.first()?.topic));
        Some(topic.with_partitions(moves.iter().map(partition).collect()))
    });
    let request = AlterPartitionReassignmentsRequest::default().with_topics(topics.collect());
    // The node that accepts the change is the one that `ongoing` asks next.
    let response = cluster.any()?.call(&request)?;
    Failure::check("cannot reassign", response.error_code, response.error_message.as_deref())?;
    for (topic, it) in response.responses.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it))) {
        if it.error_code != ErrorCode::NoReassignmentInProgress.code() {
            let what = format_args!("cannot reassign {}-{}", topic.name.0, it.partition_index);
            Failure::check(what, it.error_code, it.error_message.as_deref())
                .map_err(|failure| failure.and_hint("`thalweg reassign status` shows the moves that have begun"))?;
        }
    }
    Ok(())
}

/// Returns when none of the moves is in progress. Nodes may restart meanwhile.
pub(crate) fn wait(cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
    let total = bytes(moves.iter().map(Move::bytes_to_copy).sum());
    let mut answered = Instant::now();
    loop {
        match ongoing(cluster) {
            Ok(ongoing) => {
                let done: Vec<_> = moves.iter().filter(|it| !ongoing.contains_key(&it.key())).collect();
                if done.len() == moves.len() {
                    return Ok(());
                }
                let copied = bytes(done.iter().map(|it| it.bytes_to_copy()).sum());
                let (done, all) = (done.len(), moves.len());
                progress::show(format!("{done} of {all} partitions moved · {copied} of {total}"));
                answered = Instant::now();
            }
            Err(failure) if answered.elapsed() > cluster.timeout() => {
                return Err(failure.and_hint("the moves continue, and `thalweg reassign wait` awaits them"));
            }
            Err(_) => {}
        }
        thread::sleep(POLL_INTERVAL);
    }
}
