//! Cluster levels, with nodes that imitate other releases. `upgrades` and the archives have the real ones.

use std::time::Duration;

use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{create_topic, producer, read, send};

/// A node says that it knows other levels than it does, as one of another release would.
const LEVELS: &str = "THALWEG_TEST_LEVELS";
const OLD_RELEASE: &str = "1-5";
const PREVIOUS_RELEASE: &str = "1-6";
const LATER_RELEASE: &str = "8-9";

/// Long enough for a leader to raise the level several times over.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// As another release, if levels are given.
fn spawn_as(node: &mut Broker, levels: Option<&str>) {
    let env = &mut node.options_mut().env;
    env.retain(|(key, _)| key != LEVELS);
    env.extend(levels.map(|levels| (LEVELS.to_owned(), levels.to_owned())));
    node.spawn();
}

fn start_as(node: &mut Broker, levels: Option<&str>) {
    spawn_as(node, levels);
    node.await_ready().unwrap_or_else(|error| panic!("{error}"));
}

fn is_ready(node: &Broker) -> bool {
    node.admin_get("/ready").is_ok_and(|(status, _)| status == 200)
}

fn at_level(level: u16) -> String {
    format!("the cluster is at level {level}")
}

fn has_logged(nodes: &[Broker], text: &str) -> bool {
    nodes.iter().any(|node| node.log().contains(text))
}

#[test]
fn nodes_are_upgraded_one_after_the_other_and_what_is_new_is_used_when_all_are() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1).env(LEVELS, PREVIOUS_RELEASE));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, "rolling", 1, 3);

    for node in 1..=3 {
        send(&producer(&bootstrap), "rolling", 0, &format!("before {node}"));
        cluster.node(node).stop();
        if node == 3 {
            // Only the old one is left, and it is away: it may come back as it was.
            std::thread::sleep(QUIET_TIME);
        }
        assert!(!has_logged(&cluster.nodes, &at_level(7)), "while node {node} is as old as before");
        start_as(cluster.node(node), None);
    }
    cluster.nodes.iter().for_each(|node| node.await_log(&at_level(7)));
    assert_eq!(read(&bootstrap, "rolling", 0), ["before 1", "before 2", "before 3"]);

    // There is no way back: the node says so, whatever it read last.
    cluster.node(3).stop();
    spawn_as(cluster.node(3), Some(PREVIOUS_RELEASE));
    cluster.node(3).await_log("install a newer release on node 3");
    std::thread::sleep(QUIET_TIME);
    assert!(!is_ready(cluster.node(3)), "it went back");
    start_as(cluster.node(3), None);

    // Others that come are refused, and both sides say why.
    cluster.prepare_another();
    let refusals = [
        (OLD_RELEASE, "levels 1 to 5: install a newer release on node 4"),
        (PREVIOUS_RELEASE, "levels 1 to 6: install a newer release on node 4"),
        (LATER_RELEASE, "upgrade all other nodes"),
    ];
    for (levels, why) in refusals {
        spawn_as(cluster.node(4), Some(levels));
        cluster.node(4).await_log(why);
        cluster.node(1).await_log(why);
    }
    start_as(cluster.node(4), None);
    create_topic(&bootstrap, "all", 1, 4);
    send(&producer(&bootstrap), "all", 0, "it goes on");
}

#[test]
fn a_new_cluster_does_not_climb_through_the_levels() {
    let cluster = Cluster::start::<3>(Options::default().cores(2));
    cluster.nodes.iter().for_each(|node| node.await_log(&at_level(7)));
    for level in 1..=5 {
        assert!(!has_logged(&cluster.nodes, &at_level(level)));
    }
    assert!(!has_logged(&cluster.nodes, "stop all nodes"), "nothing needs an upgrade");
}

#[test]
fn a_founder_or_a_joiner_with_the_previous_release_holds_the_level() {
    let mut cluster = Cluster::prepare::<3>(Options::default().cores(1));
    for (node, levels) in [(1, None), (2, None), (3, Some(PREVIOUS_RELEASE))] {
        spawn_as(cluster.node(node), levels);
    }
    cluster.await_ready();
    cluster.nodes.iter().for_each(|node| node.await_log(&at_level(6)));

    start_as(cluster.prepare_another(), Some(PREVIOUS_RELEASE));
    cluster.node(3).stop();
    start_as(cluster.node(3), None);
    std::thread::sleep(QUIET_TIME);
    assert!(!has_logged(&cluster.nodes, &at_level(7)));

    cluster.node(4).stop();
    start_as(cluster.node(4), None);
    cluster.nodes.iter().for_each(|node| node.await_log(&at_level(7)));
}

#[test]
fn no_cluster_is_founded_with_an_old_release() {
    let mut cluster = Cluster::prepare::<2>(Options::default().cores(1));
    spawn_as(cluster.node(1), None);
    spawn_as(cluster.node(2), Some(OLD_RELEASE));

    let refusal =
        "node 2 runs a release before 0.4.0, which forms no cluster with the release of node 1: stop all nodes";
    cluster.nodes.iter().for_each(|node| node.await_log(refusal));
    assert!(!has_logged(&cluster.nodes, "founding a cluster"));

    cluster.node(2).stop();
    spawn_as(cluster.node(2), None);
    cluster.await_ready();
}

#[test]
fn a_node_with_old_metadata_serves_only_after_the_raise() {
    let mut node = Broker::prepare(Options::default().cores(2));
    spawn_as(&mut node, Some(OLD_RELEASE));
    node.await_log(&at_level(5));
    node.stop();

    // It imitates a node whose leader cannot raise the level.
    spawn_as(&mut node, Some(OLD_RELEASE));
    node.await_log("the metadata is at cluster level 5, and this release serves from level 6 on");
    std::thread::sleep(QUIET_TIME);
    assert!(!is_ready(&node));
    node.stop();

    start_as(&mut node, None);
    node.await_log(&at_level(7));
    create_topic(node.bootstrap(), "raised", 2, 1);
    send(&producer(node.bootstrap()), "raised", 1, "it serves");
    assert_eq!(read(node.bootstrap(), "raised", 1), ["it serves"]);
}
