//! Small forms of what goes wrong on large hosts.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::time::Duration;

use thalweg_protocol::messages::MetadataRequest;
use thalweg_testkit::{Broker, Cluster, Options, Signal, operate};

use crate::links::becomes;
use crate::links::site::Site;
use crate::wire::Client;

#[test]
fn a_burst_of_connections_waits_for_a_node_that_pauses() {
    let kernel_max: usize = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap().trim().parse().unwrap();
    let broker = Broker::start(Options::default());
    let address = broker.bootstrap().parse().unwrap();

    broker.pause();
    let connect = |_| TcpStream::connect_timeout(&address, Duration::from_secs(20)).ok();
    let connected = (0..kernel_max.min(300)).map_while(connect).count();
    broker.signal(Signal::Continue);
    assert_eq!(connected, kernel_max.min(300));
}

#[test]
fn a_stopped_nodes_partitions_go_to_both_others_and_rest_until_it_returns() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    cluster.get(1).await_brokers(3);
    let site = Site::at(cluster.get(1).bootstrap());
    site.run("topic create idle -p 60 -r 3");
    (1..=3).for_each(|node| cluster.get(node).await_metric("thalweg_raft_awake_groups", 0));
    let before = site.leaders("idle").unwrap();

    let stopped = [2, 3].into_iter().max_by_key(|node| before.iter().filter(|leader| *leader == node).count()).unwrap();
    let others = BTreeSet::from([1, 5 - stopped]);
    cluster.node(stopped).stop();
    becomes(Some(others.clone()), || {
        let orphans = site.leaders("idle")?.into_iter().zip(&before).filter(|(_, earlier)| **earlier == stopped);
        Some(orphans.map(|(heir, _)| heir).collect())
    });

    site.run("produce idle missed");
    others.iter().for_each(|node| cluster.get(*node).await_metric("thalweg_raft_awake_groups", 0));
    cluster.node(stopped).restart();
    becomes(180, || {
        let metadata = Client::connect(&site.bootstrap).ask(12, &MetadataRequest::default().with_topics(None));
        metadata.topics[0].partitions.iter().map(|partition| partition.isr_nodes.len()).sum::<usize>()
    });
}

#[test]
fn one_of_many_cores_compacts_with_all_the_memory_for_keys() {
    let settings = ["log.cleaner.dedupe.buffer.size=1048576", "log.cleaner.backoff.ms=200"];
    let broker = Broker::start(Options::default().cores(8).settings(&settings));
    let run = |line: &str| operate(broker.bootstrap(), line);
    run("topic create table -p 1 -c segment.ms=1 -c min.cleanable.dirty.ratio=0.01");

    // A core's share has room for 4 900 keys.
    let file = broker.dir().join("records");
    std::fs::write(&file, (0..20_000).map(|key| format!("{key}:old\n")).collect::<String>()).unwrap();
    run(&format!("produce table -K : --file {}", file.display()));
    ["0:new", "seal:1"].iter().for_each(|record| _ = run(&format!("produce table -K : {record}")));

    run("topic alter table --set cleanup.policy=compact");
    becomes(true, || run("consume table -e -f %k,").starts_with("1,"));
    broker.await_metric("thalweg_compaction_passes_total", 1);
}
