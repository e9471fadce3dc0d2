//! acks=1 is the leader's word alone: what it says of records that are lost with it, and how clients learn of that (KIP-320).

use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::fetch_response::PartitionData;
use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::offset_for_leader_epoch_response::EpochEndOffset;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::produce_response::PartitionProduceResponse;
use thalweg_protocol::messages::{BrokerId, FetchRequest, OffsetForLeaderEpochRequest, ProduceRequest};
use thalweg_protocol::records::BatchBuilder;
use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, read, send};
use crate::cluster::fenced::{await_metadata, ids, name, partitions};
use crate::wire::Client;

const TOPIC: &str = "cut";
const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const FENCED_LEADER_EPOCH: i16 = 74;
const UNKNOWN_LEADER_EPOCH: i16 = 75;

fn produce(client: &mut Client, acks: i16, value: &str) -> PartitionProduceResponse {
    let mut batch = BatchBuilder::new();
    batch.push(TimestampMs(1_700_000_000_000), None, Some(value.as_bytes()), &[]).unwrap();
    let partition = PartitionProduceData::default().with_records(Some(Bytes::from(batch.build().unwrap())));
    let topic = TopicProduceData::default().with_name(name(TOPIC)).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(acks).with_timeout_ms(10_000).with_topic_data(vec![topic]);
    client.ask(11, &request).responses[0].partition_responses[0].clone()
}

/// Where an epoch ended, as a node says it to one that believes in the epoch `current`.
fn end_of(node: &str, current: i32, epoch: i32) -> EpochEndOffset {
    let partition = OffsetForLeaderPartition::default().with_current_leader_epoch(current).with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default().with_topic(name(TOPIC)).with_partitions(vec![partition]);
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    Client::connect(node).ask(4, &request).topics[0].partitions[0].clone()
}

/// The same, of a leader that may have been elected a moment ago and does not answer before it has committed something.
fn end_of_at_leader(node: &str, epoch: i32) -> EpochEndOffset {
    let until = Instant::now() + PATIENCE;
    loop {
        let end = end_of(node, -1, epoch);
        if end.error_code != NOT_LEADER_OR_FOLLOWER {
            return end;
        }
        assert!(Instant::now() < until, "{node} does not lead");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// `last` is the epoch of the record before `offset`, as the client has it.
fn fetch(node: &str, offset: i64, last: i32) -> PartitionData {
    let partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_last_fetched_epoch(last)
        .with_current_leader_epoch(-1)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(name(TOPIC)).with_partitions(vec![partition]);
    let request = FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_bytes(1 << 20)
        .with_session_epoch(-1)
        .with_topics(vec![topic]);
    Client::connect(node).ask(12, &request).responses[0].partitions[0].clone()
}

fn epoch(node: &str) -> i32 {
    let answer = await_metadata(node, TOPIC, |answer| partitions(answer)[0].error_code == 0);
    partitions(&answer)[0].leader_epoch
}

#[test]
fn what_only_its_leader_had_is_gone_with_it_and_clients_are_told_where_it_ended() {
    // A leader without followers gives up after a second: on a busy machine the record may come too late.
    assert!((0..4).any(|_| is_told_where_it_ended()), "no leader took a record that nobody else could have");
}

/// False if the leader had given up before it was asked.
fn is_told_where_it_ended() -> bool {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1).property("auto.leader.rebalance.enable", false));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    let writer = producer(&bootstrap);
    (0..10).for_each(|n| assert_eq!(send(&writer, TOPIC, 0, &n.to_string()), n));
    let whole = |answer: &_| ids(&partitions(answer)[0].isr_nodes) == [1, 2, 3];
    await_metadata(cluster.nodes[0].bootstrap(), TOPIC, whole);
    let first = leader(&bootstrap, TOPIC, 0, -1);
    let address = cluster.node(first).bootstrap().to_owned();
    let before = epoch(&address);

    // Nobody else can have it, and the leader answers; consumers see nothing of it. A process that was only paused would find it
    // in its sockets.
    let others: Vec<i32> = (1..=3).filter(|node| *node != first).collect();
    let mut client = Client::connect(&address);
    assert_eq!(produce(&mut client, -1, "warm").base_offset, 10);
    others.iter().for_each(|node| cluster.node(*node).kill9());
    let began = Instant::now();
    let answer = produce(&mut client, 1, "lost");
    let (took, seen, behind) = (began.elapsed(), fetch(&address, 11, before), fetch(&address, 12, before));
    if answer.error_code == NOT_LEADER_OR_FOLLOWER {
        return false;
    }
    assert_eq!((answer.error_code, answer.base_offset), (0, 11), "after {took:?}");
    // It may have given up by now, as nobody follows it: then it tells consumers nothing at all.
    let told = if seen.error_code == 0 { (0, 11) } else { (NOT_LEADER_OR_FOLLOWER, -1) };
    assert_eq!((seen.error_code, seen.high_watermark), told);
    assert_eq!(seen.records.unwrap_or_default().len(), 0, "it is not committed");
    assert!(
        [0, NOT_LEADER_OR_FOLLOWER].contains(&behind.error_code),
        "whoever goes on behind an acknowledged record must not be reset"
    );
    cluster.node(first).kill9();
    others.iter().for_each(|node| cluster.node(*node).spawn());
    others.iter().for_each(|node| cluster.node(*node).await_ready().unwrap_or_else(|error| panic!("{error}")));

    let second = leader(&bootstrap, TOPIC, 0, first);
    send(&writer, TOPIC, 0, "kept");
    let address = cluster.node(second).bootstrap().to_owned();
    let now = epoch(&address);
    assert!(now > before);
    // A client that has offset 11 of the old epoch, and would go on behind it.
    let end = end_of(&address, now, before);
    assert_eq!((end.error_code, end.leader_epoch, end.end_offset), (0, before, 11));
    let diverging = fetch(&address, 12, before).diverging_epoch;
    assert_eq!((diverging.epoch, diverging.end_offset), (before, 11));
    assert_eq!(fetch(&address, 11, before).diverging_epoch.end_offset, -1, "up to there it has what there is");
    let latest = end_of(&address, now, now);
    assert_eq!((latest.leader_epoch, latest.end_offset), (now, 12));
    assert_eq!(end_of(&address, before, before).error_code, FENCED_LEADER_EPOCH);
    assert_eq!(end_of(&address, now + 1, before).error_code, UNKNOWN_LEADER_EPOCH);

    // The old leader comes back, drops what nobody else had, and says the same when it leads.
    cluster.node(first).restart();
    assert_eq!(end_of(cluster.node(first).bootstrap(), -1, before).error_code, NOT_LEADER_OR_FOLLOWER);
    for node in 1..=3 {
        await_metadata(cluster.node(node).bootstrap(), TOPIC, whole);
    }
    cluster.node(second).kill9();
    let third = leader(&bootstrap, TOPIC, 0, second);
    let end = end_of_at_leader(cluster.node(third).bootstrap(), before);
    assert_eq!((end.error_code, end.leader_epoch, end.end_offset), (0, before, 11));
    let expected: Vec<String> = (0..10).map(|n| n.to_string()).chain(["warm".into(), "kept".into()]).collect();
    assert_eq!(read(&bootstrap, TOPIC, 0), expected);
    true
}
