//! A cluster's health: all nodes are up, and all partitions have their replicas in sync and accept records.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_client::metadata::Topic;
use thalweg_messages::admin::{Concern, NodeDuty, NodeState, Redundancy, RefusingPartition, is_under_replicated};

use crate::reassign::{self, Ongoing};
use crate::{Result, nodes, strangers};

#[derive(Debug, Serialize)]
pub struct Health {
    pub healthy: bool,
    pub nodes: usize,
    pub nodes_down: Vec<i32>,
    /// These lead nothing on purpose, which is healthy.
    pub nodes_in_maintenance: Vec<i32>,
    pub nodes_decommissioning: Vec<i32>,
    /// Nodes with full drives. They lead only partitions that no other node can lead.
    pub nodes_full: Vec<i32>,
    /// Voters of the controller that lost their data, and have not regained their vote.
    pub nodes_owed_votes: Vec<i32>,
    /// These have replicas with missing or damaged files.
    pub nodes_with_damage: Vec<i32>,
    /// Running nodes that have lost a drive.
    pub nodes_with_dead_drives: Vec<i32>,
    /// Their `thalweg.secrets.key.file` lacks a key, so they refuse some users or ignore some settings.
    pub nodes_lacking_keys: Vec<i32>,
    /// The problems that nodes have found with themselves, by node.
    pub concerns: BTreeMap<i32, Vec<Concern>>,
    /// The controller's leader. The metadata cannot change without one.
    pub controller: Option<i32>,
    pub partitions: usize,
    /// As `topic-partition`. They can be neither read nor written.
    pub without_leader: Vec<String>,
    /// A replica is out of sync and not being added, or a recovery has left fewer replicas than there were.
    pub under_replicated: Vec<String>,
    /// It does not count as unhealthy, because a rolling upgrade waits for health.
    #[serde(flatten)]
    pub redundancy: Redundancy,
    /// These have a leader, which refuses records with acks=all or lets them time out.
    pub refusing_writes: BTreeSet<RefusingPartition>,
    /// These accept unauthenticated peers, which does not count as unhealthy.
    pub nodes_open_to_strangers: Vec<i32>,
    /// The nodes that are up, by version. Several versions are healthy: a rolling upgrade waits for health at each step.
    pub versions: BTreeMap<String, Vec<i32>>,
    /// `fscrypt`, `dm-crypt` or `none`, by node and directory. None of them counts as unhealthy.
    pub encryption: BTreeMap<i32, BTreeMap<String, String>>,
    /// The id of the key that encrypts the metadata's secrets.
    pub secrets_key: Option<String>,
}

/// A reason to name nodes in a report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Condition {
    Down,
    InMaintenance,
    Decommissioning,
    Full,
    OwedVote,
    Damaged,
    DeadDrive,
    LacksKey,
}

impl Condition {
    /// Whether a running node is unhealthy with it.
    pub const fn is_ailment(self) -> bool {
        matches!(self, Self::Full | Self::OwedVote | Self::Damaged | Self::DeadDrive | Self::LacksKey)
    }

    /// They follow "nodes".
    pub const fn words(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::InMaintenance => "in maintenance",
            Self::Decommissioning => "decommissioning",
            Self::Full => "without room",
            Self::OwedVote => "without their votes on the metadata",
            Self::Damaged => "with damaged replicas",
            Self::DeadDrive => "with dead drives",
            Self::LacksKey => "without a key of the secrets",
        }
    }
}

impl Health {
    pub async fn gather(brokers: &mut impl Brokers) -> Result<Self> {
        let controller = nodes::controller(brokers).await?;
        Self::with_controller(brokers, controller).await
    }

