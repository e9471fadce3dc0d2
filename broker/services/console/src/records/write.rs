//! Producing one record, and copying records to another topic.

use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::driver::Producer;
use thalweg_client::producer::{Config, NewRecord};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::TimestampMs;
use thalweg_schema::Schema;
use thalweg_schema::wire::SchemaKey;
use thalweg_service::Broker;
use thalweg_text::encoding::{from_base64, from_hex};
use thalweg_text::files::Record;
use tokio::sync::OwnedSemaphorePermit;

use super::lens::{Fate, Seen};
use super::query::Query;
use super::source::Source;
use super::sweep::Sweep;
use crate::http::Reply;
use crate::limits::{COPIED_BYTES_MAX, FETCH_BYTES};
use crate::pages::{schemas, topics};
use crate::problem::{Problem, Result};
use crate::ui::format::{self, count};
use crate::ui::{Command, Done, Field, Form, Link, Plan};
use crate::visit::{On, Visit};

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// For counting the records of a copy.
const COUNT_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) fn take_transfer(visit: &Visit) -> Result<OwnedSemaphorePermit> {
    let place = Arc::clone(&visit.console.budgets.transfers).try_acquire_owned();
    place.map_err(|_| Problem::busy("Two downloads, uploads or copies are running. Try again when one has ended."))
}

pub(super) fn back(topic: &str) -> Link {
    Link::new(topic, topics::path(topic, "/records"))
}

/// Encodes keys or values with a registered schema.
pub(super) struct Encoder {
    pub(super) schema: Arc<Schema>,
    id: i32,
    /// `subject:version`
    pub(super) name: String,
    pub(super) message: Option<String>,
}

impl Encoder {
    /// The schema that a field of the form names.
    pub(super) async fn named(visit: &Visit, field: &str) -> Result<Option<Self>> {
        let Some(named) = visit.form.get(field) else { return Ok(None) };
        let (subject, version) =
            named.rsplit_once(':').filter(|(_, number)| number.parse::<u32>().is_ok()).unwrap_or((named, "latest"));
        let found = schemas::version(visit, subject, version).await?;
        let registry =
            visit.console.broker.host().schemas().ok_or_else(|| Problem::busy("The schema registry is starting."))?;
        let schema = registry.schema(visit.caller.clone(), SchemaKey::Id(found.id), subject).await?;
        let message = visit.form.get("message").filter(|_| field == "schema").map(str::to_owned);
        Ok(Some(Self { schema, id: found.id, name: format!("{subject}:{}", found.version), message }))
    }

    /// `is_row` gives the strings of a table's row the types of their fields.
    pub(super) fn encode(&self, text: &[u8], is_row: bool) -> Result<Vec<u8>> {
        let (misfit, message) =
            (|why| Problem::invalid(format!("It does not fit `{}`: {why}", self.name)), self.message.as_deref());
        let read = self.schema.read(text, message).map_err(misfit)?;
        let (json, mut bytes) = (if is_row { self.schema.row(&read, message) } else { read }, Vec::new());
        SchemaKey::Id(self.id).put(&mut bytes);
        self.schema
            .encode(&json, message, &mut bytes)
            .map_err(|error| misfit(self.schema.locate(&json, message, &error)))?;
        Ok(bytes)
    }
}

/// The fields that name schemas. They begin with the topic's own subjects, if it has them.
pub(super) async fn schema_fields(visit: &Visit, topic: &str, has_keys: bool) -> Vec<Field> {
    let mut fields = Vec::new();
    for (name, label, side) in [("schema", "Schema of the value", "value"), ("key-schema", "Schema of the key", "key")]
    {
        let subject = format!("{topic}-{side}");
        let exists = schemas::version(visit, &subject, "latest").await.is_ok();
        let field =
            Field::text(name, label).hint("`SUBJECT` or `SUBJECT:VERSION`, which encodes JSON. Empty for none.");
        fields.extend((has_keys || side == "value").then(|| field.value(if exists { &subject } else { "" })));
    }
    fields.push(Field::text("message", "Protobuf message of the value").hint("Empty for the first one."));
    fields
}

