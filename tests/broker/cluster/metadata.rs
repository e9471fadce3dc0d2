//! The controller's log is cut behind snapshots: starts, nodes that were away, and nodes that come for the first time.

use std::path::PathBuf;
use std::time::Instant;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::{BrokerId, CreateTopicsRequest, MetadataRequest};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, producer, read, send};
use crate::cluster::fenced::name;
use crate::wire::Client;

const REQUEST_TIMED_OUT: i16 = 7;
const TOPIC_ALREADY_EXISTS: i16 = 36;
const GIVEN: &str = "sending a snapshot of the cluster's metadata";
const BEGINS_AGAIN: &str = "this replica's log restarts at the leader's log start";
const BEGINS: &str = "starting from a snapshot of the cluster's metadata";

fn log_dir(node: &Broker) -> PathBuf {
    node.data_dir().join("__cluster_metadata-0")
}

fn snapshots(node: &Broker) -> Vec<PathBuf> {
    let names = std::fs::read_dir(log_dir(node)).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut found: Vec<PathBuf> =
        names.filter(|path| path.extension().is_some_and(|suffix| suffix == "checkpoint")).collect();
    found.sort();
    found
}

/// Topics whose settings take a good part of a snapshot's interval each.
pub(crate) fn create_many(node: &str, names: impl Iterator<Item = String>) {
    let topics = names.map(|topic| {
        let long = CreatableTopicConfig::default()
            .with_name(StrBytes::from_static_str("follower.replication.throttled.replicas"))
            .with_value(Some(StrBytes::from_string(vec!["0:1"; 500].join(","))));
        CreatableTopic::default()
            .with_name(name(&topic))
            .with_num_partitions(1)
            .with_replication_factor(1)
            .with_configs(vec![long])
    });
    let request = CreateTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(30_000);
    // Who led the controller's group may have been killed just now: then it is not known at first what became of this.
    let until = Instant::now() + PATIENCE;
    loop {
        let answer = Client::connect(node).ask(7, &request);
        if answer.topics.iter().all(|topic| [0, TOPIC_ALREADY_EXISTS].contains(&topic.error_code)) {
            return;
        }
        let unknown = answer.topics.iter().any(|topic| topic.error_code == REQUEST_TIMED_OUT);
        assert!(unknown && Instant::now() < until, "{answer:?}");
    }
}

/// Names, ids and replicas, as one node tells them. Consumers bring topics of the broker's own.
fn topics(node: &str) -> Vec<(String, uuid::Uuid, Vec<Vec<BrokerId>>)> {
    let answer = Client::connect(node).ask(12, &MetadataRequest::default().with_topics(None));
    let replicas = |topic: &thalweg_protocol::messages::metadata_response::MetadataResponseTopic| {
        topic.partitions.iter().map(|partition| partition.replica_nodes.clone()).collect()
    };
    let own = answer.topics.iter().filter(|topic| !topic.is_internal);
    own.map(|topic| (topic.name.as_ref().unwrap().0.to_string(), topic.topic_id, replicas(topic))).collect()
}

/// Whether the log does not begin at its beginning any more, and what stands for that is there.
pub(crate) fn is_cut(node: &Broker) -> bool {
    !log_dir(node).join("00000000000000000000.log").exists() && snapshots(node).len() == 2
}

fn await_cut(nodes: &[Broker]) {
    let until = Instant::now() + PATIENCE;
    for node in nodes {
        while !is_cut(node) {
            assert!(Instant::now() < until, "{:?} are there:\n{}", snapshots(node), node.log_tail());
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    }
}

#[test]
fn the_cluster_goes_on_from_snapshots_of_its_metadata() {
    let options = Options::default()
        .cores(1)
        .property("metadata.log.max.record.bytes.between.snapshots", 16_384)
        .property("log.segment.delete.delay.ms", 0);
    let mut cluster = Cluster::start::<3>(options);
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, "first", 2, 3);
    send(&producer(&bootstrap), "first", 1, "before");
    cluster.node(3).kill9();
    let asked = cluster.nodes[0].bootstrap().to_owned();
    for round in 0..10 {
        create_many(&asked, (0..10).map(|n| format!("many-{round}-{n}")));
    }
    await_cut(&cluster.nodes[..2]);
    let known = topics(&asked);
    assert_eq!(known.len(), 101);

    // One that was away, and one that comes now, are given what the log does not have any more.
    cluster.node(3).restart();
    let joined = cluster.prepare_another();
    joined.spawn();
    joined.await_ready().unwrap_or_else(|error| panic!("{error}"));
    assert!(cluster.nodes[..2].iter().any(|node| node.log().contains(GIVEN)));
    for given in &cluster.nodes[2..] {
        assert!(given.log().contains(BEGINS_AGAIN), "{}", given.log_tail());
    }
    for node in &cluster.nodes {
        assert_eq!(topics(node.bootstrap()), known, "{}", node.log_tail());
    }
    send(&producer(&bootstrap), "first", 1, "after");
    assert_eq!(read(&bootstrap, "first", 1), ["before", "after"]);

    // Killed all at once, they begin with their snapshots; and one does whose newest is damaged.
    cluster.nodes.iter_mut().for_each(Broker::kill9);
    let newest = snapshots(&cluster.nodes[0]).pop().unwrap();
    let mut bytes = std::fs::read(&newest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&newest, bytes).unwrap();
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    for node in &cluster.nodes {
        assert!(node.log().contains(BEGINS), "{}", node.log_tail());
        assert_eq!(topics(node.bootstrap()), known);
    }
    assert!(cluster.nodes[0].log().contains("cannot be read"));
    create_topic(&bootstrap, "last", 1, 4);
    send(&producer(&bootstrap), "last", 0, "it goes on");
    assert_eq!(topics(cluster.nodes[3].bootstrap()).len(), 102);

    // A cut log without its snapshots is no empty cluster. Another node's snapshot fills the gap.
    cluster.node(2).kill9();
    snapshots(cluster.node(2)).iter().for_each(|path| std::fs::remove_file(path).unwrap());
    assert!(cluster.node(2).try_restart().is_err());
    assert!(cluster.node(2).log().contains("no snapshot reaches that offset"), "{}", cluster.node(2).log_tail());

    let copied = snapshots(cluster.node(3)).pop().unwrap();
    std::fs::copy(&copied, log_dir(cluster.node(2)).join(copied.file_name().unwrap())).unwrap();
    cluster.node(2).restart();
    assert_eq!(topics(cluster.node(2).bootstrap()).len(), 102);
}
