//! The commands of the controller's log. Each is one JSON record, so any tool that reads Kafka logs can show it.
//!
//! The format is documented in `docs/internals/formats/controller-log.md`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_messages::admin::NodeState;
use thalweg_messages::spared::SparedItem;
use uuid::Uuid;

use crate::metadata::{
    ClusterLevel, ForkStep, Generation, LinkChange, RemoteCommand, SecurityChange, SpaceChange, TableChange,
};

impl Command {
    /// A no-op used as a barrier: after its outcome arrives, the proposer has all earlier commands.
    pub fn nothing() -> Self {
        Self::SetFeatures { levels: BTreeMap::new() }
    }

    /// Adjusts the outcome of a retried command. A rejection that the first attempt explains counts as success.
    pub fn when_repeated(&self, outcome: Result<Outcome, Rejection>) -> Result<Outcome, Rejection> {
        let is_done = match (self, &outcome) {
            (Self::DeleteTopic { .. }, Err(Rejection::UnknownTopic))
            | (Self::ReassignPartition { .. }, Err(Rejection::NoReassignment)) => true,
            (Self::AddPartitions { existing, assignments, .. }, Err(Rejection::PartitionsChanged(count))) => {
                *count == existing + assignments.len()
            }
            _ => false,
        };
        if is_done { Ok(Outcome::Done) } else { outcome }
    }
}

