//! Fills a cluster with topics, partitions, segments, producers and groups.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use thalweg_bench::client::{Access, metadata, produce_version, single_leader};
use thalweg_bench::compare::admin;
use thalweg_bench::compare::session::Session;
use thalweg_client::coordinator::{self, Key, retry_while_moving};
use thalweg_client::{Connection, NewTopics, check, topic_name, wall_clock};
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{MetadataRequest, ProduceRequest};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};

use super::Shape;
use crate::features::offsets::commit_start;

pub(super) const LIMIT: Duration = Duration::from_secs(300);
/// The measured requests go to its only partition.
pub(super) const PROBE: &str = "probe";
const PARTITIONS_PER_TOPIC_MAX: u32 = 1000;
const REQUESTS_IN_FLIGHT: usize = 50;
/// Each look costs the brokers CPU time.
const POLL: Duration = Duration::from_millis(500);

pub(super) fn connect(session: &Session<'_>) -> Result<Connection> {
    Access::default().open(&session.deployment.broker.bootstrap, LIMIT)
}

/// Three replicas where the cluster has the nodes for them, and otherwise one.
pub(super) fn new_topics(session: &Session<'_>, partitions: u32) -> NewTopics<'static> {
    let replication = if session.brokers().count() >= 3 { 3 } else { 1 };
    NewTopics { partitions: partitions.cast_signed(), replication, config: Vec::new(), timeout: LIMIT }
}

/// The leader of a topic's only partition, once it takes records.
pub(super) fn leader_of(session: &Session<'_>, topic: &str) -> Result<Connection> {
    let mut leader = None;
    await_true(session, &format!("topic {topic} takes no record"), &mut || {
        let Ok((_, address)) = single_leader(&metadata(&mut connect(session)?, Some(topic))?) else { return Ok(false) };
        let connection = leader.insert(Access::default().open(&address, LIMIT)?);
        Ok(admin::write_to(connection, topic, 0).is_ok())
    })?;
    leader.context("the topic has no leader")
}

pub(super) fn await_true(session: &Session<'_>, failure: &str, holds: &mut dyn FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + LIMIT;
    while !holds()? {
        ensure!(Instant::now() < deadline, "{failure} after {} s", LIMIT.as_secs());
        session.bench.interrupt.sleep(POLL)?;
    }
    Ok(())
}

/// Waits until the first node names a leader of every partition, among the nodes up to this id.
pub(super) fn await_leaders(session: &Session<'_>, last_node: u32) -> Result<()> {
    let request = MetadataRequest::default().with_topics(None);
    let mut connection = connect(session)?;
    await_true(session, "a partition has no leader", &mut || {
        let answer = connection.call(&request)?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.all(|partition| (0..=last_node.cast_signed()).contains(&partition.leader_id.0)))
    })
}

pub(super) fn fill(session: &Session<'_>, shape: Shape) -> Result<()> {
    let mut connection = connect(session)?;
    await_true(session, "a node has not joined", &mut || {
        Ok(metadata(&mut connection, None)?.brokers.len() == shape.nodes as usize)
    })?;

    let rolling = NewTopics { config: vec![("segment.ms", "1")], ..new_topics(session, 1) };
    rolling.create(&mut connection, &["segments"], false)?;
    new_topics(session, 1).create(&mut connection, &[PROBE], false)?;
    create_many(session, "narrow", shape.topics, 1)?;
    let width = shape.partitions.min(PARTITIONS_PER_TOPIC_MAX);
    create_many(session, "wide", shape.partitions / width, width)?;
    await_leaders(session, shape.nodes)?;

    // A segment's age is that of its records.
    let began = wall_clock();
    write_all(session, "segments", shape.segments, &|number| {
        let mut batch = BatchBuilder::new();
        batch.push(TimestampMs(began.0 + 1000 + 10 * i64::from(number)), None, Some(&[7; 16 << 10]), &[])?;
        Ok(batch)
    })?;
    write_all(session, PROBE, shape.producers, &|number| {
        let mut batch = BatchBuilder::new().with_producer(ProducerId(number.into()), ProducerEpoch(0), 0);
        batch.push(began, None, Some(b"first"), &[])?;
        Ok(batch)
    })?;
    commit_groups(session, shape.groups)
}

fn create_many(session: &Session<'_>, prefix: &str, topics: u32, partitions: u32) -> Result<()> {
    let names: Vec<String> = (0..topics).map(|number| format!("{prefix}-{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    Ok(new_topics(session, partitions).create(&mut connect(session)?, &names, false)?)
}

/// Writes to a topic's only partition.
pub(super) fn write_all(
    session: &Session<'_>,
    topic: &str,
    batches: u32,
    batch: &dyn Fn(u32) -> Result<BatchBuilder>,
) -> Result<()> {
    let mut connection = leader_of(session, topic)?;
    let version = produce_version(&mut connection)?;

    for numbers in (0..batches).collect::<Vec<_>>().chunks(REQUESTS_IN_FLIGHT) {
        session.bench.interrupt.check()?;
        let mut sent = Vec::new();
        for number in numbers {
            let partition = PartitionProduceData::default().with_records(Some(batch(*number)?.build()?.freeze()));
            let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![partition]);
            let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(60_000).with_topic_data(vec![data]);
            sent.push(connection.send(&request, version)?);
        }

        for correlation_id in sent {
            let answer = connection.receive::<ProduceRequest>(version, correlation_id)?;
            let mut partitions = answer.responses.iter().flat_map(|topic| &topic.partition_responses);
            partitions.try_for_each(|partition| check("a record", partition.error_code))?;
        }
    }
    Ok(())
}

fn commit_groups(session: &Session<'_>, count: u32) -> Result<()> {
    let mut first = connect(session)?;
    let mut coordinators = HashMap::new();
    for group in (0..count).map(|number| format!("group-{number}")) {
        session.bench.interrupt.check()?;
        let (_, found) = retry_while_moving(LIMIT, || Ok((0, coordinator::find(&mut first, Key::Group(&group))?)))?;
        let connection = match coordinators.entry(found.node) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(Access::default().open(&found.address, LIMIT)?),
        };
        commit_start(connection, &group, PROBE, 1)?;
    }
    Ok(())
}
