//! Producing one record, and the writer of all changes that add records.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::driver::Producer;
use thalweg_client::producer::{Config, NewRecord};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::TimestampMs;
use thalweg_schema::wire::{SchemaKey, Side};
use thalweg_service::Broker;
use thalweg_text::encoding::{from_base64, from_hex};
use thalweg_text::files::Record;
use tokio::sync::OwnedSemaphorePermit;

use super::encode::{EncodeRecord, Encoders, Sample, field_of};
use super::target::Target;
use crate::http::Reply;
use crate::limits::FETCH_BYTES;
use crate::pages::{schemas, topics};
use crate::problem::{Problem, Result};
use crate::ui::format::{self, count};
use crate::ui::{Command, Done, Field, Form, Link, Plan};
use crate::visit::{On, Visit};

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn take_transfer(visit: &Visit) -> Result<OwnedSemaphorePermit> {
    let place = Arc::clone(&visit.console.budgets.transfers).try_acquire_owned();
    place.map_err(|_| Problem::busy("Two downloads, uploads or copies are running. Try again when one has ended."))
}

pub(super) fn back(topic: &str) -> Link {
    Link::new(topic, topics::path(topic, "/records"))
}

/// The fields that name schemas. They begin with the topic's own subjects, if it has them.
pub(super) async fn schema_fields(visit: &Visit, topic: &str, sides: &[Side]) -> Vec<Field> {
    let mut fields = Vec::new();
    for side in sides {
        let subject = format!("{topic}-{side}");
        let exists = schemas::version(visit, &subject, "latest").await.is_ok();
        let field = Field::text(field_of(*side), &format!("Schema of the {side}"))
            .hint("`SUBJECT` or `SUBJECT:VERSION`, which encodes JSON. Empty for none.");
        fields.push(field.value(if exists { &subject } else { "" }));
    }
    fields.push(Field::text("message", "Protobuf message of the value").hint("Empty for the first one."));
    fields
}

/// A value to begin with, from the topic's own subject.
async fn sample(visit: &Visit, topic: &str) -> Option<String> {
    let subject = format!("{topic}-value");
    let key = SchemaKey::Id(schemas::version(visit, &subject, "latest").await.ok()?.id);
    let source = visit.console.registry().ok()?.schema(visit.caller.clone(), key, &subject).await.ok()?;
    visit.console.decode(Sample(source.serial), Bytes::new(), vec![source]).await.ok()?
}

pub(super) fn with_schemas(command: Command, encoders: &Encoders) -> Command {
    let name = |side| encoders.of(side).map(|encoder| &encoder.name);
    let message = encoders.of(Side::Value).and_then(|encoder| encoder.message.as_ref());
    command.option("--key-schema", name(Side::Key)).option("--schema", name(Side::Value)).option("--message", message)
}

/// Writes records in order, and counts those that are acknowledged.
pub(super) struct Writer<'a> {
    producer: Producer,
    broker: Broker,
    topic: &'a str,
    pub(super) written: u64,
}

impl<'a> Writer<'a> {
    pub(super) fn new(visit: &Visit, topic: &'a str) -> Self {
        let config = Config {
            is_gapless: true,
            buffer_size_bytes: 4 * FETCH_BYTES,
            delivery_timeout: DELIVERY_TIMEOUT,
            ..Config::default()
        };
        Self {
            producer: Producer::start(&visit.client(), config),
            broker: visit.console.broker.clone(),
            topic,
            written: 0,
        }
    }

