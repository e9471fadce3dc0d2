//! Replicas that are behind what compaction left of their leader's log.

use std::path::Path;
use std::time::{Duration, Instant};

use futures::executor::block_on;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::producer::{BaseProducer, FutureProducer, FutureRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};
use thalweg_messages::admin::NodeState;
use thalweg_testkit::{Broker, Cluster, Options, soon};

use crate::cluster::client::{PATIENCE, config, create_topic, leader, producer, read};
use crate::cluster::moves::maintenance::set_state;
use crate::cluster::moves::reassign::{
    TOPIC, await_replicas, await_replicas_of, directory, reassign, reassign_topic, replicas,
};

const TAKING_IN: &str = "receiving a partition's segments";
const INSTALLED: &str = "installing shipped segments; replication continues after them";

fn options() -> Options {
    Options::default()
        .cores(2)
        // Replicas are where they were put.
        .property("thalweg.balance.enable", false)
        .property("log.cleaner.backoff.ms", 100)
        .property("log.cleaner.min.cleanable.ratio", 0.01)
        .property("log.segment.delete.delay.ms", 0)
}

fn create_compacted(bootstrap: &str) {
    let admin: AdminClient<DefaultClientContext> = config(bootstrap).create().unwrap();
    let topic = NewTopic::new(TOPIC, 1, TopicReplication::Fixed(3))
        .set("cleanup.policy", "compact")
        .set("segment.bytes", "1048576");
    let made = block_on(admin.create_topics([&topic], &AdminOptions::new().request_timeout(Some(PATIENCE)))).unwrap();
    assert!(made.iter().all(Result::is_ok), "{made:?}");
}

fn send_keyed(producer: &FutureProducer, key: &str, value: &str) {
    let record = FutureRecord::to(TOPIC).partition(0).key(key).payload(value);
    block_on(producer.send(record, PATIENCE)).unwrap_or_else(|(error, _)| panic!("{key}: {error}"));
}

/// A transaction with one record, which nobody is to see.
fn abort_one(bootstrap: &str) {
    let producer: BaseProducer = config(bootstrap).set("transactional.id", "aborts").create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    producer.begin_transaction().unwrap();
    let record = rdkafka::producer::BaseRecord::to(TOPIC).partition(0).key("aborted").payload("aborted");
    producer.send(record).unwrap_or_else(|(error, _)| panic!("{error}"));
    producer.flush(PATIENCE).unwrap();
    producer.abort_transaction(PATIENCE).unwrap();
}

fn size_of_logs(directory: &Path) -> u64 {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let logs = files.filter(|file| file.path().extension().is_some_and(|suffix| suffix == "log"));
    logs.filter_map(|file| file.metadata().ok()).map(|found| found.len()).sum()
}

