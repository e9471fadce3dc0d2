//! A cluster over Kafka's protocol: a link's source, or this cluster.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use thalweg_client::metadata::{Partition, Topic};
use thalweg_protocol::ErrorCode;

use bytes::Bytes;
use thalweg_client::driver::{Client, Peer, Sockets};
use thalweg_client::metadata::{address, addresses};
use thalweg_client::security::{Properties, Security};
use thalweg_client::{Brokers as _, Connector, To, check_with_message, topic_name};
use thalweg_messages::link::{CLIENT_ID, LinkReply, LinkRequest, Login};
use thalweg_model::metadata::Link;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{MetadataResponse, ProduceRequest};
use thalweg_service::cluster::{Cluster as _, kafka};
use tokio::sync::OnceCell;

use super::dial::CountedSockets;
use super::keys;
use super::local::Local;
use crate::{Error, Result};

pub(super) const OFFSETS_TOPIC: &str = "__consumer_offsets";
const TIMEOUT: Duration = Duration::from_secs(8);
/// Later versions name topics by id.
const PRODUCE_VERSIONS: std::ops::RangeInclusive<i16> = 3..=12;

#[derive(Clone)]
pub(crate) struct Kafka(Rc<Inner>);

struct Inner {
    client: OnceCell<Client>,
    /// For a link's source, whose login is unsealed on first use.
    link: Option<(Local, Link)>,
    received_bytes: Arc<AtomicU64>,
    /// The link's user may not describe [`OFFSETS_TOPIC`]. Each further attempt would be a denial in an audit log.
    hides_coordinators: Cell<bool>,
}

/// A client that has not connected yet.
pub(super) fn client(site: &Local, from: &str, login: Login, received_bytes: Arc<AtomicU64>) -> Result<Client> {
    let properties = Properties::import("the source's client properties".to_owned(), login);
    let security = Security::read(&properties).map_err(|error| Error::Invalid(error.to_string()))?;

    let slots = Arc::clone(&site.broker.host().sockets().links);
    let dial = CountedSockets { sockets: Sockets(security.tls().cloned()), slots, received_bytes };
    let bootstrap = addresses(from).into_iter().map(|address| Peer { node: None, address }).collect();
    Ok(Client::over(Box::new(dial), Connector::new(CLIENT_ID, security), bootstrap, TIMEOUT))
}

impl Kafka {
    pub(super) fn over(client: Client) -> Self {
        Self(Rc::new(Inner {
            client: OnceCell::new_with(Some(client)),
            link: None,
            received_bytes: Arc::default(),
            hides_coordinators: Cell::default(),
        }))
    }

    pub(super) fn of_link(site: Local, link: Link) -> Self {
        Self(Rc::new(Inner {
            client: OnceCell::new(),
            link: Some((site, link)),
            received_bytes: Arc::default(),
            hides_coordinators: Cell::default(),
        }))
    }

    pub(super) async fn client(&self) -> Result<Client> {
        let open = async || {
            let (site, link) = self.0.link.as_ref().ok_or_else(Error::unexpected_reply)?;
            client(site, &link.spec.from, Box::pin(keys::unseal(site, link)).await?, Arc::clone(&self.0.received_bytes))
        };
        self.0.client.get_or_try_init(open).await.cloned()
    }

    /// Fails if an address of the source leads to another cluster, as it may after a migration.
    pub(super) fn check_cluster(&self, id: Option<&str>) -> Result<()> {
        match (&self.0.link, id.unwrap_or_default()) {
            (Some((_, link)), id) if id != link.source_cluster => Err(Error::Unavailable(format!(
                "the source's address leads to cluster {id:.80}, and not to {}",
                link.source_cluster
            ))),
            _ => Ok(()),
        }
    }

    /// Remembers the brokers in a response that has passed [`Self::check_cluster`].
    pub(super) fn note_brokers(&self, response: &MetadataResponse) {
        if let Some((site, link)) = &self.0.link {
            site.shared.brokers.note(&site.image(), link, response.brokers.iter().map(address).collect());
        }
    }

    pub(super) fn is_source(&self) -> bool {
        self.0.link.is_some()
    }

    /// The running brokers, and the partitions of [`OFFSETS_TOPIC`] if the link's user may see them.
    pub(super) async fn coordinators(&self, client: &mut Client) -> Result<(Vec<i32>, Vec<Partition>)> {
        let wanted = (!self.0.hides_coordinators.get()).then_some(OFFSETS_TOPIC);
        let response = client.metadata(Some(wanted.as_slice())).await?;
        if response.topics.iter().any(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code()) {
            self.0.hides_coordinators.set(true);
        }

        let nodes = response.brokers.iter().map(|broker| broker.node_id.0).collect();
        Ok((nodes, response.topics.iter().flat_map(|topic| Topic::from_metadata(topic).partitions).collect()))
    }

    /// A client whose connection for any request leads to the right cluster.
    pub(super) async fn checked_client(&self) -> Result<Client> {
        let mut client = self.client().await?;
        self.check_cluster(client.metadata(Some(&[])).await?.cluster_id.as_deref()).map(|()| client)
    }

    pub(super) async fn ask_links(&self, to: To, request: LinkRequest) -> Result<LinkReply> {
        let mut client = if self.0.link.is_some() { self.checked_client().await? } else { self.client().await? };
        kafka::ask_links(&mut client, to, request).await
    }

    pub(super) fn bytes_received(&self) -> u64 {
        self.0.received_bytes.load(Ordering::Relaxed)
    }

    /// Returns the batch's offset, once it is committed.
    pub(super) async fn append(&self, topic: &str, partition: i32, batch: Bytes) -> Result<i64> {
        let mut client = self.client().await?;
        let described = client.topic(topic).await?;
        let leader = described.partitions.iter().find(|it| it.index == partition).and_then(|it| it.leader);
        let leader = leader.ok_or_else(|| Error::Unavailable(format!("{topic}-{partition} has no leader")))?;
        let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch));
        let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(5000).with_topic_data(vec![data]);
        let response = client.call_within(To::Node(leader), &request, PRODUCE_VERSIONS).await?;
        let outcome = response.responses.iter().flat_map(|it| &it.partition_responses).next();
        let outcome = outcome.ok_or_else(Error::unexpected_reply)?;
        check_with_message(
            &format!("cannot write to `{topic}`"),
            outcome.error_code,
            outcome.error_message.as_deref(),
        )?;
        Ok(outcome.base_offset)
    }
}
