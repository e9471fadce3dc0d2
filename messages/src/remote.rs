//! The admin API's requests for the remote store: its state, backups and restores.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::loss::{Consent, LossKind, Losses};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreRequest {
    /// With `topic`, it is of that topic alone, and includes its partitions.
    Status {
        topic: Option<String>,
    },
    /// The clusters that have a folder in the store.
    Clusters,
    /// Of this cluster, or of the one with this id or folder.
    Backups {
        cluster: Option<String>,
    },
    /// The kept cuts of this cluster, or of the one with this id or folder.
    Cuts {
        cluster: Option<String>,
    },
    /// What the store has of these partitions, for the preview of a recovery.
    Stored {
        partitions: Vec<(String, i32)>,
        /// Asks for [`StoreReply::Offsets`] of the first partition, which is a coordinator's. A store without any
        /// gives the usual reply, and so does release 0.4.0.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        with_offsets: bool,
    },
    /// The store's topics that this node's metadata lacks, for the preview of its recovery. The node fills in its
    /// cluster's folder.
    UnknownTopics {
        folder: Option<u64>,
    },
    /// The groups' offsets in the store for which this node's metadata has no coordinator. The node fills in its
    /// cluster's folder.
    UnknownOffsets {
        folder: Option<u64>,
    },
    /// Every node tries the store out.
    Check,
    /// Answered with the job's number. The controller's leader runs the jobs.
    Start(Job),
    Poll {
        job: u64,
    },
    /// The jobs that are running.
    Jobs,
    /// Answered with an empty report.
    Cancel {
        job: u64,
    },
    /// Only the cluster's nodes send it.
    Node(NodeRequest),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Job {
    CreateBackup {
        name: String,
    },
    DeleteBackup {
        name: String,
    },
    /// Without `reads_records`, only the indexes are read.
    Verify {
        source: RestorePoint,
        reads_records: bool,
    },
    RestoreCluster {
        source: RestorePoint,
        is_dry: bool,
    },
    RestoreTopic {
        source: RestorePoint,
        topic: String,
        name: String,
        is_dry: bool,
    },
    /// Deletes another cluster's cuts and backups, and its objects that no restored cluster needs.
    Forget {
        cluster: String,
        is_forced: bool,
    },
    /// Gives up this cluster's folder, and starts another.
    Reset,
    /// Declares that no other copy of this cluster uses its folder.
    Claim,
    /// Lets unnamed objects expire again after a recovery or a claim.
    ExpireUnnamed,
}

/// A backup, or the newest cut that fits.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestorePoint {
    /// An id or a folder.
    pub cluster: Option<String>,
    pub backup: Option<String>,
    /// Later cuts do not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<i64>,
    /// Tells topics apart that have had the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<Uuid>,
    /// A cut fits although the store lacks some of its objects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepts_loss: bool,
    /// The losses that a restore may have. They never change which cut it takes.
    #[serde(default, skip_serializing_if = "Consent::is_empty")]
    pub consent: Consent,
}

