//! `thalweg txn abort`
//!
//! Either by transactional id: the coordinator aborts the ongoing transaction and fences its producer, as a new producer
//! with the same id would. Or by partition: a marker is written into it, for a transaction that no coordinator knows any
//! more (`thalweg txn hanging`).

use clap::{ArgGroup, Args};
use serde::Serialize;
use thalweg_admin::lists::only;
use thalweg_admin::transactions;
use thalweg_client::topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::WriteTxnMarkersRequest;
use thalweg_protocol::messages::describe_producers_response::ProducerState;
use thalweg_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};

use super::{find, producers};
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).args(["id", "topic"])))]
pub(crate) struct Arguments {
    /// Abort the open transaction of this transactional id, and fence its producer
    #[arg(value_name = "TRANSACTIONAL_ID")]
    id: Option<String>,
    /// Abort a hanging transaction in a partition of this topic
    #[arg(long, requires = "partition", requires = "start_offset")]
    topic: Option<String>,
    #[arg(long)]
    partition: Option<i32>,
    /// The first offset of the hanging transaction, as shown by `txn hanging`
    #[arg(long, value_name = "OFFSET")]
    start_offset: Option<i64>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Aborted {
    Id { transactional_id: String, state: String, was_running: bool },
    Partition { topic: String, partition: i32, start_offset: i64, producer_id: i64, producer_epoch: i32 },
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let aborted = match (&arguments.id, &arguments.topic, arguments.partition, arguments.start_offset) {
        (Some(id), ..) => by_id(&mut cluster, id)?,
        (None, Some(topic), Some(partition), Some(start_offset)) => {
            by_partition(&mut cluster, topic, partition, start_offset)?
        }
        _ => return Err(Failure::usage("name a transactional id, or --topic, --partition and --start-offset")),
    };
    global.output().emit(&aborted, text_of)
}

fn by_id(cluster: &mut Cluster, id: &str) -> Result<Aborted, Failure> {
    let before = only(find::describe(cluster, &[id])?);
    let fenced = wait(transactions::abort(cluster.brokers(), &before))?;
    fenced.check(&before)?;

    let was_running = fenced.aborted_start_ms.is_some() || &*before.transaction_state == "PrepareAbort";
    let state = before.transaction_state.to_string();
    Ok(Aborted::Id { transactional_id: id.to_owned(), state, was_running })
}

fn by_partition(cluster: &mut Cluster, topic: &str, partition: i32, start_offset: i64) -> Result<Aborted, Failure> {
    let found = cluster.topic(topic)?;
    let is_wanted = |producer: &ProducerState| producer.current_txn_start_offset == start_offset;
    let producers = only(producers::of(cluster, &[(&found, partition)], is_wanted)?);
    let producer = producers.first().ok_or_else(|| {
        Failure::new(format!("no open transaction of {topic}-{partition} begins at offset {start_offset}"))
            .hint(format!("thalweg txn hanging --topic {topic} --partition {partition}"))
    })?;
    let request = WriteTxnMarkersRequest::default().with_markers(vec![marker(producer, topic, partition)]);
    let leader = producers::leader(&found, partition)?;
    let answer = cluster.node(leader)?.call(&request)?;
    let results = answer.markers.into_iter().flat_map(|marker| marker.topics).flat_map(|topic| topic.partitions);
    let code = results.map(|result| result.error_code).next().unwrap_or(ErrorCode::UnknownServerError.code());
    if code != ErrorCode::None.code() {
        return Err(Failure::refused(format!("cannot write a marker into {topic}-{partition}"), code, None));
    }
    Ok(Aborted::Partition {
        topic: topic.to_owned(),
        partition,
        start_offset,
        producer_id: producer.producer_id.0,
        producer_epoch: producer.producer_epoch,
    })
}

/// The marker that Kafka's tool writes: with the producer's epoch, and the last coordinator epoch in the partition.
fn marker(producer: &ProducerState, topic: &str, partition: i32) -> WritableTxnMarker {
    let topic = WritableTxnMarkerTopic::default().with_name(topic_name(topic)).with_partition_indexes(vec![partition]);
    WritableTxnMarker::default()
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(i16::try_from(producer.producer_epoch).unwrap_or(i16::MAX))
        .with_coordinator_epoch(producer.coordinator_epoch.max(0))
        .with_transaction_result(false)
        .with_topics(vec![topic])
}

fn text_of(aborted: &Aborted) -> String {
    match aborted {
        Aborted::Id { transactional_id, was_running: true, .. } => {
            format!("aborted the transaction of {transactional_id} and fenced its producer\n")
        }
        Aborted::Id { transactional_id, state, .. } => {
            format!("{transactional_id} had no transaction to abort ({state}); its producer is fenced\n")
        }
        Aborted::Partition { topic, partition, start_offset, producer_id, .. } => {
            format!(
                "aborted the transaction of producer {producer_id} in {topic}-{partition} from offset {start_offset} on\n"
            )
        }
    }
}
