//! What clients are told while a node is down, and when it is back.

use std::time::Instant;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::metadata_response::MetadataResponsePartition;
use thalweg_protocol::messages::{
    BrokerId, DescribeClusterRequest, DescribeTopicPartitionsRequest, MetadataRequest, MetadataResponse, TopicName,
};
use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic};
use crate::wire::Client;

pub(crate) fn name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

pub(crate) fn ids(of: &[BrokerId]) -> Vec<i32> {
    let mut ids: Vec<i32> = of.iter().map(|id| id.0).collect();
    ids.sort_unstable();
    ids
}

/// What a node answers about a topic once that is `wanted`; fails with the last answer.
pub(crate) fn await_metadata(node: &str, topic: &str, wanted: impl Fn(&MetadataResponse) -> bool) -> MetadataResponse {
    let asked = MetadataRequestTopic::default().with_name(Some(name(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![asked])).with_allow_auto_topic_creation(false);
    let until = Instant::now() + PATIENCE;
    let mut client = Client::connect(node);
    loop {
        let answer = client.ask(12, &request);
        if wanted(&answer) {
            return answer;
        }
        assert!(Instant::now() < until, "{node} still says {answer:?}");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

fn brokers(answer: &MetadataResponse) -> Vec<i32> {
    ids(&answer.brokers.iter().map(|broker| broker.node_id).collect::<Vec<_>>())
}

pub(crate) fn partitions(answer: &MetadataResponse) -> &[MetadataResponsePartition] {
    &answer.topics[0].partitions
}

fn described(node: &str, with_fenced: bool) -> Vec<DescribeClusterBroker> {
    let request = DescribeClusterRequest::default().with_endpoint_type(1).with_include_fenced_brokers(with_fenced);
    let mut brokers = Client::connect(node).ask(2, &request).brokers;
    brokers.sort_by_key(|broker| broker.broker_id);
    brokers
}

#[test]
fn a_node_that_is_down_is_left_out_and_its_replicas_are_offline() {
    const TOPIC: &str = "seen";
    let mut cluster = Cluster::start::<3>(Options::default().cores(2));
    create_topic(&cluster.bootstrap(), TOPIC, 3, 3);
    let all_there = |answer: &MetadataResponse| {
        let whole = |one: &MetadataResponsePartition| {
            one.error_code == 0 && ids(&one.isr_nodes) == [1, 2, 3] && one.offline_replicas.is_empty()
        };
        brokers(answer) == [1, 2, 3] && partitions(answer).iter().all(whole)
    };
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.bootstrap().to_owned()).collect();
    nodes.iter().for_each(|node| drop(await_metadata(node, TOPIC, all_there)));

    cluster.node(3).kill9();
    for node in &nodes[..2] {
        await_metadata(node, TOPIC, |answer| {
            let goes_on = |one: &MetadataResponsePartition| {
                one.error_code == 0
                    && one.leader_id != BrokerId(3)
                    && ids(&one.replica_nodes) == [1, 2, 3]
                    && ids(&one.isr_nodes) == [1, 2]
                    && ids(&one.offline_replicas) == [3]
            };
            brokers(answer) == [1, 2] && partitions(answer).iter().all(goes_on)
        });
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(vec![
                thalweg_protocol::messages::describe_topic_partitions_request::TopicRequest::default()
                    .with_name(name(TOPIC)),
            ])
            .with_response_partition_limit(10);
        let answer = Client::connect(node).ask(0, &request);
        assert!(answer.topics[0].partitions.iter().all(|one| ids(&one.offline_replicas) == [3]), "{answer:?}");
        let shown = |with_fenced| -> Vec<(i32, bool)> {
            described(node, with_fenced).iter().map(|broker| (broker.broker_id.0, broker.is_fenced)).collect()
        };
        assert_eq!(shown(false), [(1, false), (2, false)]);
        assert_eq!(shown(true), [(1, false), (2, false), (3, true)]);
    }

    cluster.node(3).restart();
    nodes.iter().for_each(|node| drop(await_metadata(node, TOPIC, all_there)));
    assert!(described(&nodes[0], true).iter().all(|broker| !broker.is_fenced));

    // Of a partition without a majority nobody is the leader, and its last ISR is still told.
    cluster.node(2).kill9();
    cluster.node(3).kill9();
    let answer = await_metadata(&nodes[0], TOPIC, |answer| {
        brokers(answer) == [1] && partitions(answer).iter().all(|one| one.leader_id == BrokerId(-1))
    });
    for one in partitions(&answer) {
        assert_eq!((one.error_code, ids(&one.offline_replicas)), (5, vec![2, 3]), "{one:?}");
        assert!(!one.isr_nodes.is_empty(), "{one:?}");
    }
}
