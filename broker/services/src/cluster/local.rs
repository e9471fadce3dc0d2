//! This cluster, as its link service reaches it: the cores through jobs, and the rest as a Kafka client.

use std::cell::OnceCell;
use std::ops::Deref;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::coordinator::Key;
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To, check, text, topic_name};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, Link};
use thalweg_protocol::link::{Cut, CutStep, LinkReply, LinkRequest, NodeRequest, Progress, Survey};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{self, OffsetCommitRequest, OffsetCommitResponse};
use thalweg_protocol::{ErrorCode, LeaderEpoch};
use thalweg_raft_types::GroupId;
use thalweg_service::Broker;
use tokio::sync::{mpsc, oneshot};
use uuid::Uuid;

use super::kafka::Kafka;
use super::{Job, Reply, Shared, keys, stopping, store};
use crate::lead::discover::LATEST;
use crate::site::unless;
use crate::{Done, Error, Members, Node, Order, Placing, Result, Site, Source as _, TopicOffsets};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Later versions name topics by id.
const COMMIT_VERSION: i16 = 9;

#[derive(Clone)]
pub struct Local(Rc<State>);

pub struct State {
    pub(super) broker: Broker,
    pub(super) shared: Arc<Shared>,
    pub(super) cluster: Kafka,
    pub(super) keys: keys::Keys,
    /// For requests between nodes. A connection answers in order, so they do not share one with commits.
    nodes: Kafka,
    jobs: mpsc::UnboundedSender<Job>,
    node: OnceCell<Weak<Node<Local>>>,
}

impl Deref for Local {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl Local {
    /// For another service that works on the cluster as links do. `service` is its client id.
    pub fn of_service(service: &'static str, broker: Broker, jobs: mpsc::UnboundedSender<Job>) -> Self {
        Self::new(service, broker, jobs, Arc::default())
    }

    pub(super) fn new(
        service: &'static str,
        broker: Broker,
        jobs: mpsc::UnboundedSender<Job>,
        shared: Arc<Shared>,
    ) -> Self {
        let [cluster, nodes] = [(); 2].map(|()| Kafka::over(broker.own_client(service, TIMEOUT)));
        Self(Rc::new(State {
            broker,
            shared,
            cluster,
            keys: keys::Keys::default(),
            nodes,
            jobs,
            node: OnceCell::new(),
        }))
    }

    pub(super) fn adopt(&self, node: &Rc<Node<Self>>) {
        let _ = self.0.node.set(Rc::downgrade(node));
    }

    pub(super) async fn is_controller(&self) -> bool {
        self.members().await.controller == Some(self.node())
    }

    async fn job<T>(&self, job: impl FnOnce(Reply<T>) -> Job) -> Result<T> {
        let (reply, replied) = oneshot::channel();
        self.jobs.send(job(reply)).map_err(|_| stopping())?;
        replied.await.map_err(|_| stopping())
    }

    pub(super) async fn answer_node(&self, request: NodeRequest) -> Result<LinkReply> {
        Ok(match request {
            NodeRequest::Progress { link } => {
                let node = self.0.node.get().and_then(Weak::upgrade).ok_or_else(stopping)?;
                LinkReply::Progress(node.progress(&link))
            }
            NodeRequest::Cut(step) => LinkReply::Survey(self.job(|reply| Job::Survey { step, reply }).await?),
            NodeRequest::GetKey { id } => LinkReply::Key(keys::read(self, id)),
            NodeRequest::PutKey { id, key } => keys::write(self, id, &key).map(|()| LinkReply::Done)?,
        })
    }

    pub(super) async fn ask_node(&self, node: i32, request: NodeRequest) -> Result<LinkReply> {
        if node == self.node() {
            return self.answer_node(request).await;
        }
        self.nodes.ask(To::Node(node), LinkRequest::Node(request)).await
    }

    /// The ends of a topic's partitions, as far as they are known.
    pub(super) async fn ends(&self, topic: &str) -> Result<Vec<i64>> {
        let topics = self.cluster.topics(Some(&[topic])).await?;
        Ok(self.cluster.bounds(&topics, LATEST).await?.concat().into_iter().map(Option::unwrap_or_default).collect())
    }
}

impl Site for Local {
    type Source = Kafka;

    fn node(&self) -> i32 {
        self.broker.node()
    }

    fn cluster_id(&self) -> String {
        self.broker.host().cluster_id().to_owned()
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.broker.host().image()
    }

    fn settings(&self) -> Arc<Config> {
        self.broker.host().config()
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    fn date_ms(&self) -> i64 {
        self.broker.host().date_ms()
    }

    fn unique_id(&self) -> Uuid {
        Uuid::new_v4()
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    async fn pause(&self, time: Duration) {
        unless(self.shared.image_changed.notified(), self.sleep(time)).await;
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        tokio::task::spawn_local(task);
    }

    fn source(&self, link: &Link) -> Kafka {
        Kafka::of_link(self.clone(), link.clone())
    }

    async fn members(&self) -> Members {
        self.job(|reply| Job::Members { reply }).await.unwrap_or_default()
    }

    async fn submit(&self, commands: Vec<Command>) -> Result<()> {
        self.job(|reply| Job::Submit { commands, reply }).await?
    }

    async fn place(&self, wanted: Vec<Placing>) -> Result<Vec<Result<Vec<Vec<i32>>, String>>> {
        self.job(|reply| Job::Place { wanted, reply }).await
    }

    async fn order(&self, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done> {
        self.job(|reply| Job::Order { group, epoch, order, reply }).await?
    }

    async fn progress_of(&self, node: i32, link: &str) -> Result<Progress> {
        match self.ask_node(node, NodeRequest::Progress { link: link.to_owned() }).await? {
            LinkReply::Progress(progress) => Ok(progress),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn survey_of(&self, node: i32, step: CutStep) -> Result<Survey> {
        match self.ask_node(node, NodeRequest::Cut(step)).await? {
            LinkReply::Survey(survey) => Ok(survey),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn is_empty(&self, topic: &str) -> Result<bool> {
        let topics = self.cluster.topics(Some(&[topic])).await?;
        let ends = self.cluster.bounds(&topics, Moment::Latest { read_committed: false }).await?;
        Ok(ends.concat().iter().all(|end| *end == Some(0)))
    }

    async fn append(&self, topic: &str, batch: Bytes) -> Result<()> {
        self.cluster.append(topic, 0, batch).await.map(drop)
    }

    async fn offsets(&self, group: &str) -> Result<TopicOffsets> {
        self.cluster.group_offsets(group).await
    }

    async fn commit(&self, group: &str, offsets: &TopicOffsets) -> Result<bool> {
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
        let mut client = self.cluster.client().await?;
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

    async fn store_cut(&self, link: &Link, cut: &Cut) -> Result<()> {
        store::put(self, link.id, store::CUT, Some(cut)).await
    }

    async fn stored_cut(&self, link: &Link) -> Result<Option<Cut>> {
        store::get(self, link.id, store::CUT).await
    }
}
