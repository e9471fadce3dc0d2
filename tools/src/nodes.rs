//! Queries that several commands share: all nodes, including down ones, and the controller's members.

use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use thalweg_protocol::messages::describe_quorum_request::{PartitionData as AskedPartition, TopicData};
use thalweg_protocol::messages::describe_quorum_response::PartitionData;
use thalweg_protocol::messages::{DescribeClusterRequest, DescribeQuorumRequest, TopicName};

use crate::cluster::Cluster;
use crate::failure::Failure;

/// Kafka's endpoint type of brokers.
const BROKERS: i8 = 1;
/// From here on a broker tells of those that are down.
const FENCED_VERSION: i16 = 2;

/// Every broker that is registered, by id; from brokers before Kafka 4.0 only those that are up. And the cluster's id.
pub(crate) fn nodes(cluster: &mut Cluster) -> Result<(String, Vec<DescribeClusterBroker>), Failure> {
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

/// The controller's group; `None` while nobody leads it.
pub(crate) fn quorum(cluster: &mut Cluster) -> Result<Option<PartitionData>, Failure> {
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str("__cluster_metadata")))
        .with_partitions(vec![AskedPartition::default().with_partition_index(0)]);
    let answer = cluster.any()?.call(&DescribeQuorumRequest::default().with_topics(vec![topic]))?;
    let partition = answer.topics.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
    match partition.map(|partition| (ErrorCode::from_code(partition.error_code), partition)) {
        Some((Some(ErrorCode::None), partition)) => Ok(Some(partition)),
        Some((Some(ErrorCode::NotLeaderOrFollower), _)) | None => Ok(None),
        Some((_, partition)) => Err(Failure::refused("cannot describe the controllers", partition.error_code, None)),
    }
}
