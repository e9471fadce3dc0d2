//! Metadata
//!
//! Behaviour:
//! - The response comes from the image on the connection's core, without a hop to the owners.
//! - A core builds and encodes one large response at a time, in time slices.
//! - Brokers that are down are omitted, like fenced brokers in Kafka. Their replicas are listed as offline.
//! - An unknown topic is created before the response if both the client and `auto.create.topics.enable` allow it. The
//!   response still reports the topic as unknown, as in Kafka. Clients retry, and a program that checks for a deletion
//!   sees it.
//! - A request for all topics omits those that the client may not describe. A request that names such a topic gets an
//!   authorization error, whether or not the topic exists.
//!
//! Version notes:
//! - v0 takes an empty list for "all topics", later ones null
//! - v4 lets the client forbid creation
//! - v5 offline replicas
//! - v8-10 carry authorized operations; v11 moved the cluster's to DescribeCluster
//! - v10 has topic ids, v12 asks by id (KIP-516)
//! - v13 has a top-level error code

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bytes::Bytes;
use thalweg_cluster::leadership::seen::Seen;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::check_topic_name;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use thalweg_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use thalweg_protocol::metadata_response::MetadataEncoder;
use thalweg_protocol::response::EncodeError;
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::{Permit, yield_if_due};
use thalweg_storage::Stride;
use uuid::Uuid;

use super::implicit;
use crate::creation;
use crate::handlers::topics;
use crate::request::acl::OPERATIONS_NOT_ASKED;
use crate::request::{Answer, Context};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 13 };

/// A response with more partitions and unknown topics is large.
const SMALL_PARTITIONS_MAX: usize = 2_000;
const PARTITIONS_PER_STEP: usize = 64;

/// The size of a response in the making.
#[derive(Default)]
struct Size {
    /// Present if the response is large.
    turn: Option<Permit>,
}

impl Size {
    /// A large response waits here, before it takes any memory.
    async fn expect(&mut self, context: &Context, partitions: usize) {
        if partitions > SMALL_PARTITIONS_MAX {
            self.turn = Some(context.core.budgets.large_responses.take(1).await);
        }
    }

    async fn pause(&self) {
        if self.turn.is_some() {
            yield_if_due().await;
        }
    }
}

pub(crate) async fn answer(context: &Context, request: MetadataRequest) -> Answer {
    let mut size = Size::default();
    let response = handle(context, request, &mut size).await;
    if size.turn.is_none() {
        return context.respond(&response);
    }

    context.note_errors(&response);
    match encode_in_slices(context, response).await {
        Ok(pieces) => Answer::Send(pieces.into()),
        Err(error) => Answer::Close(format!("a MetadataResponse could not be encoded: {error}")),
    }
}

/// A worker would take some core's CPU for a whole time slice of the kernel, which is milliseconds.
async fn encode_in_slices(context: &Context, mut response: MetadataResponse) -> Result<Vec<Bytes>, EncodeError> {
    let mut encoder = MetadataEncoder::new(context.version);
    for topic in std::mem::take(&mut response.topics) {
        yield_if_due().await;
        for (partition, count) in encoder.begin_topic(topic)?.into_iter().zip(1_usize..) {
            encoder.add_partition(&partition)?;
            if count.is_multiple_of(PARTITIONS_PER_STEP) {
                yield_if_due().await;
            }
        }
    }
    encoder.finish(context.correlation_id, &response)
}

async fn handle(context: &Context, request: MetadataRequest, size: &mut Size) -> MetadataResponse {
    let wanted = match &request.topics {
        Some(wanted) if !(wanted.is_empty() && context.version == 0) => Some(wanted),
        _ => None,
    };
    let topics = match wanted {
        None => describe_all(context, size).await,
        Some(wanted) => {
            let wants_creation = request.allow_auto_topic_creation || context.version < 4;
            let may_create = wants_creation && context.core.shared.config.auto_create_topics_enable;
            find_all(context, wanted, may_create, size).await
        }
    };
    let mut response = cluster(context);
    response.topics = topics;
    if size.turn.is_some() {
        drop_unlisted_leaders(&mut response).await;
    }
    if request.include_topic_authorized_operations {
        let denied = ErrorCode::TopicAuthorizationFailed.code();
        for topic in response.topics.iter_mut().filter(|topic| topic.error_code != denied) {
            let Some(name) = &topic.name else { continue };
            topic.topic_authorized_operations = context.authorized_operations(ResourceType::Topic, name);
            size.pause().await;
        }
    }
    response.cluster_authorized_operations = cluster_operations(context, request.include_cluster_authorized_operations);
    response
}

