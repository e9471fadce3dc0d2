//! Cluster levels that no release has: nodes that are too old or too new. `upgrades` runs the real releases.

use std::time::{Duration, Instant};

use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, producer, read, send};
use crate::cluster::metadata::{create_many, is_cut};

/// A node says that it knows other levels than it does, as one of another release would.
const LEVELS: &str = "THALWEG_TEST_LEVELS";
const RAISED: &str = "the cluster is at level 6";

/// As another release, if levels are given.
fn spawn_as(node: &mut Broker, levels: Option<&str>) {
    let env = &mut node.options_mut().env;
    env.retain(|(key, _)| key != LEVELS);
    env.extend(levels.map(|levels| (LEVELS.to_owned(), levels.to_owned())));
    node.spawn();
}

fn upgrade(node: &mut Broker) {
    spawn_as(node, None);
    node.await_ready().unwrap_or_else(|error| panic!("{error}"));
}

#[test]
fn nodes_are_upgraded_one_after_the_other_and_what_is_new_is_used_when_all_are() {
    let options = Options::default()
        .cores(1)
        .env(LEVELS, "1-1")
        .property("metadata.log.max.record.bytes.between.snapshots", 16_384)
        .property("log.segment.delete.delay.ms", 0);
    let mut cluster = Cluster::start::<3>(options);
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, "rolling", 1, 3);
    for node in 1..=3 {
        assert!(!cluster.node(node).log().contains(RAISED), "while node {node} is as old as before");
        send(&producer(&bootstrap), "rolling", 0, &format!("before {node}"));
        cluster.node(node).stop();
        if node == 3 {
            // Only the old one is left, and it is away: it may come back as it was.
            create_many(cluster.nodes[0].bootstrap(), (0..30).map(|n| format!("mixed-{n}")));
            std::thread::sleep(Duration::from_secs(2));
            assert!(cluster.nodes[..2].iter().all(|node| !node.log().contains(RAISED) && !is_cut(node)));
        }
        upgrade(cluster.node(node));
    }
    cluster.nodes.iter().for_each(|node| node.await_log(RAISED));
    create_many(cluster.nodes[0].bootstrap(), (0..30).map(|n| format!("new-{n}")));
    let until = Instant::now() + PATIENCE;
    while !cluster.nodes.iter().all(is_cut) {
        assert!(Instant::now() < until, "the log of the cluster's metadata was not cut");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(read(&bootstrap, "rolling", 0), ["before 1", "before 2", "before 3"]);

    // There is no way back: the node says so, whatever it read last.
    spawn_as(cluster.node(3), Some("1-1"));
    cluster.node(3).await_log("install a newer release on node 3");
    std::thread::sleep(Duration::from_secs(3));
    assert!(!cluster.node(3).admin_get("/ready").is_ok_and(|(status, _)| status == 200), "it went back");
    upgrade(cluster.node(3));

    // Others that come are refused, and both sides say why.
    for (levels, why) in [("1-1", "install a newer release on node 4"), ("7-8", "upgrade all other nodes")] {
        if cluster.nodes.len() == 3 {
            cluster.prepare_another();
        }
        let joining = cluster.node(4);
        spawn_as(joining, Some(levels));
        joining.await_log(why);
        let told = cluster.nodes[..3].iter().filter(|node| node.log().contains(why)).count();
        assert!(told > 0, "no log of the others says \"{why}\"");
    }
    upgrade(cluster.node(4));
    create_topic(&bootstrap, "all", 1, 4);
    send(&producer(&bootstrap), "all", 0, "it goes on");
}
