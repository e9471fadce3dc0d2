//! Metadata
//!
//! Behaviour:
//! - The response comes from the image on the connection's core, without a hop to the owners.
//! - A large response is paid for, built and encoded topic by topic, in time slices. A worker would take some core's CPU
//!   for a whole time slice of the kernel, which is milliseconds.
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

use std::collections::HashSet;

use thalweg_cluster::leadership::seen::Seen;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use thalweg_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse, TopicName};
use thalweg_protocol::metadata_response::MetadataEncoder;
use thalweg_protocol::response::EncodeError;
use thalweg_protocol::{StrBytes, TOPIC_NAME_LENGTH_MAX, VersionRange, check_topic_name};
use thalweg_reactor::yield_if_due;
use thalweg_storage::Stride;

use super::implicit::{self, Failures};
use crate::creation;
use crate::handlers::topics;
use crate::request::acl::OPERATIONS_NOT_ASKED;
use crate::request::{Answer, Context, OverBudget};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 13 };

/// A response with more partitions and unknown topics is large.
const SMALL_PARTITIONS_MAX: usize = 2_000;
const PARTITIONS_PER_STEP: usize = 64;

/// The most bytes of an encoded topic apart from its name and partitions, of a partition apart from its replicas, and of
/// a replica in the partition's three lists.
const TOPIC_BYTES: usize = 32;
const PARTITION_BYTES: usize = 24;
const REPLICA_BYTES: usize = 12;
/// The memory of a partition before it is encoded.
const BUILT_PARTITION_BYTES: usize = 256;

/// A failure of the whole response. Most versions have no field for it, so it closes the connection.
#[derive(Debug, thiserror::Error)]
enum Unanswerable {
    #[error(transparent)]
    OverBudget(#[from] OverBudget),
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

/// A response in the making.
struct Building<'a> {
    context: &'a Context,
    image: &'a ClusterImage,
    wants_operations: bool,
    response: MetadataResponse,
    /// Takes the topics of a large response.
    encoder: Option<MetadataEncoder>,
}

pub(crate) async fn answer(context: &Context, request: MetadataRequest) -> Answer {
    let image = context.core.image();
    let answer = match &request.topics {
        Some(wanted) if !(wanted.is_empty() && context.version == 0) => {
            answer_named(context, &image, &request, wanted).await
        }
        _ => answer_all(context, &image, &request).await,
    };
    if request.topics.as_ref().is_some_and(|wanted| wanted.len() > SMALL_PARTITIONS_MAX) {
        context.discard(request).await;
    }
    answer.unwrap_or_else(|error| Answer::Close(format!("its Metadata request cannot be answered: {error}")))
}

async fn answer_all(
    context: &Context,
    image: &ClusterImage,
    request: &MetadataRequest,
) -> Result<Answer, Unanswerable> {
    let is_large = image.partition_count() > SMALL_PARTITIONS_MAX;
    if is_large {
        expect(context, image.topics.values().map(|topic| Some(&**topic))).await;
    }

    let mut building = Building::new(context, image, request, is_large);
    for topic in image.topics.values() {
        if may_see(context, &topic.name) {
            let described = building.describe(topic).await?;
            building.add(described).await?;
        }
        yield_if_due().await;
    }
    building.finish()
}

async fn answer_named(
    context: &Context,
    image: &ClusterImage,
    request: &MetadataRequest,
    wanted: &[MetadataRequestTopic],
) -> Result<Answer, Unanswerable> {
    let wants_creation = request.allow_auto_topic_creation || context.version < 4;
    let may_create = wants_creation && context.core.shared.config.auto_create_topics_enable;
    let Selection { distinct, missing, entries } = select(context, image, wanted, may_create).await;
    let failed = if missing.is_empty() { Failures::new() } else { Box::pin(create(context, missing)).await };

    let is_large = entries > SMALL_PARTITIONS_MAX;
    if is_large {
        expect(context, distinct.iter().map(|topic| look_up(image, topic))).await;
    }

    let mut building = Building::new(context, image, request, is_large);
    for topic in distinct {
        let described = match find(context, image, topic, &failed) {
            Ok(found) => building.describe(found).await?,
            Err(code) => unknown(topic, code),
        };
        building.add(described).await?;
        yield_if_due().await;
    }
    if failed.len() > SMALL_PARTITIONS_MAX {
        context.discard(failed).await;
    }
    building.finish()
}

/// Waits for the memory of a large response. The request has paid for its unknown topics.
async fn expect<'a>(context: &Context, topics: impl Iterator<Item = Option<&'a Topic>>) {
    let mut size_bytes = 0;
    let mut partitions_max = 0;
    for topic in topics {
        if let Some(topic) = topic {
            size_bytes += encoded_bytes_max(topic);
            partitions_max = partitions_max.max(topic.partitions.len());
        }
        yield_if_due().await;
    }
    context.expect_metadata(size_bytes + partitions_max * BUILT_PARTITION_BYTES).await;
}