/// A leader may have gone down while the response was built. Clients expect each leader among the brokers.
async fn drop_unlisted_leaders(response: &mut MetadataResponse) {
    let listed: BTreeSet<i32> = response.brokers.iter().map(|broker| broker.node_id.0).collect();
    for topic in &mut response.topics {
        for partition in &mut topic.partitions {
            if partition.leader_id.0 >= 0 && !listed.contains(&partition.leader_id.0) {
                partition.leader_id = BrokerId(-1);
                partition.error_code = ErrorCode::LeaderNotAvailable.code();
            }
        }
        yield_if_due().await;
    }
}

/// The client's authorized operations on the cluster, if requested. Empty without DESCRIBE permission.
pub(crate) fn cluster_operations(context: &Context, asked: bool) -> i32 {
    if !asked {
        return OPERATIONS_NOT_ASKED;
    }
    if !context.is_allowed_to_cluster(Operation::Describe) {
        return 0;
    }
    context.authorized_operations(ResourceType::Cluster, ResourceType::CLUSTER_NAME)
}

fn may_see(context: &Context, topic: &str) -> bool {
    context.is_allowed(Operation::Describe, ResourceType::Topic, topic)
}

fn cluster(context: &Context) -> MetadataResponse {
    let brokers = topics::endpoints(context).map(|topics::BrokerAddress { node, host, port, rack, .. }| {
        MetadataResponseBroker::default().with_node_id(BrokerId(node)).with_host(host).with_port(port).with_rack(rack)
    });
    MetadataResponse::default()
        .with_brokers(brokers.collect())
        .with_cluster_id(Some(StrBytes::from_string(context.core.shared.cluster_id().to_owned())))
        .with_controller_id(BrokerId(context.core.shared.config.node_id.0))
        .with_cluster_authorized_operations(OPERATIONS_NOT_ASKED)
}

async fn describe_all(context: &Context, size: &mut Size) -> Vec<MetadataResponseTopic> {
    size.expect(context, context.core.image().partition_count()).await;

    let image = context.core.image();
    let mut topics = Vec::new();
    for topic in image.topics.values() {
        if may_see(context, &topic.name) {
            topics.push(describe(context, &image, topic, size).await);
        }
        size.pause().await;
    }
    topics
}

async fn find_all(
    context: &Context,
    wanted: &[MetadataRequestTopic],
    may_create: bool,
    size: &mut Size,
) -> Vec<MetadataResponseTopic> {
    let image = context.core.image();
    let mut seen = HashSet::with_capacity(wanted.len());
    let mut once = Vec::new();
    let mut missing = Vec::new();
    let mut entries = 0;
    let mut stride = Stride::default();
    for topic in wanted {
        stride.advance().await;
        if !seen.insert((&topic.name, topic.topic_id)) {
            continue;
        }
        once.push(topic);

        let name = asked_name(topic);
        let known = name.map_or_else(|| image.topic_by_id(topic.topic_id), |name| image.topic(name));
        entries += known.map_or(1, |known| known.partitions.len());
        // Topics beyond the limit stay unknown, and the client asks again.
        if let Some(name) = name
            && may_create
            && known.is_none()
            && missing.len() < PARTITIONS_PER_REQUEST_MAX
            && may_see(context, name)
        {
            missing.push(name.to_string());
        }
    }

    let failed = if missing.is_empty() { Failures::new() } else { create(context, missing).await };
    size.expect(context, entries).await;

    let mut topics = Vec::with_capacity(once.len());
    for topic in once {
        topics.push(find(context, &image, topic, &failed, size).await);
        size.pause().await;
    }
    topics
}

/// Creation errors by topic name.
type Failures = BTreeMap<String, ErrorCode>;

