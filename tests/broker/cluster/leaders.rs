//! Leadership moves when somebody asks for it, and back to the preferred replicas by itself.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::producer::{FutureProducer, FutureRecord};
use thalweg_protocol::messages::elect_leaders_request::TopicPartitions;
use thalweg_protocol::messages::metadata_response::MetadataResponsePartition;
use thalweg_protocol::messages::{BrokerId, ElectLeadersRequest, MetadataResponse};
use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic};
use crate::cluster::fenced::{await_metadata, ids, name, partitions};
use crate::wire::Client;

const TOPIC: &str = "led";
const PARTITIONS: i32 = 6;

pub(crate) const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;
pub(crate) const PREFERRED_LEADER_NOT_AVAILABLE: i16 = 80;
const ELIGIBLE_LEADERS_NOT_AVAILABLE: i16 = 83;
const ELECTION_NOT_NEEDED: i16 = 84;

/// Error codes by partition; of all partitions of all topics where none are named.
pub(crate) fn elect(node: &str, kind: i8, of: Option<&[i32]>) -> Vec<(i32, i16)> {
    let topics = of.map(|of| vec![TopicPartitions::default().with_topic(name(TOPIC)).with_partitions(of.to_vec())]);
    let request =
        ElectLeadersRequest::default().with_election_type(kind).with_topic_partitions(topics).with_timeout_ms(10_000);
    let answer = Client::connect(node).ask(2, &request);
    assert_eq!(answer.error_code, 0, "{answer:?}");
    let results = answer.replica_election_results.iter().filter(|result| result.topic == name(TOPIC));
    let mut codes: Vec<(i32, i16)> = results
        .flat_map(|result| &result.partition_result)
        .map(|result| (result.partition_id, result.error_code))
        .collect();
    codes.sort_unstable();
    codes
}

fn is_preferred(one: &MetadataResponsePartition) -> bool {
    one.error_code == 0 && one.replica_nodes.first() == Some(&one.leader_id)
}

fn in_sync_again(answer: &MetadataResponse) -> bool {
    partitions(answer).iter().all(|one| one.error_code == 0 && ids(&one.isr_nodes) == [1, 2, 3])
}

/// Partitions that a metadata answer shows led by somebody else than the first of their replicas.
fn led_by_others(answer: &MetadataResponse) -> Vec<i32> {
    let mut led: Vec<i32> =
        partitions(answer).iter().filter(|one| !is_preferred(one)).map(|one| one.partition_index).collect();
    led.sort_unstable();
    led
}

