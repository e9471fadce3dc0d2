//! The summary and the errors of `thalweg produce`.

use serde::Serialize;
use thalweg_client::Error;
use thalweg_client::producer::Deliveries;
use thalweg_protocol::ErrorCode;

use crate::cli::Global;
use crate::failure::Failure;
use crate::output::count;

#[derive(Debug, Serialize)]
pub(super) struct Summary {
    topic: String,
    pub(super) records: u64,
    partitions: Vec<PartitionSummary>,
}

#[derive(Debug, Serialize)]
struct PartitionSummary {
    partition: i32,
    records: u64,
    /// `None` with acks=0: the broker does not say.
    first_offset: Option<i64>,
    last_offset: Option<i64>,
}

/// Fails if any record was not written.
pub(super) fn check(deliveries: &Deliveries, topic: &str, global: &Global) -> Result<(), Failure> {
    let Some(error) = &deliveries.first_error else { return Ok(()) };
    let records = records_were(deliveries.failed_records);
    let failure = Failure::new(format!("{records} not written; the first: {}", refusal(topic, error)));
    Err(match (error, error.code()) {
        (Error::DeliveryTimeout { .. }, _) => failure.hint(format!(
            "no acknowledgement within {} s; wait longer with --timeout SECONDS, see `thalweg topic describe {topic}`",
            global.timeout
        )),
        (_, Some(ErrorCode::MessageTooLarge)) => {
            failure.hint(format!("raise the topic's limit: thalweg config set topic {topic} max.message.bytes=BYTES"))
        }
        (_, Some(ErrorCode::InvalidRecord)) => {
            failure.hint("a compacted topic takes only records with a key: give one with -k or -K")
        }
        _ => failure,
    })
}

fn records_were(number: u64) -> String {
    format!("{} {}", count(number, "record"), if number == 1 { "was" } else { "were" })
}

pub(super) fn refusal(topic: &str, error: &Error) -> Failure {
    Failure::new(format!("cannot write to topic `{topic}`: {}", Failure::from(error.clone())))
}

impl Summary {
    pub(super) fn new(deliveries: &Deliveries, topic: &str) -> Self {
        let partitions = deliveries.written.iter().map(|(partition, written)| PartitionSummary {
            partition: *partition,
            records: written.records,
            first_offset: written.first_offset,
            last_offset: written.last_offset,
        });
        let records = deliveries.written.values().map(|written| written.records).sum();
        Self { topic: topic.to_owned(), records, partitions: partitions.collect() }
    }

    pub(super) fn text(&self) -> String {
        let records = count(self.records, "record");
        let mut text = format!("wrote {records} to {}\n", self.topic);
        for partition in &self.partitions {
            let offsets = match (partition.first_offset, partition.last_offset) {
                (Some(first), Some(last)) if first == last => format!("offset {first}"),
                (Some(first), Some(last)) => format!("offsets {first} to {last}"),
                _ => "not acknowledged".to_owned(),
            };
            text.push_str(&format!("  partition {}: {offsets}\n", partition.partition));
        }
        text
    }
}
