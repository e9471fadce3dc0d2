//! The immutable image of the cluster that every core holds: topics, partitions, brokers and their configuration.
//!
//! The controller creates a new image for each command, and the cores swap it in. Large maps are persistent, so
//! consecutive images share their unchanged parts.

mod apply;
mod command;
mod credentials;
pub mod features;
mod footprint;
mod forks;
mod generation;
pub mod json;
mod leadership;
mod level;
mod links;
mod logouts;
mod marks;
mod names;
mod partition;
mod placement;
mod records;
mod remote;
mod secrets;
mod security;
mod spaces;
mod spared;
mod tables;
mod unchanged;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use command::{Command, Endpoint, Outcome, Rejection};
pub use forks::{
    Fork, ForkCause, ForkNumber, ForkStep, ForkedPartition, Forks, LostHistory, Missed, Removal, Vintage, clock_number,
};
pub use generation::{Branch, Generation};
use imbl::ordmap::DiffItem;
use imbl::{HashMap, OrdMap, OrdSet, Vector};
pub use leadership::{Leader, Leadership};
pub use level::{ClusterLevel, KnownLevels};
pub use links::{
    Fence, LeftSource, Link, LinkChange, Mirror, MirrorPartition, MovedBy, MovedName, NewMirror, OWN_PRODUCER_IDS,
    Reservations, SealedLogin, SourceFence, Succession, UnfencedSource, is_local_setting, is_mirrorable,
};
pub use logouts::{Logout, Logouts};
pub use marks::Marks;
pub use partition::{PartitionInfo, Recovery, Seat};
pub use records::ImageRecord;
pub use remote::{CutNote, Origin, OriginCut, RemoteCommand, RemoteImage, SignsOfLife};
pub use security::{DelegationToken, ScramCredential, ScramMechanism, SecurityChange, SecurityImage};
pub use spaces::{SpaceChange, SpaceInfo, Spaces};
pub use spared::SPARED_PER_COMMAND_MAX;
pub use tables::{
    Objection, Table, TableChange, TableFiles, TableHold, TableLocation, TableProgress, TableTarget, Tables,
};
use thalweg_messages::admin::NodeState;
use thalweg_messages::spared::SparedItem;
use thalweg_protocol::{LeaderEpoch, NodeId, PartitionIndex};
use thalweg_raft_types::{GroupId, Incarnation};
use uuid::Uuid;

use crate::config::client_metrics::Subscriptions;
pub use crate::internal_topics::CUTS_TOPIC;

