//! The summary and the errors of `thalweg produce`.

use serde::Serialize;
use thalweg_client::Error;
use thalweg_client::producer::Deliveries;
use thalweg_protocol::ErrorCode;

use crate::failure::Failure;
use crate::global::Global;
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
    let failure = refusal(topic, error).context(format_args!("{records} not written; the first"));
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

/// Adds how much of the input is in the topic, and how to send the rest.
pub(super) fn with_way_on(failure: Failure, deliveries: &Deliveries, skipped: u64) -> Failure {
    let written = deliveries.written_records();
    let is_unsure = matches!(deliveries.first_error, Some(Error::DeliveryTimeout { .. }));
    let unsure = if is_unsure { "; unacknowledged records may be in the topic" } else { "" };
    if written == 0 {
        return failure.also(format_args!(
            "{}{unsure}",
            if is_unsure { "nothing was acknowledged" } else { "nothing was written" }
        ));
    }
    let unbroken = deliveries.first_failed_record.unwrap_or(written);
    let repeats = match written.saturating_sub(unbroken) {
        0 => String::new(),
        later => format!(", which repeats {} written after the first failure", count(later, "record")),
    };
    let way_on = format!("then send the same input with --skip {}{repeats}", skipped + unbroken);
    failure.also(format_args!("{} written{unsure}", records_were(written))).and_hint(&way_on)
}

fn records_were(number: u64) -> String {
    format!("{} {}", count(number, "record"), if number == 1 { "was" } else { "were" })
}

pub(super) fn refusal(topic: &str, error: &Error) -> Failure {
    Failure::from(error.clone()).context(format_args!("cannot write to topic `{topic}`"))
}

impl Summary {
    pub(super) fn new(deliveries: &Deliveries, topic: &str) -> Self {
        let partitions = deliveries.written.iter().map(|(partition, written)| PartitionSummary {
            partition: *partition,
            records: written.records,
            first_offset: written.first_offset,
            last_offset: written.last_offset,
        });
        Self { topic: topic.to_owned(), records: deliveries.written_records(), partitions: partitions.collect() }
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
