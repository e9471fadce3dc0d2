//! A service's own cluster, as one node sees it.

#![expect(async_fn_in_trait, reason = "a service's tasks run on one thread")]

mod error;
mod groups;
pub mod kafka;
mod local;
mod shares;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use thalweg_coordinator::group::{GroupReset, TopicReset};
pub use thalweg_coordinator::{NO_OFFSET, ResetRule};
use thalweg_messages::link::{Cut, CutStep, GroupOffset, Progress, Survey};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, Link, PartitionInfo};
use uuid::Uuid;

pub use self::error::{Error, Result};
pub use self::groups::GroupUse;
pub use self::local::LocalCluster;

/// One group's offsets, by topic and partition.
pub type TopicOffsets = BTreeMap<String, BTreeMap<i32, GroupOffset>>;

/// Implemented over a [`LocalCluster`] in `thalwegd`, and by the simulation.
pub trait Cluster: Clone + 'static {
    fn node(&self) -> i32;
    fn cluster_id(&self) -> String;
    fn image(&self) -> Arc<ClusterImage>;
    fn settings(&self) -> Arc<Config>;
    fn now(&self) -> Instant;
    fn date_ms(&self) -> i64;
    /// The date, unless the nodes' clocks disagree. A deletion by age needs it.
    fn agreed_date_ms(&self) -> Option<i64>;
    fn unique_id(&self) -> Uuid;
    async fn sleep(&self, time: Duration);
    fn spawn(&self, task: impl Future<Output = ()> + 'static);

    async fn members(&self) -> Members;
    /// Returns when [`Self::image`] has the commands' effects.
    async fn submit(&self, commands: Vec<Command>) -> Result<()>;
    /// The replicas for each request's partitions, or the reason against them.
    async fn place(&self, wanted: Vec<Placing>) -> Result<Vec<Result<Vec<Vec<i32>>, String>>>;
    async fn survey_of(&self, node: i32, step: CutStep) -> Result<Survey>;
    /// The newest cut of a link's source whose records have all arrived.
    async fn link_cut(&self, link: &Link) -> Result<Option<Cut>>;
    /// The state of the mirrors that a node leads for this link.
    async fn link_progress(&self, node: i32, link: &str) -> Result<Progress>;
    async fn is_empty(&self, topic: &str) -> Result<bool>;

    /// Sets a group's offsets and fences the members that read those topics (ADR 0078). Returns when both are durable.
    /// Fails with [`Error::Invalid`] if the group cannot take them. Below cluster level 7 the topics must exist, and
    /// members give [`Error::HasMembers`]. A link's [`ResetRule`] holds only from that level on.
    async fn reset_group(&self, reset: GroupReset) -> Result<()>;

    /// Those of the wanted groups that exist. A cluster whose coordinators answer no admin requests has none.
    async fn groups_in_use(&self, _is_wanted: impl Fn(&str) -> bool) -> Result<BTreeMap<String, GroupUse>> {
        Ok(BTreeMap::new())
    }

    /// Returns when [`Self::image`] has `__transaction_state`. A cluster that always has it need not do anything.
    async fn create_transaction_log(&self) -> Result<()> {
        Ok(())
    }

    /// The share groups that a node coordinates. A cluster without coordinators for them has none.
    async fn share_groups(&self, _node: i32) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// A share group's start offsets. Those whose state has no leader are absent.
    async fn share_offsets(&self, _group: &str) -> Result<TopicOffsets> {
        Ok(TopicOffsets::new())
    }
}

#[derive(Clone, Default, Debug)]
pub struct Members {
    pub controller: Option<i32>,
    pub up: Vec<i32>,
}

impl Members {
    pub fn has_leader_of(&self, partition: &PartitionInfo) -> bool {
        partition.leadership.leader().node.is_some_and(|node| self.up.contains(&node.0))
    }
}

#[derive(Clone, Debug)]
pub struct Placing {
    pub topic: String,
    /// The topic does not exist yet, and its name is checked.
    pub is_new: bool,
    pub partitions: usize,
    pub replication_factor: usize,
}
