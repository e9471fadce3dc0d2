//! The members of the controller's group: shown by any node, added, removed, and forgotten when they are gone for good.

use std::time::Instant;

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::describe_quorum_request::{PartitionData as Asked, TopicData};
use thalweg_protocol::messages::describe_quorum_response::PartitionData;
use thalweg_protocol::messages::{
    AddRaftVoterRequest, BrokerId, DeleteTopicsRequest, DescribeClusterRequest, DescribeQuorumRequest,
    RemoveRaftVoterRequest, UnregisterBrokerRequest,
};
use thalweg_testkit::{Broker, Cluster, Options};
use uuid::Uuid;

use crate::cluster::client::{PATIENCE, create_topic, producer, send};
use crate::cluster::fenced::{await_metadata, ids, name, partitions};
use crate::wire::Client;

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const INVALID_REQUEST: i16 = 42;
const BROKER_ID_NOT_REGISTERED: i16 = 102;
const INCONSISTENT_CLUSTER_ID: i16 = 104;
const DUPLICATE_VOTER: i16 = 126;
const VOTER_NOT_FOUND: i16 = 127;

/// The quorum as one node tells it.
fn quorum(node: &str) -> PartitionData {
    let topic = TopicData::default()
        .with_topic_name(name("__cluster_metadata"))
        .with_partitions(vec![Asked::default().with_partition_index(0)]);
    let answer = Client::connect(node).ask(2, &DescribeQuorumRequest::default().with_topics(vec![topic]));
    let partition = answer.topics[0].partitions[0].clone();
    if partition.error_code == 0 {
        let listed = answer.nodes.iter().map(|node| node.node_id).collect::<Vec<_>>();
        assert_eq!(ids(&listed), voters(&partition), "{answer:?}");
        assert!(answer.nodes.iter().all(|node| !node.listeners.is_empty()), "{answer:?}");
    }
    partition
}

fn voters(of: &PartitionData) -> Vec<i32> {
    ids(&of.current_voters.iter().map(|one| one.replica_id).collect::<Vec<_>>())
}

fn observers(of: &PartitionData) -> Vec<i32> {
    ids(&of.observers.iter().map(|one| one.replica_id).collect::<Vec<_>>())
}

