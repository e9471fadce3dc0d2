//! A node that was away for longer than the log reaches back.

use std::time::{Duration, Instant};

use futures::executor::block_on;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::{DeleteRecordsRequest, TopicName};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, config, leader, producer, read, send};
use crate::cluster::moves::reassign::{TOPIC, await_replicas, directory, reassign};
use crate::wire::Client;

const BEGINS_AGAIN: &str = "this replica's log restarts at the leader's log start";

fn start() -> Cluster {
    let options = Options::default()
        .cores(1)
        .property("log.retention.check.interval.ms", 100)
        .property("log.initial.task.delay.ms", 100)
        .property("log.segment.delete.delay.ms", 0);
    Cluster::start::<3>(options)
}

fn create(bootstrap: &str, configs: &[(&str, &str)]) {
    let admin: AdminClient<DefaultClientContext> = config(bootstrap).create().unwrap();
    let topic = NewTopic::new(TOPIC, 1, TopicReplication::Fixed(3)).set("segment.bytes", "1048576");
    let topic = configs.iter().fold(topic, |topic, (key, value)| topic.set(key, value));
    let made = block_on(admin.create_topics([&topic], &AdminOptions::new().request_timeout(Some(PATIENCE)))).unwrap();
    assert!(made.iter().all(Result::is_ok), "{made:?}");
}

/// Ten megabytes, while node 3 is away.
fn write(bootstrap: &str) {
    let producer = producer(bootstrap);
    for n in 0..100 {
        send(&producer, TOPIC, 0, &format!("{n}-{}", "x".repeat(100_000)));
    }
}

fn await_cut(node: &Broker) {
    let first = directory(node).join("00000000000000000000.log");
    let until = Instant::now() + PATIENCE;
    while first.exists() {
        assert!(Instant::now() < until, "{} is still there", first.display());
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Node 3 comes back, is killed while it begins again, comes back once more, and then has what the others have.
fn come_back(cluster: &mut Cluster, bootstrap: &str) {
    let there = read(bootstrap, TOPIC, 0);
    assert!(!there.is_empty() && there.len() < 100, "{} records are left", there.len());
    cluster.node(3).spawn();
    let until = Instant::now() + PATIENCE;
    while !cluster.node(3).log().contains(BEGINS_AGAIN) {
        assert!(Instant::now() < until, "no snapshot was installed:\n{}", cluster.node(3).log_tail());
        std::thread::sleep(Duration::from_millis(1));
    }
    cluster.node(3).kill9();
    cluster.node(3).restart();
    await_replicas(cluster.node(1), &[1, 2, 3]);
    send(&producer(bootstrap), TOPIC, 0, "after");
    // Node 3 alone has it all.
    assert_eq!(reassign(cluster.node(1), Some(&[3])), 0);
    await_replicas(cluster.node(1), &[3]);
    assert_eq!(leader(bootstrap, TOPIC, 0, -1), 3);
    assert_end(&read(bootstrap, TOPIC, 0), &[there, vec!["after".to_owned()]].concat());
}

/// Retention goes on meanwhile, and each node's segments end elsewhere: what is left is the end of what there was.
fn assert_end(found: &[String], written: &[String]) {
    let begins = found.first().map(|value| &value[..4]);
    assert!(found.len() > 10 && written.ends_with(found), "{} records from {begins:?} on", found.len());
}

#[test]
fn a_node_that_retention_passed_by_is_in_sync_again() {
    let mut cluster = start();
    let bootstrap = cluster.bootstrap();
    create(&bootstrap, &[("retention.bytes", "3000000")]);
    send(&producer(&bootstrap), TOPIC, 0, "before");
    await_replicas(cluster.node(1), &[1, 2, 3]);
    cluster.node(3).kill9();
    leader(&bootstrap, TOPIC, 0, 3);
    write(&bootstrap);
    await_cut(&cluster.nodes[0]);
    await_cut(&cluster.nodes[1]);
    come_back(&mut cluster, &bootstrap);
    // Replicas that come now begin there too, as learners.
    let there = read(&bootstrap, TOPIC, 0);
    assert_eq!(reassign(cluster.node(1), Some(&[3, 2, 1])), 0);
    await_replicas(cluster.node(1), &[3, 2, 1]);
    assert!(cluster.node(1).log().contains(BEGINS_AGAIN));
    cluster.node(3).kill9();
    leader(&bootstrap, TOPIC, 0, 3);
    let producer = producer(&bootstrap);
    send(&producer, TOPIC, 0, "last");
    assert_end(&read(&bootstrap, TOPIC, 0), &[there, vec!["last".to_owned()]].concat());
}

#[test]
fn a_node_that_delete_records_passed_by_is_in_sync_again() {
    let mut cluster = start();
    let bootstrap = cluster.bootstrap();
    create(&bootstrap, &[]);
    send(&producer(&bootstrap), TOPIC, 0, "before");
    await_replicas(cluster.node(1), &[1, 2, 3]);
    cluster.node(3).kill9();
    let led_by = leader(&bootstrap, TOPIC, 0, 3);
    write(&bootstrap);
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(80);
    let topic = DeleteRecordsTopic::default()
        .with_name(TopicName(StrBytes::from_static_str(TOPIC)))
        .with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000);
    let answer = Client::connect(cluster.node(led_by).bootstrap()).ask(2, &request);
    assert_eq!((answer.topics[0].partitions[0].error_code, answer.topics[0].partitions[0].low_watermark), (0, 80));
    await_cut(cluster.node(led_by));
    come_back(&mut cluster, &bootstrap);
    assert_eq!(read(&bootstrap, TOPIC, 0).len(), 102 - 80, "deleted records came back, or others went");
}