/// The cluster's metadata at one point of the controller's log.
#[derive(Clone, Default)]
pub struct ClusterImage {
    /// Rises with each applied command. Recoveries skip values.
    pub version: u64,
    /// By name, in order.
    pub topics: OrdMap<Arc<str>, Arc<Topic>>,
    pub names: HashMap<Uuid, Arc<str>>,
    /// The names with a `.` or `_`, by their [`metric_name`]. Concurrent requests can create topics that collide.
    lookalikes: HashMap<String, Vec<Arc<str>>>,
    pub brokers: OrdMap<i32, Arc<Broker>>,
    /// Dynamic broker configuration; the key is absent for the default of all brokers.
    pub broker_configs: OrdMap<Option<i32>, Arc<BTreeMap<String, String>>>,
    /// The level that all nodes support.
    pub level: ClusterLevel,
    /// Counts forced recoveries after a lost majority.
    pub generation: Generation,
    branches: Vec<Branch>,
    /// The number of each forked partition's last fork, and its group.
    forked: OrdSet<(ForkNumber, GroupId)>,
    /// Explicit feature levels. Other features are at [`features::Feature::unset`].
    features: BTreeMap<String, i16>,
    /// Subscriptions to clients' metrics, by name.
    pub client_metrics: Subscriptions,
    /// Group overrides (KIP-848), by group id.
    pub group_configs: OrdMap<Arc<str>, Arc<BTreeMap<String, String>>>,
    pub security: SecurityImage,
    /// The id of the operator's key that encrypts secrets.
    pub secrets_key: Option<String>,
    /// An operator has left fewer than three voters on purpose, so the cluster adds none.
    pub are_voters_chosen: bool,
    /// By name.
    pub links: OrdMap<Arc<str>, Arc<Link>>,
    /// The promoted topics that were deleted, and that their links must not copy again.
    moved: OrdMap<MovedName, links::Moved>,
    pub remote: RemoteImage,
    pub spaces: Spaces,
    pub tables: Tables,
    /// The items that `thalweg apply --prune` must not delete.
    spared: OrdSet<SparedItem>,
    /// The topic and the index of each partition's group. Ordered, so that a walk over the groups stays in the CPU's cache.
    pub groups: OrdMap<GroupId, (Arc<str>, PartitionIndex)>,
    /// The version at which a topic was last created, extended or deleted.
    pub topics_version: u64,
    /// The last of those changes. A snapshot lacks them.
    topic_changes: Vector<names::TopicChange>,
    /// The last incarnation of each deleted partition that was recovered. Nodes may still return with earlier ones.
    deleted_incarnations: OrdMap<GroupId, Incarnation>,
    /// The highest epoch among the forks of deleted topics, or zero.
    deleted_epoch: LeaderEpoch,
    next_group: u64,
    next_producer_id: i64,
}

/// A topic. A change replaces the whole value for every other image.
#[derive(Clone, PartialEq, Debug)]
pub struct Topic {
    pub id: Uuid,
    pub name: Arc<str>,
    pub internal: bool,
    /// Its creator or a reassignment asked for fewer than three replicas, so that is no default.
    pub is_factor_chosen: bool,
    pub partitions: Vec<PartitionInfo>,
    /// The topic's overrides. Other settings follow the broker's defaults.
    ///
    /// From cluster level 7 on, the topic's marks are not among them. Settings that leave the cluster come from
    /// `configs_with_marks`. `OwnTopic::enforce` overrules the settings of the cluster's own topics.
    pub configs: BTreeMap<String, String>,
    pub marks: Marks,
    /// Present if a link copies this topic, or has promoted it.
    pub mirror: Option<Arc<Mirror>>,
    pub fence: Option<Arc<Fence>>,
    pub succession: Succession,
    /// Present if the topic was restored from the remote store.
    pub origin: Option<Arc<Origin>>,
    /// Present if the topic has a table. It follows from that table's progress.
    pub table_hold: Option<Arc<TableHold>>,
}

/// With `Eq`, a topic that two images share is compared by its address.
impl Eq for Topic {}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broker {
    pub node_id: i32,
    pub endpoints: Vec<Endpoint>,
    pub rack: Option<String>,
    /// The address for peers.
    pub rpc: Option<String>,
    pub directory_id: Uuid,
    pub state: NodeState,
    /// The node's drives are full.
    pub is_full: bool,
    /// The node was a controller voter before it lost its data, and must become one again.
    pub is_owed_vote: bool,
    /// The node was down when the groups after this one were created, and has not registered since. It has never had a
    /// replica of them, so it may found them from any directory.
    pub absent_after: Option<GroupId>,
}

impl ClusterImage {
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<Topic>> {
        self.topics.get(self.names.get(&id)?)
    }

    /// That of the last recovery of any partition, also of a deleted topic. It is zero if there was none.
    pub fn last_incarnation(&self) -> Incarnation {
        let existing = self.topics.values().flat_map(|topic| &topic.partitions).map(|info| info.recovery.incarnation);
        existing.chain(self.deleted_incarnations.values().copied()).max().unwrap_or(Incarnation::ZERO)
    }

    /// Whether a recovery had given up this log before its topic was deleted.
    pub fn was_given_up(&self, group: GroupId, incarnation: Incarnation) -> bool {
        self.deleted_incarnations.get(&group).is_some_and(|last| incarnation < *last)
    }

