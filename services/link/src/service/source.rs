//! A link's questions to a cluster, as Kafka's requests.

use std::collections::BTreeMap;

use futures::future::join_all;
use thalweg_admin::groups::committed::{self, Reader};
use thalweg_admin::list_gaps::ListGap;
use thalweg_admin::nodes::is_unknown_request;
use thalweg_admin::{groups, spaces};
use thalweg_client::fetch::{self, FetchLimits, FetchedTopic, Session};
use thalweg_client::metadata::{Partition, Topic};
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To, check, error_name, text, topic_name};
use thalweg_messages::link::{GroupOffset, LinkReply, LinkRequest, RemoteRequest};
use thalweg_messages::space::SpaceList;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_configs_response::DescribeConfigsResult;
use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::{
    ApiKey, BrokerId, DescribeConfigsRequest, ListConfigResourcesRequest, OffsetForLeaderEpochRequest,
};
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{ErrorCode, KafkaOffset, LeaderEpoch};
use thalweg_service::cluster::{TopicOffsets, kafka};

use super::access;
use super::fetch_connection::KafkaFetchConnection;
use super::kafka::{Kafka, OFFSETS_TOPIC};
use crate::limits::FETCH_WAIT;
use crate::{
    Entries, EpochEnd, Error, GroupKind, Groups, Resource, Result, Setting, Settings, SettingsError, SourceCluster,
    remote,
};

const RESOURCES_PER_REQUEST_MAX: usize = 500;
/// `ConfigSource.DYNAMIC_TOPIC_CONFIG` and `DYNAMIC_GROUP_CONFIG`.
const OWN_SOURCES: [i8; 2] = [1, 8];
/// Version 0 lists only subscriptions to clients' metrics.
const LIST_RESOURCES_VERSION: i16 = 1;

/// `ConfigResource.Type`.
pub(super) const fn resource_type(resource: Resource) -> i8 {
    match resource {
        Resource::Topic => 2,
        Resource::Broker => 4,
        Resource::Group => 32,
    }
}

fn leader_of(partition: &Partition) -> Result<To> {
    partition.leader.map(To::Node).ok_or(Error::Moved)
}

/// Whether a refusal means that the source's release or cluster level lacks the request.
fn is_unsupported(error: &thalweg_admin::Error) -> bool {
    matches!(error, thalweg_admin::Error::Refused { code: ErrorCode::UnsupportedVersion, .. })
        || is_unknown_request(error)
}

fn add_group(all: &mut Groups, listed: groups::Listed) {
    let kind = if listed.is_share() { GroupKind::Share } else { GroupKind::Consumer };
    all.listed.push((kind, listed.group));
}

fn positions_in(kind: GroupKind, committed: committed::Offsets) -> TopicOffsets {
    let mut offsets = TopicOffsets::new();
    for ((topic, index), at) in committed {
        let has_epoch = kind == GroupKind::Consumer && at.leader_epoch.is_some();
        let position = GroupOffset { offset: at.offset, metadata: at.metadata.unwrap_or_default(), has_epoch };
        offsets.entry(topic).or_default().insert(index, position);
    }
    offsets
}

fn settings_of(result: &DescribeConfigsResult) -> Result<Settings, SettingsError> {
    if let Some(name) = error_name(result.error_code) {
        let may_pass = ErrorCode::from_code(result.error_code).is_some_and(ErrorCode::is_retriable);
        return Err(if may_pass { SettingsError::Unavailable(name) } else { SettingsError::Refused(name) });
    }

    let settings = result.configs.iter().filter_map(|config| {
        let setting =
            Setting { value: config.value.as_ref()?.to_string(), is_own: OWN_SOURCES.contains(&config.config_source) };
        Some((config.name.to_string(), setting))
    });
    Ok(settings.collect())
}

impl SourceCluster for Kafka {
    type FetchConnection = KafkaFetchConnection;

    async fn topics(&self, names: Option<&[&str]>) -> Result<Vec<Topic>> {
        let mut client = self.client().await?;
        let response = client.metadata(names).await?;
        self.check_cluster(response.cluster_id.as_deref())?;
        self.note_brokers(&response);

        let topics = kafka::whole_topics(&response);
        let lacks_leader = topics.iter().flat_map(|topic| &topic.partitions).any(|it| it.leader.is_none());
        if lacks_leader && self.is_source() {
            // This broker may be cut off from the leaders.
            client.change_broker().await;
        }
        Ok(topics)
    }

