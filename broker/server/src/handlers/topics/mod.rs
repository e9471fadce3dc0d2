//! Topic APIs: Metadata, DescribeTopicPartitions, CreateTopics, DeleteTopics, CreatePartitions and DeleteRecords.
//!
//! The shared code here looks up topics, leaders and broker addresses, also for the handlers in other folders.

pub(crate) mod implicit;
pub(crate) mod k03_metadata;
pub(crate) mod k19_create_topics;
pub(crate) mod k20_delete_topics;
pub(crate) mod k21_delete_records;
pub(crate) mod k37_create_partitions;
pub(crate) mod k75_describe_topic_partitions;

use std::sync::Arc;

use thalweg_cluster::leadership::seen::Seen;
use thalweg_model::metadata::{ClusterImage, Leader, Topic};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{BrokerId, TopicName};
use thalweg_protocol::{LeaderEpoch, PartitionIndex, StrBytes};
use uuid::Uuid;

use crate::clients::endpoint;
use crate::request::Context;

/// Looks up a topic by name or id, and authorizes the operation `needed`. An unauthorized client cannot learn whether a
/// name exists.
pub fn find(
    context: &Context,
    needed: Option<Operation>,
    by_id: bool,
    name: &TopicName,
    id: Uuid,
) -> Result<Arc<Topic>, ErrorCode> {
    find_in(&context.core.view.image(), context, needed, by_id, name, id).cloned()
}

/// Like [`find`], without cloning the `Arc`. A clone writes to memory that all cores share.
pub fn find_in<'a>(
    image: &'a ClusterImage,
    context: &Context,
    needed: Option<Operation>,
    by_id: bool,
    name: &TopicName,
    id: Uuid,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    let check = |name: &str| needed.map_or(Ok(()), |needed| context.check_topic(needed, name));
    if by_id {
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
        return check(&topic.name).map(|()| topic);
    }
    check(&name.0)?;
    image.topic(name.0.as_str()).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Converts a name to the wire type.
pub fn wire(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

/// A partition's leader as known to this node, for redirecting a client (KIP-951).
pub fn leader(context: &Context, topic: &TopicName, id: Uuid, partition: i32) -> Leader {
    let image = context.core.image();
    let topic = if id.is_nil() { image.topic(topic.0.as_str()) } else { image.topic_by_id(id) };
    let info = topic.and_then(|topic| topic.partition(PartitionIndex(partition)));
    info.map_or(Leader { node: None, epoch: LeaderEpoch::NONE }, |info| context.core.peers.leader_of(info))
}

/// Converts node ids to the wire type.
pub fn broker_ids(nodes: &[i32]) -> Vec<BrokerId> {
    nodes.iter().map(|node| BrokerId(*node)).collect()
}

/// A broker's address, in wire types.
pub struct BrokerAddress {
    pub node: i32,
    pub host: StrBytes,
    pub port: i32,
    pub rack: Option<StrBytes>,
    /// The broker is down. It is listed only if the client requests fenced brokers.
    pub is_fenced: bool,
}

/// A partition's leader, if it is reachable over the client's listener. `knows_listeners` is true if the client
/// understands LISTENER_NOT_FOUND.
pub(crate) fn leader_for(
    context: &Context,
    image: &ClusterImage,
    seen: &Seen,
    knows_listeners: bool,
) -> Result<BrokerId, ErrorCode> {
    let node = seen.leader.node.ok_or(ErrorCode::LeaderNotAvailable)?;
    let (config, listener) = (&context.core.shared.config, context.client.origin.listener());
    let is_out_of_reach = image.brokers.get(&node.0).is_some_and(|broker| endpoint(config, broker, listener).is_none());
    match (is_out_of_reach, knows_listeners) {
        (false, _) => Ok(BrokerId(node.0)),
        (true, true) => Err(ErrorCode::ListenerNotFound),
        (true, false) => Err(ErrorCode::LeaderNotAvailable),
    }
}

/// The addresses of all live brokers for the client's listener. Brokers without a listener of that name are omitted.
pub fn endpoints(context: &Context) -> impl Iterator<Item = BrokerAddress> + use<> {
    all_endpoints(context).filter(|broker| !broker.is_fenced)
}

/// Like [`endpoints`], including brokers that are down.
pub fn all_endpoints(context: &Context) -> impl Iterator<Item = BrokerAddress> + use<> {
    let core = context.core.clone();
    let listener = context.client.origin.listener();
    let image = core.image();
    let brokers: Vec<_> =
        image.brokers.values().map(|broker| (Arc::clone(broker), context.core.peers.is_fenced(broker))).collect();
    brokers.into_iter().filter_map(move |(broker, is_fenced)| {
        let endpoint = endpoint(&core.shared.config, &broker, listener)?;
        Some(BrokerAddress {
            node: broker.node_id,
            host: StrBytes::from_string(endpoint.host.clone()),
            port: i32::from(endpoint.port),
            rack: broker.rack.clone().map(StrBytes::from_string),
            is_fenced,
        })
    })
}
