//! The admin API: requests of `thalweg` that Kafka's protocol lacks, such as node states and balancing.
//!
//! Its key is far above Kafka's, and clients ignore unknown keys. A request is key, version, correlation id and JSON. A
//! response is the correlation id and JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::diagnostics::{DiagnosticsReply, DiagnosticsRequest};
use crate::link::{LinkReply, LinkRequest};
use crate::quarantine::{QuarantineReply, QuarantineRequest};
use crate::relay::{Relay, Relayed};
use crate::remote::{StoreReply, StoreRequest};
use crate::space::{SpaceContents, SpaceList, SpaceReport, SpaceRequest};
use crate::spared::{SparedItem, SparedRequest};
use crate::table::{TableList, TableRequest};
use crate::usage::{UsageReply, UsageRequest};

pub const API_KEY: i16 = 20_000;
pub const VERSION: i16 = 0;

/// A point from which a partition has continued with another history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartitionFork {
    pub partition: i32,
    /// Both histories share the records before this offset.
    pub offset: i64,
    /// The lowest leader epoch of the new history.
    pub epoch: i32,
    /// `recovery`, `restore`, `failover` or `failback`.
    pub cause: String,
    pub date_ms: i64,
}

/// A node's role in balancing and leadership.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    #[default]
    Active,
    /// It keeps its replicas in sync and leads nothing, so it can be stopped at any time.
    Maintenance,
    /// It leads nothing, and its replicas move to other nodes.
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
    /// Every registered node with its state.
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
    /// Each node's replicas and load, and the number of moves in progress.
    Balance,
    /// The balancer's next moves, or with `without` those that would empty that node.
    Plan {
        without: Option<i32>,
    },
    /// Starts balancing now, even if the balancer is off.
    Rebalance,
    /// The partitions that an operator placed, and that the balancer leaves alone.
    Pinned,
    /// The topics and partitions that one failure would take out needlessly.
    Redundancy,
    /// Returns pinned partitions to the balancer.
    Release {
        topic: String,
        partitions: Vec<i32>,
    },
    /// A user's SCRAM salts, and whether each credential has one of these stored keys. It reveals no more than a login.
    ComparePassword {
        user: String,
        stored_keys: Vec<Vec<u8>>,
    },
    /// Log levels, connections and debug bundles.
    Diagnostics(DiagnosticsRequest),
    /// Partitions that this node leads, and that refuse records with acks=all.
    Refusing,
    /// The offsets from which a topic's partitions have continued with another history.
    Forks {
        topic: String,
    },
    /// Partitions without a leader, and their remaining replicas.
    Leftovers,
    /// Continues a leaderless partition from this replica. Records that only other replicas have are lost.
    Keep {
        topic: String,
        partition: i32,
        node: i32,
        /// Records that only the remote store has are lost too.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        without_store: bool,
    },
    /// The remaining replicas of the cluster's metadata.
    Metadata,
    /// Continues from this node's metadata, without a majority of the voters. Changes that only others have are lost.
    KeepMetadata {
        node: i32,
    },
    /// The next page of this node's audit files.
    Audit(Box<crate::audit::Query>),
    Link(Box<LinkRequest>),
    Store(Box<StoreRequest>),
    /// Only between the nodes' HTTP proxies.
    Relay(Box<Relay>),
    Spared(SparedRequest),
    /// Concerns the node that answers.
    Quarantine(QuarantineRequest),
    /// Deletes `_schemas`, which DeleteTopics refuses.
    DeleteSchemas,
    Space(SpaceRequest),
    Table(TableRequest),
    Usage(UsageRequest),
    /// Those of these topics that are mirrors, and that the client may describe.
    Mirrors {
        topics: Vec<String>,
    },
    /// Sets a consumer group's offsets, by topic and partition, and fences the members that read those topics.
    ResetGroup {
        group: String,
        offsets: BTreeMap<String, BTreeMap<i32, i64>>,
    },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminReply {
    Done,
    Nodes(Vec<NodeDuty>),
    /// In the Prometheus text format.
    Metrics(String),
    Balance(BalanceReport),
    ComparedPassword(Vec<ComparedCredential>),
    Diagnostics(DiagnosticsReply),
    Plan(Vec<PlannedMove>),
    /// Partition indexes by topic.
    Pinned(std::collections::BTreeMap<String, Vec<i32>>),
    Redundancy(Redundancy),
    Refusing(Vec<RefusingPartition>),
    Forks(Vec<PartitionFork>),
    Leftovers(Vec<Leftover>),
    Metadata(MetadataReport),
    Audit(crate::audit::Page),
    Link(Box<LinkReply>),
    Store(Box<StoreReply>),
    Relayed(Relayed),
    Spared(Vec<SparedItem>),
    Quarantine(QuarantineReply),
    Spaces(SpaceList),
    SpaceContents(SpaceContents),
    Space(Box<SpaceReport>),
    Tables(TableList),
    Usage(UsageReply),
    Mirrors(Vec<String>),
    /// Kafka's error code, and the reason.
    Refused {
        code: i16,
        message: String,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeDuty {
    pub node: i32,
    pub state: NodeState,
    /// Its drives are full. It leads only partitions that no other node can lead.
    pub is_full: bool,
    /// It was a controller voter before it lost its data, and has not regained its vote.
    pub is_owed_vote: bool,
    /// The numbers of damaged replicas and of dead drives. Only for the node that answers.
    pub damaged: u64,
    pub dead_drives: u64,
    /// Partitions, as `topic-partition`, that a recovery left with fewer replicas than they had. Only for the node that
    /// answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacking_replicas: Vec<String>,
    /// Only for the node that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// Only for the node that answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<NodeEncryption>,
    /// Only for the node that answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub concerns: Vec<Concern>,
}

/// A problem that a node has found with itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Concern {
    /// A word or two, such as `clock`. Text, so that a client can show the concerns of a later release.
    pub subject: String,
    /// The problem and its remedy.
    pub message: String,
    /// Whether it makes the cluster unhealthy. A rolling upgrade waits for health.
    pub is_ailment: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeEncryption {
    /// `fscrypt`, `dm-crypt` or `none`, by directory.
    pub dirs: BTreeMap<String, String>,
    /// The id of the key that encrypts the metadata's secrets.
    pub secrets_key: Option<String>,
    /// The node's file lacks that key, or the key of an older secret.
    pub lacks_key: bool,
}

/// The program that a node runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Build {
    pub version: String,
    pub commit: String,
}

/// The topics and partitions that are less safe than the cluster's nodes allow.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Redundancy {
    /// Topics that got a single replica from a default, and would get more now.
    pub single_copy: Vec<String>,
    /// Partitions, as `topic-partition`, with replicas in one rack although another has a node for one of them.
    pub sharing_racks: Vec<String>,
}