impl RestorePoint {
    /// [`Self::consent`], with the records that [`Self::accepts_loss`] gives up.
    pub fn full_consent(&self) -> Consent {
        if self.accepts_loss { self.consent.clone().with(LossKind::RemovedRecords) } else { self.consent.clone() }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeRequest {
    /// An operator's request that another node passes to the controller's leader.
    Lead(Box<StoreRequest>),
    Status {
        topic: Option<String>,
    },
    /// Uploads the partitions up to these ends, and then makes a catalog of the node's partitions.
    Save {
        round: u64,
        ends: Vec<SavedEnd>,
    },
    /// Makes a catalog of the node's whole lists, and uploads nothing.
    Census {
        round: u64,
    },
    /// Starts a comparison of the node's lists with the store.
    Audit,
    /// A piece of the round's catalog.
    Catalog {
        round: u64,
        position: usize,
    },
    /// `path` names an object that the asking node has written.
    Probe {
        path: String,
    },
}

/// A partition at a cut.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SavedEnd {
    pub group: u64,
    pub term: u64,
    pub end: crate::link::End,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreReply {
    Status(StoreStatus),
    Clusters(Vec<Folder>),
    Backups(Vec<Backup>),
    Cuts(Vec<ListedCut>),
    Stored(Vec<crate::admin::StoredPartition>),
    Offsets(StoredOffsets),
    Jobs(Vec<ListedJob>),
    UnknownTopics(UnknownTopics),
    UnknownOffsets(UnknownOffsets),
    Started(u64),
    /// The job, or the catalog, is not finished.
    Running(String),
    Report(Report),
    Node(NodeStatus),
    /// In Base64.
    Catalog {
        piece: String,
        is_last: bool,
    },
    Probe(Probe),
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoreStatus {
    pub url: String,
    pub is_enabled: bool,
    pub folder: Option<String>,
    pub cut_interval_ms: Option<u64>,
    /// The age of the newest cut that the cluster can be restored from.
    pub cut_age_ms: Option<u64>,
    pub nodes: Vec<NodeStatus>,
    /// The topics with `thalweg.retention.paused`.
    pub paused: Vec<String>,
    /// Some partitions have no leader that has answered, so the nodes' sizes are lower bounds.
    #[serde(default)]
    pub is_partial: bool,
}

/// Of the partitions that a node leads.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    pub node: i32,
    pub remote_bytes: u64,
    pub segments: u64,
    /// Committed, and not in a remote segment yet.
    pub waiting_bytes: u64,
    /// The restored partitions that serve, and those that do not yet.
    pub restored: usize,
    pub restoring: usize,
    /// The objects that nothing names. Only the controller's leader counts them.
    pub unnamed_objects: u64,
    pub unnamed_bytes: u64,
    /// The node's own settings ask for cuts.
    pub wants_cuts: bool,
    pub cut_age_ms: Option<u64>,
    pub problems: Vec<String>,
    pub partitions: Vec<PartitionStatus>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartitionStatus {
    pub partition: i32,
    pub local_start: i64,
    pub remote_end: i64,
    pub local_bytes: u64,
    /// Of the records after `remote_end`.
    pub waiting_bytes: u64,
    pub remote_bytes: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Folder {
    pub folder: String,
    pub cluster: String,
    pub is_own: bool,
    pub newest_cut_ms: Option<i64>,
    pub backups: usize,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Backup {
    pub name: String,
    pub taken_ms: i64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListedCut {
    pub taken_ms: i64,
    pub topics: usize,
    pub stale_partitions: usize,
}

/// The topics that the store has and a node's metadata lacks, in whole or in part. Each was deleted, or was created or
/// given partitions without that node.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnknownTopics {
    pub node: i32,
    pub topics: Vec<StoredTopic>,
    /// The date of the newest cut, which has the topics with names.
    pub cut_ms: Option<i64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredTopic {
    pub id: Uuid,
    /// `None` for a tiered topic that the newest cut lacks, because only cuts have names.
    pub name: Option<String>,
    /// The number of its partitions, as far as the store shows it.
    pub partitions: usize,
    /// The number of those that the node knows.
    pub known_partitions: usize,
    /// The node has a topic of this name: a part of this one, or an earlier one whose deletion it has missed.
    pub is_name_taken: bool,
}

/// The groups' offsets that a recovery from a node's metadata loses, because their coordinators' topic was created
/// without that node.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnknownOffsets {
    pub node: i32,
    /// The node lacks `__consumer_offsets`, so it knows no group at all.
    pub lacks_groups: bool,
    pub has_store: bool,
    pub offsets: Vec<StoredOffset>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredOffset {
    pub topic_id: Uuid,
    pub offset: UnsetOffset,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListedJob {
    pub job: u64,
    /// The command that starts such a job.
    pub command: String,
    pub age_ms: u64,
    pub progress: String,
}

/// The outcome of a job.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The cut that the job has made or used.
    pub cut: Option<CutSummary>,
    pub probes: Vec<Probe>,
    pub remarks: Vec<String>,
    /// The job has failed if there are any.
    pub faults: Vec<String>,
    /// What a restore of the cut loses.
    #[serde(default)]
    pub losses: Losses,
    /// All offsets that a restore could not give to their groups.
    #[serde(default)]
    pub unset_offsets: Vec<UnsetOffset>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnsetOffset {
    pub group: String,
    #[serde(default)]
    pub is_share: bool,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

/// The groups' offsets in one partition of `__consumer_offsets` or `__share_group_state`, as a cut has them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredOffsets {
    pub taken_ms: i64,
    /// A replica that reaches this offset has them all. A cut of release 0.4.0 lacks it.
    pub end_offset: Option<i64>,
    pub offsets: Vec<UnsetOffset>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CutSummary {
    pub cluster: String,
    pub backup: Option<String>,
    pub taken_ms: i64,
    pub groups: usize,
    pub objects: usize,
    /// The fingerprints of the keys that it needs.
    pub keys: Vec<String>,
    pub topics: Vec<TopicSummary>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TopicSummary {
    pub name: String,
    pub size_bytes: u64,
    /// Each partition's log start and end.
    pub partitions: Vec<(i64, i64)>,
}

/// One node's trial of the store.
#[derive(Clone, Default, PartialEq, Debug, Serialize, Deserialize)]
pub struct Probe {
    pub node: i32,
    /// The steps that have succeeded, with their milliseconds.
    pub steps: Vec<(String, f64)>,
    pub keys: Vec<String>,
    pub fault: Option<String>,
}
