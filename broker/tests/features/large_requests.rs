//! Requests that are small on the wire, and much work for a core.

use std::collections::BTreeSet;

use thalweg_protocol::messages::describe_producers_request::TopicRequest;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{DescribeProducersRequest, MetadataRequest, ProduceRequest, TopicName};
use thalweg_protocol::records::{BatchBuilder, Compression};
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};
use thalweg_testkit::{Cluster, Options, operate};

use crate::asker::string;
use crate::wire::{Client, PATIENCE};

const PARTITIONS: i32 = 20;

fn node_with(partitions: i32) -> (Cluster, Client) {
    let cluster = Cluster::start::<1>(Options::default());
    operate(&cluster.bootstrap(), &format!("topic create t -p {partitions} --timeout 120"));
    let client = Client::connect(&cluster.bootstrap());
    (cluster, client)
}

/// One record of zeros for each partition.
fn produce(sequence: i32, size_bytes: usize) -> ProduceRequest {
    let mut batch =
        BatchBuilder::new().with_compression(Compression::Lz4).with_producer(ProducerId(1), ProducerEpoch(0), sequence);
    batch.push(TimestampMs(1), None, Some(&vec![0; size_bytes]), &[]).unwrap();
    let data = PartitionProduceData::default().with_records(Some(batch.build().unwrap().freeze()));

    let partitions = (0..PARTITIONS).map(|index| data.clone().with_index(index));
    let topic = TopicProduceData::default().with_name(TopicName(string("t"))).with_partition_data(partitions.collect());
    ProduceRequest::default().with_acks(-1).with_timeout_ms(60_000).with_topic_data(vec![topic])
}

#[test]
fn a_request_that_is_appended_in_slices_is_not_overtaken() {
    let (_cluster, mut client) = node_with(PARTITIONS);
    for request in [produce(0, 8 << 20), produce(1, 1)] {
        assert!(client.request(9, &request));
    }

    for offset in [0, 1] {
        let response = client.response::<ProduceRequest>(9, PATIENCE).unwrap();
        let results =
            response.responses[0].partition_responses.iter().map(|result| (result.error_code, result.base_offset));
        assert_eq!(results.collect::<Vec<_>>(), [(0, offset); PARTITIONS as usize]);
    }
}

#[test]
fn a_repeated_partition_has_its_producers_described_once() {
    let (_cluster, mut client) = node_with(PARTITIONS);
    client.ask(9, &produce(0, 1));

    let topic = TopicRequest::default().with_name(TopicName(string("t"))).with_partition_indexes([3, 4].repeat(500));
    let response = client.ask(0, &DescribeProducersRequest::default().with_topics(vec![topic; 2]));
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let counts: Vec<_> =
        partitions.map(|partition| (partition.partition_index, partition.active_producers.len())).collect();
    assert_eq!(counts, [(3, 1), (4, 1)]);
}

#[test]
fn thousands_of_partitions_are_led_after_a_restart_and_listed_in_slices() {
    let (mut cluster, _) = node_with(2100);
    cluster.node(1).kill9();
    cluster.node(1).restart();

    let mut client = Client::connect(&cluster.bootstrap());
    for version in [1, 8, 13] {
        let response = client.ask(version, &MetadataRequest::default().with_topics(None));
        let partitions = &response.topics.last().unwrap().partitions;
        assert_eq!(partitions.len(), 2100);
        assert_eq!(partitions.iter().map(|partition| partition.leader_id.0).collect::<BTreeSet<_>>(), [1].into());
    }
    let written = client.ask(9, &produce(0, 1));
    assert!(written.responses[0].partition_responses.iter().all(|result| result.error_code == 0));
}
