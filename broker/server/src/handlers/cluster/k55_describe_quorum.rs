//! DescribeQuorum (KIP-595)
//!
//! Behaviour: every node returns the leader's view of the controller's Raft group. Founders are voters and other nodes
//! are observers, until AddRaftVoter or RemoveRaftVoter changes that. Offsets count Raft log entries.
//!
//! Version notes:
//! - v1 last fetch and last caught-up times (KIP-836); the last fetch time is when the node was last known to be up
//! - v2 directory ids, the voters' listeners, error messages (KIP-853)

use thalweg_cluster::controller::LOG_TOPIC;
use thalweg_cluster::membership::voters::ask_quorum;
use thalweg_cluster::requests::metadata::{QuorumMember, QuorumState};
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
use thalweg_protocol::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

pub(crate) async fn handle(context: Context, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    if let Some(refusal) = context.compute(0, move |view| refuse(view, &request)).await {
        return refusal;
    }
    match ask_quorum(&context.core).await {
        Some(quorum) => describe(&context, &quorum),
        None => answer(vec![partition_error(0, ErrorCode::NotLeaderOrFollower)]),
    }
}

/// `None` for a permitted request for the single metadata partition.
fn refuse(view: &View, request: &DescribeQuorumRequest) -> Option<DescribeQuorumResponse> {
    if let Err(code) = view.check_cluster(Operation::Describe) {
        return Some(DescribeQuorumResponse::default().with_error_code(code.code()));
    }
    let [topic] = request.topics.as_slice() else { return Some(unknown(request)) };
    let is_the_one = topic.topic_name.0.as_str() == LOG_TOPIC
        && topic.partitions.len() == 1
        && topic.partitions.iter().all(|partition| partition.partition_index == 0);
    (!is_the_one).then(|| unknown(request))
}

fn describe(context: &Context, quorum: &QuorumState) -> DescribeQuorumResponse {
    let image = context.core.image();
    let replicas = |votes: bool| -> Vec<ReplicaState> {
        let members = quorum.members.iter().filter(|member| member.votes == votes);
        members.map(|member| replica(&image, member, context.version)).collect()
    };
    let partition = PartitionData::default()
        .with_leader_id(BrokerId(quorum.leader))
        .with_leader_epoch(quorum.epoch)
        .with_high_watermark(quorum.high_watermark)
        .with_current_voters(replicas(true))
        .with_observers(replicas(false));
    let response = answer(vec![partition]);
    if context.version < 2 {
        return response;
    }
    let voters = quorum.members.iter().filter(|member| member.votes);
    let nodes = voters.map(|member| {
        Node::default().with_node_id(BrokerId(member.node)).with_listeners(listeners(&image, member.node))
    });
    response.with_nodes(nodes.collect())
}

fn replica(image: &ClusterImage, member: &QuorumMember, version: i16) -> ReplicaState {
    let mut state = ReplicaState::default()
        .with_replica_id(BrokerId(member.node))
        .with_log_end_offset(member.end_offset)
        .with_last_fetch_timestamp(member.heard)
        .with_last_caught_up_timestamp(member.caught_up);
    if version >= 2 {
        let broker = image.brokers.get(&member.node);
        state = state.with_replica_directory_id(broker.map(|broker| broker.directory_id).unwrap_or_default());
    }
    state
}

/// Returns the broker's listeners, because the controller has none of its own.
fn listeners(image: &ClusterImage, node: i32) -> Vec<Listener> {
    let endpoints = image.brokers.get(&node).into_iter().flat_map(|broker| &broker.endpoints);
    endpoints
        .map(|endpoint| {
            Listener::default()
                .with_name(StrBytes::from_string(endpoint.name.clone()))
                .with_host(StrBytes::from_string(endpoint.host.clone()))
                .with_port(endpoint.port)
        })
        .collect()
}

fn answer(partitions: Vec<PartitionData>) -> DescribeQuorumResponse {
    let topic =
        TopicData::default().with_topic_name(crate::handlers::topics::wire(LOG_TOPIC)).with_partitions(partitions);
    DescribeQuorumResponse::default().with_topics(vec![topic])
}

/// The error response to a request that names anything but the single metadata partition.
fn unknown(request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic
            .partitions
            .iter()
            .map(|partition| partition_error(partition.partition_index, ErrorCode::UnknownTopicOrPartition));
        TopicData::default().with_topic_name(topic.topic_name.clone()).with_partitions(partitions.collect())
    });
    DescribeQuorumResponse::default().with_topics(topics.collect())
}

fn partition_error(index: i32, code: ErrorCode) -> PartitionData {
    PartitionData::default()
        .with_partition_index(index)
        .with_error_code(code.code())
        .with_error_message(Some(StrBytes::from_static_str(code.name())))
}
