//! What catching up costs: no more bytes than were missed, and no faster than somebody wants it.

use std::time::{Duration, Instant};

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, send};
use crate::cluster::moves::reassign::{TOPIC, await_replicas, reassign, under_way};
use crate::wire::Client;

pub(crate) const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;

/// As `kafka-reassign-partitions.sh --throttle` sets it, and takes it away with `None`.
pub(crate) fn configure(node: &Broker, resource: (i8, &str), name: &'static str, value: Option<&str>) {
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_static_str(name))
        .with_config_operation(if value.is_some() { SET } else { DELETE })
        .with_value(value.map(|value| StrBytes::from_string(value.to_owned())));
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource.0)
        .with_resource_name(StrBytes::from_string(resource.1.to_owned()))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let answer = Client::connect(node.bootstrap()).ask(1, &request);
    let response = &answer.responses[0];
    assert_eq!(response.error_code, 0, "{name}: {:?}", response.error_message);
}

/// Megabytes, less a few bytes.
fn write(bootstrap: &str, megabytes: usize) {
    let producer = producer(bootstrap);
    for n in 0..megabytes * 10 {
        send(&producer, TOPIC, 0, &format!("{n}-{}", "x".repeat(99_900)));
    }
}

/// Of all cores, or of all other nodes.
fn received_bytes(node: &Broker) -> u64 {
    node.metric("thalweg_peer_received_bytes_total")
}

/// Metrics are as of the last second.
fn await_under_replicated(cluster: &mut Cluster, nodes: [i32; 2], wanted: impl Fn(u64) -> bool) {
    let until = Instant::now() + Duration::from_secs(20);
    loop {
        let count = nodes.iter().map(|id| cluster.node(*id).metric("thalweg_under_replicated_partitions")).sum();
        if wanted(count) {
            return;
        }
        assert!(Instant::now() < until, "{count} partitions are under-replicated");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_crashed_node_reads_only_what_it_missed() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(2));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    write(&bootstrap, 20);
    await_replicas(cluster.node(1), &[1, 2, 3]);
    let until = Instant::now() + PATIENCE;
    while received_bytes(cluster.node(3)) <= 20_000_000 && leader(&bootstrap, TOPIC, 0, -1) != 3 {
        assert!(Instant::now() < until, "node 3 has {} bytes", received_bytes(cluster.node(3)));
        std::thread::sleep(Duration::from_millis(50));
    }
    cluster.node(3).kill9();
    leader(&bootstrap, TOPIC, 0, 3);
    write(&bootstrap, 3);
    await_under_replicated(&mut cluster, [1, 2], |count| count > 0);
    cluster.node(3).restart();
    await_replicas(cluster.node(1), &[1, 2, 3]);
    await_under_replicated(&mut cluster, [1, 2], |count| count == 0);
    let received = received_bytes(cluster.node(3));
    assert!((3_000_000..6_000_000).contains(&received), "{received} bytes for 3 MB that it missed, of 23 MB");
}

#[test]
fn reassignments_go_no_faster_than_their_throttles() {
    const MEGABYTES: usize = 6;
    let mut cluster = Cluster::start::<3>(Options::default().cores(2));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 1);
    write(&bootstrap, MEGABYTES);
    let leads = leader(&bootstrap, TOPIC, 0, -1);
    let (first, second) = (leads % 3 + 1, (leads + 1) % 3 + 1);
    let throttles = [
        (leads, first, "leader.replication.throttled.replicas", "leader.replication.throttled.rate"),
        (second, second, "follower.replication.throttled.replicas", "follower.replication.throttled.rate"),
    ];
    for (throttled, added, replicas, rate) in throttles {
        let (broker, replica) = (throttled.to_string(), format!("0:{throttled}"));
        configure(cluster.node(leads), (TOPIC_RESOURCE, TOPIC), replicas, Some(&replica));
        configure(cluster.node(throttled), (BROKER_RESOURCE, &broker), rate, Some("1000000"));
        let begun = Instant::now();
        assert_eq!(reassign(cluster.node(leads), Some(&[leads, added])), 0);
        // What is served meanwhile is not throttled.
        send(&producer(&bootstrap), TOPIC, 0, "meanwhile");
        assert!(under_way(cluster.node(leads)).is_some(), "a record waited for the reassignment");
        await_replicas(cluster.node(leads), &[leads, added]);
        // The newest megabyte comes from memory.
        let least = Duration::from_secs(MEGABYTES as u64 - 2);
        assert!(begun.elapsed() > least, "{rate}: {MEGABYTES} MB in {:?}", begun.elapsed());
        configure(cluster.node(leads), (TOPIC_RESOURCE, TOPIC), replicas, None);
        configure(cluster.node(throttled), (BROKER_RESOURCE, &broker), rate, None);
        // On a machine that stands still now and then, one of a few must be quick.
        let mut unthrottled = (0..4).map(|_| {
            assert_eq!(reassign(cluster.node(leads), Some(&[leads])), 0);
            await_replicas(cluster.node(leads), &[leads]);
            let begun = Instant::now();
            assert_eq!(reassign(cluster.node(leads), Some(&[leads, added])), 0);
            await_replicas(cluster.node(leads), &[leads, added]);
            begun.elapsed()
        });
        assert!(unthrottled.any(|time| time < least), "without {rate} it is as slow");
    }
}
