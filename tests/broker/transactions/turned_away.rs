//! A new producer's first batch is refused for a reason that passes, and passes before the second one comes: that must not go first, or
//! the first, sent again, would never be taken.

use bytes::Bytes;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{CreateTopicsRequest, ProduceRequest, TopicName};
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes, TimestampMs};
use thalweg_testkit::{Broker, Options, operate};

use crate::cluster::min_in_sync::{add_missing_replica, set_minimum, single_node};
use crate::wire::Client;

const TOPIC: StrBytes = StrBytes::from_static_str("turned-away");
const NONE: i16 = 0;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const NOT_ENOUGH_REPLICAS: i16 = 19;
const OUT_OF_ORDER_SEQUENCE_NUMBER: i16 = 45;

/// Error and base offset of one record.
fn produce(client: &mut Client, sequence: i32) -> (i16, i64) {
    produce_as(client, 4711, sequence)
}

fn produce_as(client: &mut Client, producer: i64, sequence: i32) -> (i16, i64) {
    let mut batch = BatchBuilder::new().with_producer(ProducerId(producer), ProducerEpoch(0), sequence);
    batch.push(TimestampMs(1_700_000_000_000), None, Some(b"value"), &[]).unwrap();
    let partition = PartitionProduceData::default().with_records(Some(Bytes::from(batch.build().unwrap())));
    let topic = TopicProduceData::default().with_name(TopicName(TOPIC)).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(vec![topic]);
    let answer = client.ask(11, &request);
    let partition = &answer.responses[0].partition_responses[0];
    (partition.error_code, partition.base_offset)
}

pub(crate) fn the_first_batch_goes_first() {
    let mut cluster = single_node(Options::default());
    let mut client = Client::connect(cluster.node(1).bootstrap());
    let topic = CreatableTopic::default().with_name(TopicName(TOPIC)).with_num_partitions(1).with_replication_factor(1);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000);
    assert_eq!(client.ask(7, &request).topics[0].error_code, NONE);
    add_missing_replica(&mut cluster, &[&TOPIC]);
    set_minimum(cluster.node(1), &TOPIC, 2);
    assert_eq!(produce(&mut client, 0), (NOT_ENOUGH_REPLICAS, -1));
    cluster.node(1).await_metric("thalweg_state_memory_bytes{kind=\"producers\"}", 128);
    set_minimum(cluster.node(1), &TOPIC, 1);
    assert_eq!(produce(&mut client, 1), (OUT_OF_ORDER_SEQUENCE_NUMBER, -1));
    assert_eq!(produce(&mut client, 0), (NONE, 0));
    assert_eq!(produce(&mut client, 1), (NONE, 1));
    assert_eq!(produce(&mut client, 2), (NONE, 2));
    cluster.node(1).stop();
}

/// The first batch was on its way to the previous leader.
pub(crate) fn no_batch_overtakes_the_first_after_an_election() {
    let mut broker = Broker::start(Options::default());
    operate(broker.bootstrap(), &format!("topic create {TOPIC} -p 1"));
    operate(broker.bootstrap(), &format!("produce {TOPIC} first-term"));
    broker.kill9();
    broker.restart();
    operate(broker.bootstrap(), &format!("produce {TOPIC} second-term"));

    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(produce(&mut client, 1), (NOT_LEADER_OR_FOLLOWER, -1));
    assert_eq!(produce(&mut client, 2), (OUT_OF_ORDER_SEQUENCE_NUMBER, -1));
    assert_eq!([0, 1, 2].map(|sequence| produce(&mut client, sequence)), [(NONE, 2), (NONE, 3), (NONE, 4)]);

    // A producer whose state has expired continues with its retry.
    assert_eq!(
        [9, 9].map(|sequence| produce_as(&mut client, 4712, sequence)),
        [(NOT_LEADER_OR_FOLLOWER, -1), (NONE, 5)]
    );
}