pub(super) fn with_schemas(command: Command, key: Option<&Encoder>, value: Option<&Encoder>) -> Command {
    let command = command.option("--key-schema", key.map(|it| &it.name)).option("--schema", value.map(|it| &it.name));
    command.option("--message", value.and_then(|it| it.message.as_ref()))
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
    Form::new("Produce a record", "Produce", back(name))
        .field(Field::text("key", "Key").hint("Empty for null."))
        .field(Field::area("value", "Value").hint("Empty for null, which deletes the key in a compacted topic."))
        .field(Field::choice(
            "bytes",
            "Key and value are",
            [("text", "text or JSON"), ("base64", "base64"), ("hex", "hexadecimal")],
        ))
        .field(Field::area("headers", "Headers").hint("One `NAME=VALUE` on each line."))
        .field(Field::number("partition", "Partition").hint("Empty for the key's partition."))
        .fields(schema_fields(visit, name, true).await)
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
    let parts = [key.map(decode).transpose()?, value.map(decode).transpose()?];
    let encoders = [Encoder::named(visit, "key-schema").await?, Encoder::named(visit, "schema").await?];
    let command = with_schemas(Command::new("produce"), encoders[0].as_ref(), encoders[1].as_ref())
        .operands([topic, value.unwrap_or_default()])
        .option("-k", key)
        .option("-H", headers.iter().map(|(name, value)| format!("{name}={value}")))
        .option("-p", partition)
        .option("--bytes", encoding)
        .flag("--empty-is-null", value.is_none());
    let encode = move || {
        let sides = ["The key", "The value"].into_iter().zip(parts).zip(encoders);
        let encoded = sides.map(|((side, bytes), encoder)| match bytes.as_ref().zip(encoder) {
            Some((bytes, encoder)) => encoder.encode(bytes, false).map(Some).map_err(|problem| problem.context(side)),
            None => Ok(bytes),
        });
        encoded.collect::<Result<Vec<_>>>()
    };
    let mut encoded = visit.console.workers.run(encode).await?.into_iter();
    let (key, value) = (encoded.next().flatten(), encoded.next().flatten());
    let headers =
        headers.iter().map(|(name, value)| (name.as_bytes().to_vec(), Some(value.as_bytes().to_vec()))).collect();
    let record = Record { key, value, headers, partition: partition.map(u32::cast_signed), timestamp: None };
    let effect = format!(
        "One record of {} is written to `{topic}`. It cannot be taken back.",
        format::bytes(record.size_bytes())
    );
    let is_tombstone = record.value.is_none();
    let apply = async move {
        Ok(match Writer::new(visit, topic).write(&[record]).await? {
            Some((partition, offset)) => {
                Done::new(format!("The record is in partition {partition}, at offset {offset}."))
            }
            None => Done::new("The record is written."),
        })
    };
    let apply = async move { apply.await.map(|done| done.then(topics::landing(visit, topic))) };
    Ok(Plan::new(command, apply)
        .effect(effect)
        .effects(is_tombstone.then_some("Its value is null, so compaction deletes its key.")))
}

/// The query selects the records, as in the list.
pub(crate) async fn copy(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let plan = async {
        let (target_name, place) = (visit.form.required("to")?, take_transfer(visit)?);
        let keeps_partitions = visit.topic(target_name)?.partitions.len() >= topic.partitions.len();
        visit.require(Operation::Write, On::Topic(target_name))?;
        let (records, ranges) = count_copied(visit, name).await?;
        let apply = async move {
            let (mut query, _place) = (Query::parse(&visit.query)?, place);
            let stored = move |record: &Seen<'_>| {
                copied(record).map(|it| Record { partition: it.partition.filter(|_| keeps_partitions), ..it })
            };
            let mut sweep = Sweep::within(Source::open(visit, name, &mut query).await?, ranges, Arc::new(stored))?;
            let mut writer = Writer::new(visit, target_name);
            while let Some(records) = sweep.next().await.map_err(|problem| writer.interrupted(problem))? {
                writer.write(&records.into_iter().flatten().collect::<Vec<_>>()).await?;
            }
            Ok(Done::new(format!("Copied {} to `{target_name}`.", count(writer.written, "record")))
                .then(topics::landing(visit, target_name)))
        };
        let command = Query::parse(&visit.query)?
            .command(name)
            .pipe(Command::new("produce").operand(target_name).flag("--json-lines", true));
        Ok(Plan::new(command, apply)
            .effect(format!(
                "This writes {} of `{name}` to `{target_name}`, with their keys, headers and timestamps.",
                count(records, "record")
            ))
            .effect(if keeps_partitions {
                "Each keeps its partition."
            } else {
                "That topic has fewer partitions, so the keys choose them. The command would refuse."
            })
            .effects(
                visit
                    .query
                    .get("q")
                    .map(|text| format!("Only those that match `{text}` are copied. The command has no filter.")),
            )
            .effect("Records of aborted and open transactions are left out."))
    };
    Form::new("Copy records", "Copy", back(name))
        .field(Field::text("to", "To the topic").required())
        .run(visit, plan)
        .await
}

fn copied(record: &Seen<'_>) -> Option<Record> {
    let stored = record.stored().filter(|_| record.fate == Fate::Committed)?;
    let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
    Some(Record {
        key: owned(stored.key),
        value: owned(stored.value),
        headers: stored.headers().map(|(name, value)| (name.to_vec(), owned(value))).collect(),
        partition: Some(record.partition),
        timestamp: Some(record.timestamp_ms),
    })
}

/// Reads the range once, so that a copy that is too large fails before it writes. Returns the count and the range.
async fn count_copied(visit: &Visit, topic: &str) -> Result<(usize, Vec<std::ops::Range<i64>>)> {
    let (mut query, began) = (Query::parse(&visit.query)?, Instant::now());
    let source = Source::open(visit, topic, &mut query).await?;
    if source.has_masks() {
        return Err(Problem::forbidden("Some fields of this topic are masked, and a copy would show them."));
    }
    let mut sweep = Sweep::new(source, query.start, Arc::new(|record| record.fate == Fate::Committed)).await?;
    let (ranges, mut records) = (sweep.unread.clone(), 0);
    while let Some(found) = sweep.next().await? {
        records += found.into_iter().filter(|is_copied| *is_copied).count();
        if sweep.bytes > COPIED_BYTES_MAX || began.elapsed() > COUNT_TIME_MAX {
            return Err(Problem::invalid("The range is too large for the console: it copies from at most 1 GiB, read within 20 seconds.")
                .hint("Choose a later start or fewer partitions, or pipe `thalweg consume --json` into `thalweg produce --json-lines`."));
        }
    }
    Ok((records, ranges))
}
