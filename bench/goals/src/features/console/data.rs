//! The records that the console searches, and the topics and groups that it lists.

use std::time::Duration;

use anyhow::{Context as _, Result};
use serde_json::json;
use thalweg_bench::client::Access;
use thalweg_bench::compare::admin;
use thalweg_bench::compare::session::Session;
use thalweg_client::coordinator::{self, Key, retry_while_moving};
use thalweg_client::{Connection, NewTopics};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::BatchBuilder;

use crate::features::offsets::commit_start;
use crate::features::registry::orders::Format;
use crate::features::sizes;

const LIMIT: Duration = Duration::from_secs(300);
const SEARCHED_PARTITIONS: u64 = 6;
const PARTITIONS_PER_TOPIC: i32 = 5;

fn connect(session: &Session<'_>) -> Result<Connection> {
    Access::default().open(&session.deployment.broker.bootstrap, LIMIT)
}

fn new_topics(partitions: i32, config: Vec<(&'static str, &'static str)>) -> NewTopics<'static> {
    NewTopics { partitions, replication: 1, config, timeout: LIMIT }
}

/// Writes the format's schema to `_schemas`, as a mirror would. Avro's comes first, and JSON gets none. Returns the id.
fn register(session: &Session<'_>, connection: &mut Connection, subject: &str, format: Format) -> Result<Option<i32>> {
    let id = match format {
        Format::Json => return Ok(None),
        Format::Avro => {
            new_topics(1, vec![("cleanup.policy", "compact")]).create(connection, &["_schemas"], false)?;
            1
        }
        Format::Protobuf => 2,
    };
    let (kind, schema) = format.schema();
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
    admin::write_batch(connection, "_schemas", 0, batch)?;
    Ok(Some(id))
}

/// Returns the topic, and the size of its batches.
pub(super) fn write_orders(session: &mut Session<'_>, format: Format) -> Result<(String, u64)> {
    session.create(format.name(), SEARCHED_PARTITIONS, &[])?;
    let (topic, mut connection) = (session.topic(format.name()), connect(session)?);
    let schema_id = register(session, &mut connection, &format!("{topic}-value"), format)?;
    let (mut bytes, mut numbers) = (0, 0..);
    for partition in (0..SEARCHED_PARTITIONS as i32).cycle() {
        let batch = format.batch(schema_id, numbers.by_ref().take(500))?;
        bytes += batch.size_bytes() as u64;
        admin::write_batch(&mut connection, &topic, partition, batch)?;
        session.bench.interrupt.check()?;
        if bytes >= sizes::of(session.bench).console_search_mib << 20 {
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
        commit_start(&mut connection, &format!("readers-of-{name}"), name, PARTITIONS_PER_TOPIC)?;
    }
    Ok((last.clone(), format!("readers-of-{last}")))
}