/// Creates the topics that the client is authorized to create. A topic over the client's quota stays unknown, so the
/// client retries.
async fn create(context: &Context, names: Vec<String>) -> Failures {
    let may_create_all = context.is_allowed_to_cluster(Operation::Create);
    let may_create = |name: &String| may_create_all || context.check_topic(Operation::Create, name).is_ok();
    let names: BTreeSet<String> = names.into_iter().collect();
    let (mut allowed, denied): (Vec<_>, Vec<_>) = names.into_iter().partition(may_create);
    let (image, partitions) = (context.core.image(), context.core.shared.config.num_partitions);
    let is_new = |name: &str| creation::check_free(&image, name).is_ok();
    allowed.retain(|name| !is_new(name) || context.change_partitions(partitions, 0).is_ok());
    let mut failed = implicit::auto_create(context, allowed).await;
    failed.extend(denied.into_iter().map(|name| (name, ErrorCode::TopicAuthorizationFailed)));
    failed
}

/// The requested name, or `None` for a lookup by id. With an id, clients leave the name null or empty.
fn asked_name(wanted: &MetadataRequestTopic) -> Option<&TopicName> {
    wanted.name.as_ref().filter(|_| wanted.topic_id.is_nil())
}

async fn find(
    context: &Context,
    image: &ClusterImage,
    wanted: &MetadataRequestTopic,
    failed: &Failures,
    size: &Size,
) -> MetadataResponseTopic {
    let Some(name) = asked_name(wanted) else {
        return match image.topic_by_id(wanted.topic_id) {
            // Omit the name, which may be confidential. The id is not.
            Some(topic) if context.check_topic(Operation::Describe, &topic.name).is_err() => {
                unknown(None, wanted.topic_id, ErrorCode::TopicAuthorizationFailed)
            }
            Some(topic) => describe(context, image, topic, size).await,
            None => unknown(None, wanted.topic_id, ErrorCode::UnknownTopicId),
        };
    };
    if let Err(code) = context.check_topic(Operation::Describe, name) {
        return unknown(Some(name.clone()), Uuid::nil(), code);
    }
    match image.topic(name.0.as_str()) {
        Some(topic) => describe(context, image, topic, size).await,
        None => {
            let code = failed.get(name.0.as_str()).copied().unwrap_or_else(|| match check_topic_name(&name.0) {
                Err(_) => ErrorCode::InvalidTopicException,
                Ok(()) => ErrorCode::UnknownTopicOrPartition,
            });
            unknown(Some(name.clone()), Uuid::nil(), code)
        }
    }
}

fn unknown(name: Option<TopicName>, id: Uuid, code: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic::default()
        .with_error_code(code.code())
        .with_name(name)
        .with_topic_id(id)
        .with_topic_authorized_operations(OPERATIONS_NOT_ASKED)
}

async fn describe(context: &Context, image: &ClusterImage, topic: &Topic, size: &Size) -> MetadataResponseTopic {
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (index, info) in topic.partitions.iter().enumerate() {
        if index.is_multiple_of(PARTITIONS_PER_STEP) {
            size.pause().await;
        }
        let seen = context.core.peers.seen(image, info);
        let leader = topics::leader_for(context, image, &seen, context.version >= 6);
        partitions.push(describe_partition(index, info, seen, leader));
    }
    MetadataResponseTopic::default()
        .with_name(Some(topics::wire(&topic.name)))
        .with_topic_id(topic.id)
        .with_is_internal(topic.internal)
        .with_partitions(partitions)
        .with_topic_authorized_operations(OPERATIONS_NOT_ASKED)
}

fn describe_partition(
    index: usize,
    info: &PartitionInfo,
    seen: Seen,
    leader_id: Result<BrokerId, ErrorCode>,
) -> MetadataResponsePartition {
    let Seen { leader, in_sync, offline } = seen;
    MetadataResponsePartition::default()
        .with_error_code(leader_id.err().unwrap_or(ErrorCode::None).code())
        .with_partition_index(i32::try_from(index).unwrap_or(i32::MAX))
        .with_leader_id(leader_id.unwrap_or(BrokerId(-1)))
        .with_leader_epoch(leader.epoch.0)
        .with_replica_nodes(topics::broker_ids(&info.replicas))
        .with_isr_nodes(topics::broker_ids(&in_sync))
        .with_offline_replicas(topics::broker_ids(&offline))
}