fn encoded_bytes_max(topic: &Topic) -> usize {
    let replicas: usize = topic.partitions.iter().map(|info| info.replicas.len()).sum();
    TOPIC_BYTES + topic.name.len() + topic.partitions.len() * PARTITION_BYTES + replicas * REPLICA_BYTES
}

impl<'a> Building<'a> {
    fn new(context: &'a Context, image: &'a ClusterImage, request: &MetadataRequest, is_large: bool) -> Self {
        let operations = cluster_operations(context, request.include_cluster_authorized_operations);
        Self {
            context,
            image,
            wants_operations: request.include_topic_authorized_operations,
            response: cluster(context).with_cluster_authorized_operations(operations),
            encoder: is_large.then(|| MetadataEncoder::new(context.version)),
        }
    }

    async fn describe(&self, topic: &Topic) -> Result<MetadataResponseTopic, OverBudget> {
        if self.encoder.is_some() {
            self.context.allowance().pay(encoded_bytes_max(topic))?;
        }

        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (index, info) in topic.partitions.iter().enumerate() {
            let seen = self.context.core.peers.seen(self.image, info);
            let leader = self.listed_leader(&seen);
            partitions.push(describe_partition(index, info, seen, leader));
            if partitions.len().is_multiple_of(PARTITIONS_PER_STEP) {
                yield_if_due().await;
            }
        }
        Ok(MetadataResponseTopic::default()
            .with_name(Some(topics::wire(&topic.name)))
            .with_topic_id(topic.id)
            .with_is_internal(topic.internal)
            .with_partitions(partitions)
            .with_topic_authorized_operations(OPERATIONS_NOT_ASKED))
    }

    /// A leader may have come up while the response was built. Clients expect each leader among the brokers.
    fn listed_leader(&self, seen: &Seen) -> Result<BrokerId, ErrorCode> {
        let leader = topics::leader_for(self.context, self.image, seen, self.context.version >= 6)?;
        let listed = self.response.brokers.binary_search_by_key(&leader.0, |broker| broker.node_id.0);
        listed.map(|_| leader).map_err(|_| ErrorCode::LeaderNotAvailable)
    }

    async fn add(&mut self, mut topic: MetadataResponseTopic) -> Result<(), EncodeError> {
        let context = self.context;
        let is_denied = topic.error_code == ErrorCode::TopicAuthorizationFailed.code();
        if let Some(name) = topic.name.as_ref().filter(|_| self.wants_operations && !is_denied) {
            topic.topic_authorized_operations = context.authorized_operations(ResourceType::Topic, name);
        }
        let Some(encoder) = &mut self.encoder else {
            self.response.topics.push(topic);
            return Ok(());
        };

        let note = |code: i16| context.note_error(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError));
        note(topic.error_code);
        for (partition, count) in encoder.begin_topic(topic)?.into_iter().zip(1_usize..) {
            note(partition.error_code);
            encoder.add_partition(&partition)?;
            if count.is_multiple_of(PARTITIONS_PER_STEP) {
                yield_if_due().await;
            }
        }
        Ok(())
    }

    fn finish(self) -> Result<Answer, Unanswerable> {
        match self.encoder {
            Some(encoder) => Ok(Answer::Send(encoder.finish(self.context.correlation_id, &self.response)?.into())),
            None => Ok(self.context.respond(&self.response)),
        }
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
}

