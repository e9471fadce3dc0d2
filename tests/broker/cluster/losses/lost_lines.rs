//! Nodes return with replicas whose incarnations or group ids a recovery of the metadata has lost.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_testkit::{Broker, Cluster, Options, Signal, try_operate};

use super::lost_majority::{await_nobody_leads, await_that, keep, report};
use crate::cluster::client::{PATIENCE, config, producer, read, send};
use crate::cluster::moves::maintenance::ask;
use crate::cluster::moves::reassign::await_replicas_of;

const TOPIC: &str = "orders";
const LOST: &str = "only the lost nodes had this record";

fn start() -> Cluster {
    Cluster::start::<3>(Options::default().cores(2).property("thalweg.balance.enable", false))
}

/// Returns whether the creation was confirmed in time.
fn create_on(node: &Broker, id: i32, topic: &str, replicas: &[i32], time_max: Duration) -> bool {
    let admin: AdminClient<DefaultClientContext> = config(node.bootstrap()).create().unwrap();
    let assignment = [replicas];
    let topic = NewTopic::new(topic, 1, TopicReplication::Variable(&assignment)).set("min.insync.replicas", "1");
    let options = AdminOptions::new().broker_id(id).request_timeout(Some(time_max));
    let created = futures::executor::block_on(admin.create_topics([&topic], &options));
    created.is_ok_and(|results| results.iter().all(Result::is_ok))
}

fn keep_metadata(cluster: &mut Cluster, id: i32) {
    let node = cluster.node(id);
    node.await_log("serving only operators' requests");
    await_nobody_leads(node);
    keep(node, id).unwrap();
    node.await_ready().unwrap();
}

fn await_quarantined(node: &Broker) {
    let entries = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().map(|entry| entry.unwrap().path());
    await_that("the lost record is not in the quarantine", node, || {
        let mut files = entries(node.data_dir().join("quarantine")).flat_map(entries).flat_map(entries);
        files.any(|file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).contains(LOST))
    });
}

#[test]
fn a_replica_that_only_the_lost_nodes_recovered_stops_no_current_one() {
    let mut cluster = start();
    cluster.prepare_another().spawn();
    cluster.await_ready();
    cluster.nodes.iter().for_each(|node| node.await_brokers(4));
    assert!(create_on(cluster.node(1), 1, TOPIC, &[1, 4, 2], PATIENCE));
    await_replicas_of(cluster.node(2), TOPIC, &[1, 4, 2]);
    send(&producer(&cluster.bootstrap()), TOPIC, 0, "before");

    // Nodes 2 and 3 have the controller, and recover the partition.
    cluster.node(1).kill9();
    cluster.node(4).kill9();
    let second = cluster.node(2);
    await_that("the partition is not recovered", second, || {
        let recovery = AdminRequest::Keep { topic: TOPIC.to_owned(), partition: 0, node: 2, without_store: false };
        ask(second.bootstrap(), &recovery) == AdminReply::Done || second.log().contains("continues as the only voter")
    });
    send(&producer(second.bootstrap()), TOPIC, 0, LOST);

    // Nodes 1 and 4 have the partition, and recover the metadata.
    cluster.node(2).kill9();
    cluster.node(3).kill9();
    cluster.node(1).spawn();
    cluster.node(4).spawn();
    keep_metadata(&mut cluster, 1);
    cluster.node(4).await_ready().unwrap();
    send(&producer(cluster.node(1).bootstrap()), TOPIC, 0, "kept");

    cluster.node(2).spawn();
    cluster.node(3).spawn();
    cluster.await_ready();
    await_quarantined(cluster.node(2));
    await_replicas_of(cluster.node(2), TOPIC, &[1, 4, 2]);
    send(&producer(&cluster.bootstrap()), TOPIC, 0, "after");

    assert_eq!(read(&cluster.bootstrap(), TOPIC, 0), ["before", "kept", "after"]);

    // A reader of the lost record repeats the one in its place.
    await_that("the partition has not forked", cluster.get(1), || {
        let described = try_operate(cluster.get(1).bootstrap(), "topic describe orders --json").unwrap_or_default();
        serde_json::from_str(&described).is_ok_and(|it: serde_json::Value| it["topics"][0]["forks"][0]["offset"] == 1)
    });
    for id in [1, 4] {
        assert!(!cluster.node(id).log().contains("which stops"), "{}", cluster.node(id).log_tail());
    }
}

/// A stopped cluster, and its nodes. Only the first has the creation of [`TOPIC`] in its log. `None` if that node
/// resigned before the request arrived.
fn with_uncommitted_creation() -> Option<(Cluster, [i32; 3])> {
    let mut cluster = start();
    // A node learns durably of a commit, such as that of the cluster level, with later entries.
    assert!(create_on(cluster.node(1), 1, "early", &[1, 2, 3], PATIENCE));
    await_replicas_of(cluster.node(1), "early", &[1, 2, 3]);

    let leader = report(cluster.node(1)).leader?;
    let nodes = [leader, leader % 3 + 1, (leader + 1) % 3 + 1];
    nodes[1..].iter().for_each(|id| cluster.node(*id).pause());
    assert!(!create_on(cluster.node(leader), leader, TOPIC, &nodes, Duration::from_secs(1)));
    nodes[1..].iter().for_each(|id| cluster.node(*id).kill9());

    let is_logged = report(cluster.node(leader)).changes.iter().any(|change| change.what.contains(TOPIC));
    cluster.node(leader).kill9();
    is_logged.then_some((cluster, nodes))
}

#[test]
fn two_topics_with_one_group_id_share_no_records() {
    let (mut cluster, nodes) = (0..5).find_map(|_| with_uncommitted_creation()).unwrap();
    let [kept, lost @ ..] = nodes;

    lost.iter().for_each(|id| cluster.node(*id).spawn());
    lost.iter().for_each(|id| cluster.node(*id).await_ready().unwrap());
    assert!(create_on(cluster.node(lost[0]), lost[0], "other", &[lost[0], lost[1], kept], PATIENCE));
    send(&producer(cluster.node(lost[0]).bootstrap()), "other", 0, LOST);

    // They return with a running leader of that group id.
    lost.iter().for_each(|id| cluster.node(*id).pause());
    cluster.node(kept).spawn();
    keep_metadata(&mut cluster, kept);
    lost.iter().for_each(|id| cluster.node(*id).signal(Signal::Continue));

    lost.iter().for_each(|id| await_quarantined(cluster.node(*id)));
    await_replicas_of(cluster.node(kept), TOPIC, &nodes);
    assert_eq!(send(&producer(&cluster.bootstrap()), TOPIC, 0, "first"), 0);
    assert_eq!(read(&cluster.bootstrap(), TOPIC, 0), ["first"]);
}
