//! Partitions move between nodes while they are written to.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use thalweg_protocol::messages::list_partition_reassignments_response::OngoingPartitionReassignment;
use thalweg_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest, TopicName,
};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, config, create_topic, leader, producer, read, send, write_while};
use crate::wire::Client;

pub(crate) const TOPIC: &str = "moved";
const NONE: i16 = 0;
const INVALID_REPLICA_ASSIGNMENT: i16 = 39;
const INVALID_REPLICATION_FACTOR: i16 = 38;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const NO_REASSIGNMENT_IN_PROGRESS: i16 = 85;

fn reassignment(topic: &str, partition: i32, replicas: Option<&[i32]>) -> AlterPartitionReassignmentsRequest {
    let replicas = replicas.map(|nodes| nodes.iter().map(|node| BrokerId(*node)).collect());
    let partition = ReassignablePartition::default().with_partition_index(partition).with_replicas(replicas);
    let topic = ReassignableTopic::default()
        .with_name(TopicName(StrBytes::from_string(topic.to_owned())))
        .with_partitions(vec![partition]);
    AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000)
}

/// Asks a node to have partition 0 moved, or not to; gives the partition's error code.
pub(crate) fn reassign(node: &Broker, replicas: Option<&[i32]>) -> i16 {
    reassign_topic(node, TOPIC, replicas)
}

pub(crate) fn reassign_topic(node: &Broker, topic: &str, replicas: Option<&[i32]>) -> i16 {
    let answer = Client::connect(node.bootstrap()).ask(1, &reassignment(topic, 0, replicas));
    assert_eq!(answer.error_code, NONE);
    answer.responses[0].partitions[0].error_code
}

/// What a node says of the reassignment of partition 0.
pub(crate) fn under_way(node: &Broker) -> Option<OngoingPartitionReassignment> {
    let request = ListPartitionReassignmentsRequest::default().with_topics(None).with_timeout_ms(20_000);
    let mut answer = Client::connect(node.bootstrap()).ask(0, &request);
    assert_eq!(answer.error_code, NONE);
    answer.topics.pop().map(|mut topic| topic.partitions.remove(0))
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|broker| broker.0).collect()
}

/// Replicas of partition 0, and those in sync, in order.
pub(crate) fn replicas(node: &Broker, topic: &str) -> (Vec<i32>, Vec<i32>) {
    let consumer: BaseConsumer = config(node.bootstrap()).create().unwrap();
    let until = Instant::now() + PATIENCE;
    let metadata = loop {
        let metadata = consumer.fetch_metadata(Some(topic), PATIENCE).unwrap();
        // Another node may have created it a moment ago.
        if !metadata.topics()[0].partitions().is_empty() {
            break metadata;
        }
        assert!(Instant::now() < until, "there is no {topic}");
    };
    let partition = &metadata.topics()[0].partitions()[0];
    let mut in_sync = partition.isr().to_vec();
    in_sync.sort_unstable();
    (partition.replicas().to_vec(), in_sync)
}

/// Waits until the node sees these replicas, all in sync, and nothing under way.
pub(crate) fn await_replicas(node: &Broker, wanted: &[i32]) {
    await_replicas_of(node, TOPIC, wanted);
}

