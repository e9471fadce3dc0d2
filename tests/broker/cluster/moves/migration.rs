//! Replicas of a busy core migrate to an idle one, under load, and are found there after a crash.

use std::time::Instant;

use rdkafka::producer::FutureProducer;
use thalweg_testkit::{Broker, Cluster, Options, soon};

use crate::cluster::client::{PATIENCE, config, create_topic, delete_topic, producer, read, send};
use crate::cluster::losses::damaged::lead;
use crate::cluster::losses::forgotten::{accept_loss, assert_refuses, await_sole_copy_on};
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic};
use crate::consumer::Consumer;

/// Groups 1 to 3: the first and the last are on core 1.
const TOPICS: [&str; 3] = ["a", "b", "c"];
const BUSY: [&str; 2] = ["a", "c"];

fn options() -> Options {
    let options = Options::default().cores(2).property("thalweg.balance.enable", false);
    options.property("thalweg.migration.interval.ms", 500).property("thalweg.migration.busy.percent", 0)
}

/// Writes the same to both busy topics until a replica of this node has migrated, and once more.
fn write_until_migrated(node: &Broker, producer: &FutureProducer) -> Vec<String> {
    let (mut values, until) = (Vec::new(), Instant::now() + PATIENCE);
    loop {
        let has_migrated = node.metric("thalweg_migrations_total") > 0;
        for _ in 0..20 {
            let value = values.len().to_string();
            assert_eq!(BUSY.map(|topic| send(producer, topic, 0, &value)), [i64::try_from(values.len()).unwrap(); 2]);
            values.push(value);
        }
        if has_migrated {
            return values;
        }
        assert!(Instant::now() < until, "nothing migrates:\n{}", node.log_tail());
    }
}

#[test]
fn a_sole_replica_migrates_without_an_error_for_its_producer() {
    let mut node = Broker::start(options());
    TOPICS.iter().for_each(|topic| create_topic(node.bootstrap(), topic, 1, 1));
    let never_retries = config(node.bootstrap()).set("retries", "0").set("linger.ms", "0").create().unwrap();
    let mut sessions = BUSY.map(|topic| Consumer::new(node.bootstrap(), topic, 1).idle());
    let mut values = write_until_migrated(&node, &never_retries);
    for (session, topic) in sessions.iter_mut().zip(BUSY) {
        session.read_up_to(&[values.len() as i64]);
        // The session's watch is on the replica's current core.
        assert_eq!(send(&never_retries, topic, 0, "last"), values.len() as i64);
        session.read_up_to(&[values.len() as i64 + 1]);
    }
    values.push("last".to_owned());
    for cores in [2, 3] {
        node.kill9();
        *node.options_mut() = options().cores(cores);
        node.restart();
        BUSY.iter().for_each(|topic| assert!(read(node.bootstrap(), topic, 0) == values, "{topic}, {cores} cores"));
    }
}

#[test]
fn an_accepted_loss_of_the_list_of_owners_loses_no_record() {
    let mut node = Broker::start(options());
    TOPICS.iter().for_each(|topic| create_topic(node.bootstrap(), topic, 1, 1));
    let mut values = write_until_migrated(&node, &producer(node.bootstrap()));

    // At first two cores hold the replica. The second round also needs a rehoming.
    for cores in [2, 3] {
        node.kill9();
        *node.options_mut() = Options::default().cores(cores);
        std::fs::remove_file(node.data_dir().join("thalweg/owners")).unwrap();
        assert_refuses(&mut node, "thalweg/owners");
        assert!(accept_loss(&node).contains("The loss is accepted"));

        node.restart();
        let writer = producer(node.bootstrap());
        values.push("later".to_owned());
        for topic in BUSY {
            send(&writer, topic, 0, "later");
            assert!(read(node.bootstrap(), topic, 0) == values, "{topic}, {cores} cores");
        }
        soon(|| (!node.data_dir().join("thalweg/loss-accepted").exists()).then_some(()));
    }
}

/// Kills the node, and removes the list.
fn lose_owners(node: &mut Broker) {
    node.kill9();
    std::fs::remove_file(node.data_dir().join("thalweg/owners")).unwrap();
}