    /// For a caller that has asked for the controller's leader itself. Without one, that takes seconds.
    pub async fn with_controller(brokers: &mut impl Brokers, controller: Option<i32>) -> Result<Self> {
        let (_, all) = nodes::all(brokers).await?;
        let ids = |is_down: bool| all.iter().filter(|it| it.is_fenced == is_down).map(|it| it.broker_id.0).collect();
        let (nodes_down, up): (Vec<i32>, Vec<i32>) = (ids(true), ids(false));
        let duties = nodes::duties(brokers).await?;
        let redundancy = nodes::redundancy(brokers).await?;
        let (moving, topics) = (reassign::ongoing(brokers).await?, brokers.topics().await?);
        let (mut own, mut refusing_writes, mut nodes_open_to_strangers) = (Vec::new(), BTreeSet::new(), Vec::new());
        for node in up {
            own.extend(nodes::duty_of(brokers, node).await);
            refusing_writes.extend(nodes::refusing_of(brokers, node).await);
            nodes_open_to_strangers.extend(strangers::is_open(brokers, node).await.then_some(node));
        }
        let (without_leader, under_replicated) = ailing_partitions(&topics, &moving, &own);
        let encryption = || own.iter().filter_map(|duty| Some((duty.node, duty.encryption.as_ref()?)));
        let health = Self {
            healthy: false,
            nodes: all.len(),
            nodes_down,
            nodes_in_maintenance: those(&duties, |duty| duty.state == NodeState::Maintenance),
            nodes_decommissioning: those(&duties, |duty| duty.state == NodeState::Decommissioning),
            nodes_full: those(&duties, |duty| duty.is_full),
            nodes_owed_votes: those(&duties, |duty| duty.is_owed_vote),
            nodes_with_damage: those(&own, |duty| duty.damaged > 0),
            nodes_with_dead_drives: those(&own, |duty| duty.dead_drives > 0),
            nodes_lacking_keys: encryption().filter(|(_, it)| it.lacks_key).map(|(node, _)| node).collect(),
            encryption: encryption().map(|(node, it)| (node, it.dirs.clone())).collect(),
            secrets_key: encryption().find_map(|(_, it)| it.secrets_key.clone()),
            concerns: concerns(&own),
            controller,
            partitions: topics.iter().map(|topic| topic.partitions.len()).sum(),
            without_leader,
            under_replicated,
            redundancy,
            refusing_writes,
            nodes_open_to_strangers,
            versions: versions(own),
        };
        Ok(Self { healthy: health.has_no_problem(), ..health })
    }

    /// The conditions that at least one node is in.
    pub fn conditions(&self) -> impl Iterator<Item = (Condition, &[i32])> {
        let all = [
            (Condition::Down, &self.nodes_down),
            (Condition::InMaintenance, &self.nodes_in_maintenance),
            (Condition::Decommissioning, &self.nodes_decommissioning),
            (Condition::Full, &self.nodes_full),
            (Condition::OwedVote, &self.nodes_owed_votes),
            (Condition::Damaged, &self.nodes_with_damage),
            (Condition::DeadDrive, &self.nodes_with_dead_drives),
            (Condition::LacksKey, &self.nodes_lacking_keys),
        ];
        all.into_iter().filter(|(_, nodes)| !nodes.is_empty()).map(|(condition, nodes)| (condition, nodes.as_slice()))
    }

    /// Each concern with its node.
    pub fn each_concern(&self) -> impl Iterator<Item = (i32, &Concern)> {
        self.concerns.iter().flat_map(|(node, concerns)| concerns.iter().map(|concern| (*node, concern)))
    }

    fn has_no_problem(&self) -> bool {
        self.nodes_down.is_empty()
            && self.nodes_full.is_empty()
            && self.nodes_owed_votes.is_empty()
            && self.nodes_with_damage.is_empty()
            && self.nodes_with_dead_drives.is_empty()
            && self.nodes_lacking_keys.is_empty()
            && self.each_concern().all(|(_, concern)| !concern.is_ailment)
            && self.controller.is_some()
            && self.without_leader.is_empty()
            && self.under_replicated.is_empty()
            && self.refusing_writes.is_empty()
    }
}

fn those(duties: &[NodeDuty], is_so: fn(&NodeDuty) -> bool) -> Vec<i32> {
    duties.iter().filter(|duty| is_so(duty)).map(|duty| duty.node).collect()
}

/// The partitions without a leader, and the under-replicated ones. `own` has the nodes' reports on themselves.
fn ailing_partitions(topics: &[Topic], moving: &Ongoing, own: &[NodeDuty]) -> (Vec<String>, Vec<String>) {
    let (mut without_leader, mut under_replicated) = (Vec::new(), Vec::new());
    let mut lacking: BTreeSet<&String> = own.iter().flat_map(|duty| &duty.lacking_replicas).collect();
    for (topic, partition) in topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (&topic.name, it))) {
        let name = || format!("{topic}-{}", partition.index);
        without_leader.extend(partition.leader.is_none().then(name));
        let expected = moving.get(&(topic.clone(), partition.index)).map_or(&partition.replicas, |it| &it.from);
        if is_under_replicated(partition.in_sync.len(), expected.len()) {
            lacking.remove(&name());
            under_replicated.push(name());
        }
    }
    under_replicated.extend(lacking.into_iter().cloned());
    (without_leader, under_replicated)
}

fn concerns(own: &[NodeDuty]) -> BTreeMap<i32, Vec<Concern>> {
    let concerned = own.iter().filter(|duty| !duty.concerns.is_empty());
    concerned.map(|duty| (duty.node, duty.concerns.clone())).collect()
}

fn versions(own: Vec<NodeDuty>) -> BTreeMap<String, Vec<i32>> {
    let mut versions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (node, build) in own.into_iter().filter_map(|duty| Some((duty.node, duty.build?))) {
        versions.entry(build.version).or_default().push(node);
    }
    versions
}