/// A change to the cluster's metadata. Its effect is decided when it is applied, in log order.
///
/// A command that adds to the metadata needs its share in `footprint.rs`. A command that starts another history of a
/// partition is proposed through `ClusterImage::forking`.
///
/// **Invariant:** applying a command twice is harmless, because the proposer retries after a lost response.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Registers a broker and its listeners at every start.
    RegisterBroker {
        node_id: i32,
        endpoints: Vec<Endpoint>,
        rack: Option<String>,
        /// The address for peers; `None` without an RPC listener.
        #[serde(default)]
        rpc: Option<String>,
        /// The id of its first data directory. A different id means that the node does not have its earlier state.
        #[serde(default)]
        directory_id: Uuid,
    },
    /// Removes a broker permanently. Rejected while it has replicas.
    UnregisterBroker {
        node_id: i32,
    },
    /// Sets a node's state, which persists across restarts.
    SetNodeState {
        node_id: i32,
        state: NodeState,
    },
    /// Records a node's own report of whether its drives are full.
    SetNodeFull {
        node_id: i32,
        is_full: bool,
    },
    /// Records whether a node that lost its data must become a controller voter again.
    OweVote {
        node_id: i32,
        is_owed: bool,
    },
    /// Records whether an operator wants fewer than three voters. Requires cluster level 7.
    ChooseVoters {
        are_chosen: bool,
    },
    /// A node lost the write-ahead logs of some cores and took a new directory id. The replicas on its other cores are
    /// intact.
    LoseCores {
        node_id: i32,
        directory_id: Uuid,
        /// Group `g` was on core `g % cores`.
        cores: usize,
        lost: Vec<usize>,
        /// The exceptions: group and core.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        migrated: Vec<(u64, usize)>,
    },
    /// Starts an incarnation of a partition that lost its majority, from the replica on this node and directory. Ignored
    /// if the target changed after `assigned`. Requires cluster level 5.
    RecoverPartition {
        id: Uuid,
        partition: i32,
        node_id: i32,
        directory_id: Uuid,
        assigned: u64,
        /// The highest term that any reachable node knows.
        term: u64,
        /// The partition has no leader until [`Self::ResumePartition`]. Requires cluster level 6.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        from_store: bool,
    },
    /// Records that the kept replica of this incarnation has all that the remote store has. Requires cluster level 6.
    ResumePartition {
        id: Uuid,
        partition: i32,
        incarnation: u64,
    },
    /// Carries out a step that starts another history of some partitions, and records their forks. Requires cluster
    /// level 7.
    Fork {
        step: ForkStep,
        /// The highest leader epoch that the proposer knows of the other history.
        known_epoch: i32,
        date_ms: i64,
    },
    /// Records that a node was down when partitions were about to be created. It creates no replicas of them until it
    /// has registered again. Requires cluster level 5.
    MarkAbsent {
        node_id: i32,
    },
    /// Like `RecoverPartition`, but without an incarnation, for clusters at level 4.
    KeepReplica {
        id: Uuid,
        partition: i32,
        node_id: i32,
        assigned: u64,
    },
    /// Continues from one node's metadata after the controller lost its majority. The nodes in `voted` become voters
    /// again later.
    GoOnAlone {
        generation: Generation,
        voted: Vec<i32>,
        /// The last group id that the kept node knew to be committed. Requires cluster level 6.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        agreed_group: Option<u64>,
    },
    /// `assignments` lists the replicas of each partition, by partition index.
    CreateTopic {
        name: String,
        id: Uuid,
        internal: bool,
        assignments: Vec<Vec<i32>>,
        configs: BTreeMap<String, String>,
    },
    DeleteTopic {
        id: Uuid,
    },
    /// Appends partitions after the existing ones.
    AddPartitions {
        id: Uuid,
        existing: usize,
        assignments: Vec<Vec<i32>>,
    },
    /// Sets a partition's target replicas. Without replicas, it cancels the reassignment.
    ReassignPartition {
        id: Uuid,
        partition: i32,
        replicas: Option<Vec<i32>>,
        /// The expected version of the current target. The command is ignored if it differs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assigned: Option<u64>,
    },
    /// Records that the topic's creator named its replication factor. Requires cluster level 7.
    ChooseFactor {
        id: Uuid,
    },
    /// Lets the balancer move a partition that an operator placed. Needs cluster level 5.
    ReleasePartition {
        id: Uuid,
        partition: i32,
    },
    /// The partition's Raft group admitted a replica. It may be created, and may vote after its log reaches `index`.
    AdmitReplica {
        id: Uuid,
        partition: i32,
        node_id: i32,
        directory_id: Uuid,
        index: u64,
    },
    /// Gives a node a fresh replica in its new directory, after the Raft group removed the old member.
    ReseatReplica {
        id: Uuid,
        partition: i32,
        node_id: i32,
        directory_id: Uuid,
    },
    /// The Raft group's membership has reached the target that was set at version `assigned`.
    FinishReassignment {
        id: Uuid,
        partition: i32,
        assigned: u64,
    },
    SetTopicConfigs {
        id: Uuid,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    /// `node_id` is absent for the default of all brokers.
    SetBrokerConfigs {
        node_id: Option<i32>,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    /// Sets cluster-wide feature levels; 0 disables a feature.
    SetFeatures {
        levels: BTreeMap<String, i16>,
    },
    /// Raises the cluster level to one that all nodes support. Only nodes that support level 2 can parse it.
    RaiseLevel {
        level: ClusterLevel,
    },
    SetGroupConfigs {
        group: String,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    /// Alters a subscription to client metrics. A subscription without settings is removed.
    SetClientMetrics {
        name: String,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    /// Requires cluster level 3.
    ChangeSecurity {
        change: SecurityChange,
    },
    /// Requires cluster level 5.
    ChangeLink {
        change: LinkChange,
    },
    /// Requires cluster level 5.
    ChangeRemote {
        change: RemoteCommand,
    },
    /// Requires cluster level 7.
    ChangeSpace {
        change: SpaceChange,
    },
    /// Requires cluster level 7.
    ChangeTable {
        change: TableChange,
    },
    /// Names the operator's key that encrypts later secrets. Requires cluster level 5.
    SetSecretsKey {
        id: String,
    },
    /// Adds to the items that `thalweg apply --prune` spares, and removes from them. Requires cluster level 7.
    SetSpared {
        spare: Vec<SparedItem>,
        release: Vec<SparedItem>,
    },
    /// A change of settings that applies only if those still have this checksum. Requires cluster level 7.
    IfUnchanged {
        checksum: u32,
        change: Box<Self>,
    },
    /// Allocates the next block of producer ids.
    AllocateProducerIds {
        node_id: i32,
        count: i64,
    },
}

/// One advertised listener.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Endpoint {
    pub name: String,
    pub host: String,
    pub port: u16,
}

/// The result of an applied command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Outcome {
    Done,
    /// The first producer id of the block.
    ProducerIds(i64),
}

/// The reason why a command was rejected.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    #[error("Topic '{0}' already exists.")]
    TopicExists(String),
    #[error("This server does not host this topic-partition.")]
    UnknownTopic,
    #[error("Broker ID {0} still has replicas.")]
    HasReplicas(i32),
    #[error("Broker ID {0} is not currently registered")]
    NotRegistered(i32),
    #[error("without node {node} there are {left} nodes, too few for the {replicas} replicas of {partition}")]
    TooFewNodes { node: i32, left: usize, replicas: usize, partition: String },
    #[error("No partition reassignment is in progress.")]
    NoReassignment,
    #[error("The manual partition assignment includes broker {0}, but no such broker is registered.")]
    UnknownBroker(i32),
    #[error("Topic currently has {0} partitions, which changed while the request was in flight.")]
    PartitionsChanged(usize),
    #[error("{0}")]
    Link(String),
    #[error("{0}")]
    Remote(String),
    /// A rule of a space, or a topic's protection.
    #[error("{0}")]
    Policy(String),
    #[error("The settings changed while the request was in flight: try again.")]
    SettingsChanged,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::ClusterImage;

    const ID: Uuid = Uuid::from_u128(1);

    fn create(id: Uuid) -> Command {
        let (name, configs) = ("t".to_owned(), BTreeMap::new());
        Command::CreateTopic { name, id, internal: false, assignments: vec![vec![1]], configs }
    }

    fn grow(by: usize) -> Command {
        Command::AddPartitions { id: ID, existing: 1, assignments: vec![vec![1]; by] }
    }

    #[test]
    fn a_repeated_command_succeeds_and_changes_nothing() {
        let mut image = ClusterImage::default();
        for command in [create(ID), grow(1), Command::DeleteTopic { id: ID }] {
            assert_eq!(image.apply(command.clone()), Ok(Outcome::Done));
            let topics = image.topics.clone();
            assert_eq!(command.when_repeated(image.apply(command.clone())), Ok(Outcome::Done), "{command:?}");
            assert!(image.topics == topics, "{command:?}");
        }
    }

    #[test]
    fn a_repeated_command_is_rejected_for_the_changes_of_others() {
        let mut image = ClusterImage::default();
        for (other, command) in [(create(ID), create(Uuid::from_u128(2))), (grow(1), grow(2))] {
            assert_eq!(image.apply(other), Ok(Outcome::Done));
            assert!(command.when_repeated(image.apply(command.clone())).is_err(), "{command:?}");
        }
    }
}
