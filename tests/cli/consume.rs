//! `thalweg consume` beside librdkafka.

use std::time::{Duration, Instant};

use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use thalweg_testkit::{Broker, Options};

use crate::support::{PATIENCE, broker, eventually, finish, start, thalweg, unique};

#[test]
fn a_group_shares_its_partitions_with_librdkafka() {
    let settings = [
        "group.initial.rebalance.delay.ms=0",
        "group.consumer.min.heartbeat.interval.ms=100",
        "group.consumer.heartbeat.interval.ms=100",
    ];
    let broker = Broker::start(Options::default().settings(&settings));
    for property in [
        "partition.assignment.strategy=range",
        "partition.assignment.strategy=cooperative-sticky",
        "group.protocol=consumer",
    ] {
        share_two_partitions(&broker, property);
    }
}

/// `thalweg` joins first, so it leads a classic group.
fn share_two_partitions(broker: &Broker, property: &str) {
    let (name, deadline) = (unique("shared"), Instant::now() + Duration::from_secs(50));
    let run = |arguments: &[&str]| thalweg(broker.bootstrap(), arguments);
    let write = |value: &str| ["0", "1"].map(|partition| run(&["produce", &name, value, "-p", partition]).ok());
    run(&["topic", "create", &name, "-p", "2"]).ok();
    write("alone");
    let quick = ["-X", "heartbeat.interval.ms=100", "-X", "auto.commit.interval.ms=100", "-X", property];
    let consume = [&["consume", &name, "--group", &name, "-n", "3", "-f", "%s %p,"][..], &quick].concat();
    let ours = start(broker.bootstrap(), &consume);
    while run(&["group", "lag", &name, "--json"]).text().matches("\"committed\": 1").count() < 2
        && Instant::now() < deadline
    {
        std::thread::sleep(Duration::from_millis(50));
    }
    let (key, value) = property.split_once('=').unwrap();
    let theirs: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", broker.bootstrap())
        .set("group.id", &name)
        .set(key, value)
        .create()
        .unwrap();
    theirs.subscribe(&[&name]).unwrap();
    while theirs.assignment().unwrap().count() == 0 && Instant::now() < deadline {
        theirs.poll(Duration::from_millis(20));
    }
    let assigned: Vec<i32> =
        theirs.assignment().unwrap().elements().iter().map(|element| element.partition()).collect();
    write("shared");
    let read = finish(ours, &consume).ok();
    assert_eq!(assigned.len(), 1, "{property}");
    assert!(read.ends_with(&format!("shared {},", 1 - assigned[0])), "{property}: {read}");
}

#[test]
fn a_group_commits_past_markers_and_aborted_records() {
    let (broker, name) = (broker(), unique("markers"));
    thalweg(broker.bootstrap(), &["topic", "create", &name, "-p", "1"]).ok();
    let mut config = ClientConfig::new();
    let producer: BaseProducer =
        config.set("bootstrap.servers", broker.bootstrap()).set("transactional.id", &name).create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    for commits in [true, false] {
        producer.begin_transaction().unwrap();
        producer.send(BaseRecord::<(), _>::to(&name).payload("value")).unwrap();
        producer.flush(PATIENCE).unwrap();
        if commits { producer.commit_transaction(PATIENCE) } else { producer.abort_transaction(PATIENCE) }.unwrap();
    }
    let offset = |command: &[&str], path| thalweg(broker.bootstrap(), command).json().pointer(path).cloned().unwrap();
    eventually(|| {
        let end = offset(&["topic", "describe", &name, "--json"], "/topics/0/partitions/0/end_offset");
        (end == 4).then_some(()).ok_or_else(|| format!("the partition ends at {end}"))
    });
    assert_eq!(thalweg(broker.bootstrap(), &["consume", &name, "-g", &name, "-e", "--timeout", "30"]).ok(), "value\n");
    assert_eq!(offset(&["group", "lag", &name, "--json"], "/groups/0/partitions/0/committed"), 4);
}
