//! Write caching: what survives which crashes (docs/applications/guarantees.md).

use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{create_topic, leader, producer, read, send};
use crate::cluster::fenced::{await_metadata, ids, partitions};

const TOPIC: &str = "cached";

fn caching() -> Options {
    Options::default().cores(1).property("thalweg.write.caching", true).property("auto.leader.rebalance.enable", false)
}

fn await_in_sync(node: &Broker, nodes: &[i32]) {
    await_metadata(node.bootstrap(), TOPIC, |answer| ids(&partitions(answer)[0].isr_nodes) == nodes);
}

#[test]
fn cached_records_survive_kill_9_of_any_one_node() {
    let mut cluster = Cluster::start::<3>(caching());
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    let (writer, mut values) = (producer(&bootstrap), Vec::new());
    for round in 0..4 {
        let led_by = leader(&bootstrap, TOPIC, 0, -1);
        await_in_sync(cluster.node(led_by), &[1, 2, 3]);
        for number in 0..20 {
            values.push(format!("{round}-{number}"));
            assert_eq!(send(&writer, TOPIC, 0, values.last().unwrap()) as usize, values.len() - 1);
        }
        let victim = cluster.node(if round % 2 == 0 { led_by } else { led_by % 3 + 1 });
        victim.kill9();
        victim.restart();
    }
    assert_eq!(read(&bootstrap, TOPIC, 0), values);
}

#[test]
fn while_a_replica_is_down_acknowledged_records_are_durable() {
    let mut cluster = Cluster::start::<3>(caching());
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    cluster.node(3).kill9();
    let (writer, values) = (producer(&bootstrap), ["a", "b", "c"]);
    values.into_iter().for_each(|value| _ = send(&writer, TOPIC, 0, value));
    (1..=2).for_each(|node| cluster.node(node).kill9());
    (1..=3).for_each(|node| cluster.node(node).spawn());
    cluster.await_ready();
    assert_eq!(read(&bootstrap, TOPIC, 0), values);
}

/// Whether a record that a sole replica has acknowledged is still there after `end` and a restart.
fn survives(broker: &mut Broker, end: fn(&mut Broker)) -> bool {
    let (writer, value) = (producer(broker.bootstrap()), broker.pid().to_string());
    send(&writer, TOPIC, 0, &value);
    end(broker);
    broker.restart();
    read(broker.bootstrap(), TOPIC, 0).contains(&value)
}

#[test]
fn a_sole_replica_loses_cached_records_at_kill_9_but_not_at_a_clean_stop() {
    let mut broker = Broker::start(caching());
    create_topic(broker.bootstrap(), TOPIC, 1, 1);
    assert!(survives(&mut broker, Broker::stop));
    // On a busy machine the kill can come after the deferred write.
    assert!((0..20).any(|_| !survives(&mut broker, Broker::kill9)), "no write was deferred");
}

#[test]
fn the_flush_settings_bound_what_is_lost() {
    for (key, value) in [("log.flush.interval.messages", 1), ("log.flush.interval.ms", 0)] {
        let mut broker = Broker::start(caching().property(key, value));
        create_topic(broker.bootstrap(), TOPIC, 1, 1);
        assert!((0..3).all(|_| survives(&mut broker, Broker::kill9)), "{key}");
    }
}
