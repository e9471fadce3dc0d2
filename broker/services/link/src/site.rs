//! The environment of a link: its own cluster as one node sees it, and the source.

#![expect(async_fn_in_trait, reason = "links run on one thread")]

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_model::metadata::Link;
use thalweg_model::selection::Selection;
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::link::{Cut, GroupOffsets, Progress};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::mirror::{Done, Order};
use thalweg_service::cluster::{Cluster, TopicOffsets};

use crate::Result;

/// Implemented by the service in `thalwegd`, and by the simulation.
pub trait Site: Cluster {
    type Source: Source;

    /// Like [`Cluster::sleep`], but may end early when the image changes.
    async fn pause(&self, time: Duration);

    /// It connects on first use.
    fn source(&self, link: &Link) -> Self::Source;
    async fn order(&self, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done>;
    /// Asks a node of this cluster for [`crate::Node::progress`].
    async fn progress_of(&self, node: i32, link: &str) -> Result<Progress>;

    /// Returns after the commit.
    async fn append(&self, topic: &str, batch: Bytes) -> Result<()>;
    async fn offsets(&self, group: &str) -> Result<TopicOffsets>;
    /// Returns when the cut is replicated.
    async fn store_cut(&self, link: &Link, cut: &Cut) -> Result<()>;
    async fn stored_cut(&self, link: &Link) -> Result<Option<Cut>>;
}

/// The cluster that a link copies.
pub trait Source: Clone + 'static {
    type Lane: Lane;

    /// Those of these topics that exist, or all.
    async fn topics(&self, names: Option<&[&str]>) -> Result<Vec<Topic>>;
    /// By topic. A topic whose settings cannot be read has the reason.
    async fn settings(&self, names: &[&str]) -> Result<BTreeMap<String, Result<Settings, String>>>;
    /// An offset of each partition, by topic. A partition without an answer has `None`.
    async fn bounds(&self, topics: &[Topic], moment: Moment) -> Result<Vec<Vec<Option<i64>>>>;
    async fn offsets(&self, groups: &Selection) -> Result<GroupOffsets>;
    /// Only a Thalweg cluster has these two.
    async fn cut(&self, topics: &str, groups: Option<&str>) -> Result<Cut>;
    async fn fence(&self, link: &str, topics: Vec<String>, is_on: bool) -> Result<()>;
    fn lane(&self, broker: i32) -> Self::Lane;
}

/// A connection to one broker of the source, with its fetch session.
pub trait Lane {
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

pub type Settings = BTreeMap<String, Setting>;

#[derive(Clone, Debug)]
pub struct Setting {
    pub value: String,
    /// It is set for the topic, and is no default of the brokers.
    pub is_own: bool,
}
