//! Every reader sees a cached record as soon as it is acknowledged. Each request here follows a record of its own,
//! whose write is still deferred.

use thalweg_client::topic_name;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{
    DeleteRecordsRequest, DescribeShareGroupOffsetsRequest, GroupId, ListOffsetsRequest, OffsetForLeaderEpochRequest,
    ProduceRequest,
};
use thalweg_protocol::records::BatchBuilder;
use thalweg_testkit::{Broker, Options, soon};

use crate::share_member::{Member, create_group, create_topic, set_group, string};
use crate::wire::Client;

const TOPIC: &str = "cached";
const FIRST_TIMESTAMP: i64 = 1_700_000_000_000;
const LATEST: i64 = -1;
const MAX_TIMESTAMP: i64 = -3;

fn start() -> Broker {
    let options = Options::default()
        .cores(1)
        .property("thalweg.write.caching", true)
        .property("log.retention.ms", -1)
        .property("share.coordinator.state.topic.num.partitions", 1)
        .property("offsets.topic.num.partitions", 1);
    Broker::start(options)
}

fn list_offset(client: &mut Client, timestamp: i64, isolation_level: i8) -> i64 {
    let partition = ListOffsetsPartition::default().with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_isolation_level(isolation_level).with_topics(vec![topic]);
    client.ask(7, &request).topics[0].partitions[0].offset
}

/// Appends a record whose timestamp is `FIRST_TIMESTAMP` plus its offset, and returns that offset.
fn append(client: &mut Client) -> i64 {
    let offset = soon(|| Some(list_offset(client, LATEST, 0)).filter(|end| *end >= 0));
    let mut batch = BatchBuilder::new();
    batch.push(TimestampMs(FIRST_TIMESTAMP + offset), None, Some(b"value"), &[]).unwrap();

    let partition = PartitionProduceData::default().with_records(Some(batch.build().unwrap().freeze()));
    let topic = TopicProduceData::default().with_name(topic_name(TOPIC)).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(30_000).with_topic_data(vec![topic]);
    assert_eq!(client.ask(12, &request).responses[0].partition_responses[0].base_offset, offset);
    offset
}

#[test]
fn lookups_and_deletions_see_cached_records() {
    let broker = start();
    create_topic(broker.bootstrap(), TOPIC, 1);
    let client = &mut Client::connect(broker.bootstrap());

    for isolation_level in [0, 1] {
        let offset = append(client);
        assert_eq!(list_offset(client, FIRST_TIMESTAMP + offset, isolation_level), offset);
        let offset = append(client);
        assert_eq!(list_offset(client, MAX_TIMESTAMP, isolation_level), offset);
        let offset = append(client);
        assert_eq!(list_offset(client, LATEST, isolation_level), offset + 1);
    }

    let offset = append(client);
    let partitions = vec![OffsetForLeaderPartition::default()];
    let topic = OffsetForLeaderTopic::default().with_topic(topic_name(TOPIC)).with_partitions(partitions);
    let ends = client.ask(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic]));
    assert_eq!(ends.topics[0].partitions[0].end_offset, offset + 1);

    let offset = append(client);
    let partitions = vec![DeleteRecordsPartition::default().with_offset(LATEST)];
    let topic = DeleteRecordsTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
    let deleted = client.ask(2, &DeleteRecordsRequest::default().with_timeout_ms(30_000).with_topics(vec![topic]));
    assert_eq!(deleted.topics[0].partitions[0].low_watermark, offset + 1);
}

#[test]
fn a_share_group_starts_after_cached_records_and_counts_them_as_lag() {
    let broker = start();
    let topic = create_topic(broker.bootstrap(), TOPIC, 1);
    let client = &mut Client::connect(broker.bootstrap());

    // The first group waits for the coordinators to load, which outlasts a deferred write.
    for group in ["first", "second"] {
        create_group(broker.bootstrap(), group, TOPIC);
        set_group(client, group, &[("share.auto.offset.reset", "latest")]);
        let mut member = Member::connect(broker.bootstrap(), group, 2, (topic, 1)).unwrap();
        let asked = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId(string(group)));
        let describe = DescribeShareGroupOffsetsRequest::default().with_groups(vec![asked.with_topics(None)]);

        let before_start = append(client);
        let start = soon(|| {
            assert_eq!(member.fetch(10, 10, &[]).unwrap().delivered, []);
            let described = client.ask(1, &describe);
            Some(described.groups[0].topics.first()?.partitions[0].start_offset).filter(|start| *start >= 0)
        });
        assert_eq!(start, before_start + 1);

        append(client);
        assert_eq!(client.ask(1, &describe).groups[0].topics[0].partitions[0].lag, 1);
    }
}
