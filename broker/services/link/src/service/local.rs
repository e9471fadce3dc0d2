//! This cluster, as its link service reaches it: the cores through jobs, and the rest as a Kafka client.

use std::cell::OnceCell;
use std::ops::Deref;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::To;
use thalweg_model::metadata::Link;
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::link::{Cut, LinkReply, LinkRequest, NodeRequest, Progress};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::mirror::{Done, Order};
use thalweg_service::cluster::{Cluster as _, LocalCluster, TopicOffsets};
use thalweg_service::tasks::unless;
use thalweg_service::{Broker, Job};

use super::kafka::Kafka;
use super::{NAME, Shared, keys, store};
use crate::lead::discover::LATEST;
use crate::{Error, Node, Result, Site, Source as _};

#[derive(Clone)]
pub(crate) struct Local(Rc<State>);

pub(crate) struct State {
    pub(super) broker: Broker,
    pub(super) shared: Arc<Shared>,
    pub(super) cluster: Kafka,
    pub(super) keys: keys::Keys,
    nodes: Kafka,
    own: LocalCluster,
    node: OnceCell<Weak<Node<Local>>>,
}

impl Deref for Local {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl AsRef<LocalCluster> for Local {
    fn as_ref(&self) -> &LocalCluster {
        &self.own
    }
}

impl Local {
    pub(super) fn new(broker: Broker, shared: Arc<Shared>) -> Self {
        let own = LocalCluster::new(NAME, broker.clone());
        let cluster = Kafka::over(own.client.clone());
        let nodes = Kafka::over(own.nodes.clone());
        Self(Rc::new(State { broker, shared, cluster, keys: keys::Keys::default(), nodes, own, node: OnceCell::new() }))
    }

    pub(super) fn adopt(&self, node: &Rc<Node<Self>>) {
        let _ = self.0.node.set(Rc::downgrade(node));
    }

    pub(super) async fn is_controller(&self) -> bool {
        self.members().await.controller == Some(self.node())
    }

    pub(super) async fn answer_node(&self, request: NodeRequest) -> Result<LinkReply> {
        Ok(match request {
            NodeRequest::Progress { link } => {
                let node = self.0.node.get().and_then(Weak::upgrade).ok_or_else(Error::stopping)?;
                LinkReply::Progress(node.progress(&link))
            }
            NodeRequest::Cut(step) => LinkReply::Survey(self.survey_of(self.node(), step).await?),
            NodeRequest::StoredCut { link } => {
                store::get(self, link, store::CUT).await?.map_or(LinkReply::Done, LinkReply::Cut)
            }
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

    async fn pause(&self, time: Duration) {
        unless(self.shared.image_changed.notified(), self.sleep(time)).await;
    }

    fn source(&self, link: &Link) -> Kafka {
        Kafka::of_link(self.clone(), link.clone())
    }

    async fn order(&self, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done> {
        Ok(self.broker.ask_cores(|reply| Job::Mirror { group, epoch, order, reply }).await??)
    }

    async fn progress_of(&self, node: i32, link: &str) -> Result<Progress> {
        match self.ask_node(node, NodeRequest::Progress { link: link.to_owned() }).await? {
            LinkReply::Progress(progress) => Ok(progress),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn append(&self, topic: &str, batch: Bytes) -> Result<()> {
        self.cluster.append(topic, 0, batch).await.map(drop)
    }

    async fn offsets(&self, group: &str) -> Result<TopicOffsets> {
        self.cluster.group_offsets(group).await
    }

    async fn store_cut(&self, link: &Link, cut: &Cut) -> Result<()> {
        store::put(self, link.id, store::CUT, Some(cut)).await
    }

    async fn stored_cut(&self, link: &Link) -> Result<Option<Cut>> {
        store::get(self, link.id, store::CUT).await
    }
}
