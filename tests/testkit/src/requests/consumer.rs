//! A consumer of one topic with a fetch session. It names a partition only after its position has moved.

use std::collections::BTreeMap;

use bytes::Bytes;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::fetch_response::PartitionData;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{FetchRequest, FetchResponse, ProduceRequest};
use thalweg_protocol::records::{BatchBuilder, batches};

use super::asker::topic_name;
use super::wire::Client;

pub const VERSION: i16 = 12;
/// A wait that only a missed change uses up. It exceeds the client's patience, so the test then fails.
pub const FOR_EVER_MS: i32 = 600_000;

pub struct Consumer {
    pub client: Client,
    /// The next request, without its partitions.
    pub request: FetchRequest,
    topic: String,
    pub positions: BTreeMap<i32, i64>,
    moved: Vec<i32>,
}

pub fn fetch_request(topic: &str, positions: impl Iterator<Item = (i32, i64)>) -> FetchRequest {
    let partition = |(index, offset)| {
        FetchPartition::default().with_partition(index).with_fetch_offset(offset).with_partition_max_bytes(1 << 20)
    };
    let topic = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(positions.map(partition).collect());
    FetchRequest::default().with_min_bytes(1).with_max_bytes(50 << 20).with_topics(vec![topic])
}

/// Writes a batch of one record.
pub fn write(client: &mut Client, topic: &str, partition: i32, value_bytes: usize) {
    let request = produce_request(topic, partition, &vec![7; value_bytes]);
    assert_eq!(client.ask(9, &request).responses[0].partition_responses[0].error_code, 0);
}

pub fn produce_request(topic: &str, partition: i32, value: &[u8]) -> ProduceRequest {
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    let mut batch = BatchBuilder::new();
    batch.push(TimestampMs(now_ms.try_into().unwrap()), None, Some(value), &[]).unwrap();
    let data =
        PartitionProduceData::default().with_index(partition).with_records(Some(batch.build().unwrap().freeze()));
    let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![data])
}

pub fn records_bytes(response: &FetchResponse) -> usize {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.flat_map(|partition| &partition.records).map(Bytes::len).sum()
}

impl Consumer {
    pub fn new(bootstrap: &str, topic: &str, partitions: i32) -> Self {
        Self {
            client: Client::connect(bootstrap),
            request: fetch_request(topic, std::iter::empty()).with_session_epoch(0),
            topic: topic.to_owned(),
            positions: (0..partitions).map(|index| (index, 0)).collect(),
            moved: Vec::new(),
        }
    }

    /// Fetches until it has a session, and nothing more to hear.
    pub fn idle(mut self) -> Self {
        let deadline = std::time::Instant::now() + super::wire::PATIENCE;
        while !self.fetch(0).is_empty() || self.request.session_id == 0 {
            assert!(std::time::Instant::now() < deadline, "{:?}", self.fetch(0));
        }
        self
    }

    pub fn send(&mut self, wait_ms: i32) {
        let moved = std::mem::take(&mut self.moved);
        let named = if self.request.session_id == 0 { self.positions.keys().copied().collect() } else { moved };
        let topics = fetch_request(&self.topic, named.into_iter().map(|index| (index, self.positions[&index]))).topics;
        assert!(self.client.request(VERSION, &self.request.clone().with_topics(topics).with_max_wait_ms(wait_ms)));
    }

    /// The response's partitions. Positions move after their records.
    pub fn receive(&mut self) -> BTreeMap<i32, PartitionData> {
        let response = self.client.response::<FetchRequest>(VERSION, super::wire::PATIENCE).unwrap();
        self.request.session_epoch = if response.session_id == 0 { 0 } else { self.request.session_epoch + 1 };
        self.request.session_id = response.session_id;
        let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        let partitions: BTreeMap<_, _> = partitions.map(|data| (data.partition_index, data)).collect();
        for (index, data) in &partitions {
            if let Some(last) = batches(data.records.as_deref().unwrap_or_default()).last() {
                self.positions.insert(*index, last.unwrap().header.next_offset().0);
                self.moved.push(*index);
            }
        }
        partitions
    }

    pub fn fetch(&mut self, wait_ms: i32) -> BTreeMap<i32, PartitionData> {
        self.send(wait_ms);
        self.receive()
    }

    /// Fetches until it is at these offsets, through any errors.
    pub fn read_up_to(&mut self, ends: &[i64]) {
        let deadline = std::time::Instant::now() + super::wire::PATIENCE;
        while !self.positions.values().eq(ends) {
            let news = self.fetch(FOR_EVER_MS);
            assert!(std::time::Instant::now() < deadline, "{:?} of {ends:?}: {news:?}", self.positions);
        }
    }
}
