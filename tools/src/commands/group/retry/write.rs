//! Writes letters to one topic. A letter that the topic refuses holds up no other.

use std::collections::BTreeMap;
use std::time::Duration;

use thalweg_admin::groups::retry::{Letter, Receipt};
use thalweg_client::metadata::Topic;
use thalweg_client::producer::{Config, NewRecord, Producer};
use thalweg_client::{Cluster, Error};
use thalweg_messages::dead_letters::is_description;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::records::Record;

use crate::failure::Failure;

const BATCH_SIZE_BYTES: usize = 16 << 10;
/// Each refusal takes a new producer, so a topic that refuses everything ends the command.
const REFUSALS_MAX: usize = 100;

pub(super) struct Outgoing {
    pub(super) letter: Letter,
    pub(super) record: Record,
    /// In the letter's own topic.
    pub(super) partition: i32,
    pub(super) receipt: Receipt,
}

pub(super) struct Writer<'a> {
    cluster: Cluster,
    timeout: Duration,
    refusals: &'a mut Vec<Failure>,
    pub(super) written: Vec<Receipt>,
}

impl<'a> Writer<'a> {
    pub(super) const fn new(cluster: Cluster, timeout: Duration, refusals: &'a mut Vec<Failure>) -> Self {
        Self { cluster, timeout, refusals, written: Vec::new() }
    }

    pub(super) fn write(&mut self, topic: &Topic, mut letters: Vec<&Outgoing>) -> Result<(), Failure> {
        match self.attempt(topic, &mut letters, BATCH_SIZE_BYTES) {
            Err(error) if concerns_one_record(&error) => self.write_singly(topic, letters),
            outcome => outcome.map_err(interrupted),
        }
    }

    /// With one partition at a time and one letter in each batch, the first unwritten letter is the refused one.
    fn write_singly(&mut self, topic: &Topic, letters: Vec<&Outgoing>) -> Result<(), Failure> {
        let mut by_partition = BTreeMap::<i32, Vec<&Outgoing>>::new();
        letters.into_iter().for_each(|letter| by_partition.entry(letter.partition).or_default().push(letter));

        for mut letters in by_partition.into_values() {
            while !letters.is_empty()
                && let Err(error) = self.attempt(topic, &mut letters, 1)
            {
                if !concerns_one_record(&error) {
                    return Err(interrupted(error));
                }
                let Letter { partition, offset, .. } = letters.remove(0).letter;
                let what = format!("cannot write to topic `{}`: letter {partition}:{offset}", topic.name);
                self.refusals.push(Failure::from(error).context(what));

                if self.refusals.len() >= REFUSALS_MAX {
                    return Err(Failure::new(format!(
                        "{REFUSALS_MAX} letters were refused, so the others were not tried"
                    ))
                    .hint("mend the cause, or choose the letters after them with --letter PARTITION:FIRST-LAST"));
                }
            }
        }
        Ok(())
    }

    /// Takes the written letters out of the list. Those are the first ones of each partition.
    fn attempt(&mut self, topic: &Topic, letters: &mut Vec<&Outgoing>, batch_size_bytes: usize) -> Result<(), Error> {
        let config = Config { is_gapless: true, batch_size_bytes, delivery_timeout: self.timeout, ..Config::default() };
        let mut producer = Producer::start(self.cluster.fork(), topic, config);
        let queued = letters.iter().try_for_each(|letter| send(&mut producer, letter));
        let mut deliveries = producer.finish();

        letters.retain(|letter| match deliveries.written.get_mut(&letter.partition) {
            Some(written) if written.records > 0 => {
                written.records -= 1;
                self.written.push(letter.receipt.clone());
                false
            }
            _ => true,
        });
        deliveries.first_error.map_or(queued, Err)
    }
}

fn send(producer: &mut Producer, Outgoing { record, partition, .. }: &Outgoing) -> Result<(), Error> {
    let headers = record.headers.iter().filter(|(name, _)| !is_description(name));
    let headers: Vec<_> = headers.map(|(name, value)| (&**name, value.as_deref())).collect();
    producer.send(&NewRecord {
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
        partition: Some(*partition),
        timestamp: None,
    })
}

fn concerns_one_record(error: &Error) -> bool {
    matches!(error, Error::RecordTooLarge { .. })
        || matches!(error.code(), Some(ErrorCode::InvalidRecord | ErrorCode::MessageTooLarge))
}

fn interrupted(error: Error) -> Failure {
    Failure::from(error).and_hint("another run sends the other letters, and may repeat some")
}
