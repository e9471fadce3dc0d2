//! A cluster's nodes, including those that are down, their states, and the controller's members.

use std::collections::BTreeMap;

use thalweg_client::metadata::known;
use thalweg_client::{Brokers, Error as ClientError, To, check, check_with_message};
use thalweg_messages::admin::{AdminReply, AdminRequest, NodeDuty, NodeState, Redundancy, RefusingPartition};
use thalweg_messages::quarantine::{QuarantineReply, QuarantineRequest};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use thalweg_protocol::messages::describe_quorum_request::{PartitionData as AskedPartition, TopicData};
use thalweg_protocol::messages::describe_quorum_response::PartitionData;
use thalweg_protocol::messages::{
    BrokerId, DescribeClusterRequest, DescribeQuorumRequest, TopicName, UnregisterBrokerRequest,
};
use thalweg_protocol::{Request as _, StrBytes};

use crate::{Error, Result};

/// Kafka's endpoint type of brokers.
const BROKERS: i8 = 1;
/// The first version that lists fenced brokers.
const FENCED_VERSION: i16 = 2;

/// The cluster's id and all registered brokers, by id. Kafka before 4.0 lists only those that are up.
pub async fn all(brokers: &mut impl Brokers) -> Result<(String, Vec<DescribeClusterBroker>)> {
    if !brokers.versions(To::Any).await?.serves(DescribeClusterRequest::KEY) {
        return in_metadata(brokers).await;
    }
    let with_fenced = brokers.version::<DescribeClusterRequest>(To::Any).await? >= FENCED_VERSION;
    let request =
        DescribeClusterRequest::default().with_endpoint_type(BROKERS).with_include_fenced_brokers(with_fenced);
    let answer = brokers.call(To::Any, &request).await?;
    check_with_message("cannot list the nodes", answer.error_code, answer.error_message.as_deref())?;
    let mut nodes = answer.brokers;
    nodes.sort_by_key(|node| node.broker_id);
    Ok((answer.cluster_id.to_string(), nodes))
}