/// A partition whose leader refuses records.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct RefusingPartition {
    pub topic: String,
    pub partition: i32,
    /// The message that producers get.
    pub reason: String,
}

/// A leaderless partition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Leftover {
    pub topic: String,
    pub partition: i32,
    pub replicas: Vec<LeftReplica>,
}

/// The offsets that the remote store has of a partition.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredPartition {
    pub topic: String,
    pub partition: i32,
    pub start_offset: i64,
    pub end_offset: i64,
    /// The leader epoch of the last record.
    pub epoch: Option<i32>,
    /// Whether a recovery takes these records.
    pub is_recoverable: bool,
}

/// A node's part of a leaderless partition. Epoch and offset are those at the log's end, and absent without a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeftReplica {
    pub node: i32,
    pub epoch: Option<i32>,
    pub end_offset: Option<i64>,
    pub state: LeftState,
    /// The state is [`LeftState::Down`], but the node runs, and may still report a log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_awaited: bool,
    /// Present if the node has less than a whole log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remains: Option<Remains>,
}

/// What is left of a replica that may lack records which it has acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Remains {
    /// Its node has found missing or older files.
    OutdatedLog,
    /// The segments of a lost log, or an offered entry of the quarantine.
    Segments,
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

/// The state of the cluster's metadata on the nodes that respond.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MetadataReport {
    /// The controller's leader.
    pub leader: Option<i32>,
    /// The reason why no recovery is allowed, if there is one.
    pub refused: Option<String>,
    pub nodes: Vec<MetadataNode>,
    /// The latest changes of topics, settings and ACLs, oldest first.
    pub changes: Vec<MetadataChange>,
}

/// Term and index are those of its last log entry, and absent if the node does not respond.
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
    /// The responding nodes that lack this change.
    pub missing_on: Vec<i32>,
}

/// The reason for a move.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MoveReason {
    /// Its node is being decommissioned.
    Decommissioning,
    /// Its node has been down for `thalweg.balance.down.ms`.
    Down,
    /// Another replica of the partition is in the same rack.
    Rack,
    /// Its node has more of its topic, or more bytes, than others.
    Space,
    /// Its node leads more of its topic, or more load, than others.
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
    /// The target replicas, preferred leader first.
    pub replicas: Vec<i32>,
}

/// The controller leader's view of all nodes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BalanceReport {
    /// `thalweg.balance.enable`. Decommissioning nodes are emptied regardless.
    pub enabled: bool,
    /// A requested rebalance is unfinished.
    pub asked: bool,
    /// The reassignments in progress, and their limit.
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
    /// The number of partitions that have it as their preferred leader.
    pub preferred: usize,
    /// The size of its replicas, as their leaders report it, and the space of its data directories.
    pub size_bytes: u64,
    pub free_bytes: u64,
    pub capacity_bytes: u64,
    /// The client traffic of the partitions that have it as their preferred leader.
    pub bytes_per_second: u64,
    pub requests_per_second: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ComparedCredential {
    pub mechanism: String,
    pub salt: Vec<u8>,
    pub iterations: u32,
    pub matches: bool,
}

/// Whether a partition has too few replicas in sync. `expected` leaves out replicas that are being added. As in Kafka,
/// one of those counts once it is in sync.
pub const fn is_under_replicated(in_sync: usize, expected: usize) -> bool {
    in_sync < expected
}
