//! The immutable image of the cluster that every core holds: topics, partitions, brokers, their configuration.
//!
//! The controller makes a new one from each command; cores replace the one they have. Big maps are persistent, so a new
//! image shares all that did not change with the old one.

mod apply;
mod changes;
mod command;
mod credentials;
pub mod features;
mod generation;
mod leadership;
mod level;
mod partition;
mod records;
mod security;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use changes::{Change, changes};
pub use command::{Command, Endpoint, Outcome, Rejection};
pub use generation::{Fork, Generation};
use imbl::{HashMap, OrdMap};
pub use leadership::{Leader, Leadership};
pub use level::{ClusterLevel, KnownLevels};
pub use partition::{PartitionInfo, Seat};
pub use records::ImageRecord;
pub use security::{DelegationToken, ScramCredential, ScramMechanism, SecurityChange, SecurityImage};
use thalweg_protocol::admin::NodeState;
use thalweg_protocol::{NodeId, PartitionIndex};
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use crate::config::client_metrics::Subscriptions;

/// What the cluster is, as of one point of the controller's log.
#[derive(Clone, Default)]
pub struct ClusterImage {
    /// Counts the commands applied: a larger version is newer.
    pub version: u64,
    /// By name, in order.
    pub topics: OrdMap<Arc<str>, Arc<Topic>>,
    pub names: HashMap<Uuid, Arc<str>>,
    pub brokers: OrdMap<i32, Arc<Broker>>,
    /// Dynamic broker configuration; the key is absent for the default of all brokers.
    pub broker_configs: OrdMap<Option<i32>, Arc<BTreeMap<String, String>>>,
    /// What all nodes know.
    pub level: ClusterLevel,
    /// How often all of this went on without the majority that voted on it.
    pub generation: Generation,
    forks: Vec<Fork>,
    /// Levels of features that were set; others are as in a new cluster.
    features: BTreeMap<String, i16>,
    /// Subscriptions to clients' metrics, by name.
    pub client_metrics: Subscriptions,
    /// What was set for groups (KIP-848), by group id.
    pub group_configs: OrdMap<Arc<str>, Arc<BTreeMap<String, String>>>,
    pub security: SecurityImage,
    /// The topic and the index of each partition's group.
    pub groups: HashMap<GroupId, (Arc<str>, PartitionIndex)>,
    /// The version at which a topic last came, grew or went.
    pub topics_version: u64,
    next_group: u64,
    next_producer_id: i64,
}

/// A topic; replaced as a whole when anything of it changes.
#[derive(Clone, PartialEq, Debug)]
pub struct Topic {
    pub id: Uuid,
    pub name: Arc<str>,
    pub internal: bool,
    pub partitions: Vec<PartitionInfo>,
    /// What was set for this topic; all else follows the broker's defaults.
    pub configs: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broker {
    pub node_id: i32,
    pub endpoints: Vec<Endpoint>,
    pub rack: Option<String>,
    /// Where other nodes reach it.
    pub rpc: Option<String>,
    pub directory_id: Uuid,
    pub state: NodeState,
    /// There is no room on its drives.
    pub is_full: bool,
    /// It voted on the metadata before it lost its data, and is to vote again.
    pub is_owed_vote: bool,
}

impl ClusterImage {
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<Topic>> {
        self.topics.get(self.names.get(&id)?)
    }

    /// The level of a feature that everybody goes by; 0 for one that is disabled or unknown.
    pub fn feature(&self, name: &str) -> i16 {
        let set = self.features.get(name).copied();
        set.or_else(|| features::find(name).map(|feature| feature.unset)).unwrap_or(0)
    }

    /// The partition of a group.
    pub fn partition_of_group(&self, group: GroupId) -> Option<&PartitionInfo> {
        let (topic, index) = self.groups.get(&group)?;
        self.topics.get(topic)?.partition(*index)
    }

    /// Replicas that a node has, or shall have.
    pub fn replica_count(&self, node: i32) -> usize {
        let all = self.topics.values().flat_map(|topic| &topic.partitions);
        all.filter(|info| info.replicas.contains(&node)).count()
    }

    /// Whether a node has another data directory now than the one that its replica was given to.
    pub fn is_lost(&self, info: &PartitionInfo, node: NodeId) -> bool {
        let now = self.brokers.get(&node.0).map(|broker| broker.directory_id);
        now.is_some_and(|now| info.seat(node.0).is_some_and(|seat| !seat.is_home(now)))
    }

    /// Whether a node may be given leadership: not one in maintenance, nor one that leaves or has no room.
    pub fn may_lead(&self, node: NodeId) -> bool {
        self.brokers.get(&node.0).is_none_or(|broker| broker.state == NodeState::Active && !broker.is_full)
    }

    pub fn partition_count(&self) -> usize {
        self.topics.values().map(|topic| topic.partitions.len()).sum()
    }
}

impl Broker {
    /// What clients of the listener with this name are told.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == listener)
    }
}

impl Topic {
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionInfo> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }
}
