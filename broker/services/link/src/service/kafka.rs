//! A cluster over Kafka's protocol: a link's source, or this cluster.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_admin::groups;
use thalweg_client::driver::{Client, Peer, Sockets};
use thalweg_client::metadata::{Topic, addresses};
use thalweg_client::offsets::Moment;
use thalweg_client::security::{Properties, Security};
use thalweg_client::{Brokers as _, Connector, To, check_with_message, error_name, text, topic_name};
use thalweg_model::metadata::Link;
use thalweg_model::selection::Selection;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{Cut, GroupOffset, GroupOffsets, LinkReply, LinkRequest, Login, RemoteRequest};
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{DescribeConfigsRequest, ProduceRequest};
use thalweg_service::cluster::{TopicOffsets, kafka};
use tokio::sync::OnceCell;

use super::dial::CountedSockets;
use super::keys;
use super::lane::KafkaLane;
use super::local::Local;
use crate::limits::GROUPS_IN_FLIGHT_MAX;
use crate::{Error, Result, Setting, Settings, Source};

const TIMEOUT: Duration = Duration::from_secs(8);
const TOPICS_PER_REQUEST_MAX: usize = 500;
/// `ConfigResource.Type.TOPIC` and `ConfigSource.DYNAMIC_TOPIC_CONFIG`.
const TOPIC_RESOURCE: i8 = 2;
const TOPIC_SOURCE: i8 = 1;
/// Later versions name topics by id.
const PRODUCE_VERSIONS: std::ops::RangeInclusive<i16> = 3..=12;

#[derive(Clone)]
pub(crate) struct Kafka(Rc<Inner>);

struct Inner {
    client: OnceCell<Client>,
    /// For a link's source, whose login is unsealed on first use.
    link: Option<(Local, Link)>,
}

/// A client that has not connected yet.
pub(super) fn client(site: &Local, from: &str, login: Login) -> Result<Client> {
    let properties = Properties::import("the source's client properties".to_owned(), login);
    let security = Security::read(&properties).map_err(|error| Error::Invalid(error.to_string()))?;

    let places = Arc::clone(&site.broker.host().sockets().links);
    let dial = CountedSockets { sockets: Sockets(security.tls().cloned()), places };
    let bootstrap = addresses(from).into_iter().map(|address| Peer { node: None, address }).collect();
    Ok(Client::over(Box::new(dial), Connector::new("thalweg-link", security), bootstrap, TIMEOUT))
}

impl Kafka {
    pub(super) fn over(client: Client) -> Self {
        Self(Rc::new(Inner { client: OnceCell::new_with(Some(client)), link: None }))
    }

    pub(super) fn of_link(site: Local, link: Link) -> Self {
        Self(Rc::new(Inner { client: OnceCell::new(), link: Some((site, link)) }))
    }

    pub(super) async fn client(&self) -> Result<Client> {
        let open = async || {
            let (site, link) = self.0.link.as_ref().ok_or_else(Error::unexpected_reply)?;
            client(site, &link.spec.from, Box::pin(keys::unseal(site, link)).await?)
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

    /// A client whose connection for any request leads to the right cluster.
    pub(super) async fn checked_client(&self) -> Result<Client> {
        let mut client = self.client().await?;
        self.check_cluster(client.metadata(Some(&[])).await?.cluster_id.as_deref()).map(|()| client)
    }

    pub(super) async fn ask(&self, to: To, request: LinkRequest) -> Result<LinkReply> {
        let mut client = if self.0.link.is_some() { self.checked_client().await? } else { self.client().await? };
        kafka::ask_links(&mut client, to, request).await
    }

    pub(super) async fn group_offsets(&self, group: &str) -> Result<TopicOffsets> {
        let mut offsets = TopicOffsets::new();
        for ((topic, index), at) in groups::committed::of(&mut self.client().await?, group, false).await? {
            let (metadata, has_epoch) = (at.metadata.unwrap_or_default(), at.leader_epoch.is_some());
            offsets.entry(topic).or_default().insert(index, GroupOffset { offset: at.offset, metadata, has_epoch });
        }
        Ok(offsets)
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

impl Source for Kafka {
    type Lane = KafkaLane;

    async fn topics(&self, names: Option<&[&str]>) -> Result<Vec<Topic>> {
        let response = self.client().await?.metadata(names).await?;
        self.check_cluster(response.cluster_id.as_deref())?;
        Ok(kafka::whole_topics(&response))
    }

    async fn settings(&self, names: &[&str]) -> Result<BTreeMap<String, Result<Settings, String>>> {
        let (mut client, mut all) = (self.client().await?, BTreeMap::new());
        for names in names.chunks(TOPICS_PER_REQUEST_MAX) {
            let resource =
                DescribeConfigsResource::default().with_resource_type(TOPIC_RESOURCE).with_configuration_keys(None);
            let resources = names.iter().map(|name| resource.clone().with_resource_name(text(name)));
            let request = DescribeConfigsRequest::default().with_resources(resources.collect());
            for result in client.call(To::Any, &request).await?.results {
                let settings = result.configs.iter().filter_map(|it| {
                    let setting =
                        Setting { value: it.value.as_ref()?.to_string(), is_own: it.config_source == TOPIC_SOURCE };
                    Some((it.name.to_string(), setting))
                });
                let settings = error_name(result.error_code).map_or_else(|| Ok(settings.lean_collect()), Err);
                all.insert(result.resource_name.to_string(), settings);
            }
        }
        Ok(all)
    }

    async fn bounds(&self, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>> {
        kafka::bounds(&self.client().await?, topics, moment).await
    }

    async fn offsets(&self, selection: &Selection) -> Result<GroupOffsets> {
        let listed = groups::all(&mut self.checked_client().await?).await?;
        let wanted = listed.into_iter().filter(|listed| !listed.is_share() && selection.has(&listed.group));
        let fetch = async |listed: groups::Listed| self.group_offsets(&listed.group).await.map(|it| (listed.group, it));
        stream::iter(wanted).map(fetch).buffer_unordered(GROUPS_IN_FLIGHT_MAX).try_collect().await
    }

    async fn cut(&self, topics: &str, groups: Option<&str>) -> Result<Cut> {
        let request = RemoteRequest::Cut { topics: topics.to_owned(), groups: groups.map(str::to_owned) };
        let reply = self.ask(To::Any, LinkRequest::Remote(request)).await;
        if reply.is_err() {
            // A node whose drive hangs keeps responding with its old metadata.
            self.client().await?.change_broker().await;
        }
        match reply? {
            LinkReply::Cut(cut) => Ok(cut),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn fence(&self, link: &str, topics: Vec<String>, is_on: bool) -> Result<()> {
        let request = RemoteRequest::Fence { link: link.to_owned(), topics, is_on };
        let fenced = self.ask(To::Any, LinkRequest::Remote(request)).await;
        fenced.map(drop).map_err(|error| Error::Unavailable(format!("cannot fence the source: {error}")))
    }

    fn lane(&self, broker: i32) -> KafkaLane {
        KafkaLane::new(self.clone(), broker)
    }
}
