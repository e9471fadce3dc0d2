//! What the controller's log says: one command per record, as JSON, so that any tool that reads a Kafka log can show it.
//!
//! The format is documented in `docs/formats/controller-log.md`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use thalweg_protocol::admin::NodeState;
use uuid::Uuid;

use crate::metadata::{ClusterLevel, Generation, SecurityChange};

impl Command {
    /// Changes nothing: whoever hears its outcome has everything that was decided before it was asked for.
    pub fn nothing() -> Self {
        Self::SetFeatures { levels: BTreeMap::new() }
    }

    /// The outcome of a command that may have been applied before: a rejection that its own effect explains is a success.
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

/// A change to the cluster's metadata. What it does is decided when it is applied, in log order.
///
/// **Invariant:** applying a command twice does no harm: its proposer repeats it when an answer is lost.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// A broker came up (again) and says where it listens.
    RegisterBroker {
        node_id: i32,
        endpoints: Vec<Endpoint>,
        rack: Option<String>,
        /// Where other nodes reach it; nowhere if it does not listen for them.
        #[serde(default)]
        rpc: Option<String>,
        /// Of its first data directory: another one has another node's memory, or none.
        #[serde(default)]
        directory_id: Uuid,
    },
    /// A broker that is gone for good; refused while it has replicas.
    UnregisterBroker {
        node_id: i32,
    },
    /// What a node is to do from now on, also after it was started again.
    SetNodeState {
        node_id: i32,
        state: NodeState,
    },
    /// Whether a node has no room on its drives, as it says itself.
    SetNodeFull {
        node_id: i32,
        is_full: bool,
    },
    /// Whether a node that lost its data is to vote on the metadata again.
    OweVote {
        node_id: i32,
        is_owed: bool,
    },
    /// A node lost the write-ahead logs of some of its cores, and has another directory's id for that. Replicas of its other cores are whole.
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
    /// Most replicas of a partition are lost: this one goes on without them. Nothing happens if the target is another one by now.
    KeepReplica {
        id: Uuid,
        partition: i32,
        node_id: i32,
        assigned: u64,
    },
    /// Most of those that voted on the metadata are lost: these are of one node, and go on without the others. Who voted is to vote again.
    GoOnAlone {
        generation: Generation,
        voted: Vec<i32>,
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
    /// New partitions behind the existing ones.
    AddPartitions {
        id: Uuid,
        existing: usize,
        assignments: Vec<Vec<i32>>,
    },
    /// The replicas that a partition shall have; without any, those that it had before.
    ReassignPartition {
        id: Uuid,
        partition: i32,
        replicas: Option<Vec<i32>>,
        /// Nothing happens if another target than this one was set meanwhile.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assigned: Option<u64>,
    },
    /// The partition's group took a replica in: it may be made, and vote when it has read the log up to `index`.
    AdmitReplica {
        id: Uuid,
        partition: i32,
        node_id: i32,
        directory_id: Uuid,
        index: u64,
    },
    /// The partition's group has no such member any more, and its node another directory: it gets a new replica there.
    ReseatReplica {
        id: Uuid,
        partition: i32,
        node_id: i32,
        directory_id: Uuid,
    },
    /// The members of the partition's group are what they should be, as of the assignment of this version.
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
    /// Levels of features that everybody goes by from now on; 0 disables one.
    SetFeatures {
        levels: BTreeMap<String, i16>,
    },
    /// All nodes know this level: what came with it may be used from here on. Understood from level 2 on.
    RaiseLevel {
        level: ClusterLevel,
    },
    SetGroupConfigs {
        group: String,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    /// A subscription to clients' metrics; one of which nothing is set is gone.
    SetClientMetrics {
        name: String,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    /// Understood from level 3 on.
    ChangeSecurity {
        change: SecurityChange,
    },
    /// Hands out the next block of producer ids.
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

/// What applying a command gave.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Outcome {
    Done,
    /// The first producer id of the block.
    ProducerIds(i64),
}

/// Why a command changed nothing.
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
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Change, ClusterImage, changes};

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

    #[test]
    fn a_creation_repeated_after_a_deletion_replaces_the_replicas() {
        let mut before = ClusterImage::default();
        assert_eq!(before.apply(create(ID)), Ok(Outcome::Done));
        let mut image = before.clone();
        assert_eq!(image.apply(Command::DeleteTopic { id: ID }), Ok(Outcome::Done));
        assert_eq!(image.apply(create(ID)), Ok(Outcome::Done));
        let found = changes(&before, &image, |_| true, |group| before.groups.contains_key(&group));
        assert!(matches!(found.as_slice(), [Change::Gone(_), Change::Wanted(..)]));
    }
}
