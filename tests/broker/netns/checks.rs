//! What every host has, asked from that host itself; and what one host acknowledges, whoever else may lead.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::fetch_response::PartitionData;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{BrokerId, FetchRequest, ProduceRequest, TopicName};
use thalweg_protocol::records::{BatchBuilder, batches};
use thalweg_protocol::{StrBytes, TimestampMs};

use crate::hosts::Hosts;
use crate::wire::Client;
use crate::writers::{Kept, PARTITIONS, PATIENCE, TOPIC};

const BATCH_SIZE_MAX_BYTES: usize = 1 << 20;

fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

/// Reads from the replica of this host, leader or not.
fn fetch(hosts: &Hosts, host: usize, index: i32, offset: i64) -> Option<PartitionData> {
    let partition = FetchPartition::default()
        .with_partition(index)
        .with_fetch_offset(offset)
        .with_current_leader_epoch(-1)
        .with_partition_max_bytes(1 << 20);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_rack_id(StrBytes::from_string(format!("rack-{host}")))
        .with_min_bytes(0)
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![FetchTopic::default().with_topic(topic()).with_partitions(vec![partition])]);
    let mut answer = Client::try_connect(hosts.node(host).bootstrap()).ok()?.try_ask(12, &request).ok()?;
    let data = answer.responses.pop()?.partitions.pop()?;
    (data.error_code == 0 && data.preferred_read_replica == BrokerId(-1)).then_some(data)
}

/// All that a host has of a partition, once it knows that everything below `end` is committed.
fn read(hosts: &Hosts, host: usize, partition: i32, end: i64) -> BTreeMap<i64, String> {
    let (mut found, mut next, until) = (BTreeMap::new(), 0, Instant::now() + PATIENCE);
    loop {
        assert!(Instant::now() < until, "host {host} has partition {partition} up to {next} of {end}");
        let Some(data) = fetch(hosts, host, partition, next) else {
            std::thread::sleep(Duration::from_millis(50));
            continue;
        };
        for view in batches(data.records.as_deref().unwrap_or_default()) {
            // The last one may be cut off.
            let Ok(view) = view else { break };
            for record in view.records(BATCH_SIZE_MAX_BYTES).unwrap().map(Result::unwrap) {
                found.insert(record.offset.0, String::from_utf8(record.value.unwrap().to_vec()).unwrap());
            }
            next = view.header.last_offset().0 + 1;
        }
        if next >= end && next >= data.high_watermark {
            return found;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Every acknowledged record is at its offset on every host, and nothing of what writers wrote is there twice.
pub(crate) fn is_kept(hosts: &Hosts, kept: &Kept) {
    for partition in 0..PARTITIONS {
        let of: Vec<_> = kept.iter().filter(|(at, ..)| *at == partition).collect();
        let end = of.iter().map(|(_, offset, _)| offset + 1).max().unwrap_or(0);
        assert!(end > 0, "nothing of partition {partition} was acknowledged");
        for host in hosts.ids() {
            let found = read(hosts, host, partition, end);
            for (_, offset, value) in &of {
                assert_eq!(found.get(offset), Some(value), "host {host}, partition {partition}, offset {offset}");
            }
            let distinct: HashSet<&String> = found.values().collect();
            assert_eq!(distinct.len(), found.len(), "host {host}, partition {partition}: something is there twice");
        }
    }
}

/// One record for a partition of [`TOPIC`].
pub(crate) fn record(partition: i32, acks: i16) -> ProduceRequest {
    let mut builder = BatchBuilder::new();
    let value = format!("nobody keeps this {:?}", Instant::now());
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_millis();
    builder.push(TimestampMs(i64::try_from(now).unwrap()), None, Some(value.as_bytes()), &[]).unwrap();
    let data = PartitionProduceData::default()
        .with_index(partition)
        .with_records(Some(Bytes::from(builder.build().unwrap().to_vec())));
    ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(4000)
        .with_topic_data(vec![TopicProduceData::default().with_name(topic()).with_partition_data(vec![data])])
}

/// A record for the leader of a partition, given to this host and nobody else: the error, or none for an acknowledgement. No answer
/// at all is none either.
pub(crate) fn refuses(hosts: &Hosts, host: usize, partition: i32, acks: i16) -> Option<i16> {
    let answer = Client::connect(hosts.node(host).bootstrap()).try_ask(9, &record(partition, acks)).ok()?;
    Some(answer.responses[0].partition_responses[0].error_code)
}
