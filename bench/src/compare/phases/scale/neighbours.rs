//! A producer's latency alone, and beside other work on its core.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use hdrhistogram::Histogram;
use thalweg_client::{Connection, NewTopics, check, topic_name, wall_clock};
use thalweg_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use thalweg_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use thalweg_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, DescribeLogDirsRequest, MetadataRequest,
};
use thalweg_protocol::records::BatchBuilder;

use super::PHASE;
use super::events::longest_task_ms;
use super::state::{PROBE, await_true, connect, leader_of, new_topics, write_all};
use crate::client::metadata;
use crate::compare::admin;
use crate::compare::results::{Side, metrics};
use crate::compare::session::Session;

const BULK: &str = "bulk";
const FLOODING_CLIENTS: usize = 50;
const RECORDS_PER_BATCH: u32 = 500;
const RECORD_PAUSE: Duration = Duration::from_millis(1);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    prepare(session)?;
    let time = Duration::from_secs(session.bench.sizes.measure_s);
    record(session, "alone", Side::Theirs, &|session| session.bench.interrupt.sleep(time))?;
    record(session, "Metadata requests", Side::Ours, &|session| flood(session, time))?;
    record(session, "compaction", Side::Ours, &compact)?;
    record(session, "a rebuild", Side::Ours, &|session| reassign(session, BULK, &[1, 2]))
}

/// Both topics are on the first node.
fn prepare(session: &Session<'_>) -> Result<()> {
    let config = vec![("segment.bytes", "4194304"), ("min.cleanable.dirty.ratio", "0.01")];
    NewTopics { config, ..new_topics(session, 1) }.create(&mut connect(session)?, &[BULK], false)?;
    reassign(session, BULK, &[1])?;
    reassign(session, PROBE, &[1])?;

    write_all(session, BULK, 2 * session.bench.sizes.scale_unit, &|number| {
        let mut batch = BatchBuilder::new();
        for record in number * RECORDS_PER_BATCH..(number + 1) * RECORDS_PER_BATCH {
            // Compaction removes a fourth of the records.
            batch.push(wall_clock(), Some(&(3 * record / 4).to_be_bytes()), Some(&[7; 1000]), &[])?;
        }
        Ok(batch)
    })?;
    session.settle()
}

/// The producer sends one record at a time, for as long as the work lasts.
fn record(session: &mut Session<'_>, name: &str, side: Side, work: &dyn Fn(&Session<'_>) -> Result<()>) -> Result<()> {
    let leader = leader_of(session, PROBE)?;
    let is_done = AtomicBool::new(false);
    let latencies_us = std::thread::scope(|scope| {
        let producer = scope.spawn(|| produce(leader, &is_done));
        let outcome = work(session);
        is_done.store(true, Ordering::Relaxed);
        outcome.and(producer.join().map_err(|_| anyhow!("the producer has panicked"))?)
    })?;

    let figures = metrics(&[
        ("records", latencies_us.len() as f64),
        ("p50_us", latencies_us.value_at_quantile(0.5) as f64),
        ("p99_us", latencies_us.value_at_quantile(0.99) as f64),
        ("longest_task_ms", longest_task_ms(session.brokers())?),
    ]);
    let case = format!("a producer beside other work, {}", session.deployment.system.name);
    session.row_of(PHASE, &case, name, side, figures)
}

fn produce(mut leader: Connection, is_done: &AtomicBool) -> Result<Histogram<u64>> {
    let mut latencies_us = Histogram::new(3)?;
    while latencies_us.is_empty() || !is_done.load(Ordering::Relaxed) {
        let began = Instant::now();
        admin::write_to(&mut leader, PROBE, 0)?;
        // A slow record also stands for those that a steady producer would have sent meanwhile.
        latencies_us.record_correct(began.elapsed().as_micros().try_into()?, 2 * RECORD_PAUSE.as_micros() as u64)?;
        std::thread::sleep(RECORD_PAUSE);
    }
    Ok(latencies_us)
}

/// All clients ask for all topics at once, again and again. Decoding the responses would take the broker's CPUs.
fn flood(session: &Session<'_>, time: Duration) -> Result<()> {
    let mut clients: Vec<Connection> = (0..FLOODING_CLIENTS).map(|_| connect(session)).collect::<Result<_>>()?;
    let request = MetadataRequest::default().with_topics(None);
    let deadline = Instant::now() + time;
    while Instant::now() < deadline {
        session.bench.interrupt.check()?;
        for client in &mut clients {
            let version = client.version::<MetadataRequest>()?;
            client.send(&request, version)?;
        }
        clients.iter_mut().try_for_each(|client| client.receive_frame().map(drop))?;
    }
    Ok(())
}

fn compact(session: &Session<'_>) -> Result<()> {
    let broker = &session.deployment.broker;
    let mut connection = connect(session)?;
    let before_bytes = bulk_bytes(&mut connection)?;
    admin::set_topic_config(&broker.bootstrap, BULK, "cleanup.policy", "compact")?;
    // A look at the metrics would itself delay the producer.
    let mut last_bytes = before_bytes;
    await_true(session, "compaction has not ended", &mut || {
        let earlier_bytes = std::mem::replace(&mut last_bytes, bulk_bytes(&mut connection)?);
        Ok(last_bytes < before_bytes && last_bytes == earlier_bytes)
    })
}

fn bulk_bytes(connection: &mut Connection) -> Result<i64> {
    let topic = DescribableLogDirTopic::default().with_topic(topic_name(BULK)).with_partitions(vec![0]);
    let answer = connection.call(&DescribeLogDirsRequest::default().with_topics(Some(vec![topic])))?;
    let topics = answer.results.iter().flat_map(|dir| &dir.topics);
    Ok(topics.flat_map(|topic| &topic.partitions).map(|partition| partition.partition_size).sum())
}

/// Returns when exactly these nodes have the topic's only partition, and are in sync.
fn reassign(session: &Session<'_>, topic: &str, nodes: &[i32]) -> Result<()> {
    let replicas: Vec<BrokerId> = nodes.iter().copied().map(BrokerId).collect();
    let partition = ReassignablePartition::default().with_replicas(Some(replicas.clone()));
    let wanted = ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let mut connection = connect(session)?;
    let answer = connection.call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![wanted]))?;
    let codes = answer.responses.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    codes.chain([answer.error_code]).try_for_each(|code| check("a reassignment", code))?;

    await_true(session, &format!("topic {topic} is not reassigned"), &mut || {
        let answer = metadata(&mut connection, Some(topic))?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        Ok(partitions.any(|partition| partition.replica_nodes == replicas && partition.isr_nodes.len() == nodes.len()))
    })
}
