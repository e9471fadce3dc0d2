//! Nodes whose wall clocks are wrong, and are corrected.

mod shifted;

use std::process::Command;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{FutureProducer, Producer as _};
use thalweg_testkit::{Broker, Cluster, Options, Program, eventually, operate, request, soon, try_operate};

use self::shifted::ShiftedClock;
use crate::cluster::client::{config, producer, send};

const HOUR: i64 = 3600;
const MONTH: i64 = 30 * 24 * HOUR;
const PATIENCE: Duration = Duration::from_secs(60);
const DISAGREES: &str = "thalweg_clock_disagrees";

fn options() -> Options {
    Options::default().cores(1).settings(&[
        "thalweg.balance.enable=false",
        "auto.leader.rebalance.enable=false",
        "log.initial.task.delay.ms=0",
        "log.retention.check.interval.ms=100",
        "transaction.state.log.num.partitions=1",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms=100",
    ])
}

/// The log start and the last stable offset.
fn offsets(bootstrap: &str, topic: &str) -> (i64, i64) {
    eventually(|| {
        let consumer: BaseConsumer = config(bootstrap).set("isolation.level", "read_committed").create().unwrap();
        consumer.fetch_watermarks(topic, 0, Duration::from_secs(2)).map_err(|error| error.to_string())
    })
}

/// The topic `dated` keeps its records for a week, and `sized` keeps none.
fn create_topics(bootstrap: &str, replicas: usize) {
    operate(bootstrap, &format!("topic create dated -p 1 -r {replicas} -c message.timestamp.type=LogAppendTime"));
    operate(bootstrap, &format!("topic create sized -p 1 -r {replicas} -c retention.bytes=0"));
}

fn await_ailment(bootstrap: &str, text: &str) {
    eventually(|| {
        let output =
            Command::new(Program::CommandLine.path()).args(["cluster", "health", "-b", bootstrap]).output().unwrap();
        let report = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if !output.status.success() && report.contains(text) { Ok(()) } else { Err(report) }
    });
}

fn elect(bootstrap: &str, node: usize) {
    for topic in ["dated", "sized"] {
        eventually(|| try_operate(bootstrap, &format!("elect {topic} --to {node}")));
    }
}

/// The offsets of `dated`, after a deletion by size has shown that its leader applies retention.
fn offsets_after_retention(bootstrap: &str) -> (i64, i64) {
    let offset = send(&producer(bootstrap), "sized", 0, "goes");
    soon(|| (offsets(bootstrap, "sized").0 > offset).then_some(()));
    offsets(bootstrap, "dated")
}

#[test]
fn one_wrong_clock_deletes_no_record_and_is_reported() {
    let mut cluster = Cluster::prepare::<3>(options().with_registry());
    let Some(clock) = ShiftedClock::install(cluster.node(3)) else { return };
    clock.set_ahead(-MONTH);
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    create_topics(&bootstrap, 3);

    cluster.get(3).await_log("s behind node");
    await_ailment(&bootstrap, "behind node 1's, ");
    elect(&bootstrap, 3);
    send(&producer(&bootstrap), "dated", 0, "stays");

    clock.set_ahead(MONTH);
    assert_eq!(offsets_after_retention(&bootstrap), (0, 1), "the leader's clock is ahead");
    cluster.get(3).await_metric(DISAGREES, 1);
    cluster.get(1).await_metric(DISAGREES, 0);
    await_ailment(&bootstrap, "s ahead of node");
    eventually(|| {
        match request("POST", cluster.get(3).registry(), "/subjects/s/versions", r#"{"schema": "\"int\""}"#) {
            Ok((200, _)) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });

    elect(&bootstrap, 1);
    assert_eq!(offsets_after_retention(&bootstrap), (0, 1), "the record was appended by a clock that was behind");

    clock.set_ahead(0);
    cluster.get(3).await_metric(DISAGREES, 0);
    elect(&bootstrap, 3);
    assert_eq!(offsets_after_retention(&bootstrap), (0, 1), "the leader's clock was ahead while it followed");
    eventually(|| try_operate(&bootstrap, "cluster health"));
}

#[test]
fn two_nodes_delete_by_age_only_while_they_agree() {
    let mut cluster = Cluster::prepare::<2>(options());
    let Some(first) = ShiftedClock::install(cluster.node(1)) else { return };
    let Some(second) = ShiftedClock::install(cluster.node(2)) else { return };
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    create_topics(&bootstrap, 2);
    send(&producer(&bootstrap), "dated", 0, "stays for a week");

    cluster.node(1).stop();
    first.set_ahead(MONTH);
    cluster.node(1).restart();
    elect(&bootstrap, 1);
    assert_eq!(offsets_after_retention(&bootstrap), (0, 1));
    cluster.nodes.iter().for_each(|node| node.await_metric(DISAGREES, 1));

    second.set_ahead(MONTH);
    soon(|| (offsets(&bootstrap, "dated") == (1, 1)).then_some(()));
}

/// The topic has the name of the transactional id.
fn begin_transaction(bootstrap: &str, id: &str, timeout_ms: &str) -> FutureProducer {
    operate(bootstrap, &format!("topic create {id} -p 1"));
    let producer: FutureProducer =
        config(bootstrap).set("transactional.id", id).set("transaction.timeout.ms", timeout_ms).create().unwrap();

    producer.init_transactions(PATIENCE).unwrap();
    producer.begin_transaction().unwrap();
    send(&producer, id, 0, "open");
    producer
}

fn transactions_keep_their_timeouts(seconds_ahead_at_start: i64) {
    let mut broker = Broker::prepare(options());
    let Some(clock) = ShiftedClock::install(&mut broker) else { return };
    clock.set_ahead(seconds_ahead_at_start);
    broker.restart();
    clock.set_ahead(0);

    let patient = begin_transaction(broker.bootstrap(), "patient", "600000");
    let _abandoned = begin_transaction(broker.bootstrap(), "abandoned", "8000");
    broker.stop();
    broker.restart();

    soon(|| (offsets(broker.bootstrap(), "abandoned") == (0, 2)).then_some(()));
    patient.commit_transaction(PATIENCE).unwrap();
}

#[test]
fn transactions_keep_their_timeouts_after_a_clock_was_behind() {
    transactions_keep_their_timeouts(-8 * HOUR);
}

#[test]
fn transactions_keep_their_timeouts_after_a_clock_was_ahead() {
    transactions_keep_their_timeouts(8 * HOUR);
}
