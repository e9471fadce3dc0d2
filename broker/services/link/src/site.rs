//! The environment of a link: its own cluster as one node sees it, and the source.

#![expect(async_fn_in_trait, reason = "links run on one thread")]

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{AbortHandle, Either, abortable, select};
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, Link};
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::link::{Cut, CutStep, GroupOffset, GroupOffsets, Progress, Survey};
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use crate::{Done, Order, Result, Selection};

/// One group's offsets, by topic and partition.
pub type TopicOffsets = BTreeMap<String, BTreeMap<i32, GroupOffset>>;

/// Implemented by the service in `thalwegd`, and by the simulation.
pub trait Site: Clone + 'static {
    type Source: Source;

    fn node(&self) -> i32;
    fn cluster_id(&self) -> String;
    fn image(&self) -> Arc<ClusterImage>;
    fn settings(&self) -> Arc<Config>;
    fn now(&self) -> Instant;
    fn date_ms(&self) -> i64;
    fn unique_id(&self) -> Uuid;
    async fn sleep(&self, time: Duration);
    /// Like [`Self::sleep`], but may end early when the image changes.
    async fn pause(&self, time: Duration);
    fn spawn(&self, task: impl Future<Output = ()> + 'static);

    /// It connects on first use.
    fn source(&self, link: &Link) -> Self::Source;
    async fn members(&self) -> Members;
    /// Returns when [`Self::image`] has the commands' effects.
    async fn submit(&self, commands: Vec<Command>) -> Result<()>;
    /// The replicas for each request's partitions, or the reason against them.
    async fn place(&self, wanted: Vec<Placing>) -> Result<Vec<Result<Vec<Vec<i32>>, String>>>;
    async fn order(&self, group: GroupId, epoch: LeaderEpoch, order: Order) -> Result<Done>;
    /// Asks a node of this cluster for [`crate::Node::progress`].
    async fn progress_of(&self, node: i32, link: &str) -> Result<Progress>;
    async fn survey_of(&self, node: i32, step: CutStep) -> Result<Survey>;

    async fn is_empty(&self, topic: &str) -> Result<bool>;
    /// Returns after the commit.
    async fn append(&self, topic: &str, batch: Bytes) -> Result<()>;
    async fn offsets(&self, group: &str) -> Result<TopicOffsets>;
    /// Returns false if the group has members, which keep their own offsets.
    async fn commit(&self, group: &str, offsets: &TopicOffsets) -> Result<bool>;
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

#[derive(Clone, Default, Debug)]
pub struct Members {
    pub controller: Option<i32>,
    pub up: Vec<i32>,
}

#[derive(Clone, Debug)]
pub struct Placing {
    pub topic: String,
    /// The topic does not exist yet, and its name is checked.
    pub is_new: bool,
    pub partitions: usize,
    pub replication_factor: usize,
}

/// A task that ends when this is dropped.
pub struct Task(AbortHandle);

impl Task {
    pub fn spawn(site: &impl Site, task: impl Future<Output = ()> + 'static) -> Self {
        let (task, handle) = abortable(task);
        site.spawn(async move { _ = task.await });
        Self(handle)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The result of `future`, or `None` if `limit` ends first.
pub async fn unless<T>(limit: impl Future<Output = ()>, future: impl Future<Output = T>) -> Option<T> {
    match select(pin!(future), pin!(limit)).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}