/// The topics that a request names.
struct Selection<'a> {
    distinct: Vec<&'a MetadataRequestTopic>,
    /// The names to create.
    missing: Vec<String>,
    /// The partitions of the known topics, plus the unknown topics.
    entries: usize,
}

async fn select<'a>(
    context: &Context,
    image: &ClusterImage,
    wanted: &'a [MetadataRequestTopic],
    may_create: bool,
) -> Selection<'a> {
    let mut selection = Selection { distinct: Vec::new(), missing: Vec::new(), entries: 0 };
    let mut seen = HashSet::with_capacity(wanted.len());
    let mut stride = Stride::default();
    for topic in wanted {
        let name = asked_name(topic);
        // Hashing a long name costs as much as several topics.
        stride.advance_by(1 + name.map_or(0, |name| name.len() / TOPIC_NAME_LENGTH_MAX)).await;
        if !seen.insert((name, topic.topic_id)) {
            continue;
        }
        selection.distinct.push(topic);

        let known = look_up(image, topic);
        selection.entries += known.map_or(1, |known| known.partitions.len());
        // Topics beyond the limit stay unknown, and the client asks again.
        if let Some(name) = name
            && may_create
            && known.is_none()
            && selection.missing.len() < PARTITIONS_PER_REQUEST_MAX
            && may_see(context, name)
        {
            selection.missing.push(name.to_string());
        }
    }
    selection
}

/// Creates the topics that the client is authorized to create. A topic over the client's quota stays unknown, so the
/// client retries.
async fn create(context: &Context, names: Vec<String>) -> Failures {
    let may_create_all = context.is_allowed_to_cluster(Operation::Create);
    let image = context.core.image();

    let mut allowed = Vec::new();
    let mut failed = Failures::new();
    for name in names {
        yield_if_due().await;
        let partitions = creation::default_partitions(&context.core.shared.config, &image, &name);
        if !may_create_all && context.check_topic(Operation::Create, &name).is_err() {
            failed.insert(name, ErrorCode::TopicAuthorizationFailed);
        } else if creation::check_free(&image, &name).is_err() || context.change_partitions(partitions, 0).is_ok() {
            allowed.push(name);
        }
    }
    failed.append(&mut implicit::auto_create(context, allowed).await);
    failed
}

/// The requested name, or `None` for a lookup by id. With an id, clients leave the name null or empty.
fn asked_name(wanted: &MetadataRequestTopic) -> Option<&TopicName> {
    wanted.name.as_ref().filter(|_| wanted.topic_id.is_nil())
}

fn look_up<'a>(image: &'a ClusterImage, wanted: &MetadataRequestTopic) -> Option<&'a Topic> {
    let found = asked_name(wanted).map_or_else(|| image.topic_by_id(wanted.topic_id), |name| image.topic(name));
    found.map(|topic| &**topic)
}

fn find<'a>(
    context: &Context,
    image: &'a ClusterImage,
    wanted: &MetadataRequestTopic,
    failed: &Failures,
) -> Result<&'a Topic, ErrorCode> {
    let found = look_up(image, wanted);
    let Some(name) = asked_name(wanted) else {
        let topic = found.ok_or(ErrorCode::UnknownTopicId)?;
        return context.check_topic(Operation::Describe, &topic.name).map(|()| topic);
    };

    context.check_topic(Operation::Describe, name)?;
    found.ok_or_else(|| {
        failed.get(name.0.as_str()).copied().unwrap_or_else(|| match check_topic_name(&name.0) {
            Err(_) => ErrorCode::InvalidTopicException,
            Ok(()) => ErrorCode::UnknownTopicOrPartition,
        })
    })
}

/// A lookup by id gets no name, which may be confidential. The id is not.
fn unknown(wanted: &MetadataRequestTopic, code: ErrorCode) -> MetadataResponseTopic {
    MetadataResponseTopic::default()
        .with_error_code(code.code())
        .with_name(asked_name(wanted).cloned())
        .with_topic_id(wanted.topic_id)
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