pub(crate) fn await_replicas_of(node: &Broker, topic: &str, wanted: &[i32]) {
    let until = Instant::now() + PATIENCE;
    let mut sorted = wanted.to_vec();
    sorted.sort_unstable();
    loop {
        let (replicas, in_sync) = replicas(node, topic);
        let ongoing = under_way(node);
        if replicas == wanted && in_sync == sorted && ongoing.is_none() {
            return;
        }
        assert!(Instant::now() < until, "replicas {replicas:?}, in sync {in_sync:?}, under way {ongoing:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub(crate) fn directory(node: &Broker) -> PathBuf {
    node.data_dir().join(format!("{TOPIC}-0"))
}

fn await_gone(node: &Broker) {
    let until = Instant::now() + PATIENCE;
    while directory(node).exists() {
        assert!(Instant::now() < until, "{} is still there", directory(node).display());
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_partition_moves_under_load_while_its_leader_is_killed() {
    let mut cluster = Cluster::start::<4>(Options::default().cores(2));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    assert_eq!(replicas(cluster.node(4), TOPIC).0, [1, 2, 3]);
    let running = AtomicBool::new(true);
    let acknowledged = std::thread::scope(|scope| {
        let (running, bootstrap) = (&running, &bootstrap);
        let writers: Vec<_> =
            (0..2).map(|id| scope.spawn(move || write_while(running, bootstrap, TOPIC, id, 1))).collect();
        std::thread::sleep(Duration::from_secs(2));
        let killed = leader(bootstrap, TOPIC, 0, -1);
        assert_eq!(reassign(cluster.node(4), Some(&[2, 3, 4])), NONE);
        cluster.node(killed).kill9();
        std::thread::sleep(Duration::from_secs(2));
        cluster.node(killed).restart();
        await_replicas(cluster.node(1), &[2, 3, 4]);
        std::thread::sleep(Duration::from_secs(1));
        running.store(false, Ordering::Relaxed);
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect::<Vec<_>>()
    });
    assert!(acknowledged.len() > 1000, "{} records were acknowledged", acknowledged.len());
    await_gone(cluster.node(1));
    // Without node 1, and from each of the others in turn.
    cluster.node(1).kill9();
    for restarted in [2, 3, 4] {
        let found = read(&bootstrap, TOPIC, 0);
        for (_, offset, value) in &acknowledged {
            assert_eq!(found.get(*offset as usize), Some(value), "offset {offset}");
        }
        cluster.node(restarted).restart();
    }
    // The controller wants a majority of its own.
    cluster.node(1).restart();
    assert!(!directory(cluster.node(1)).exists());
    cluster.node(2).kill9();
    send(&producer(&bootstrap), TOPIC, 0, "after");
}

#[test]
fn a_partition_gets_more_replicas_and_fewer_again() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 1);
    let written: Vec<String> = (0..50).map(|n| n.to_string()).collect();
    let producer = producer(&bootstrap);
    let alone = replicas(cluster.node(1), TOPIC).0[0];
    assert_eq!(reassign(cluster.node(1), Some(&[1, 2, 3])), NONE);
    await_replicas(cluster.node(1), &[1, 2, 3]);
    for value in &written {
        send(&producer, TOPIC, 0, value);
    }
    cluster.node(alone).kill9();
    // A client that asks while nobody leads waits for longer than it takes to elect somebody.
    assert_ne!(leader(&bootstrap, TOPIC, 0, alone), alone);
    assert_eq!(read(&bootstrap, TOPIC, 0), written);
    cluster.node(alone).restart();
    for only in [alone % 3 + 1, alone] {
        let everywhere = [vec![only], (1..=3).filter(|node| *node != only).collect()].concat();
        assert_eq!(reassign(cluster.node(1), Some(&everywhere)), NONE);
        await_replicas(cluster.node(1), &everywhere);
        assert_eq!(reassign(cluster.node(2), Some(&[only])), NONE);
        await_replicas(cluster.node(3), &[only]);
        for node in (1..=3).filter(|node| *node != only) {
            await_gone(cluster.node(node));
        }
        assert_eq!(leader(&bootstrap, TOPIC, 0, -1), only);
        assert_eq!(read(&bootstrap, TOPIC, 0), written);
    }
}

#[test]
fn the_only_replica_that_is_left_serves_after_a_crash() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(2));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    assert_eq!(reassign(cluster.node(1), Some(&[3])), NONE);
    await_replicas(cluster.node(1), &[3]);
    cluster.node(3).kill9();
    cluster.node(3).restart();
    assert_eq!(leader(&bootstrap, TOPIC, 0, -1), 3);
}

#[test]
fn a_reassignment_to_a_dead_node_is_shown_and_can_be_cancelled() {
    let mut cluster = Cluster::start::<4>(Options::default().cores(1));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    send(&producer(&bootstrap), TOPIC, 0, "one");
    let asked = cluster.node(2);
    for (wanted, code) in [
        (Some(&[1, 2, 9][..]), INVALID_REPLICA_ASSIGNMENT),
        (Some(&[1, 2, 2]), INVALID_REPLICA_ASSIGNMENT),
        (Some(&[]), INVALID_REPLICA_ASSIGNMENT),
        (None, NO_REASSIGNMENT_IN_PROGRESS),
    ] {
        assert_eq!(reassign(asked, wanted), code, "{wanted:?}");
    }
    let elsewhere = Client::connect(asked.bootstrap()).ask(1, &reassignment(TOPIC, 1, Some(&[1])));
    assert_eq!(elsewhere.responses[0].partitions[0].error_code, UNKNOWN_TOPIC_OR_PARTITION);
    let smaller = reassignment(TOPIC, 0, Some(&[1, 2])).with_allow_replication_factor_change(false);
    let smaller = Client::connect(asked.bootstrap()).ask(1, &smaller);
    assert_eq!(smaller.responses[0].partitions[0].error_code, INVALID_REPLICATION_FACTOR);
    assert!(under_way(asked).is_none());

    cluster.node(4).kill9();
    // The node that was killed may have led the controller's group.
    let until = Instant::now() + PATIENCE;
    while reassign(cluster.node(2), Some(&[2, 3, 4])) != NONE {
        assert!(Instant::now() < until, "no controller takes it");
    }
    for node in 1..=3 {
        let until = Instant::now() + PATIENCE;
        let shown = loop {
            match under_way(cluster.node(node)) {
                Some(shown) => break shown,
                None => assert!(Instant::now() < until, "node {node} shows nothing"),
            }
        };
        assert_eq!(ids(&shown.replicas), [2, 3, 4, 1]);
        assert_eq!((ids(&shown.adding_replicas), ids(&shown.removing_replicas)), (vec![4], vec![1]));
        assert_eq!(replicas(cluster.node(node), TOPIC), (vec![2, 3, 4, 1], vec![1, 2, 3]));
    }
    send(&producer(&bootstrap), TOPIC, 0, "two");
    assert_eq!(reassign(cluster.node(3), None), NONE);
    await_replicas(cluster.node(1), &[2, 3, 1]);
    assert_eq!(reassign(cluster.node(1), None), NO_REASSIGNMENT_IN_PROGRESS);
    cluster.node(4).restart();
    await_gone(cluster.node(4));
    assert_eq!(read(&bootstrap, TOPIC, 0), ["one", "two"]);
}
