//! The environment of a link: its own cluster as one node sees it, and the source.

#![expect(async_fn_in_trait, reason = "a link's task stays on its thread")]

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::{Partition, Topic};
use thalweg_client::offsets::Moment;
use thalweg_messages::link::{LinkReply, LinkSpec, Login, Progress, RemoteRequest};
use thalweg_messages::space::SpaceList;
use thalweg_model::metadata::{Link, SealedLogin};
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::mirror::{Done, Order};
use thalweg_service::cluster::{Cluster, TopicOffsets};
use uuid::Uuid;

use crate::{Error, Record, Result};

/// Implemented by the service in `thalwegd`, and by the simulation.
pub trait Site: Cluster {
    type Source: SourceCluster;

    /// Like [`Cluster::sleep`], but may end early when the image changes.
    async fn pause(&self, time: Duration);

    /// It connects on first use.
    fn source(&self, link: &Link) -> Self::Source;
    /// The addresses of the brokers that the link's source has named to this node.
    fn known_brokers(&self, _link: &Link) -> Vec<String> {
        Vec::new()
    }
    /// This cluster, read like a source.
    fn own(&self) -> Self::Source;
    /// Connects to a source, and describes an active link to it, with a fresh id and without a login.
    async fn probe(&self, spec: LinkSpec, login: &Login) -> Result<(Link, Self::Source)>;
    async fn seal(&self, login: &Login) -> Result<Option<SealedLogin>>;
    async fn unseal(&self, link: &Link) -> Result<Login>;

    async fn order(&self, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done>;
    /// Asks a node of this cluster for [`crate::Node::progress`].
    async fn progress_of(&self, node: i32, link: &str) -> Result<Progress>;

    /// Returns after the commit.
    async fn append(&self, topic: &str, batch: Bytes) -> Result<()>;
    /// Afterwards no transaction of this cluster that was open in these topics can commit.
    async fn abort_transactions(&self, topics: &[String]) -> Result<()>;
    async fn edit(&self, subject: Subject, edits: &[Edit]) -> Result<()>;

    /// Returns when the value is replicated. `None` deletes it.
    async fn store(&self, link: Uuid, record: Record, value: Option<Vec<u8>>) -> Result<()>;
    async fn load(&self, link: Uuid, record: Record) -> Result<Option<Bytes>>;
}

/// The cluster that a link copies.
pub trait SourceCluster: Clone + 'static {
    type FetchConnection: FetchConnection;

    /// Those of these topics that the link's user can see, or all.
    async fn topics(&self, names: Option<&[&str]>) -> Result<Vec<Topic>>;
    /// False for a topic that is only hidden from the link's user.
    async fn is_deleted(&self, topic: &str) -> Result<bool>;
    async fn settings(
        &self,
        resource: Resource,
        names: &[&str],
    ) -> Result<BTreeMap<String, Result<Settings, SettingsError>>>;
    async fn brokers(&self) -> Result<Vec<i32>>;

    /// An offset of each partition, by topic. A partition without an answer has `None`.
    async fn bounds(&self, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>>;
    /// As OffsetsForLeaderEpoch answers. `None` if the leader does not know the epoch.
    async fn epoch_end(&self, topic: &str, partition: &Partition, epoch: LeaderEpoch) -> Result<Option<EpochEnd>>;
    /// The first batch that a fetch at this offset gets. `None` outside the log.
    async fn batch_at(&self, topic: &Topic, partition: &Partition, offset: KafkaOffset) -> Result<Option<BatchHeader>>;
    fn fetch_connection(&self, broker: i32) -> Self::FetchConnection;

    async fn groups(&self) -> Result<Groups>;
    /// In the order of `groups`.
    async fn positions_of(&self, groups: &[(GroupKind, &str)]) -> Result<Vec<Result<TopicOffsets>>>;
    async fn positions(&self, kind: GroupKind, group: &str) -> Result<TopicOffsets> {
        self.positions_of(&[(kind, group)]).await?.pop().ok_or_else(Error::unexpected_reply)?
    }
    /// The groups that may have settings.
    async fn configured_groups(&self) -> Result<Vec<String>>;
    /// `None` for the rules of a cluster without an authorizer.
    async fn rules(&self) -> Result<Option<Entries>>;
    async fn quotas(&self) -> Result<Entries>;
    async fn spaces(&self) -> Result<SpaceList>;

    /// Only for a Thalweg cluster. One that does not know the request gives [`LinkReply::Unsupported`].
    async fn ask(&self, request: RemoteRequest) -> Result<LinkReply>;
    /// The bytes that this value and its clones have received.
    fn received_bytes(&self) -> u64;
}

/// A connection to one broker of the source, with its fetch session.
pub trait FetchConnection {
    /// Omits the partitions without news.
    async fn fetch(&mut self, wanted: &[Wanted<'_>], max_bytes: usize, wait: Duration) -> Result<Vec<Fetched>>;
    /// Zero before the first fetch.
    fn round_trip(&self) -> Duration;
}

pub struct Wanted<'a> {
    pub topic: &'a FetchedTopic,
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: Option<i32>,
}

pub struct Fetched {
    /// The position in the request.
    pub at: usize,
    pub error_code: i16,
    pub log_start: i64,
    pub high_watermark: i64,
    pub records: Bytes,
}

/// The highest epoch of a log that is not above the one in the question, and the offset at which the next begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EpochEnd {
    pub epoch: LeaderEpoch,
    pub end: KafkaOffset,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource {
    Topic,
    Group,
    Broker,
}

pub type Settings = BTreeMap<String, Setting>;

#[derive(Clone, Debug)]
pub struct Setting {
    pub value: String,
    /// It is set for the resource, and is no default.
    pub is_own: bool,
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum SettingsError {
    #[error("the source refuses to describe them: {0}")]
    Refused(String),
    #[error("they cannot be read: {0}")]
    Unavailable(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupKind {
    /// Any group that commits offsets.
    Consumer,
    Share,
}

#[derive(Default)]
pub struct Groups {
    pub listed: Vec<(GroupKind, String)>,
    /// The failure of a broker whose groups are missing.
    pub gap: Option<String>,
}

/// The state that a link copies as a set of entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Subject {
    Rules,
    Quotas,
    /// A key is the JSON of a group and a setting's name.
    GroupSettings,
}

/// Values by key. Only [`Site::edit`] reads their meaning.
pub type Entries = BTreeMap<String, String>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Edit {
    pub key: String,
    /// For a removal, the value that this cluster has.
    pub value: String,
    pub is_removal: bool,
}
