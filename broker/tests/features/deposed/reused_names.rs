//! A node that lags behind the metadata never takes a new topic's name for the deleted topic.

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use thalweg_protocol::messages::{BrokerId, CreateTopicsRequest, DeleteTopicsRequest, TopicName};
use thalweg_testkit::{Cluster, Signal};

use super::reads::{TOPIC, commit, offset_fetch};
use super::{KEY, start, until};
use crate::consumer::produce_request;
use crate::wire::Client;

/// It joins later, so it has no vote and the controller does not wait for it.
pub(super) const LAGGING: i32 = 4;

pub(super) fn start_with_lagging_node() -> Cluster {
    let mut cluster = start();
    let node = cluster.prepare_another();
    *node.options_mut() = node.options_mut().clone().property("thalweg.wal.write.interval.us", 100_000);
    node.spawn();
    cluster.await_ready();
    cluster
}

pub(super) fn create(client: &mut Client, name: TopicName, node: i32) {
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(node)]);
    let topic = CreatableTopic::default().with_name(name).with_num_partitions(-1).with_replication_factor(-1);
    let topics = vec![topic.with_assignments(vec![replicas])];
    let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(30_000);
    let created = client.ask(7, &request).topics.remove(0);
    assert_eq!(created.error_code, 0, "{created:?}");
}

fn delete(client: &mut Client) {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![TOPIC]).with_timeout_ms(30_000);
    assert_eq!(client.ask(5, &request).responses[0].error_code, 0);
}

fn produce(client: &mut Client) -> i16 {
    client.ask(9, &produce_request(&KEY, 0, b"record")).responses[0].partition_responses[0].error_code
}

#[test]
fn a_lagging_node_serves_no_deleted_topic_under_a_reused_name() {
    let cluster = start_with_lagging_node();
    let mut admin = Client::connect(cluster.get(1).bootstrap());
    let mut client = Client::connect(cluster.get(LAGGING).bootstrap());
    create(&mut admin, TopicName("__consumer_offsets".into()), LAGGING);

    for _ in 0..5 {
        create(&mut admin, TOPIC, LAGGING);
        until(|| (produce(&mut client) == 0).then_some(()));
        assert_eq!(commit(&cluster, 0, 1), LAGGING);

        delete(&mut admin);
        create(&mut admin, TOPIC, 1);
        let refusals = [ErrorCode::UnknownTopicOrPartition.code(), ErrorCode::NotLeaderOrFollower.code()];
        assert!(refusals.contains(&produce(&mut client)), "the deleted topic has taken a record");
        assert_eq!(client.ask(8, &offset_fetch()).groups[0].topics, []);
        delete(&mut admin);
    }
}

#[test]
fn a_name_is_reused_while_a_node_is_down() {
    let cluster = start_with_lagging_node();
    let mut admin = Client::connect(cluster.get(1).bootstrap());
    create(&mut admin, TOPIC, LAGGING);

    cluster.get(LAGGING).pause();
    delete(&mut admin);
    create(&mut admin, TOPIC, 1);
    until(|| (produce(&mut admin) == 0).then_some(()));
    cluster.get(LAGGING).signal(Signal::Continue);
}
