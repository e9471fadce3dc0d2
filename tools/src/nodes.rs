//! Queries that several commands share: all nodes, including down ones, and the controller's members.

use thalweg_client::metadata::known;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use thalweg_protocol::messages::describe_quorum_request::{PartitionData as AskedPartition, TopicData};
use thalweg_protocol::messages::describe_quorum_response::PartitionData;
use thalweg_protocol::messages::{DescribeClusterRequest, DescribeQuorumRequest, TopicName};
use thalweg_protocol::{Request as _, StrBytes};

use crate::cluster::Cluster;
use crate::failure::Failure;

/// Kafka's endpoint type of brokers.
const BROKERS: i8 = 1;
/// The first version that lists fenced brokers.
const FENCED_VERSION: i16 = 2;

/// The cluster's id and all registered brokers, by id. Kafka before 4.0 lists only those that are up.
pub(crate) fn nodes(cluster: &mut Cluster) -> Result<(String, Vec<DescribeClusterBroker>), Failure> {
    if !cluster.any()?.versions()?.serves(DescribeClusterRequest::KEY) {
        return nodes_in_metadata(cluster);
    }
    let connection = cluster.any()?;
    let with_fenced = connection.version::<DescribeClusterRequest>()? >= FENCED_VERSION;
    let request =
        DescribeClusterRequest::default().with_endpoint_type(BROKERS).with_include_fenced_brokers(with_fenced);
    let answer = connection.call(&request)?;
    if answer.error_code != 0 {
        let message = answer.error_message.as_ref().map(StrBytes::as_str);
        return Err(Failure::refused("cannot list the nodes", answer.error_code, message));
    }
    let mut brokers = answer.brokers;
    brokers.sort_by_key(|broker| broker.broker_id);
    Ok((answer.cluster_id.to_string(), brokers))
}

/// For brokers before Kafka 2.8.
fn nodes_in_metadata(cluster: &mut Cluster) -> Result<(String, Vec<DescribeClusterBroker>), Failure> {
    let metadata = cluster.metadata(Some(&[]))?;
    let described = metadata.brokers.into_iter().map(|it| {
        DescribeClusterBroker::default()
            .with_broker_id(it.node_id)
            .with_host(it.host)
            .with_port(it.port)
            .with_rack(it.rack)
    });
    let mut brokers: Vec<_> = described.collect();
    brokers.sort_by_key(|broker| broker.broker_id);
    Ok((metadata.cluster_id.unwrap_or_default().to_string(), brokers))
}

/// The controller's leader. Only clusters without a quorum name it in their metadata: others name any broker there.
pub(crate) fn controller(cluster: &mut Cluster) -> Result<Option<i32>, Failure> {
    if cluster.any()?.versions()?.serves(DescribeQuorumRequest::KEY) {
        return Ok(quorum(cluster)?.and_then(|quorum| known(quorum.leader_id.0)));
    }
    Ok(known(cluster.metadata(Some(&[]))?.controller_id.0))
}

/// The controller's quorum, or `None` while it has no leader.
pub(crate) fn quorum(cluster: &mut Cluster) -> Result<Option<PartitionData>, Failure> {
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str("__cluster_metadata")))
        .with_partitions(vec![AskedPartition::default().with_partition_index(0)]);
    let answer = cluster.any()?.call(&DescribeQuorumRequest::default().with_topics(vec![topic]))?;
    if answer.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        return Err(Failure::refused("cannot describe the controllers", answer.error_code, None));
    }
    let partition = answer.topics.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
    match partition.map(|partition| (ErrorCode::from_code(partition.error_code), partition)) {
        Some((Some(ErrorCode::None), partition)) => Ok(Some(partition)),
        Some((Some(ErrorCode::NotLeaderOrFollower), _)) | None => Ok(None),
        Some((_, partition)) => Err(Failure::refused("cannot describe the controllers", partition.error_code, None)),
    }
}
