//! The copies of topics and of the metadata in a cluster without settings about replication.

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Options, await_mention, eventually, operate};

use crate::cluster::client::{producer, send};
use crate::cluster::fenced::await_metadata;

fn options() -> Options {
    Options::default().cores(1).settings(&["offsets.topic.num.partitions=2", "group.initial.rebalance.delay.ms=0"])
}

fn await_replicas(node: &str, topic: &str, count: usize) {
    await_metadata(node, topic, |answer| {
        let partitions = &answer.topics[0].partitions;
        !partitions.is_empty() && partitions.iter().all(|partition| partition.replica_nodes.len() == count)
    });
}

#[test]
fn three_nodes_keep_three_copies_by_default_even_while_one_is_down() {
    let mut cluster = Cluster::start::<3>(options());
    let node = cluster.get(1).bootstrap().to_owned();
    send(&producer(&node), "by-producer", 0, "first");
    await_replicas(&node, "by-producer", 3);

    cluster.node(3).kill9();
    await_metadata(&node, "by-producer", |answer| answer.brokers.len() == 2);
    operate(&node, "topic create by-command");
    await_replicas(&node, "by-command", 3);
}

#[test]
fn a_grown_cluster_survives_its_first_node_and_names_the_topics_that_would_not() {
    let mut cluster = Cluster::start::<1>(options());
    let first = cluster.bootstrap();
    operate(&first, "topic create early");
    operate(&first, "topic create scratch -r 1");
    operate(&first, "produce early one");
    operate(&first, "consume early -g billing -n 1");
    await_replicas(&first, "__consumer_offsets", 1);

    cluster.prepare_another().spawn();
    cluster.prepare_another().spawn();
    cluster.await_ready();
    let second = cluster.get(2).bootstrap().to_owned();
    await_mention(&second, "node voter 1", "the voters are 1,2,3");
    await_replicas(&second, "__consumer_offsets", 3);
    eventually(|| {
        let balance: Value = serde_json::from_str(&operate(&second, "cluster balance status --json")).unwrap();
        if balance["moving"] == 0 { Ok(()) } else { Err(balance.to_string()) }
    });

    await_mention(&second, "cluster health", "single copy       1 (early)");
    let health: Value = serde_json::from_str(&operate(&second, "cluster health --json")).unwrap();
    assert_eq!(health["single_copy"], json!(["early"]));

    cluster.node(1).kill9();
    await_mention(&second, "topic create later --if-not-exists", "later");
    await_mention(&second, "group list", "billing");
}
