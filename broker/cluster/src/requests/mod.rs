//! Requests between nodes, other than Raft messages. They are infrequent, so they use JSON.
//!
//! This module has only their types. `peer::ask` sends them.

pub mod admin;
pub mod lag;
pub mod load;
pub mod members;
pub mod metadata;
pub mod share;
pub mod transactions;
pub mod usage;

use serde::{Deserialize, Serialize};
use thalweg_coordinator::group::GroupReset;
use thalweg_coordinator::transaction::{OpenTransaction, TransactionStatus};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_model::metadata::{Command, Generation, Outcome, Rejection, json};
use thalweg_replica::replication::forgetting::{Contradiction, Runs};
use thalweg_replica::replication::notices::LeaderNotice;
use thalweg_replica::replication::recovery::LogEnd;
use thalweg_replica::replication::slow_drives::DriveReport;

use crate::generations::Subject;
use crate::identity::ClusterIdentity;
use crate::requests::lag::{Backlog, Position};
use crate::requests::load::{NodeLoad, Space};
use crate::requests::members::{Hello, Joining, Placing};
use crate::requests::metadata::{Excess, MetadataHere, QuorumState, Settling};
use crate::requests::share::{ShareQuery, ShareReply};
use crate::requests::transactions::{Marking, Vouching};
use crate::requests::usage::{NodeUsage, Stored, UsageQuery};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerRequest {
    /// Get the node's identity and cluster.
    Hello,
    /// Add the sender to the controller's group.
    Join(Joining),
    /// Apply these commands. Sent to the controller's leader.
    Propose(#[serde(deserialize_with = "json::commands")] Vec<Command>),
    /// Check that all cores have applied this version of the metadata. Requires cluster level 7.
    Settled(Settling),
    /// Announce the current leaders of these partitions.
    Leaders(Vec<LeaderNotice>),
    Vouch(Vouching),
    Mark(Marking),
    /// Get what the coordinator of this group knows of open transactions. Requires cluster level 7.
    Transactions {
        group: u64,
        open: Vec<OpenTransaction>,
    },
    /// Get the highest offsets that consumers may commit in partitions that the receiver leads. Requires cluster level 7.
    CommitLimits(Vec<DoubtfulCommit>),
    Share(ShareQuery),
    /// Set a group's offsets and fence its members. Sent to its coordinator, with the version of the sender's image.
    /// Requires cluster level 7.
    ResetGroup {
        reset: GroupReset,
        version: u64,
    },
    /// Transfer the leadership of these partitions.
    Elect(Vec<Election>),
    /// Get the quorum state. Sent to the controller's leader.
    Quorum,
    /// Get the date of the host's clock.
    Date,
    /// Get the node's load. Carries the disk space of all nodes.
    Load(Vec<(i32, Space)>),
    /// A request from `thalweg` to the balancer. Sent to the controller's leader.
    Admin(AdminRequest),
    /// Change a node's role in the controller's group. Sent to its leader.
    Place(Placing),
    /// Take the sender's report on its drives, and return the receiver's.
    Drives {
        node: i32,
        report: DriveReport,
    },
    /// Get the log ends of these groups.
    Ends(Vec<u64>),
    /// Check the sender's runs against what the receiver has seen of them, and remember the current one.
    Runs {
        node: i32,
        runs: Runs,
    },
    /// Get the state of the node's copy of the metadata.
    Metadata,
    /// Agree to the recovery with this generation, and refuse others for 30 seconds.
    Promise(Generation),
    /// Force a recovery from the receiver's metadata.
    KeepMetadata,
    /// Measure the lag of groups in partitions that the receiver leads.
    Backlogs(Vec<Position>),
    /// Get the id of the first key in the node's `thalweg.secrets.key.file`.
    SecretsKey,
    /// Get the node's accounts. Requires cluster level 7.
    Usage(UsageQuery),
    /// Measure the partitions that the receiver leads, for each of these prefixes of topics. Requires cluster level 7.
    Stored(Vec<String>),
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PeerResponse {
    Hello(Hello),
    Joined(ClusterIdentity),
    /// The outcomes, and the image version that includes them all.
    Proposed(Vec<Result<Outcome, Rejection>>, u64),
    /// The request had no effect. Retry later or on another node.
    NotController,
    /// The leader resigned or stopped with the commands in flight. A release that cannot parse this variant also treats
    /// the outcome as unknown.
    Undecided,
    /// The commands exceed a limit. Requires cluster level 7.
    Exceeded(Excess),
    /// The node that may not have applied a topic's deletion. Requires cluster level 7.
    Lagging(i32),
    Quorum(QuorumState),
    /// Milliseconds of Unix time.
    Date(i64),
    Load(NodeLoad),
    Drives(DriveReport),
    Admin(AdminReply),
    /// Groups that this node does not know yet.
    Unknown(Vec<u64>),
    /// A Kafka error code for each item, in request order.
    Codes(Vec<i16>),
    /// In request order; null for a producer that the coordinator does not know.
    Transactions(Vec<Option<TransactionStatus>>),
    /// In request order; null for a partition that the node does not lead, or whose fork it does not know yet.
    CommitLimits(Vec<Option<i64>>),
    Share(ShareReply),
    /// In request order; null for a group without a local replica.
    Ends(Vec<Option<LogEnd>>),
    Contradicted(Contradiction),
    Metadata(MetadataHere),
    Backlogs(Vec<(Position, Backlog)>),
    SecretsKey(Option<String>),
    Usage(NodeUsage),
    /// In request order.
    Stored(Vec<Stored>),
    /// The request succeeded.
    Done,
    /// The reason for the refusal.
    Refused(String),
}

/// A commit whose position may belong to a history that a fork has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DoubtfulCommit {
    pub group: u64,
    /// The number of the partition's last fork.
    pub fork: u64,
    pub offset: i64,
    pub epoch: Option<i32>,
    /// The limit of a commit without an epoch that lies beyond the high watermark.
    pub recent_fork: Option<i64>,
}

/// A partition and its intended leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Election {
    pub group: u64,
    pub to: i32,
}

impl PeerRequest {
    pub fn subject(&self) -> Subject {
        match self {
            Self::Hello
            | Self::Join(_)
            | Self::Metadata
            | Self::Promise(_)
            | Self::KeepMetadata
            | Self::Quorum
            | Self::Runs { .. }
            | Self::Drives { .. }
            | Self::Date => Subject::Cluster,
            Self::Leaders(_)
            | Self::Vouch(_)
            | Self::Mark(_)
            | Self::Transactions { .. }
            | Self::CommitLimits(_)
            | Self::Share(_)
            | Self::ResetGroup { .. }
            | Self::Elect(_)
            | Self::Load(_)
            | Self::Ends(_)
            | Self::Backlogs(_) => Subject::Partitions,
            _ => Subject::Metadata,
        }
    }
}