    async fn is_deleted(&self, topic: &str) -> Result<bool> {
        let response = self.client().await?.metadata(Some(&[topic])).await?;
        self.check_cluster(response.cluster_id.as_deref())?;

        match response.topics.first().and_then(|topic| ErrorCode::from_code(topic.error_code)) {
            Some(ErrorCode::UnknownTopicOrPartition) => Ok(true),
            Some(ErrorCode::TopicAuthorizationFailed) => Ok(false),
            _ => Err(Error::Unavailable(format!("the source's `{topic}` is changing"))),
        }
    }

    async fn settings(
        &self,
        resource: Resource,
        names: &[&str],
    ) -> Result<BTreeMap<String, Result<Settings, SettingsError>>> {
        let mut client = self.client().await?;
        let wanted = DescribeConfigsResource::default()
            .with_resource_type(resource_type(resource))
            .with_configuration_keys(None);

        let mut all = BTreeMap::new();
        for names in names.chunks(RESOURCES_PER_REQUEST_MAX) {
            // A broker describes only itself.
            let broker = names.first().filter(|_| resource == Resource::Broker).and_then(|id| id.parse().ok());
            let resources = names.iter().map(|name| wanted.clone().with_resource_name(text(name)));
            let request = DescribeConfigsRequest::default().with_resources(resources.collect());

            match client.call(broker.map_or(To::Any, To::Node), &request).await {
                Ok(response) => all.extend(
                    response.results.iter().map(|result| (result.resource_name.to_string(), settings_of(result))),
                ),
                Err(error @ thalweg_client::Error::Unsupported { .. }) => {
                    all.extend(
                        names.iter().map(|name| ((*name).to_owned(), Err(SettingsError::Refused(error.to_string())))),
                    );
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(all)
    }

    async fn brokers(&self) -> Result<Vec<i32>> {
        Ok(self.client().await?.running_nodes().await?)
    }

    async fn bounds(&self, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>> {
        kafka::bounds(&self.client().await?, topics, moment).await
    }

    async fn epoch_end(&self, topic: &str, partition: &Partition, epoch: LeaderEpoch) -> Result<Option<EpochEnd>> {
        let wanted = OffsetForLeaderPartition::default()
            .with_partition(partition.index)
            .with_current_leader_epoch(partition.leader_epoch.unwrap_or(-1))
            .with_leader_epoch(epoch.0);
        let wanted = OffsetForLeaderTopic::default().with_topic(topic_name(topic)).with_partitions(vec![wanted]);
        let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![wanted]);

        let response = self.client().await?.call(leader_of(partition)?, &request).await?;
        let answer =
            response.topics.iter().flat_map(|topic| &topic.partitions).next().ok_or_else(Error::unexpected_reply)?;
        check("cannot look up the end of an epoch", answer.error_code)?;
        Ok((answer.end_offset >= 0)
            .then_some(EpochEnd { epoch: LeaderEpoch(answer.leader_epoch), end: KafkaOffset(answer.end_offset) }))
    }

    async fn batch_at(&self, topic: &Topic, partition: &Partition, offset: KafkaOffset) -> Result<Option<BatchHeader>> {
        let connection = self.client().await?.connection(leader_of(partition)?).await?;
        let version = fetch::version(connection.versions(), !topic.id.is_nil())?;

        let mut session = Session::new([FetchedTopic::from(topic)].into());
        let slot = session.add(0, partition.index, offset.0);
        session.expect_leader_epoch(slot, partition.leader_epoch);
        // A broker gives the first batch whatever its size, and a cached one after its commit.
        let wait_ms = FETCH_WAIT.as_millis() as i32;
        let limits = FetchLimits { wait_ms, min_bytes: 1, max_bytes: 1, partition_max_bytes: 1, read_committed: false };
        // This epoch asks for no session (KIP-227).
        let request = session.request(version, &limits).with_session_epoch(-1);

        let response = connection.fetch(&request, version).await?;
        let view = response.view()?;
        check("cannot fetch", view.error_code)?;
        let part = view.partitions().next().and_then(Result::ok).ok_or_else(Error::unexpected_reply)?;
        if part.error_code != ErrorCode::OffsetOutOfRange.code() {
            check("cannot fetch", part.error_code)?;
        }
        Ok(BatchHeader::parse(part.records).ok())
    }

    fn fetch_connection(&self, broker: i32) -> KafkaFetchConnection {
        KafkaFetchConnection::new(self.clone(), broker)
    }

    async fn groups(&self) -> Result<Groups> {
        let mut client = self.checked_client().await?;
        let (nodes, coordinators) = self.coordinators(&mut client).await?;
        let answers = join_all(nodes.iter().map(async |node| groups::of_node(&mut client.clone(), *node).await)).await;

        let (_, later) = self.coordinators(&mut client).await?;
        let unasked = coordinators.iter().find(|it| it.leader.is_some_and(|leader| !nodes.contains(&leader)));
        let unasked = unasked.map(|partition| ListGap::Offline { partition: partition.index });
        let gap = unasked.or_else(|| ListGap::find(&coordinators, &later));
        let gap = gap.map(|gap| gap.in_topic(OFFSETS_TOPIC).to_string());

        let mut all = Groups { gap, ..Groups::default() };
        for answer in answers {
            match answer {
                Ok(listed) => listed.into_iter().for_each(|listed| add_group(&mut all, listed)),
                Err(error) => all.gap = Some(error.to_string()),
            }
        }
        Ok(all)
    }

    async fn positions_of(&self, groups: &[(GroupKind, &str)]) -> Result<Vec<Result<TopicOffsets>>> {
        let reader = |&(kind, group)| Reader { group, is_share: kind == GroupKind::Share };
        let readers: Vec<_> = groups.iter().map(reader).collect();
        let answers = committed::of_groups(&mut self.client().await?, &readers).await;

        let positions = groups.iter().zip(answers).map(|((kind, _), answer)| match answer.map_err(Error::from) {
            Err(error) if remote::code_of(&error) == Some(ErrorCode::GroupIdNotFound) => Ok(TopicOffsets::new()),
            answer => answer.map(|offsets| positions_in(*kind, offsets)),
        });
        Ok(positions.collect())
    }

    async fn configured_groups(&self) -> Result<Vec<String>> {
        let mut client = self.checked_client().await?;
        // Groups have settings since the protocol of KIP-848.
        if !client.versions(To::Any).await?.serves(ApiKey::ConsumerGroupHeartbeat as i16) {
            return Ok(Vec::new());
        }

        let request = ListConfigResourcesRequest::default().with_resource_types(vec![resource_type(Resource::Group)]);
        match client.call_within(To::Any, &request, LIST_RESOURCES_VERSION..=LIST_RESOURCES_VERSION).await {
            Ok(listed) if listed.error_code == 0 => {
                Ok(listed.config_resources.iter().map(|group| group.resource_name.to_string()).collect())
            }
            _ => Ok(self.groups().await?.listed.into_iter().map(|(_, group)| group).collect()),
        }
    }

    async fn rules(&self) -> Result<Option<Entries>> {
        access::rules(&mut self.checked_client().await?).await
    }

    async fn quotas(&self) -> Result<Entries> {
        access::quotas(&mut self.checked_client().await?).await
    }

    async fn spaces(&self) -> Result<SpaceList> {
        Ok(spaces::list(&mut self.checked_client().await?).await?)
    }

    async fn ask(&self, request: RemoteRequest) -> Result<LinkReply> {
        let is_cut = matches!(request, RemoteRequest::Offer(_));
        match self.ask_links(To::Any, LinkRequest::Remote(request)).await {
            Err(Error::Admin(error)) if is_unsupported(&error) => Ok(LinkReply::Unsupported),
            Err(error) if is_cut => {
                // A node whose drive hangs keeps responding with its old metadata.
                self.client().await?.change_broker().await;
                Err(error)
            }
            other => other,
        }
    }

    fn received_bytes(&self) -> u64 {
        self.bytes_received()
    }
}
