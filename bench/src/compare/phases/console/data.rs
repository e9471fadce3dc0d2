//! The records that the console searches, and the topics and groups that it lists.

use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::json;
use thalweg_client::coordinator::{self, Key, retry_while_moving};
use thalweg_client::{Connection, NewTopics, wall_clock};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::BatchBuilder;

use crate::client::Access;
use crate::compare::admin;
use crate::compare::session::Session;

const LIMIT: Duration = Duration::from_secs(300);
const SEARCHED_PARTITIONS: u64 = 6;
const PARTITIONS_PER_TOPIC: i32 = 5;
const NOTE: &str =
    "Leave the parcel with the neighbour on the second floor, and ring twice. The side door is open until six.";

#[derive(Clone, Copy)]
pub(super) enum Format {
    Json,
    Avro,
    Protobuf,
}

impl Format {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::Avro => "Avro",
            Self::Protobuf => "Protobuf",
        }
    }

    /// Five fields: about 200 bytes of JSON, or 140 of Avro or Protobuf.
    fn order(self, number: u64) -> Vec<u8> {
        let (customer, total) = (format!("customer-{}", number % 9973), number % 100_000);
        let varint = |number: u64| {
            let groups = std::iter::successors(Some(number), |rest| Some(rest >> 7).filter(|rest| *rest > 0));
            groups.map(|rest| rest as u8 & 0x7f | u8::from(rest > 0x7f) << 7).collect::<Vec<_>>()
        };
        let long = |number: u64| varint(2 * number);
        let string = |text: &str| [long(text.len() as u64), text.into()].concat();
        let whole = |field: u8, number: u64| [vec![field << 3], varint(number)].concat();
        let text = |field: u8, text: &str| [vec![field << 3 | 2], varint(text.len() as u64), text.into()].concat();
        match self {
            Self::Json => {
                format!(r#"{{"id":{number},"customer":"{customer}","status":"paid","note":"{NOTE}","total":{total}}}"#)
                    .into()
            }
            Self::Avro => {
                [vec![0, 0, 0, 0, 1], long(number), string(&customer), string("paid"), string(NOTE), long(total)]
                    .concat()
            }
            Self::Protobuf => {
                let fields = [whole(1, number), text(2, &customer), text(3, "paid"), text(4, NOTE), whole(5, total)];
                [vec![0, 0, 0, 0, 2, 0], fields.concat()].concat()
            }
        }
    }
}

fn connect(session: &Session<'_>) -> Result<Connection> {
    Access::default().open(&session.deployment.broker.bootstrap, LIMIT)
}

fn new_topics(partitions: i32, config: Vec<(&'static str, &'static str)>) -> NewTopics<'static> {
    NewTopics { partitions, replication: 1, config, timeout: LIMIT }
}

/// Writes the format's schema to `_schemas`, as a mirror would. Avro's comes first.
fn register(session: &Session<'_>, connection: &mut Connection, subject: &str, format: Format) -> Result<()> {
    let types = [("id", "long"), ("customer", "string"), ("status", "string"), ("note", "string"), ("total", "long")];
    let (id, kind, schema) = match format {
        Format::Json => return Ok(()),
        Format::Avro => {
            new_topics(1, vec![("cleanup.policy", "compact")]).create(connection, &["_schemas"], false)?;
            let fields = types.map(|(name, kind)| json!({ "name": name, "type": kind }));
            (1, "AVRO", json!({ "type": "record", "name": "Order", "fields": fields }).to_string())
        }
        Format::Protobuf => {
            let field = |(number, (name, kind)): (u8, (&str, &str))| {
                format!("{} {name} = {number};", kind.replace("long", "int64"))
            };
            let fields: String = (1..).zip(types).map(field).collect();
            (2, "PROTOBUF", format!(r#"syntax = "proto3"; message Order {{ {fields} }}"#))
        }
    };
    let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
    let value =
        json!({ "subject": subject, "version": 1, "id": id, "schemaType": kind, "schema": schema, "deleted": false });
    admin::await_led(
        std::slice::from_ref(&session.deployment.broker.bootstrap),
        "_schemas",
        1,
        LIMIT,
        &session.bench.interrupt,
    )?;
    let mut batch = BatchBuilder::new();
    batch.push(TimestampMs(0), Some(key.as_bytes()), Some(value.to_string().as_bytes()), &[])?;
    admin::write_batch(connection, "_schemas", 0, batch)
}

/// Returns the topic, and the size of its batches.
pub(super) fn write_orders(session: &mut Session<'_>, format: Format) -> Result<(String, u64)> {
    session.create(format.name(), SEARCHED_PARTITIONS, &[])?;
    let (topic, mut connection) = (session.topic(format.name()), connect(session)?);
    register(session, &mut connection, &format!("{topic}-value"), format)?;
    let (mut bytes, mut numbers) = (0, 0..);
    for partition in (0..SEARCHED_PARTITIONS as i32).cycle() {
        let (mut batch, now) = (BatchBuilder::new(), wall_clock());
        for number in numbers.by_ref().take(500) {
            batch.push(now, Some(format!("order-{number}").as_bytes()), Some(&format.order(number)), &[])?;
        }
        bytes += batch.size_bytes() as u64;
        admin::write_batch(&mut connection, &topic, partition, batch)?;
        session.bench.interrupt.check()?;
        if bytes >= session.bench.sizes.console_search_mib << 20 {
            break;
        }
    }
    Ok((topic, bytes))
}

/// Each topic gets a record, and a group that has yet to read it. Returns the names of one topic and one group.
pub(super) fn fill_cluster(session: &mut Session<'_>, count: u32) -> Result<(String, String)> {
    let (names, mut connection): (Vec<_>, _) =
        ((0..count).map(|number| format!("topic-{number}")).collect(), connect(session)?);
    new_topics(PARTITIONS_PER_TOPIC, Vec::new()).create(
        &mut connection,
        &names.iter().map(String::as_str).collect::<Vec<_>>(),
        false,
    )?;
    let last = names.last().context("there are no topics")?;
    admin::await_acknowledged(&session.deployment.broker.bootstrap, last, LIMIT, &session.bench.interrupt)?;
    retry_while_moving(LIMIT, || Ok((0, coordinator::find(&mut connection, Key::Group("group"))?)))?;
    for name in &names {
        session.bench.interrupt.check()?;
        admin::write_to(&mut connection, name, 0)?;
        admin::commit_start(&mut connection, &format!("readers-of-{name}"), name, PARTITIONS_PER_TOPIC)?;
    }
    Ok((last.clone(), format!("readers-of-{last}")))
}