    /// The topics that were created or changed after `before`. The time is proportional to their number.
    pub fn topics_changed_after<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a Arc<Topic>> {
        before.topics.diff(&self.topics).filter_map(|difference| match difference {
            DiffItem::Add(_, topic) | DiffItem::Update { new: (_, topic), .. } => Some(topic),
            DiffItem::Remove(..) => None,
        })
    }

    /// Another topic whose name differs only in `.` and `_` (`Topic.hasCollision`).
    pub fn colliding_topic(&self, name: &str) -> Option<&str> {
        self.lookalikes.get(&metric_name(name)?)?.iter().map(|other| &**other).find(|other| *other != name)
    }

    fn add_name(&mut self, id: Uuid, name: &Arc<str>) {
        self.names.insert(id, Arc::clone(name));
        if let Some(key) = metric_name(name) {
            self.lookalikes.entry(key).or_default().push(Arc::clone(name));
        }
    }

    fn remove_name(&mut self, id: Uuid) -> Option<Arc<str>> {
        let name = self.names.remove(&id)?;
        if let Some(key) = metric_name(&name) {
            let mut others = self.lookalikes.remove(&key).unwrap_or_default();
            others.retain(|other| *other != name);
            if !others.is_empty() {
                self.lookalikes.insert(key, others);
            }
        }
        Some(name)
    }

    /// The number of group ids that were deleted or skipped. It rises with each deletion of a topic.
    pub fn retired_groups(&self) -> u64 {
        self.next_group.saturating_sub(self.groups.len() as u64)
    }

    /// The cluster-wide level of a feature; 0 if it is disabled or unknown.
    pub fn feature(&self, name: &str) -> i16 {
        let set = self.features.get(name).copied();
        set.or_else(|| features::find(name).map(|feature| feature.unset)).unwrap_or(0)
    }

    /// The partition of a group.
    pub fn partition_of_group(&self, group: GroupId) -> Option<&PartitionInfo> {
        let (topic, index) = self.groups.get(&group)?;
        self.topics.get(topic)?.partition(*index)
    }

    /// The registered nodes that are not being decommissioned, whether they are up or down.
    pub fn staying_nodes(&self) -> impl Iterator<Item = &Arc<Broker>> {
        self.brokers.values().filter(|broker| broker.state != NodeState::Decommissioning)
    }

    /// The nodes that are neither in maintenance nor being decommissioned.
    pub fn active_nodes(&self) -> impl Iterator<Item = &Arc<Broker>> {
        self.brokers.values().filter(|broker| broker.state == NodeState::Active)
    }

    /// Whether a node has reported that its drives are full.
    pub fn is_full(&self, node: NodeId) -> bool {
        self.brokers.get(&node.0).is_some_and(|broker| broker.is_full)
    }

    /// Whether the partition is being reassigned, and its former replicas have a majority only with one on a full node.
    pub fn needs_full_replica_to_move(&self, group: GroupId, is_up: &dyn Fn(NodeId) -> bool) -> bool {
        let Some(info) = self.partition_of_group(group).filter(|info| info.is_reassigning()) else { return false };
        let voters = || info.replicas.iter().filter(|node| !info.adding.contains(node));
        let is_full = |node: &i32| self.is_full(NodeId(*node));

        let writable = voters().filter(|node| !is_full(node) && is_up(NodeId(**node))).count();
        voters().count() > 1 && voters().any(is_full) && writable * 2 <= voters().count()
    }

    /// The number of replicas assigned to a node, including those being added.
    pub fn replica_count(&self, node: i32) -> usize {
        let all = self.topics.values().flat_map(|topic| &topic.partitions);
        all.filter(|info| info.replicas.contains(&node)).count()
    }

