//! Consumers keep running while their partition loses its only replica and is recovered. They get every later record.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rdkafka::Message as _;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use thalweg_testkit::requests::share_member::{self, Ack, Member};
use thalweg_testkit::{Cluster, Options, eventually, have, operate, scratch_dir, soon, try_operate};

use crate::cluster::client::{PATIENCE, config, create_topic, leader, producer, send};
use crate::jvm::{Jars, Jvm};
use crate::toolchain::{JAVA, MAVEN, maven};

const TOPIC: &str = "orders";
const OLD_RECORDS: usize = 10;
const NEW_RECORDS: usize = 15;

fn start() -> Cluster {
    let options = Options::default()
        .cores(1)
        .property("thalweg.balance.enable", false)
        .property("offsets.topic.num.partitions", 2)
        .property("share.coordinator.state.topic.num.partitions", 2)
        .property("group.initial.rebalance.delay.ms", 0)
        .property("group.consumer.min.heartbeat.interval.ms", 200)
        .property("group.consumer.heartbeat.interval.ms", 200);
    let cluster = Cluster::start::<3>(options);
    create_topic(&cluster.bootstrap(), TOPIC, 1, 1);
    write(&cluster, "old", OLD_RECORDS);
    cluster
}

fn write(cluster: &Cluster, prefix: &str, count: usize) {
    let producer = producer(&cluster.bootstrap());
    for number in 0..count {
        send(&producer, TOPIC, 0, &format!("{prefix}-{number}"));
    }
}

/// The new records take the offsets of the old ones.
fn replace_records(cluster: &mut Cluster) {
    let bootstrap = cluster.bootstrap();
    let node = leader(&bootstrap, TOPIC, 0, -1);
    cluster.node(node).kill9();
    fs::remove_dir_all(cluster.node(node).data_dir()).unwrap();
    cluster.node(node).restart();

    eventually(|| try_operate(&bootstrap, &format!("cluster recover {TOPIC}:0 --keep {node} --execute")));
    write(cluster, "new", NEW_RECORDS);
}

/// Polls and commits until it has seen `count` different values with this prefix.
fn consume(consumer: &BaseConsumer, prefix: &str, count: usize) {
    let mut seen = BTreeSet::new();
    eventually(|| {
        while let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) {
            let value = String::from_utf8_lossy(message.payload().unwrap_or_default()).into_owned();
            seen.extend(value.starts_with(prefix).then_some(value));
        }
        if seen.len() < count {
            return Err(format!("it has only {seen:?}"));
        }
        consumer.commit_consumer_state(CommitMode::Sync).map_err(|error| error.to_string())
    });
}

/// Takes and accepts the share group's available records, and returns the first one's offset.
fn accept_all(cluster: &Cluster) -> i64 {
    let described = operate(&cluster.bootstrap(), &format!("topic describe {TOPIC} --json"));
    let described: serde_json::Value = serde_json::from_str(&described).unwrap();
    let id = thalweg_protocol::parse_uuid(described["topics"][0]["id"].as_str().unwrap()).unwrap();
    let node = cluster.get(leader(&cluster.bootstrap(), TOPIC, 0, -1));

    eventually(|| {
        let mut member = Member::connect(node.bootstrap(), "workers", 1, (uuid::Uuid::from_bytes(id), 1)).unwrap();
        let fetched = member.fetch(100, 500, &[]).map_err(|lost| format!("{lost:?}"))?;
        let first = fetched.delivered.first().ok_or("no record")?.offset;
        let last = fetched.delivered.last().ok_or("no record")?.offset;
        let codes = member.acknowledge(&[Ack { partition: 0, first, last, types: vec![Ack::ACCEPT] }]).unwrap();
        assert_eq!(codes[&0], 0);
        Ok(first)
    })
}

#[test]
fn groups_that_run_through_a_recovery_skip_no_record() {
    let mut cluster = start();
    let bootstrap = cluster.bootstrap();
    let consumers = ["classic", "consumer"].map(|protocol| {
        let mut config = config(&bootstrap);
        config.set("group.id", protocol).set("group.protocol", protocol).set("auto.offset.reset", "earliest");
        let consumer: BaseConsumer = config.set("enable.auto.commit", "false").create().unwrap();
        consumer.subscribe(&[TOPIC]).unwrap();
        consumer
    });
    consumers.iter().for_each(|consumer| consume(consumer, "old", OLD_RECORDS));
    share_member::create_group(cluster.get(1).bootstrap(), "workers", TOPIC);
    assert_eq!(accept_all(&cluster), 0);

    replace_records(&mut cluster);

    // A reset by `auto.offset.reset` would give the same records, so the stored offsets count too.
    for group in ["classic", "consumer"] {
        let observer: BaseConsumer = config(&bootstrap).set("group.id", group).create().unwrap();
        let mut partitions = rdkafka::TopicPartitionList::new();
        partitions.add_partition(TOPIC, 0);
        let stored = soon(|| observer.committed_offsets(partitions.clone(), PATIENCE).ok());
        assert_eq!(stored.elements()[0].offset(), rdkafka::Offset::Offset(0), "{group}");
    }
    consumers.iter().for_each(|consumer| consume(consumer, "new", NEW_RECORDS));
    assert_eq!(accept_all(&cluster), 0);
}

/// These members commit no leader epoch.
#[test]
#[ignore = "long form: .ci/full slow"]
fn java_members_that_run_through_a_recovery_skip_no_record() {
    if !have("java-recovery", &[JAVA, MAVEN]) {
        return;
    }
    let jars = Jars::in_folder(&maven("java"));
    let logs = scratch_dir();
    let mut cluster = start();
    share_member::create_group(cluster.get(1).bootstrap(), "share", TOPIC);

    let mut members = ["classic", "consumer", "share"].map(|kind| {
        let mut command = jars.java("thalweg.clients.Member");
        command.args([kind, &cluster.bootstrap(), TOPIC, kind]);
        (Jvm::start(kind, command, logs.path().join(kind)), logs.path().join(kind))
    });
    let mut await_records = |prefix: &str, count: usize| {
        for (member, log) in &mut members {
            member.wait_until(&format!("the {prefix} records"), 4 * PATIENCE, || {
                let log = fs::read_to_string(&*log).unwrap();
                (0..count).all(|number| log.contains(&format!(" {prefix}-{number}\n")))
            });
        }
    };

    await_records("old", OLD_RECORDS);
    replace_records(&mut cluster);
    await_records("new", NEW_RECORDS);
}
