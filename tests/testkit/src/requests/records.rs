//! Requests for partition 0 of a topic, with batches of one record.

use bytes::Bytes;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{CreateTopicsRequest, FetchRequest, ProduceRequest, TopicName};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{StrBytes, TimestampMs};

use super::wire::Client;

pub const NOW: TimestampMs = TimestampMs(1_700_000_000_000);

pub fn batch(value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    builder.push(NOW, None, Some(value), &[]).unwrap();
    builder.build().unwrap().to_vec()
}

pub fn name(text: &str) -> TopicName {
    TopicName(StrBytes::from_string(text.to_owned()))
}

pub fn produce(topic: &str, records: Vec<u8>) -> ProduceRequest {
    let partition = PartitionProduceData::default().with_index(0).with_records(Some(Bytes::from(records)));
    let topic = TopicProduceData::default().with_name(name(topic)).with_partition_data(vec![partition]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic])
}

pub fn fetch(topic: &str) -> FetchRequest {
    let partition = FetchPartition::default().with_partition(0).with_partition_max_bytes(1 << 16);
    let topic = FetchTopic::default().with_topic(name(topic)).with_partitions(vec![partition]);
    FetchRequest::default().with_max_wait_ms(10).with_max_bytes(1 << 20).with_session_epoch(-1).with_topics(vec![topic])
}

/// The code that one topic's creation is answered with.
pub fn create(client: &mut Client, topic: &str) -> i16 {
    // The records' timestamp is fixed and long past: retention must not take them.
    let config = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("retention.ms"))
        .with_value(Some(StrBytes::from_static_str("-1")));
    let wanted = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(1)
        .with_replication_factor(1)
        .with_configs(vec![config]);
    let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(10_000);
    client.ask(7, &request).topics[0].error_code
}

/// Code and base offset that one batch is answered with.
pub fn produced(client: &mut Client, topic: &str, records: Vec<u8>) -> (i16, i64) {
    let answer = client.ask(9, &produce(topic, records));
    let partition = &answer.responses[0].partition_responses[0];
    (partition.error_code, partition.base_offset)
}