#[test]
fn leadership_goes_where_it_is_asked_to() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(2).property("auto.leader.rebalance.enable", false));
    create_topic(&cluster.bootstrap(), TOPIC, PARTITIONS, 3);
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.bootstrap().to_owned()).collect();
    let answer = await_metadata(&nodes[0], TOPIC, in_sync_again);
    let of_first: Vec<i32> = partitions(&answer)
        .iter()
        .filter(|one| one.replica_nodes.first() == Some(&BrokerId(1)))
        .map(|one| one.partition_index)
        .collect();
    assert!(!of_first.is_empty());

    cluster.node(1).kill9();
    for node in &nodes[1..] {
        await_metadata(node, TOPIC, |answer| {
            partitions(answer).iter().all(|one| one.leader_id.0 > 1 && ids(&one.isr_nodes) == [2, 3])
        });
    }
    for (at, code) in elect(&nodes[1], PREFERRED, Some(&of_first)) {
        assert_eq!(code, PREFERRED_LEADER_NOT_AVAILABLE, "partition {at}");
    }
    for (at, code) in elect(&nodes[2], UNCLEAN, Some(&of_first)) {
        assert_eq!(code, ELECTION_NOT_NEEDED, "partition {at}");
    }

    cluster.node(1).restart();
    nodes.iter().for_each(|node| drop(await_metadata(node, TOPIC, in_sync_again)));
    let wrong = led_by_others(&await_metadata(&nodes[1], TOPIC, in_sync_again));
    assert!(of_first.iter().all(|at| wrong.contains(at)), "{wrong:?} are led by others");
    // Any node takes the request; who leads what is found from there.
    let moved: Vec<(i32, i16)> = wrong.iter().map(|at| (*at, 0)).collect();
    assert_eq!(elect(&nodes[0], PREFERRED, None), moved);
    for node in &nodes {
        await_metadata(node, TOPIC, |answer| partitions(answer).iter().all(is_preferred));
    }
    assert_eq!(elect(&nodes[0], PREFERRED, None), []);
    assert_eq!(elect(&nodes[2], PREFERRED, Some(&[0])), [(0, ELECTION_NOT_NEEDED)]);
    assert_eq!(elect(&nodes[2], PREFERRED, Some(&[PARTITIONS])), [(PARTITIONS, 3)]);

    // Without a majority there is nobody whom anything could elect.
    cluster.node(2).kill9();
    cluster.node(3).kill9();
    await_metadata(&nodes[0], TOPIC, |answer| partitions(answer).iter().all(|one| one.leader_id.0 == -1));
    assert_eq!(elect(&nodes[0], UNCLEAN, Some(&[0])), [(0, ELIGIBLE_LEADERS_NOT_AVAILABLE)]);
    assert_eq!(elect(&nodes[0], PREFERRED, Some(&[0])), [(0, PREFERRED_LEADER_NOT_AVAILABLE)]);
}

/// Records to each partition, one at a time, with the settings that the library comes with; counts them, until told to stop.
fn produce_while(running: &AtomicBool, count: &AtomicUsize, bootstrap: &str) {
    let producer: FutureProducer = ClientConfig::new().set("bootstrap.servers", bootstrap).create().unwrap();
    while running.load(Ordering::Relaxed) {
        let sent: Vec<_> = (0..PARTITIONS)
            .map(|partition| {
                let record = FutureRecord::<(), _>::to(TOPIC).partition(partition).payload("x");
                producer.send_result(record).unwrap_or_else(|(error, _)| panic!("{error}"))
            })
            .collect();
        for delivery in sent {
            let delivered = futures::executor::block_on(delivery).unwrap();
            delivered.unwrap_or_else(|(error, _)| panic!("after {count:?} records: {error}"));
            count.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn await_more(count: &AtomicUsize) {
    let (before, until) = (count.load(Ordering::Relaxed), Instant::now() + PATIENCE);
    while count.load(Ordering::Relaxed) < before + 10 * PARTITIONS as usize {
        assert!(Instant::now() < until, "no more than {count:?} records, {before} of them before");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn leaders_are_spread_again_after_a_node_came_back_and_a_producer_sees_no_error() {
    let options = Options::default().cores(2).property("leader.imbalance.check.interval.seconds", 1);
    let mut cluster = Cluster::start::<3>(options);
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, PARTITIONS, 3);
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.bootstrap().to_owned()).collect();
    await_metadata(&nodes[0], TOPIC, |answer| in_sync_again(answer) && led_by_others(answer).is_empty());
    let (running, count) = (AtomicBool::new(true), AtomicUsize::new(0));
    std::thread::scope(|scope| {
        let producer = scope.spawn(|| produce_while(&running, &count, &bootstrap));
        for killed in [2, 1] {
            await_more(&count);
            cluster.node(killed).kill9();
            await_metadata(&nodes[2], TOPIC, |answer| {
                partitions(answer).iter().all(|one| one.leader_id.0 > 0 && one.leader_id != BrokerId(killed))
            });
            cluster.node(killed).restart();
            for node in &nodes {
                await_metadata(node, TOPIC, |answer| led_by_others(answer).is_empty());
            }
        }
        await_more(&count);
        running.store(false, Ordering::Relaxed);
        producer.join().unwrap();
    });
}
