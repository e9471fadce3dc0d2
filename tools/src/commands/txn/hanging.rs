//! `thalweg txn hanging`
//!
//! A transaction hangs if it is open in a partition and no coordinator will end it: its producer is unknown, has
//! another epoch, or has not added that partition. Only transactions older than the maximum timeout are checked.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde::Serialize;
use thalweg_client::metadata::Topic;
use thalweg_protocol::messages::describe_producers_response::ProducerState;
use thalweg_protocol::messages::describe_transactions_response::TransactionState;
use thalweg_protocol::messages::{ListTransactionsRequest, ProducerId};

use super::{find, producers};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::Table;
use crate::time::{format_ms, now_ms, parse_duration};

const PRODUCERS_PER_REQUEST_MAX: usize = 10_000;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only partitions of this topic
    #[arg(long)]
    topic: Option<String>,
    /// Only this partition of the topic
    #[arg(long, requires = "topic")]
    partition: Option<i32>,
    /// The brokers' transaction.max.timeout.ms; younger transactions are ignored
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = duration)]
    max_transaction_timeout: i64,
}

fn duration(text: &str) -> Result<i64, String> {
    parse_duration(text).ok_or_else(|| "expected a duration such as 90s, 10m, 2h or PT5M".to_owned())
}

#[derive(Serialize)]
struct Hanging {
    transactions: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    topic: String,
    partition: i32,
    producer_id: i64,
    producer_epoch: i32,
    coordinator_epoch: i32,
    start_offset: i64,
    last_timestamp_ms: i64,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let topics = match &arguments.topic {
        Some(topic) => vec![cluster.topic(topic)?],
        None => cluster.topics()?,
    };
    let partitions = partitions(&topics, arguments.partition);

    let before_ms = now_ms().saturating_sub(arguments.max_transaction_timeout);
    let is_suspect =
        |producer: &ProducerState| producer.current_txn_start_offset >= 0 && producer.last_timestamp < before_ms;
    let suspects = producers::of(&mut cluster, &partitions, is_suspect)?;
    let owners = owners(&mut cluster, suspects.iter().flatten().map(|suspect| suspect.producer_id).collect())?;

    let mut transactions = Vec::new();
    for ((topic, partition), suspects) in partitions.into_iter().zip(suspects) {
        for suspect in suspects {
            let owner = owners.get(&suspect.producer_id.0);
            if !owner.is_some_and(|owner| is_looked_after(owner, &topic.name, partition, &suspect)) {
                transactions.push(row(topic.name.clone(), partition, &suspect));
            }
        }
    }
    global.output().emit(&Hanging { transactions }, text_of)
}

fn row(topic: String, partition: i32, producer: &ProducerState) -> Row {
    Row {
        topic,
        partition,
        producer_id: producer.producer_id.0,
        producer_epoch: producer.producer_epoch,
        coordinator_epoch: producer.coordinator_epoch,
        start_offset: producer.current_txn_start_offset,
        last_timestamp_ms: producer.last_timestamp,
    }
}

/// The named partition, or all.
fn partitions(topics: &[Topic], named: Option<i32>) -> Vec<(&Topic, i32)> {
    let mut partitions = Vec::new();
    for topic in topics {
        match named {
            Some(partition) => partitions.push((topic, partition)),
            None => partitions.extend(topic.partitions.iter().map(|partition| (topic, partition.index))),
        }
    }
    partitions
}

/// The transaction of each producer that a coordinator knows, by the producer's id.
fn owners(cluster: &mut Cluster, producers: BTreeSet<ProducerId>) -> Result<BTreeMap<i64, TransactionState>, Failure> {
    if producers.is_empty() {
        return Ok(BTreeMap::new());
    }
    let request = |some: &[ProducerId]| {
        ListTransactionsRequest::default().with_producer_id_filters(some.to_vec()).with_duration_filter(-1)
    };
    let requests: Vec<_> = Vec::from_iter(producers).chunks(PRODUCERS_PER_REQUEST_MAX).map(request).collect();
    let find::Listing { ids: listed, failure } = find::list(cluster, &requests)?;

    // A transaction whose coordinator is offline may be committed already, and must not pass for a hanging one.
    if let Some(failure) = failure {
        return Err(failure);
    }

    let ids: Vec<&str> = listed.iter().map(|listed| listed.id.as_str()).collect();
    let states = find::describe(cluster, &ids)?;
    Ok(listed.iter().map(|listed| listed.producer_id).zip(states).collect())
}

/// Whether the owner's coordinator will end the transaction in this partition.
fn is_looked_after(owner: &TransactionState, topic: &str, partition: i32, suspect: &ProducerState) -> bool {
    let has_partition =
        owner.topics.iter().any(|known| known.topic.0.as_str() == topic && known.partitions.contains(&partition));
    has_partition && i32::from(owner.producer_epoch) >= suspect.producer_epoch
}

fn text_of(hanging: &Hanging) -> String {
    let mut table = Table::new(["partition", "producer", "epoch", "coordinator", "start offset", "last written"]);
    for row in &hanging.transactions {
        table.row([
            format!("{}-{}", row.topic, row.partition),
            row.producer_id.to_string(),
            row.producer_epoch.to_string(),
            row.coordinator_epoch.to_string(),
            row.start_offset.to_string(),
            format_ms(row.last_timestamp_ms),
        ]);
    }
    table.render()
}