    /// Returns the partition and the offset of the last one.
    pub(super) async fn write(&mut self, records: &[Record]) -> Result<Option<(i32, i64)>> {
        let (mut deliveries, mut failure, mut last) = (Vec::new(), None, None);
        for record in records {
            let headers: Vec<_> =
                record.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
            let key = record.key.as_deref();
            let value = record.value.as_deref();
            // The producer would take the host's clock, which may be wrong.
            let timestamp = Some(TimestampMs(record.timestamp.unwrap_or_else(|| self.broker.host().date_ms())));
            match self
                .producer
                .send(self.topic, &NewRecord { key, value, headers: &headers, partition: record.partition, timestamp })
                .await
            {
                Ok(delivery) => deliveries.push(delivery),
                Err(error) => {
                    failure = Some(error);
                    break;
                }
            }
        }
        for delivery in deliveries {
            match delivery.await {
                Ok(delivered) => {
                    (self.written, last) = (self.written + 1, delivered.offset.map(|it| (delivered.partition, it)))
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure.map_or(Ok(last), |error| Err(self.interrupted(error.into())))
    }

    pub(super) fn interrupted(&self, problem: Problem) -> Problem {
        match self.written {
            0 => problem,
            written => problem
                .hint(format!("It stopped after {}. Another attempt writes those again.", count(written, "record"))),
        }
    }
}

pub(crate) async fn produce(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    visit.require(Operation::Write, On::Topic(name))?;
    let sample = if visit.is_post { None } else { sample(visit, name).await };
    Form::new("Produce a record", "Produce", back(name))
        .field(Field::text("key", "Key").hint("Empty for null."))
        .field(
            Field::area("value", "Value")
                .value(sample.unwrap_or_default())
                .hint("Empty for null, which deletes the key in a compacted topic."),
        )
        .field(Field::choice(
            "bytes",
            "Key and value are",
            [("text", "text or JSON"), ("base64", "base64"), ("hex", "hexadecimal")],
        ))
        .field(Field::area("headers", "Headers").hint("One `NAME=VALUE` on each line."))
        .field(Field::number("partition", "Partition").hint("Empty for the key's partition."))
        .fields(schema_fields(visit, name, &[Side::Value, Side::Key]).await)
        .run(visit, plan_record(visit, name, topic.partitions.len()))
        .await
}

async fn plan_record<'a>(visit: &'a Visit, topic: &'a str, partitions: usize) -> Result<Plan<'a>> {
    let (form, encoding) = (&visit.form, visit.form.get("bytes").filter(|encoding| *encoding != "text"));
    let (headers, partition) = (form.pairs("headers")?, form.number::<u32>("partition")?);
    if partition.is_some_and(|index| index as usize >= partitions) {
        return Err(Problem::invalid(format!("The topic has partitions 0 to {}.", partitions.saturating_sub(1))));
    }
    let [key, value] = ["key", "value"].map(|name| form.raw(name).filter(|text| !text.is_empty()));
    let decode = |text: &str| match encoding {
        None => Ok(text.as_bytes().to_vec()),
        Some(encoding) => (if encoding == "hex" { from_hex } else { from_base64 })(
            text.split_whitespace().collect::<String>().as_bytes(),
        )
        .ok_or_else(|| Problem::invalid(format!("The key or the value is not {encoding}."))),
    };
    let encoders = Encoders::named(visit, &[Side::Key, Side::Value]).await?;
    let command = with_schemas(Command::new("produce"), &encoders)
        .operands([topic, value.unwrap_or_default()])
        .option("-k", key)
        .option("-H", headers.iter().map(|(name, value)| format!("{name}={value}")))
        .option("-p", partition)
        .option("--bytes", encoding)
        .flag("--empty-is-null", value.is_none());

    let mut record = Record {
        key: key.map(decode).transpose()?,
        value: value.map(decode).transpose()?,
        headers: headers
            .iter()
            .map(|(name, value)| (name.as_bytes().to_vec(), Some(value.as_bytes().to_vec())))
            .collect(),
        partition: partition.map(u32::cast_signed),
        ..Record::default()
    };
    if !encoders.all.is_empty() {
        record = visit
            .console
            .decode(EncodeRecord { encoders: encoders.all, record }, Bytes::new(), encoders.sources)
            .await??;
    }

    let record = Target::look_up(visit, topic).await?.admit_one(record)?;

    let effect = format!(
        "One record of {} is written to `{topic}`. It cannot be taken back.",
        format::bytes(record.size_bytes())
    );
    let is_tombstone = record.value.is_none();
    Ok(Plan::new(command, write_one(visit, topic, record))
        .effect(effect)
        .effects(is_tombstone.then_some("Its value is null, so compaction deletes its key.")))
}

pub(super) async fn write_one(visit: &Visit, topic: &str, record: Record) -> Result<Done> {
    let done = match Writer::new(visit, topic).write(&[record]).await? {
        Some((partition, offset)) => Done::new(format!("The record is in partition {partition}, at offset {offset}.")),
        None => Done::new("The record is written."),
    };
    Ok(done.then(topics::landing(visit, topic)))
}
