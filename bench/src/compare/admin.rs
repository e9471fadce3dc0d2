//! Requests outside a load: creating and deleting topics, changing a setting, writing one record.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::address;
use thalweg_client::offsets::{Moment, list_offsets};
use thalweg_client::{Connection, check, text, topic_name};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{
    DeleteTopicsRequest, IncrementalAlterConfigsRequest, ProduceRequest, incremental_alter_configs_request as alter,
};
use thalweg_protocol::records::BatchBuilder;

use super::interrupt::Interrupt;
use crate::client::{Access, Target, metadata, produce_version};
use crate::topic;

const LIMIT: Duration = Duration::from_secs(60);
/// Kafka's config resource type for topics.
const TOPIC: i8 = 2;
/// The pause between attempts to write a record.
const RETRY: Duration = Duration::from_millis(2);

/// Creates a topic with these `key=value` settings, and waits until the metadata names a leader of every partition.
pub fn create_topic(
    bootstrap: &str,
    topic: &str,
    partitions: u64,
    replication: i16,
    config: Vec<String>,
    limit: Duration,
) -> Result<()> {
    let target = Target { bootstrap: bootstrap.to_owned(), topic: topic.to_owned(), access: Access::default() };
    let partitions = i32::try_from(partitions)?;
    topic::create(&topic::Args { target, partitions, replication, config, seconds: limit.as_secs() }).map(drop)
}

pub(super) fn delete_topics(bootstrap: &str, topics: &[String]) -> Result<()> {
    let names = topics.iter().map(|topic| topic_name(topic));
    let request = DeleteTopicsRequest::default().with_topic_names(names.collect()).with_timeout_ms(60_000);
    // Later versions have another field for the names.
    let answer = Access::default().open(bootstrap, LIMIT)?.call_within(&request, 1..=5)?;
    Ok(answer.responses.iter().try_for_each(|topic| check("deleting a topic", topic.error_code))?)
}

pub(super) fn brokers(bootstrap: &str) -> Result<Vec<String>> {
    let answer = metadata(&mut Access::default().open(bootstrap, LIMIT)?, None)?;
    Ok(answer.brokers.iter().map(address).collect())
}

/// Sets one setting of a topic.
pub fn set_topic_config(bootstrap: &str, topic: &str, key: &str, value: &str) -> Result<()> {
    let config = alter::AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)));
    let resource = alter::AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let answer = Access::default().open(bootstrap, LIMIT)?.call(&request)?;
    let answer = answer.responses.first().context("the broker's response has no resource")?;
    Ok(check(&format!("{key} of topic {topic}"), answer.error_code)?)
}

/// The number of records ever written to a topic, or `None` unless this broker leads all its partitions.
pub fn records(bootstrap: &str, topic: &str, partitions: u64) -> Result<Option<i64>> {
    let ends = end_offsets(bootstrap, topic, partitions)?;
    Ok((ends.len() as u64 == partitions).then(|| ends.iter().sum()))
}

/// The end offsets of the partitions that this broker leads. Kafka's metadata names a leader before it serves.
fn end_offsets(bootstrap: &str, topic: &str, partitions: u64) -> Result<Vec<i64>> {
    let topics = [FetchedTopic { name: topic_name(topic), id: uuid::Uuid::nil() }];
    let asked: Vec<(usize, i32)> = (0..i32::try_from(partitions)?).map(|partition| (0, partition)).collect();
    let mut connection = Access::default().open(bootstrap, LIMIT)?;
    let ends = list_offsets(&mut connection, &topics, &asked, Moment::Latest { read_committed: false })?;
    Ok(ends.into_iter().filter_map(|(_, end)| end.ok()).collect())
}

/// Waits until each partition of a topic is served by one of the brokers.
pub fn await_led(
    brokers: &[String],
    topic: &str,
    partitions: u64,
    limit: Duration,
    interrupt: &Interrupt,
) -> Result<()> {
    let deadline = Instant::now() + limit;
    loop {
        let mut led = 0;
        for broker in brokers {
            led += end_offsets(broker, topic, partitions)?.len() as u64;
        }
        if led >= partitions {
            return Ok(());
        }
        interrupt.check()?;
        ensure!(
            Instant::now() < deadline,
            "topic {topic}: not every partition has a leader after {} s",
            limit.as_secs()
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Retries until partition 0 of the topic acknowledges a record.
pub fn await_acknowledged(bootstrap: &str, topic: &str, limit: Duration, interrupt: &Interrupt) -> Result<()> {
    let deadline = Instant::now() + limit;
    loop {
        interrupt.check()?;
        match write_one(bootstrap, topic) {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() > deadline => {
                return Err(error.context(format!("no record was acknowledged within {} s", limit.as_secs())));
            }
            Err(_) => std::thread::sleep(RETRY),
        }
    }
}

fn write_one(bootstrap: &str, topic: &str) -> Result<()> {
    write_to(&mut Access::default().open(bootstrap, LIMIT)?, topic, 0)
}

/// Writes one record of 100 B with acks=all.
pub fn write_to(connection: &mut Connection, topic: &str, partition: i32) -> Result<()> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    let mut batch = BatchBuilder::new();
    batch.push(TimestampMs(i64::try_from(now.as_millis())?), None, Some(&[7; 100]), &[])?;
    write_batch(connection, topic, partition, batch)
}

/// Writes one batch with acks=all.
pub fn write_batch(connection: &mut Connection, topic: &str, partition: i32, batch: BatchBuilder) -> Result<()> {
    let partition = PartitionProduceData::default().with_index(partition).with_records(Some(batch.build()?.freeze()));
    let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![data]);
    let version = produce_version(connection)?;
    let answer = connection.call_in(&request, version)?;
    let answer = answer.responses.first().and_then(|topic| topic.partition_responses.first());
    match answer {
        Some(partition) => Ok(check("a record", partition.error_code)?),
        None => bail!("the broker's response has no partition"),
    }
}
