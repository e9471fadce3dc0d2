//! Most replicas of a partition are lost: somebody has what is left go on, and the replicas are made again when their nodes are back.

use std::fs;
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::elect_leaders_request::TopicPartitions;
use thalweg_protocol::messages::{ElectLeadersRequest, TopicName};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, config, create_topic, producer, read, send};
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic};
use crate::wire::Client;

const ASKED: &str = "asked";
const ALLOWED: &str = "allowed";
const UNCLEAN: i8 = 1;

#[test]
fn a_partition_without_most_of_its_replicas_goes_on_when_that_is_wanted() {
    // Five vote on the metadata, which needs three of them.
    let mut cluster = Cluster::start::<5>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let bootstrap = cluster.bootstrap();
    let writer = producer(&bootstrap);
    for topic in [ASKED, ALLOWED] {
        create_topic(&bootstrap, topic, 1, 3);
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1, 2, 3])), 0);
        await_replicas_of(cluster.node(1), topic, &[1, 2, 3]);
        for value in ["a", "b", "c"] {
            send(&writer, topic, 0, value);
        }
    }
    drop(writer);
    allow(cluster.node(5));
    for lost in [1, 2] {
        cluster.node(lost).kill9();
        fs::remove_dir_all(cluster.node(lost).data_dir()).unwrap();
    }
    // By itself only where the topic's setting says so.
    let left = cluster.nodes[2..].iter().map(Broker::bootstrap).collect::<Vec<_>>().join(",");
    await_leader(&left, ALLOWED, 3);
    assert_eq!(read(&left, ALLOWED, 0), ["a", "b", "c"]);
    await_leader(&left, ASKED, -1);
    assert_eq!(elect(cluster.node(4)), 0);
    await_leader(&left, ASKED, 3);
    assert!(cluster.node(4).log().contains("keeping only this replica"));
    send(&writer_with_one(&left), ASKED, 0, "d");
    assert_eq!(read(&left, ASKED, 0), ["a", "b", "c", "d"]);

    for back in [1, 2] {
        cluster.node(back).restart();
    }
    for topic in [ASKED, ALLOWED] {
        await_replicas_of(cluster.node(1), topic, &[1, 2, 3]);
    }
    cluster.node(3).restart();
    send(&producer(&bootstrap), ASKED, 0, "e");
    assert_eq!(read(&bootstrap, ASKED, 0), ["a", "b", "c", "d", "e"]);
}

/// Two replicas in sync are not to be had.
fn writer_with_one(bootstrap: &str) -> rdkafka::producer::FutureProducer {
    config(bootstrap).set("acks", "1").create().unwrap()
}

/// Also -1: nobody.
fn await_leader(bootstrap: &str, topic: &str, wanted: i32) {
    let consumer: BaseConsumer = config(bootstrap).create().unwrap();
    let until = Instant::now() + PATIENCE;
    loop {
        let metadata = consumer.fetch_metadata(Some(topic), PATIENCE).unwrap();
        let found: Vec<i32> = metadata.topics()[0].partitions().iter().map(|partition| partition.leader()).collect();
        if found == [wanted] {
            return;
        }
        assert!(Instant::now() < until, "{topic} is led by {found:?}, not by {wanted}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn elect(node: &Broker) -> i16 {
    let name = TopicName(StrBytes::from_static_str(ASKED));
    let partitions = TopicPartitions::default().with_topic(name).with_partitions(vec![0]);
    let request = ElectLeadersRequest::default()
        .with_election_type(UNCLEAN)
        .with_topic_partitions(Some(vec![partitions]))
        .with_timeout_ms(20_000);
    let answer = Client::connect(node.bootstrap()).ask(2, &request);
    answer.replica_election_results[0].partition_result[0].error_code
}

fn allow(node: &Broker) {
    use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
    use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

    use crate::asker::string;
    let value = Some(string("true"));
    let config = AlterableConfig::default().with_name(string("unclean.leader.election.enable")).with_value(value);
    let topic = AlterConfigsResource::default().with_resource_type(2).with_resource_name(string(ALLOWED));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic.with_configs(vec![config])]);
    let until = Instant::now() + PATIENCE;
    while Client::connect(node.bootstrap()).ask(1, &request).responses[0].error_code != 0 {
        assert!(Instant::now() < until, "the setting is not taken");
        std::thread::sleep(Duration::from_millis(50));
    }
}