pub(crate) fn await_quorum(node: &str, wanted: impl Fn(&PartitionData) -> bool) -> PartitionData {
    let until = Instant::now() + PATIENCE;
    loop {
        let answer = quorum(node);
        if answer.error_code == 0 && wanted(&answer) {
            return answer;
        }
        assert!(Instant::now() < until, "{node} still says {answer:?}");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

/// All are caught up.
pub(crate) fn is_whole(of: &PartitionData) -> bool {
    let all = of.current_voters.iter().chain(&of.observers);
    let mut all = all.filter(|one| one.replica_id != of.leader_id);
    all.all(|one| one.log_end_offset >= of.high_watermark && one.last_caught_up_timestamp > 0)
}

fn directory(of: &PartitionData, node: i32) -> Uuid {
    let mut all = of.current_voters.iter().chain(&of.observers);
    all.find(|one| one.replica_id == BrokerId(node)).unwrap().replica_directory_id
}

fn add(at: &str, node: i32, directory: Uuid, cluster: Option<&str>) -> i16 {
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(cluster.map(|id| StrBytes::from_string(id.to_owned())))
        .with_timeout_ms(10_000)
        .with_voter_id(node)
        .with_voter_directory_id(directory);
    Client::connect(at).ask(1, &request).error_code
}

fn remove(at: &str, node: i32, directory: Uuid) -> i16 {
    let request =
        RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(node).with_voter_directory_id(directory);
    Client::connect(at).ask(0, &request).error_code
}

fn unregister(at: &str, node: i32) -> i16 {
    Client::connect(at).ask(0, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(node))).error_code
}

#[test]
fn members_of_the_controllers_group_are_shown_added_removed_and_forgotten() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let joined = cluster.prepare_another();
    joined.spawn();
    joined.await_ready().unwrap_or_else(|error| panic!("{error}"));
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.bootstrap().to_owned()).collect();
    let founded = |of: &PartitionData| voters(of) == [1, 2, 3] && observers(of) == [4] && is_whole(of);
    let told: Vec<PartitionData> = nodes.iter().map(|node| await_quorum(node, founded)).collect();
    assert!(told.iter().all(|one| (one.leader_id, one.leader_epoch) == (told[0].leader_id, told[0].leader_epoch)));

    // Added by any node; who is not meant, or votes already, is refused.
    let directories: Vec<Uuid> = (1..=4).map(|node| directory(&told[0], node)).collect();
    assert_eq!(add(&nodes[0], 4, Uuid::from_u128(7), None), INVALID_REQUEST);
    assert_eq!(add(&nodes[0], 5, Uuid::from_u128(7), None), INVALID_REQUEST);
    assert_eq!(add(&nodes[0], 4, directories[3], Some("another")), INCONSISTENT_CLUSTER_ID);
    assert_eq!(add(&nodes[1], 4, directories[3], None), 0);
    assert_eq!(add(&nodes[1], 4, directories[3], None), DUPLICATE_VOTER);
    assert_eq!(add(&nodes[1], 4, Uuid::from_u128(7), None), DUPLICATE_VOTER);
    await_quorum(&nodes[3], |of| voters(of) == [1, 2, 3, 4] && is_whole(of));

    // The leader leaves, and somebody else leads.
    let leader = quorum(&nodes[0]).leader_id.0;
    let of_leader = directories[leader as usize - 1];
    assert_eq!(remove(&nodes[2], leader, Uuid::from_u128(7)), VOTER_NOT_FOUND);
    assert_eq!(remove(&nodes[2], leader, of_leader), 0);
    assert_eq!(remove(&nodes[2], leader, of_leader), VOTER_NOT_FOUND);
    let rest: Vec<i32> = (1..=4).filter(|node| *node != leader).collect();
    for node in &nodes {
        await_quorum(node, |of| voters(of) == rest && observers(of) == [leader] && of.leader_id.0 != leader);
    }

    // Nobody is forgotten over the end of all processes.
    cluster.nodes.iter_mut().for_each(Broker::kill9);
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    await_quorum(&nodes[0], |of| voters(of) == rest && observers(of) == [leader] && is_whole(of));

    // A node is unregistered when it is down and has nothing.
    create_topic(&cluster.bootstrap(), "held", 1, 4);
    assert_eq!(unregister(&nodes[0], 9), BROKER_ID_NOT_REGISTERED);
    assert_eq!(unregister(&nodes[0], 4), INVALID_REQUEST, "it runs");
    cluster.node(4).kill9();
    for node in &nodes[..3] {
        await_metadata(node, "held", |answer| answer.brokers.len() == 3 && partitions(answer)[0].error_code == 0);
    }
    assert_eq!(unregister(&nodes[0], 4), INVALID_REQUEST, "it has a replica");
    let (one, of_one) = (rest[0], directories[rest[0] as usize - 1]);
    assert_eq!(remove(&nodes[0], one, of_one), INVALID_REQUEST, "of those that would vote then, half are down");
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![name("held")]).with_timeout_ms(10_000);
    assert_eq!(Client::connect(&nodes[1]).ask(5, &delete).responses[0].error_code, 0);
    await_metadata(&nodes[0], "held", |answer| answer.topics[0].error_code == UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(unregister(&nodes[0], 4), 0);
    assert_eq!(unregister(&nodes[0], 4), BROKER_ID_NOT_REGISTERED);
    // The observer takes the free seat.
    await_quorum(&nodes[1], |of| voters(of) == [1, 2, 3] && observers(of).is_empty());
    let request = DescribeClusterRequest::default().with_endpoint_type(1).with_include_fenced_brokers(true);
    let known = Client::connect(&nodes[0]).ask(2, &request).brokers;
    assert_eq!(ids(&known.iter().map(|broker| broker.broker_id).collect::<Vec<_>>()), [1, 2, 3]);
    create_topic(&nodes[..3].join(","), "after", 1, 3);
    send(&producer(&nodes[..3].join(",")), "after", 0, "it goes on");
}
