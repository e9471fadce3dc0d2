//! This cluster in `thalwegd`: the cores through jobs, and the rest as a Kafka client.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::coordinator::Key;
use thalweg_client::driver::Client;
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To, check, text, topic_name};
use thalweg_messages::link::{Cut, CutStep, LinkReply, LinkRequest, NodeRequest, Progress, Survey};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, Link};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{self, OffsetCommitRequest, OffsetCommitResponse};
use uuid::Uuid;

use super::{Cluster, Error, GroupReset, GroupUse, Members, Placing, Result, TopicOffsets, groups, kafka, shares};
use crate::tasks::spawn_local;
use crate::{Broker, Job};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Later versions name topics by id.
const COMMIT_VERSION: i16 = 9;

/// A service's way to its cluster. Any type that holds one is a [`Cluster`].
#[derive(Clone)]
pub struct LocalCluster {
    broker: Broker,
    pub client: Client,
    /// For requests between nodes. A connection answers in order, so they do not share one with commits.
    pub nodes: Client,
}

impl LocalCluster {
    /// `service` is the client id.
    pub fn new(service: &'static str, broker: Broker) -> Self {
        Self { client: broker.own_client(service, TIMEOUT), nodes: broker.own_client(service, TIMEOUT), broker }
    }

    /// Returns false if the group refuses commits from outside.
    async fn commit_offsets(&self, group: &str, offsets: &TopicOffsets) -> Result<bool> {
        let metadata_max_bytes = self.settings().offset_metadata_max_bytes;
        let topics = offsets.iter().map(|(topic, offsets)| {
            let partitions = offsets.iter().map(|(index, at)| {
                // With an epoch, a consumer could stall until the leader's has passed it.
                OffsetCommitRequestPartition::default()
                    .with_partition_index(*index)
                    .with_committed_offset(at.offset)
                    .with_committed_leader_epoch(-1)
                    .with_committed_metadata(Some(text(if at.metadata.len() > metadata_max_bytes {
                        ""
                    } else {
                        &at.metadata
                    })))
            });
            OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions.collect())
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(messages::GroupId(text(group)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.collect());
        let mut client = self.client.clone();
        let code_of = |response: &OffsetCommitResponse| {
            let mut codes = response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code);
            codes.find(|code| *code != 0).unwrap_or(0)
        };
        let coordinator = client.find_coordinator(Key::Group(group)).await?;
        let code = code_of(&client.call_in(To::Node(coordinator.node), &request, COMMIT_VERSION).await?);
        // The last is the answer for a share group of that name.
        let refusals = [ErrorCode::UnknownMemberId, ErrorCode::IllegalGeneration, ErrorCode::GroupIdNotFound];
        if refusals.iter().any(|refusal| refusal.code() == code) {
            return Ok(false);
        }
        check(&format!("cannot commit the offsets of group `{group}`"), code)?;
        Ok(true)
    }

    /// The coordinators of 0.4.0 know only Kafka's requests.
    async fn reset_empty_group(&self, reset: GroupReset) -> Result<()> {
        let offsets: TopicOffsets = reset.topics.into_iter().map(|topic| (topic.name, topic.offsets)).collect();
        if reset.is_share {
            return shares::set_offsets(self.client.clone(), &reset.group, &offsets).await;
        }
        let is_stored = self.commit_offsets(&reset.group, &offsets).await?;
        if is_stored { Ok(()) } else { Err(Error::HasMembers) }
    }
}

impl AsRef<Self> for LocalCluster {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl<T: AsRef<LocalCluster> + Clone + 'static> Cluster for T {
    fn node(&self) -> i32 {
        self.as_ref().broker.node()
    }

    fn cluster_id(&self) -> String {
        self.as_ref().broker.host().cluster_id().to_owned()
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.as_ref().broker.host().image()
    }

