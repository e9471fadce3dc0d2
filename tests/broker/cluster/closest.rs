//! Consumers read from the replica in their rack (KIP-392).

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::{Message, Offset, TopicPartitionList};
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::fetch_response::PartitionData;
use thalweg_protocol::messages::{BrokerId, FetchRequest};
use thalweg_protocol::records::BatchView;
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, config, create_topic, leader, producer, send};
use crate::cluster::fenced::{await_metadata, ids, name, partitions};
use crate::wire::Client;

const TOPIC: &str = "near";
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const OFFSET_OUT_OF_RANGE: i16 = 1;
const FENCED_LEADER_EPOCH: i16 = 74;
const UNKNOWN_LEADER_EPOCH: i16 = 75;

fn rack(node: i32) -> String {
    format!("rack-{node}")
}

struct Fetch<'a> {
    rack: &'a str,
    offset: i64,
    epoch: i32,
    wait_ms: i32,
}

impl Fetch<'_> {
    fn of(&self, node: &str, version: i16) -> PartitionData {
        let partition = FetchPartition::default()
            .with_fetch_offset(self.offset)
            .with_current_leader_epoch(self.epoch)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default().with_topic(name(TOPIC)).with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_rack_id(StrBytes::from_string(self.rack.to_owned()))
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_max_wait_ms(self.wait_ms)
            .with_session_epoch(-1)
            .with_topics(vec![topic]);
        let answer = Client::connect(node).ask(version, &request);
        answer.responses[0].partitions[0].clone()
    }
}

fn record_count(data: &PartitionData) -> usize {
    let mut rest = data.records.clone().unwrap_or_default();
    let mut count = 0;
    while !rest.is_empty() {
        let view = BatchView::first(&rest).unwrap();
        count += view.records(1 << 20).unwrap().count();
        let size = view.bytes.len();
        drop(rest.split_to(size));
    }
    count
}

/// Bytes that a node has given to consumers since it started.
fn fetched(node: &Broker) -> u64 {
    node.metric("thalweg_fetched_bytes_total")
}

#[test]
fn a_consumer_reads_from_the_replica_in_its_rack() {
    let mut cluster = Cluster::prepare::<3>(
        Options::default()
            .cores(2)
            .property("auto.leader.rebalance.enable", false)
            .property("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"),
    );
    for (node, id) in cluster.nodes.iter_mut().zip(1..) {
        node.options_mut().properties.push(("broker.rack".to_owned(), rack(id)));
        node.spawn();
    }
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    // So that there was an epoch before this one.
    let first = leader(&bootstrap, TOPIC, 0, -1);
    cluster.node(first).kill9();
    leader(&bootstrap, TOPIC, 0, first);
    cluster.node(first).restart();
    let producer = producer(&bootstrap);
    for n in 0..50 {
        send(&producer, TOPIC, 0, &format!("{n}-{}", "x".repeat(1000)));
    }
    let answer = await_metadata(cluster.nodes[0].bootstrap(), TOPIC, |answer| {
        partitions(answer).iter().all(|one| one.error_code == 0 && ids(&one.isr_nodes) == [1, 2, 3])
    });
    let (leader, epoch) = (partitions(&answer)[0].leader_id.0, partitions(&answer)[0].leader_epoch);
    let near = leader % 3 + 1;
    let (at_leader, at_near) = (cluster.node(leader).bootstrap().to_owned(), cluster.node(near).bootstrap().to_owned());
    let far = Fetch { rack: &rack(near), offset: 0, epoch, wait_ms: 10_000 };

    // The leader sends readers of that rack away, at once and without records, and only those who can be.
    let sent_away = far.of(&at_leader, 12);
    assert_eq!(
        (sent_away.error_code, sent_away.preferred_read_replica, record_count(&sent_away)),
        (0, BrokerId(near), 0)
    );
    for (rack, version) in [(rack(leader), 12), ("elsewhere".to_owned(), 12), (String::new(), 12), (rack(near), 10)] {
        let read = Fetch { rack: &rack, ..far }.of(&at_leader, version);
        assert_eq!((read.error_code, read.preferred_read_replica), (0, BrokerId(-1)), "{rack}");
        assert_eq!(record_count(&read), 50, "{rack}");
    }

    // The follower serves what it knows to be committed, and a reader that waits there hears of what comes.
    let until = Instant::now() + PATIENCE;
    while far.of(&at_near, 12).high_watermark < 50 {
        assert!(Instant::now() < until, "{:?}", far.of(&at_near, 12));
    }
    let read = far.of(&at_near, 12);
    assert_eq!((read.error_code, record_count(&read), read.high_watermark, read.log_start_offset), (0, 50, 50, 0));
    let waited = std::thread::scope(|scope| {
        let waits = scope.spawn(|| Fetch { offset: 50, ..far }.of(&at_near, 12));
        std::thread::sleep(Duration::from_millis(200));
        send(&producer, TOPIC, 0, "later");
        waits.join().unwrap()
    });
    assert_eq!((waited.error_code, record_count(&waited), waited.high_watermark), (0, 1, 51));
    assert_eq!(far.of(&at_near, 10).error_code, NOT_LEADER_OR_FOLLOWER, "who cannot be sent reads from leaders");
    assert_eq!(Fetch { offset: 1000, ..far }.of(&at_near, 12).error_code, OFFSET_OUT_OF_RANGE);
    assert_eq!(Fetch { epoch: epoch - 1, ..far }.of(&at_near, 12).error_code, FENCED_LEADER_EPOCH);
    assert_eq!(Fetch { epoch: epoch + 1, ..far }.of(&at_near, 12).error_code, UNKNOWN_LEADER_EPOCH);

    // A real client finds its way there, and on when that node goes.
    let before = (fetched(cluster.node(leader)), fetched(cluster.node(near)));
    let consumer: BaseConsumer =
        config(&bootstrap).set("group.id", "near").set("client.rack", rack(near)).create().unwrap();
    let mut places = TopicPartitionList::new();
    places.add_partition_offset(TOPIC, 0, Offset::Beginning).unwrap();
    consumer.assign(&places).unwrap();
    let read_up_to = |end: i64| {
        let (mut next, until) = (0, Instant::now() + PATIENCE);
        while next < end {
            assert!(Instant::now() < until, "{next} of {end}");
            if let Some(Ok(message)) = consumer.poll(Duration::from_millis(100)) {
                next = message.offset() + 1;
            }
        }
    };
    read_up_to(51);
    assert!(fetched(cluster.node(near)) >= before.1 + 50_000, "it read from its rack");
    assert_eq!(fetched(cluster.node(leader)), before.0, "and not from the leader");
    cluster.node(near).kill9();
    for n in 51..60 {
        send(&producer, TOPIC, 0, &n.to_string());
    }
    read_up_to(60);
}
