//! `min.insync.replicas` asks for no more replicas than a partition is to have.

use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{create_topic, producer, send};
use crate::cluster::fenced::await_metadata;
use crate::cluster::moves::reassign::reassign_topic;
use crate::cluster::moves::recovery::{TOPIC_RESOURCE, configure};

#[test]
fn a_topic_with_fewer_replicas_than_the_minimum_takes_records() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = cluster.bootstrap();
    for (topic, replicas) in [("single", 1), ("triple", 3)] {
        create_topic(&bootstrap, topic, 1, replicas);
        set_minimum(cluster.node(1), topic, 4);
        assert_eq!(send(&producer(&bootstrap), topic, 0, "taken"), 0);
    }
}

/// A cluster of one node, for [`add_missing_replica`].
pub(crate) fn single_node(options: Options) -> Cluster {
    Cluster::start::<1>(options.property("thalweg.balance.enable", false))
}

/// Gives partition 0 of each topic a second replica on a dead node: with a minimum of 2 it refuses acks=all.
pub(crate) fn add_missing_replica(cluster: &mut Cluster, topics: &[&str]) {
    cluster.prepare_another().spawn();
    cluster.await_ready();
    cluster.node(2).kill9();
    for topic in topics {
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1, 2])), 0);
        await_metadata(cluster.node(1).bootstrap(), topic, |answer| {
            answer.brokers.len() == 1 && answer.topics[0].partitions[0].isr_nodes.len() == 1
        });
    }
}

/// Returns when every core of the node has the setting.
pub(crate) fn set_minimum(node: &Broker, topic: &str, replicas: usize) {
    configure(node, (TOPIC_RESOURCE, topic), "min.insync.replicas", Some(&replicas.to_string()));
}