fn await_size_below(node: &Broker, directory: &Path, bytes: u64) {
    let until = Instant::now() + PATIENCE;
    while size_of_logs(directory) > bytes {
        assert!(Instant::now() < until, "{} bytes are left\n{}", size_of_logs(directory), node.log_tail());
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn await_line(node: &Broker, line: &str) {
    let until = Instant::now() + PATIENCE;
    while !node.log().contains(line) {
        assert!(Instant::now() < until, "not said: {line}\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// The newest value of each key that is left, without the padding.
fn newest(bootstrap: &str) -> Vec<String> {
    let values = read(bootstrap, TOPIC, 0).into_iter();
    let mut numbers: Vec<String> = values.filter_map(|value| value.split('-').next().map(str::to_owned)).collect();
    // What is not compacted yet has older ones, too.
    numbers.drain(..numbers.len().saturating_sub(7));
    numbers
}

/// Node 3 is down, and compaction leaves nothing of what it would have to read.
fn pass_by_node_3(cluster: &mut Cluster) -> FutureProducer {
    let bootstrap = cluster.bootstrap();
    create_compacted(&bootstrap);
    let producer = producer(&bootstrap);
    send_keyed(&producer, "first", "0-first");
    await_replicas(cluster.node(1), &[1, 2, 3]);
    cluster.node(3).kill9();
    leader(&bootstrap, TOPIC, 0, 3);
    let padding = "x".repeat(100_000);
    for n in 1..=100 {
        if n == 90 {
            abort_one(&bootstrap);
        }
        send_keyed(&producer, &format!("key {}", n % 7), &format!("{n}-{padding}"));
    }
    for node in &cluster.nodes[..2] {
        await_size_below(node, &directory(node), 4_000_000);
    }
    producer
}

#[test]
fn a_node_that_compaction_passed_by_is_in_sync_again_and_can_lead() {
    let mut cluster = Cluster::start::<3>(options());
    let bootstrap = cluster.bootstrap();
    let producer = pass_by_node_3(&mut cluster);
    // It is killed while they come, and the next time takes them all.
    cluster.node(3).spawn();
    await_line(cluster.node(3), TAKING_IN);
    cluster.node(3).kill9();
    cluster.node(3).restart();
    await_replicas(cluster.node(1), &[1, 2, 3]);
    assert!(cluster.node(3).log().contains(INSTALLED), "{}", cluster.node(3).log_tail());
    // Node 3 alone has it all, and knows the producer that goes on.
    assert_eq!(reassign(cluster.node(1), Some(&[3])), 0);
    await_replicas(cluster.node(1), &[3]);
    assert_eq!(newest(&bootstrap), ["94", "95", "96", "97", "98", "99", "100"]);
    send_keyed(&producer, "key 3", "101-after");
    assert_eq!(newest(&bootstrap), ["95", "96", "97", "98", "99", "100", "101"]);
    // And gives it to others as it was given to it.
    assert_eq!(reassign(cluster.node(1), Some(&[1, 2])), 0);
    await_replicas(cluster.node(1), &[1, 2]);
    assert_eq!(newest(&bootstrap), ["95", "96", "97", "98", "99", "100", "101"]);
}

#[test]
fn a_sender_may_end_in_the_middle() {
    let mut cluster = Cluster::start::<3>(options().property("thalweg.recovery.bytes.per.second", 1_048_576));
    let bootstrap = cluster.bootstrap();
    let producer = pass_by_node_3(&mut cluster);
    cluster.node(3).spawn();
    await_line(cluster.node(3), TAKING_IN);
    let shipped = leader(&bootstrap, TOPIC, 0, 3);
    cluster.node(shipped).kill9();
    assert!(!cluster.node(3).log().contains(INSTALLED), "it was too fast");
    // The one that is left has it all, and needs node 3 for a majority.
    send_keyed(&producer, "key 3", "101-after");
    await_line(cluster.node(3), INSTALLED);
    cluster.node(shipped).restart();
    await_replicas(cluster.node(3), &[1, 2, 3]);
    assert_eq!(reassign(cluster.node(3), Some(&[3])), 0);
    await_replicas(cluster.node(3), &[3]);
    assert_eq!(newest(&bootstrap), ["95", "96", "97", "98", "99", "100", "101"]);
}

/// At the recovery rate alone, the segment transfer would outlast the test's patience.
#[test]
#[ignore = "long form: .ci/full slow"]
fn a_transfer_keeps_pace_with_an_ingest_above_the_recovery_rate() {
    let mut cluster = Cluster::start::<3>(options().property("thalweg.recovery.bytes.per.second", 1_048_576));
    let producer = pass_by_node_3(&mut cluster);
    let value = "x".repeat(900_000);
    (0..130).for_each(|key| send_keyed(&producer, &key.to_string(), &value));

    cluster.node(3).restart();
    await_line(cluster.get(3), TAKING_IN);
    soon(|| {
        (0..2).for_each(|_| send_keyed(&producer, "busy", &value));
        cluster.get(3).log().contains(INSTALLED).then_some(())
    });
}

fn committed(consumer: &BaseConsumer) -> Option<Offset> {
    let mut places = TopicPartitionList::new();
    places.add_partition(TOPIC, 0);
    let found = consumer.committed_offsets(places, PATIENCE).ok()?;
    found.find_partition(TOPIC, 0).map(|place| place.offset())
}

#[test]
fn a_wiped_node_gets_the_internal_topics_again() {
    const OFFSETS: &str = "__consumer_offsets";
    let options = options()
        .property("offsets.topic.num.partitions", 1)
        .property("offsets.topic.replication.factor", 3)
        .property("offsets.topic.segment.bytes", 1_048_576);
    let mut cluster = Cluster::start::<4>(options);
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    let consumer: BaseConsumer = config(&bootstrap).set("group.id", "reader").create().unwrap();
    let metadata = "x".repeat(4000);
    for offset in 1..=1000 {
        let mut places = TopicPartitionList::new();
        let mut place = places.add_partition(TOPIC, 0);
        place.set_offset(Offset::Offset(offset)).unwrap();
        place.set_metadata(&metadata);
        consumer.commit(&places, CommitMode::Sync).unwrap();
    }
    let internal = |node: &Broker| node.data_dir().join(format!("{OFFSETS}-0"));
    let wiped = leader(&bootstrap, OFFSETS, 0, -1);
    let (placed, _) = replicas(cluster.node(wiped), OFFSETS);
    for other in placed.iter().filter(|other| **other != wiped) {
        let node = &*cluster.node(*other);
        await_size_below(node, &internal(node), 2_500_000);
    }
    cluster.node(wiped).kill9();
    std::fs::remove_dir_all(cluster.node(wiped).data_dir()).unwrap();
    cluster.node(wiped).restart();
    await_line(cluster.node(wiped), INSTALLED);
    await_replicas_of(cluster.node(wiped), OFFSETS, &placed);
    // The wiped node alone answers for the group. The topic keeps a replica for each active node.
    for other in (1..=4).filter(|other| *other != wiped) {
        set_state(cluster.node(wiped).bootstrap(), other, NodeState::Maintenance);
    }
    assert_eq!(reassign_topic(cluster.node(wiped), OFFSETS, Some(&[wiped])), 0);
    await_replicas_of(cluster.node(wiped), OFFSETS, &[wiped]);
    let until = Instant::now() + PATIENCE;
    while committed(&consumer) != Some(Offset::Offset(1000)) {
        assert!(Instant::now() < until, "the group is at {:?}", committed(&consumer));
        std::thread::sleep(Duration::from_millis(50));
    }
}