/// Fails if a node that is about to be removed has given-up records. Those may be last copies.
///
/// A node that is down passes, because the same steps remove a dead one. So does a release without a quarantine.
pub async fn check_quarantine_empty(brokers: &mut impl Brokers, node: i32) -> Result<()> {
    if !brokers.running_nodes().await?.contains(&node) {
        return Ok(());
    }

    // In this order, a log that becomes an entry meanwhile is seen.
    for request in [QuarantineRequest::Pending, QuarantineRequest::List { after: None }] {
        let reply = match brokers.call_admin(To::Node(node), &AdminRequest::Quarantine(request)).await {
            Ok(Some(reply)) => unless_refused(reply),
            Ok(None) | Err(ClientError::Connect { .. } | ClientError::UnknownBroker { .. }) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        match reply {
            Ok(AdminReply::Quarantine(QuarantineReply::Pending(1..))) => return Err(Error::QuarantinePending { node }),
            Ok(AdminReply::Quarantine(QuarantineReply::Entries(entries))) if !entries.is_empty() => {
                return Err(Error::QuarantineNotEmpty { node });
            }
            Ok(_) | Err(Error::Refused { code: ErrorCode::InvalidRequest, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Removes a stopped node without replicas for good.
pub async fn forget(brokers: &mut impl Brokers, node: i32) -> Result<()> {
    let answer = brokers.call(To::Any, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(node))).await?;
    let context = format!("cannot remove node {node} from the cluster");
    Ok(check_with_message(&context, answer.error_code, answer.error_message.as_deref())?)
}

/// For brokers before Kafka 2.8.
async fn in_metadata(brokers: &mut impl Brokers) -> Result<(String, Vec<DescribeClusterBroker>)> {
    let metadata = brokers.metadata(Some(&[])).await?;
    let described = metadata.brokers.into_iter().map(|it| {
        DescribeClusterBroker::default()
            .with_broker_id(it.node_id)
            .with_host(it.host)
            .with_port(it.port)
            .with_rack(it.rack)
    });
    let mut nodes: Vec<_> = described.collect();
    nodes.sort_by_key(|node| node.broker_id);
    Ok((metadata.cluster_id.unwrap_or_default().to_string(), nodes))
}

/// The controller's leader. Only clusters without a quorum name it in their metadata: others name any broker there.
pub async fn controller(brokers: &mut impl Brokers) -> Result<Option<i32>> {
    if brokers.versions(To::Any).await?.serves(DescribeQuorumRequest::KEY) {
        return Ok(quorum(brokers).await?.and_then(|quorum| known(quorum.leader_id.0)));
    }
    Ok(known(brokers.metadata(Some(&[])).await?.controller_id.0))
}

/// The controller's quorum, or `None` while it has no leader.
pub async fn quorum(brokers: &mut impl Brokers) -> Result<Option<PartitionData>> {
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str("__cluster_metadata")))
        .with_partitions(vec![AskedPartition::default().with_partition_index(0)]);
    let answer = brokers.call(To::Any, &DescribeQuorumRequest::default().with_topics(vec![topic])).await?;
    let context = "cannot describe the controllers";
    if answer.error_code == ErrorCode::ClusterAuthorizationFailed.code() {
        check(context, answer.error_code)?;
    }
    let partition = answer.topics.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
    let partition = partition.filter(|partition| partition.error_code != ErrorCode::NotLeaderOrFollower.code());
    check(context, partition.as_ref().map_or(0, |partition| partition.error_code))?;
    Ok(partition)
}

/// Calls Thalweg's admin API on any node. A refusal becomes an error. Other brokers yield `None`.
pub async fn call_admin(brokers: &mut impl Brokers, request: &AdminRequest) -> Result<Option<AdminReply>> {
    brokers.call_admin(To::Any, request).await?.map(unless_refused).transpose()
}

/// Like [`call_admin`], for a request that needs a broker which knows it.
pub async fn call_thalweg(brokers: &mut impl Brokers, request: &AdminRequest) -> Result<AdminReply> {
    match call_admin(brokers, request).await {
        Ok(Some(reply)) => Ok(reply),
        Err(error) if !is_unknown_request(&error) => Err(error),
        _ => Err(Error::Unsupported),
    }
}

/// Whether the refusal comes from a release that lacks the request. The second text is that of 0.1.0.
pub fn is_unknown_request(error: &Error) -> bool {
    let Error::Refused { message, .. } = error else { return false };
    message.starts_with("unreadable admin request") || message.starts_with("not understood")
}

/// Like [`call_admin`], with several requests in flight.
pub async fn call_admin_all(brokers: &mut impl Brokers, requests: &[AdminRequest]) -> Vec<Result<Option<AdminReply>>> {
    if requests.is_empty() {
        return Vec::new();
    }
    match brokers.call_admin_all(To::Any, requests).await {
        Ok(Some(replies)) => replies.into_iter().map(|reply| unless_refused(reply).map(Some)).collect(),
        Ok(None) => requests.iter().map(|_| Ok(None)).collect(),
        Err(error) => requests.iter().map(|_| Err(error.clone().into())).collect(),
    }
}

fn unless_refused(reply: AdminReply) -> Result<AdminReply> {
    match reply {
        AdminReply::Refused { code, message } => {
            Err(Error::Refused { code: ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError), message })
        }
        reply => Ok(reply),
    }
}

/// The state of each registered node. Empty for brokers other than Thalweg.
pub async fn duties(brokers: &mut impl Brokers) -> Result<Vec<NodeDuty>> {
    match call_admin(brokers, &AdminRequest::Nodes).await? {
        Some(AdminReply::Nodes(nodes)) => Ok(nodes),
        _ => Ok(Vec::new()),
    }
}

/// Empty for brokers that do not know the request.
pub async fn redundancy(brokers: &mut impl Brokers) -> Result<Redundancy> {
    match call_admin(brokers, &AdminRequest::Redundancy).await {
        Ok(Some(AdminReply::Redundancy(found))) => Ok(found),
        Ok(_) | Err(Error::Refused { code: ErrorCode::InvalidRequest, .. }) => Ok(Redundancy::default()),
        Err(error) => Err(error),
    }
}

/// The administrative state of each node.
pub async fn states(brokers: &mut impl Brokers) -> Result<BTreeMap<i32, NodeState>> {
    Ok(duties(brokers).await?.into_iter().map(|duty| (duty.node, duty.state)).collect())
}

/// A node's report on itself, which includes its damage and its build.
pub async fn duty_of(brokers: &mut impl Brokers, node: i32) -> Option<NodeDuty> {
    let reply = brokers.call_admin(To::Node(node), &AdminRequest::Nodes).await;
    let Ok(Some(AdminReply::Nodes(nodes))) = reply else { return None };
    nodes.into_iter().find(|duty| duty.node == node)
}

/// The partitions that a node leads and that refuse records.
pub(crate) async fn refusing_of(brokers: &mut impl Brokers, node: i32) -> Vec<RefusingPartition> {
    match brokers.call_admin(To::Node(node), &AdminRequest::Refusing).await {
        Ok(Some(AdminReply::Refusing(partitions))) => partitions,
        _ => Vec::new(),
    }
}