    /// Whether a node's directory id differs from the one that its replica was assigned to.
    pub fn is_lost(&self, info: &PartitionInfo, node: NodeId) -> bool {
        let now = self.brokers.get(&node.0).map(|broker| broker.directory_id);
        now.is_some_and(|now| info.seat(node.0).is_some_and(|seat| !seat.is_home(now)))
    }

    /// Whether a node must register again before it creates a replica of this group.
    pub fn was_absent_for(&self, node: NodeId, group: GroupId) -> bool {
        self.brokers.get(&node.0).and_then(|broker| broker.absent_after).is_some_and(|last| group > last)
    }

    /// The commands that must precede `commands`: one for each node that is down and would found a partition.
    pub fn absences(&self, commands: &[Command], is_up: impl Fn(NodeId) -> bool) -> Vec<Command> {
        let assignments = commands.iter().filter_map(|command| match command {
            Command::CreateTopic { assignments, .. } | Command::AddPartitions { assignments, .. } => Some(assignments),
            Command::ChangeLink { change } => change.assignments(),
            Command::ChangeRemote { change } => change.assignments(),
            Command::Fork { step: ForkStep::Remote(change), .. } => change.assignments(),
            _ => None,
        });
        let founders = assignments.flatten().flatten().filter(|_| self.level >= ClusterLevel::INCARNATIONS);
        let down: BTreeSet<i32> = founders.copied().filter(|node| !is_up(NodeId(*node))).collect();
        down.into_iter().map(|node_id| Command::MarkAbsent { node_id }).collect()
    }

    /// Whether a node may receive leadership: it is not in maintenance, decommissioning or full.
    pub fn may_lead(&self, node: NodeId) -> bool {
        self.brokers.get(&node.0).is_none_or(|broker| broker.state == NodeState::Active && !broker.is_full)
    }

    /// The replicas that should lead, best first: those in the topic's `thalweg.leader.racks`, or else the first one.
    pub fn preferred_leaders(&self, replicas: &[i32], racks: &[String]) -> Vec<NodeId> {
        let is_in = |node: &i32, rack: &String| self.brokers.get(node).is_some_and(|it| it.rack.as_ref() == Some(rack));
        let in_racks = racks.iter().flat_map(|rack| replicas.iter().filter(move |node| is_in(node, rack)));
        in_racks.chain(replicas.first()).copied().map(NodeId).collect()
    }

    pub fn partition_count(&self) -> usize {
        self.groups.len()
    }
}

/// `.` and `_` are the same in the names of Kafka's metrics. `None` for a name with neither.
fn metric_name(topic: &str) -> Option<String> {
    topic.contains(['.', '_']).then(|| topic.replace('.', "_"))
}

impl Broker {
    /// The advertised address of a listener.
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == listener)
    }
}

impl Topic {
    /// Whether it is one of the cluster's own topics. The registry's is not marked as internal.
    pub fn is_own(&self) -> bool {
        self.internal || &*self.name == thalweg_messages::topics::SCHEMAS_TOPIC
    }

    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionInfo> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_name_collides_until_its_last_lookalike_is_deleted() {
        let mut created = ClusterImage::default();
        for (id, name) in [(1, "a.b.c"), (2, "a_b_c")] {
            created.create_topic(name.to_owned(), Uuid::from_u128(id), false, vec![vec![1]], BTreeMap::new()).unwrap();
        }
        let mut restored = ClusterImage::default();
        created.records().for_each(|record| restored.restore(record));

        for mut image in [created, restored] {
            assert_eq!(image.colliding_topic("a-b.c"), None);
            for (id, name) in [(1, "a.b.c"), (2, "a_b_c")] {
                assert_eq!(image.colliding_topic("a.b_c"), Some(name));
                image.delete_topic(Uuid::from_u128(id)).unwrap();
            }
            assert!(image.lookalikes.is_empty());
            assert_eq!(image.retired_groups(), 2);
        }
    }
}
