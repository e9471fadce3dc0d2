//! This cluster, as its link service reaches it: the cores through jobs, and the rest as a Kafka client.

use std::cell::OnceCell;
use std::ops::Deref;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::{Brokers as _, To};
use thalweg_messages::admin;
use thalweg_messages::link::{
    LinkReply, LinkRequest, LinkSpec, LinkState, Login, NodeRequest, Progress, RemoteRequest,
};
use thalweg_model::metadata::{Link, SealedLogin};
use thalweg_protocol::LeaderEpoch;
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::mirror::{Done, Order};
use thalweg_service::cluster::{Cluster as _, LocalCluster};
use thalweg_service::tasks::unless;
use thalweg_service::{Broker, Job};
use uuid::Uuid;

use super::kafka::{self, Kafka};
use super::threads::Threads;
use super::{NAME, Shared, access, fenced, keys, store};
use crate::{Edit, Error, Node, Record, Result, Site, SourceCluster as _, Subject, remote};

/// Less than the time for which the command line waits.
const PROBE_TIME_MAX: Duration = Duration::from_secs(7);

#[derive(Clone)]
pub(crate) struct Local(Rc<State>);

pub(crate) struct State {
    pub(super) broker: Broker,
    pub(super) shared: Arc<Shared>,
    pub(super) cluster: Kafka,
    pub(super) keys: keys::Keys,
    pub(super) values: tokio::sync::Mutex<store::Values>,
    pub(super) threads: Threads,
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
        let (keys, values, threads, node) = Default::default();
        Self(Rc::new(State { broker, shared, cluster, keys, values, threads, nodes, own, node }))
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
                LinkReply::Progress(self.threads.progress(&node, &link).await)
            }
            NodeRequest::Cut(step) => LinkReply::Survey(self.survey_of(self.node(), step).await?),
            NodeRequest::StoredCut { link } => {
                Record::Cut.load(self, link).await?.map_or(LinkReply::Done, LinkReply::Cut)
            }
            NodeRequest::GetKey { id } => LinkReply::Key(keys::read(self, id)),
            NodeRequest::PutKey { id, key } => keys::write(self, id, &key).map(|()| LinkReply::Done)?,
        })
    }

    pub(super) async fn ask_node(&self, node: i32, request: NodeRequest) -> Result<LinkReply> {
        if node == self.node() {
            return self.answer_node(request).await;
        }
        self.nodes.ask_links(To::Node(node), LinkRequest::Node(request)).await
    }
}

/// The source's cluster id, whether it is Thalweg, and whether it lets the user take cuts.
async fn identify(source: &Kafka) -> Result<(String, bool, bool)> {
    let mut client = source.client().await?;
    let cluster = client.metadata(Some(&[])).await?.cluster_id.as_deref().unwrap_or_default().to_owned();
    if !client.versions(To::Any).await?.serves(admin::API_KEY) {
        return Ok((cluster, false, false));
    }

    // This request needs the same right as a cut, and costs the source nothing.
    let has_cuts = match source.ask(RemoteRequest::CopiedEntries { cluster: String::new() }).await {
        Ok(_) => true,
        Err(error) if remote::is_forbidden(&error) => false,
        Err(error) => return Err(error),
    };
    Ok((cluster, true, has_cuts))
}

impl Site for Local {
    type Source = Kafka;

    async fn pause(&self, time: Duration) {
        unless(self.shared.image_changed.notified(), self.sleep(time)).await;
    }

    fn source(&self, link: &Link) -> Kafka {
        Kafka::of_link(self.clone(), link.clone())
    }

    fn known_brokers(&self, link: &Link) -> Vec<String> {
        self.shared.brokers.of(link)
    }

    fn own(&self) -> Kafka {
        self.cluster.clone()
    }

    async fn probe(&self, spec: LinkSpec, login: &Login) -> Result<(Link, Kafka)> {
        let source = Kafka::over(kafka::client(self, &spec.from, login.clone(), Arc::default())?);
        let silent = || Err(Error::Unavailable("it does not answer".to_owned()));
        let identified = unless(self.sleep(PROBE_TIME_MAX), identify(&source)).await.unwrap_or_else(silent);

        let (source_cluster, is_thalweg, has_cuts) = identified.map_err(|error| {
            let hint = "every node connects to it, with the TLS and SASL of --from-config";
            Error::Unavailable(format!(
                "node {} cannot read the source at {:.200}: {error}; {hint}",
                self.node(),
                spec.from
            ))
        })?;
        let link = Link {
            id: self.unique_id(),
            spec,
            login: None,
            source_cluster,
            is_thalweg,
            has_cuts,
            state: LinkState::Active,
        };
        Ok((link, source))
    }

    async fn seal(&self, login: &Login) -> Result<Option<SealedLogin>> {
        keys::seal(self, login).await
    }

    async fn unseal(&self, link: &Link) -> Result<Login> {
        keys::unseal(self, link).await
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

    async fn abort_transactions(&self, topics: &[String]) -> Result<()> {
        fenced::abort_everywhere(self, topics).await
    }

    async fn edit(&self, subject: Subject, edits: &[Edit]) -> Result<()> {
        access::edit(&mut self.cluster.client().await?, subject, edits).await
    }

    async fn store(&self, link: Uuid, record: Record, value: Option<Vec<u8>>) -> Result<()> {
        store::put(self, &store::key(link, record), value).await
    }

    async fn load(&self, link: Uuid, record: Record) -> Result<Option<Bytes>> {
        store::get(self, &store::key(link, record)).await
    }
}
