//! A node that lost its data directory gets its replicas again, and votes with none that it forgot.

use std::time::{Duration, Instant};

use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, read, send};
use crate::cluster::moves::maintenance::ask;
use crate::cluster::moves::reassign::{TOPIC, await_replicas, directory};

#[test]
fn a_wiped_node_is_in_sync_again_and_another_may_go() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(2));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    create_topic(&bootstrap, "beside", 4, 3);
    let producer = producer(&bootstrap);
    let mut written = Vec::new();
    let mut write = |count: usize| {
        for _ in 0..count {
            let value = written.len().to_string();
            send(&producer, TOPIC, 0, &value);
            written.push(value);
        }
        written.clone()
    };
    write(50);
    let wiped = leader(&bootstrap, TOPIC, 0, -1);
    cluster.node(wiped).kill9();
    std::fs::remove_dir_all(cluster.node(wiped).data_dir()).unwrap();
    write(20);
    cluster.node(wiped).restart();
    // It is made anew once the old one has gone.
    let until = Instant::now() + PATIENCE;
    while !directory(cluster.node(wiped)).exists() {
        assert!(Instant::now() < until, "{}", cluster.node(wiped).log_tail());
        std::thread::sleep(Duration::from_millis(20));
    }
    for node in 1..=3 {
        await_replicas(cluster.node(node), &[1, 2, 3]);
    }
    // It votes on the metadata again, without which nothing of that could change with another one away.
    let until = Instant::now() + PATIENCE;
    while votes_owed(cluster.node(wiped)) > 0 {
        assert!(Instant::now() < until, "{}", cluster.node(wiped).log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
    // Now it counts: with another one away, nothing is written without it.
    let away = wiped % 3 + 1;
    cluster.node(away).kill9();
    leader(&bootstrap, TOPIC, 0, away);
    create_topic(&bootstrap, "behind", 1, 1);
    let expected = write(20);
    assert_eq!(read(&bootstrap, TOPIC, 0), expected);
    // All it has is durable, and it is a voter as any other.
    cluster.node(wiped).restart();
    let expected = write(20);
    assert_eq!(read(&bootstrap, TOPIC, 0), expected);
    cluster.node(away).restart();
    await_replicas(cluster.node(away), &[1, 2, 3]);
}

/// Nodes that are to vote on the metadata again.
pub fn votes_owed(node: &Broker) -> usize {
    let AdminReply::Nodes(nodes) = ask(node.bootstrap(), &AdminRequest::Nodes) else { panic!("no nodes") };
    nodes.iter().filter(|duty| duty.is_owed_vote).count()
}
