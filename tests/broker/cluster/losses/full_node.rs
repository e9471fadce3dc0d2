//! The drive of one node fills up: others lead instead, records are taken throughout, and it takes part again when there is room.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_testkit::SmallDisk;
use thalweg_testkit::{Broker, Cluster, Options};

use crate::asker::string;
use crate::cluster::client::{PATIENCE, config, create_topic, leader, producer, read, send};
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic, replicas};
use crate::wire::Client;

const TOPIC: &str = "grows";
const DISK_BYTES: usize = 160 << 20;
const RECORD_BYTES: usize = 900_000;
const TOPIC_CONFIG: i8 = 2;

#[test]
fn a_node_without_room_leads_nothing_until_there_is_some() {
    if !thalweg_testkit::have("full-node", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let _small = SmallDisk::mount(dir.path(), &format!("size={DISK_BYTES}"));
    let options = Options::default()
        .cores(1)
        .property("thalweg.wal.file.bytes", 8 << 20)
        .property("log.segment.bytes", 8 << 20)
        .property("log.segment.delete.delay.ms", 0)
        .property("log.retention.check.interval.ms", 500)
        .property("log.initial.task.delay.ms", 500)
        .property("thalweg.balance.enable", false)
        .property("leader.imbalance.check.interval.seconds", 1);
    let mut cluster = Cluster::prepare::<3>(options);
    let data = dir.path().join("data");
    let own = ("log.dirs".to_owned(), data.display().to_string());
    cluster.node(1).options_mut().properties.push(own);
    cluster.nodes.iter_mut().for_each(|node| node.spawn());
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    let producer = producer(&bootstrap);
    let value = "x".repeat(RECORD_BYTES);
    for _ in 0..DISK_BYTES / RECORD_BYTES + 20 {
        send(&producer, TOPIC, 0, &value);
    }
    await_metrics(cluster.node(1), &[("thalweg_disk_full", 1), ("thalweg_leaders", 0)]);
    assert_ne!(leader(&bootstrap, TOPIC, 0, -1), 1);

    let less = AlterableConfig::default().with_name(string("retention.bytes")).with_value(Some(string("20000000")));
    let topic = AlterConfigsResource::default().with_resource_type(TOPIC_CONFIG).with_resource_name(string(TOPIC));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic.with_configs(vec![less])]);
    assert_eq!(Client::connect(cluster.node(2).bootstrap()).ask(1, &request).responses[0].error_code, 0);
    await_metrics(cluster.node(1), &[("thalweg_disk_full", 0)]);
    let all = replicas(cluster.node(2), TOPIC).0;
    await_replicas_of(cluster.node(2), TOPIC, &all);
    // And it may lead again.
    assert_eq!(reassign_topic(cluster.node(2), TOPIC, Some(&[1, 2, 3])), 0);
    let until = Instant::now() + PATIENCE;
    while leader(&bootstrap, TOPIC, 0, -1) != 1 {
        assert!(Instant::now() < until, "{}", cluster.node(1).log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
    send(&producer, TOPIC, 0, "behind");
    assert_eq!(read(&bootstrap, TOPIC, 0).pop().unwrap(), "behind");
    cluster.nodes.iter_mut().for_each(|node| node.stop());
}

/// Node 1 leads, and all its followers are full.
fn moves_off_full_followers(from: &[i32], to: &[i32]) {
    if !thalweg_testkit::have("full-node", SmallDisk::NEEDS) {
        return;
    }
    let dirs: BTreeMap<_, _> = from[1..].iter().map(|node| (*node as usize, thalweg_testkit::scratch_dir())).collect();
    let _small: Vec<_> = dirs.values().map(|dir| SmallDisk::mount(dir.path(), &format!("size={DISK_BYTES}"))).collect();
    let options = Options::default().cores(1).property("thalweg.wal.file.bytes", 8 << 20);
    let on_small_disk = |node| dirs.get(&node).map(|dir| format!("log.dirs={}", dir.path().join("data").display()));
    let cluster = Cluster::start_with::<4>(options, |node| Vec::from_iter(on_small_disk(node)));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 2);
    assert_eq!(reassign_topic(cluster.get(1), TOPIC, Some(from)), 0);
    await_replicas_of(cluster.get(1), TOPIC, from);

    for (node, dir) in &dirs {
        // The reserve is a twentieth of the drive.
        let space = rustix::fs::statvfs(dir.path()).unwrap();
        let ballast_bytes = (space.f_bavail * space.f_frsize) as usize - DISK_BYTES / 22;
        std::fs::write(dir.path().join("ballast"), vec![1; ballast_bytes]).unwrap();
        await_metrics(cluster.get(*node), &[("thalweg_disk_full", 1), ("thalweg_leaders", 0)]);
    }
    send(&config(&bootstrap).set("acks", "1").create().unwrap(), TOPIC, 0, "uncommitted");

    assert_eq!(reassign_topic(cluster.get(1), TOPIC, Some(to)), 0);
    await_replicas_of(cluster.get(1), TOPIC, to);
    send(&producer(&bootstrap), TOPIC, 0, "moved");
    assert_eq!(read(&bootstrap, TOPIC, 0), ["uncommitted", "moved"]);
}

#[test]
fn one_of_two_replicas_leaves_a_full_follower_that_has_refused_records() {
    moves_off_full_followers(&[1, 2], &[1, 3]);
}

#[test]
fn a_partition_with_two_full_followers_moves() {
    moves_off_full_followers(&[1, 2, 3], &[1, 4]);
}

fn await_metrics(node: &Broker, wanted: &[(&str, u64)]) {
    let until = Instant::now() + PATIENCE;
    while wanted.iter().any(|(name, value)| node.metric(name) != *value) {
        assert!(Instant::now() < until, "{wanted:?} does not come:\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
}
