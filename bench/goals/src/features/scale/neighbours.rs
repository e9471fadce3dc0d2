//! A producer's latency alone, and beside other work on its core.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use hdrhistogram::Histogram;
use thalweg_bench::client::metadata;
use thalweg_bench::compare::admin;
use thalweg_bench::compare::results::{Side, metrics};
use thalweg_bench::compare::session::Session;
use thalweg_bench::compare::stalls::Watch;
use thalweg_bench::host::now_s;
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
use crate::features::sizes;

const ALONE: &str = "alone";
const BULK: &str = "bulk";
/// On the second node.
const RECEIVERS_PROBE: &str = "receivers-probe";
const FLOODING_CLIENTS: usize = 50;
const RECORDS_PER_BATCH: u32 = 500;
const RECORD_PAUSE: Duration = Duration::from_millis(1);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    prepare(session)?;
    let time = Duration::from_secs(session.bench.sizes.measure_s);
    let idle = |session: &Session<'_>| session.bench.interrupt.sleep(time);
    record(session, &[PROBE], ALONE, &idle)?;
    record(session, &[PROBE], "Metadata requests", &|session| flood(session, time))?;
    record(session, &[PROBE], "compaction", &compact)?;

    // A rebuild loads its sender and its receiver.
    let both = [PROBE, RECEIVERS_PROBE];
    idle(session)?;
    record(session, &both, ALONE, &idle)?;
    record(session, &both, "a rebuild", &|session| reassign(session, BULK, &[1, 2]))
}

fn prepare(session: &Session<'_>) -> Result<()> {
    let config = vec![("segment.bytes", "4194304"), ("min.cleanable.dirty.ratio", "0.01")];
    NewTopics { config, ..new_topics(session, 1) }.create(&mut connect(session)?, &[BULK], false)?;
    reassign(session, BULK, &[1])?;
    reassign(session, PROBE, &[1])?;
    new_topics(session, 1).create(&mut connect(session)?, &[RECEIVERS_PROBE], false)?;
    reassign(session, RECEIVERS_PROBE, &[2])?;

    write_all(session, BULK, 2 * sizes::of(session.bench).scale_unit, &|number| {
        let mut batch = BatchBuilder::new();
        for record in number * RECORDS_PER_BATCH..(number + 1) * RECORDS_PER_BATCH {
            // Compaction removes a fourth of the records.
            batch.push(wall_clock(), Some(&(3 * record / 4).to_be_bytes()), Some(&[7; 1000]), &[])?;
        }
        Ok(batch)
    })?;
    session.settle()
}

/// One record's way to the broker and back.
struct RoundTrip {
    /// In Unix seconds.
    began_s: f64,
    time: Duration,
}

/// Each topic's producer sends one record at a time, for as long as the work lasts.
fn record(
    session: &mut Session<'_>,
    topics: &[&str],
    name: &str,
    work: &dyn Fn(&Session<'_>) -> Result<()>,
) -> Result<()> {
    let watch = Watch::start(&session.bench.programs.bench, &session.bench.out);
    let began = Instant::now();
    let mut trips = produce_beside(session, topics, work)?;
    let seconds = began.elapsed().as_secs_f64();

    let all = latencies_us(&trips)?;
    let mut figures = metrics(&[
        ("seconds", seconds),
        ("records", all.len() as f64),
        ("p50_us", all.value_at_quantile(0.5) as f64),
        ("p99_us", all.value_at_quantile(0.99) as f64),
        ("longest_task_ms", longest_task_ms(session.brokers())?),
    ]);
    if let Some(stalls) = watch.map(Watch::finish) {
        let count = trips.len();
        trips.retain(|trip| !stalls.overlap(trip.began_s, trip.began_s + trip.time.as_secs_f64()));
        figures.extend(metrics(&[
            ("records_in_stalls", (count - trips.len()) as f64),
            ("p99_outside_stalls_us", latencies_us(&trips)?.value_at_quantile(0.99) as f64),
        ]));
    }

    let producers = if topics.len() == 1 { "a producer" } else { "each node's producer" };
    let case = format!("{producers} beside other work, {}", session.deployment.system.name);
    session.row_of(PHASE, &case, name, if name == ALONE { Side::Theirs } else { Side::Ours }, figures)
}

fn latencies_us(trips: &[RoundTrip]) -> Result<Histogram<u64>> {
    let mut latencies_us = Histogram::new(3)?;
    for trip in trips {
        // A slow record also stands for those that a steady producer would have sent meanwhile.
        latencies_us.record_correct(trip.time.as_micros().try_into()?, 2 * RECORD_PAUSE.as_micros() as u64)?;
    }
    Ok(latencies_us)
}

fn produce_beside(
    session: &Session<'_>,
    topics: &[&str],
    work: &dyn Fn(&Session<'_>) -> Result<()>,
) -> Result<Vec<RoundTrip>> {
    let leaders: Vec<Connection> = topics.iter().map(|topic| leader_of(session, topic)).collect::<Result<_>>()?;
    let is_done = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let mut producers = Vec::new();
        for (leader, topic) in leaders.into_iter().zip(topics) {
            producers.push(scope.spawn(move || produce(leader, topic, is_done)));
        }
        let outcome = work(session);
        is_done.store(true, Ordering::Relaxed);
        outcome?;

        let mut trips = Vec::new();
        for producer in producers {
            trips.extend(producer.join().map_err(|_| anyhow!("a producer has panicked"))??);
        }
        Ok(trips)
    })
}

fn produce(mut leader: Connection, topic: &str, is_done: &AtomicBool) -> Result<Vec<RoundTrip>> {
    let mut trips = Vec::new();
    while trips.is_empty() || !is_done.load(Ordering::Relaxed) {
        let began_s = now_s();
        let began = Instant::now();
        admin::write_to(&mut leader, topic, 0)?;
        trips.push(RoundTrip { began_s, time: began.elapsed() });
        std::thread::sleep(RECORD_PAUSE);
    }
    Ok(trips)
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
