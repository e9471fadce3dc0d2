//! What `thalweg` asks brokers of this kind, and Kafka has no request for: what nodes are to do, and how the load is spread.
//!
//! One API beside Kafka's, with a number far above theirs, as other brokers have their own; clients skip numbers that they do not
//! know. A request is key, version and correlation id as always, then JSON; an answer is the correlation id, then JSON.

use serde::{Deserialize, Serialize};

use crate::diagnostics::{DiagnosticsReply, DiagnosticsRequest};

pub const API_KEY: i16 = 20_000;
pub const VERSION: i16 = 0;

/// What a node is to do for the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    #[default]
    Active,
    /// Keeps its replicas in sync and leads nothing, so that it may be stopped at any time.
    Maintenance,
    /// Leads nothing, and its replicas go to others.
    Decommissioning,
}

impl NodeState {
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Maintenance => "maintenance",
            Self::Decommissioning => "decommissioning",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminRequest {
    /// Every registered node, and what it is to do.
    Nodes,
    SetNodeState {
        node: i32,
        state: NodeState,
    },
    /// This node's metrics. `prefixes` selects by name, and is empty for all. `detail` overrides
    /// `thalweg.metrics.detail`.
    Metrics {
        prefixes: Vec<String>,
        detail: Option<String>,
    },
    /// How replicas, space and work are spread, and what is moving.
    Balance,
    /// What would be moved now; with a node that is to leave, what would leave it.
    Plan {
        without: Option<i32>,
    },
    /// Move that, although nobody waits for the next look, and even if nothing is balanced by itself.
    Rebalance,
    /// Log levels and debug bundles.
    Diagnostics(DiagnosticsRequest),
    /// Partitions that this node leads, and that refuse records with acks=all.
    Refusing,
    /// Partitions without a leader, and what is left of them.
    Leftovers,
    /// Go on with this replica of a partition without a leader. What only others have is lost.
    Keep {
        topic: String,
        partition: i32,
        node: i32,
    },
    /// What is left of the cluster's metadata, and where.
    Metadata,
    /// Go on with the metadata of this node, without the majority of those that vote on them. What only others have is lost.
    KeepMetadata {
        node: i32,
    },
    /// The next page of this node's audit files.
    Audit(Box<crate::audit::Query>),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminReply {
    Done,
    Nodes(Vec<NodeDuty>),
    /// In the Prometheus text format.
    Metrics(String),
    Balance(BalanceReport),
    Diagnostics(DiagnosticsReply),
    Plan(Vec<PlannedMove>),
    Refusing(Vec<RefusingPartition>),
    Leftovers(Vec<Leftover>),
    Metadata(MetadataReport),
    Audit(crate::audit::Page),
    /// Kafka's error code, and why.
    Refused {
        code: i16,
        message: String,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeDuty {
    pub node: i32,
    pub state: NodeState,
    /// It has no room on its drives, and leads nothing that others could.
    #[serde(default)]
    pub is_full: bool,
    /// It voted on the metadata before it lost its data, and does not yet again.
    #[serde(default)]
    pub is_owed_vote: bool,
    /// Replicas with damaged files, and drives that are dead. Only the node that answers knows its own.
    #[serde(default)]
    pub damaged: u64,
    #[serde(default)]
    pub dead_drives: u64,
    /// Partitions, as `topic-partition`, that a recovery left with fewer replicas than they had. Only for the node that
    /// answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacking_replicas: Vec<String>,
    /// Only for the node that answers. Releases before 0.3.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
}

/// The program that a node runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Build {
    pub version: String,
    pub commit: String,
}

/// A partition whose leader refuses records.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct RefusingPartition {
    pub topic: String,
    pub partition: i32,
    /// The message that producers get.
    pub reason: String,
}

/// A partition that nobody leads.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Leftover {
    pub topic: String,
    pub partition: i32,
    pub replicas: Vec<LeftReplica>,
}

/// A node's part of a leaderless partition. Epoch and offset are those at the log's end, and absent without a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeftReplica {
    pub node: i32,
    pub epoch: Option<i32>,
    pub end_offset: Option<i64>,
    /// Absent from the replies of releases below cluster level 5.
    #[serde(default)]
    pub state: Option<LeftState>,
}

/// The condition of a [`LeftReplica`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeftState {
    Intact,
    /// The log is from before an earlier recovery.
    Fenced,
    Damaged,
    OnDeadDrive,
    /// The node has no log of the partition, or has left the cluster.
    Missing,
    Down,
}

/// The cluster's metadata, as they are on those nodes that answer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataReport {
    /// Who leads them.
    pub leader: Option<i32>,
    /// Why no node is to go on with its own alone; absent where one may.
    pub refused: Option<String>,
    pub nodes: Vec<MetadataNode>,
    /// Topics, settings and rights that were changed last, the newest last.
    pub changes: Vec<MetadataChange>,
}

/// Term and index are those of the last entry in its log; absent where the node does not answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataNode {
    pub node: i32,
    pub votes: bool,
    pub term: Option<u64>,
    pub index: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataChange {
    pub index: u64,
    pub at_ms: i64,
    pub what: String,
    /// Of the nodes that answer.
    pub missing_on: Vec<i32>,
}

/// Why something is moved.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MoveReason {
    /// Its node leaves.
    Decommissioning,
    /// Its node has been down for long.
    Down,
    /// Another replica of the partition is in the same rack.
    Rack,
    /// Its node is fuller than others.
    Space,
    /// Its node has more to do for the partitions that it leads.
    Leader,
}

impl MoveReason {
    pub fn name(self) -> &'static str {
        match self {
            Self::Decommissioning => "decommissioning",
            Self::Down => "down",
            Self::Rack => "rack",
            Self::Space => "space",
            Self::Leader => "leader",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlannedMove {
    pub topic: String,
    pub partition: i32,
    pub reason: MoveReason,
    pub from: i32,
    pub to: i32,
    /// All that there shall be then, the preferred leader first.
    pub replicas: Vec<i32>,
}

/// What the node that leads the controller's group knows of all.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BalanceReport {
    /// Whether anything is moved by itself, beside the replicas of nodes that leave.
    pub enabled: bool,
    /// Somebody asked for more, and that is not done yet.
    pub asked: bool,
    /// Partitions whose replicas are on their way, and how many of them there may be at once.
    pub moving: usize,
    pub moving_max: usize,
    pub nodes: Vec<NodeShare>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeShare {
    pub node: i32,
    pub up: bool,
    pub state: NodeState,
    pub rack: Option<String>,
    pub replicas: usize,
    /// Partitions that it is the preferred leader of.
    pub preferred: usize,
    /// Of its replicas, as their leaders have them; and of its data directories.
    pub size_bytes: u64,
    pub free_bytes: u64,
    pub capacity_bytes: u64,
    /// What clients read and wrote of the partitions that it is the preferred leader of.
    pub bytes_per_second: u64,
    pub requests_per_second: u64,
}
