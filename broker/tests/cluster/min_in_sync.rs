//! `min.insync.replicas` asks for no more replicas than a partition is to have.

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use crate::cluster::client::{create_topic, producer, send};
use crate::cluster::fenced::await_metadata;
use crate::cluster::reassign::reassign_topic;
use crate::support::{Broker, Cluster, Options};
use crate::wire::Client;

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
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_static_str("min.insync.replicas"))
        .with_value(Some(StrBytes::from_string(replicas.to_string())));
    let resource = AlterConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(StrBytes::from_string(topic.to_owned()))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(Client::connect(node.bootstrap()).ask(1, &request).responses[0].error_code, 0);
}