#[test]
fn a_lost_list_of_owners_is_noticed_after_the_migrated_topic_was_created_again() {
    let mut node = Broker::start(options());
    TOPICS.iter().for_each(|topic| create_topic(node.bootstrap(), topic, 1, 1));
    write_until_migrated(&node, &producer(node.bootstrap()));

    // So much brings about a checkpoint without the migrated replica.
    let values = vec!["x".repeat(500_000); 100];
    for topic in BUSY {
        delete_topic(node.bootstrap(), topic);
        create_topic(node.bootstrap(), topic, 1, 1);
    }
    let writer = producer(node.bootstrap());
    for value in &values {
        send(&writer, "a", 0, value);
    }
    send(&writer, "c", 0, "only");

    lose_owners(&mut node);
    assert_refuses(&mut node, "thalweg/owners");
    accept_loss(&node);
    node.restart();
    assert!(read(node.bootstrap(), "a", 0) == values);
    assert_eq!(read(node.bootstrap(), "c", 0), ["only"]);
}

#[test]
fn the_state_that_a_replica_left_behind_is_not_trusted_without_its_core_and_the_list_of_owners() {
    let mut node = Broker::start(options());
    // The busy topics start on the controller's core, which stays.
    create_topic(node.bootstrap(), "first", 1, 1);
    TOPICS.iter().for_each(|topic| create_topic(node.bootstrap(), topic, 1, 1));
    write_until_migrated(&node, &producer(node.bootstrap()));

    lose_owners(&mut node);
    std::fs::remove_dir_all(node.data_dir().join("thalweg/core-1")).unwrap();
    assert_refuses(&mut node, "2 cores are affected");
}

#[test]
fn a_node_that_was_reduced_to_one_core_accepts_a_damaged_list_of_owners() {
    let mut node = Broker::start(options());
    TOPICS.iter().for_each(|topic| create_topic(node.bootstrap(), topic, 1, 1));
    let values = write_until_migrated(&node, &producer(node.bootstrap()));
    node.kill9();
    *node.options_mut() = options().cores(1);
    node.restart();

    node.kill9();
    std::fs::write(node.data_dir().join("thalweg/owners"), "damaged").unwrap();
    assert_refuses(&mut node, "thalweg/owners");
    accept_loss(&node);
    node.restart();
    BUSY.iter().for_each(|topic| assert!(read(node.bootstrap(), topic, 0) == values, "{topic}"));
}

#[test]
fn a_follower_migrates_and_is_replaced_when_its_new_core_is_lost() {
    let mut cluster = Cluster::start::<3>(options());
    let bootstrap = cluster.bootstrap();
    for topic in TOPICS {
        create_topic(&bootstrap, topic, 1, 3);
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1, 2, 3])), 0);
        await_replicas_of(cluster.node(1), topic, &[1, 2, 3]);
        lead(cluster.node(1), &bootstrap, topic);
    }
    let node = cluster.node(2);
    let values = write_until_migrated(node, &producer(&bootstrap));
    node.kill9();
    std::fs::remove_dir_all(node.data_dir().join("thalweg/core-0")).unwrap();
    node.restart();
    for topic in BUSY {
        await_replicas_of(cluster.node(1), topic, &[1, 2, 3]);
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[2, 1, 3])), 0);
        await_replicas_of(cluster.node(2), topic, &[2, 1, 3]);
        lead(cluster.node(2), &bootstrap, topic);
        assert!(read(&bootstrap, topic, 0) == values, "{topic}");
    }
}

#[test]
fn a_member_does_not_start_without_the_core_that_a_sole_copy_migrated_to() {
    let mut cluster = Cluster::start::<3>(options());
    let bootstrap = cluster.bootstrap();
    for topic in TOPICS {
        create_topic(&bootstrap, topic, 1, if BUSY.contains(&topic) { 1 } else { 3 });
    }
    for topic in BUSY {
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1])), 0);
        await_replicas_of(cluster.node(1), topic, &[1]);
    }
    let node = cluster.node(1);
    let values = write_until_migrated(node, &producer(&bootstrap));
    await_sole_copy_on(node, 0);
    node.kill9();

    let core = node.data_dir().join("thalweg/core-0");
    let away = node.dir().join("away");
    std::fs::rename(&core, &away).unwrap();
    assert_refuses(node, "core-0: the directory is missing");

    std::fs::rename(&away, &core).unwrap();
    node.restart();
    BUSY.iter().for_each(|topic| assert!(read(&bootstrap, topic, 0) == values, "{topic}"));
}