    fn settings(&self) -> Arc<Config> {
        self.as_ref().broker.host().config()
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    fn date_ms(&self) -> i64 {
        self.as_ref().broker.host().date_ms()
    }

    fn agreed_date_ms(&self) -> Option<i64> {
        self.as_ref().broker.host().agreed_date_ms()
    }

    fn unique_id(&self) -> Uuid {
        Uuid::new_v4()
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        spawn_local(task);
    }

    async fn members(&self) -> Members {
        self.as_ref().broker.ask_cores(|reply| Job::Members { reply }).await.unwrap_or_default()
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<()> {
        self.as_ref().broker.ask_cores(|reply| Job::Submit { commands, reply }).await?
    }

    async fn place(&self, wanted: Vec<Placing>) -> Result<Vec<Result<Vec<Vec<i32>>, String>>> {
        self.as_ref().broker.ask_cores(|reply| Job::Place { wanted, reply }).await
    }

    async fn survey_of(&self, node: i32, step: CutStep) -> Result<Survey> {
        if node == self.node() {
            return self.as_ref().broker.ask_cores(|reply| Job::Survey { step, reply }).await;
        }

        let request = LinkRequest::Node(NodeRequest::Cut(step));
        match kafka::ask_links(&mut self.as_ref().nodes.clone(), To::Node(node), request).await? {
            LinkReply::Survey(survey) => Ok(survey),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn link_cut(&self, link: &Link) -> Result<Option<Cut>> {
        let request = LinkRequest::Node(NodeRequest::StoredCut { link: link.id });
        match kafka::ask_links(&mut self.as_ref().client.clone(), To::Node(self.node()), request).await? {
            LinkReply::Cut(cut) => Ok(Some(cut)),
            LinkReply::Done => Ok(None),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn link_progress(&self, node: i32, link: &str) -> Result<Progress> {
        let request = LinkRequest::Node(NodeRequest::Progress { link: link.to_owned() });
        match kafka::ask_links(&mut self.as_ref().nodes.clone(), To::Node(node), request).await? {
            LinkReply::Progress(progress) => Ok(progress),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn is_empty(&self, topic: &str) -> Result<bool> {
        let mut client = self.as_ref().client.clone();
        let topics = kafka::whole_topics(&client.metadata(Some(&[topic])).await?);
        let ends = kafka::bounds(&client, &topics, Moment::Latest { read_committed: false }).await?;
        Ok(ends.concat().iter().all(|end| *end == Some(0)))
    }

    async fn reset_group(&self, reset: GroupReset) -> Result<()> {
        if self.image().level < ClusterLevel::SAFEGUARDS {
            return self.as_ref().reset_empty_group(reset).await;
        }

        let group = reset.group.clone();
        let outcome = self.as_ref().broker.ask_cores(|reply| Job::ResetGroup { reset, reply }).await?;
        outcome.map_err(|code| match code {
            ErrorCode::GroupIdNotFound => Error::Invalid("a group of another kind has its name".to_owned()),
            ErrorCode::NonEmptyGroup => Error::HasMembers,
            ErrorCode::UnsupportedVersion => Error::Invalid("share groups are switched off".to_owned()),
            ErrorCode::InvalidGroupId | ErrorCode::GroupMaxSizeReached => Error::Invalid(code.name().to_owned()),
            _ => Error::Unavailable(format!("cannot set the offsets of group `{group:.100}`: {}", code.name())),
        })
    }

    async fn groups_in_use(&self, is_wanted: impl Fn(&str) -> bool) -> Result<BTreeMap<String, GroupUse>> {
        groups::in_use(self.as_ref().client.clone(), self.members().await.up, is_wanted).await
    }

    async fn create_transaction_log(&self) -> Result<()> {
        self.as_ref().client.clone().find_coordinator(Key::Transaction("any")).await?;
        self.submit(vec![Command::nothing()]).await
    }

    async fn share_groups(&self, node: i32) -> Result<Vec<String>> {
        shares::groups_of(self.as_ref().client.clone(), node).await
    }

    async fn share_offsets(&self, group: &str) -> Result<TopicOffsets> {
        shares::offsets(self.as_ref().client.clone(), group).await
    }
}
