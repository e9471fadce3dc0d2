//! A cut: one moment of a cluster, at which each transaction is committed in all its partitions or in none.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Commit, CommitQuery, CommitReport, LinkMarks, Marks, MetadataVersion, Tie, TieLog};
use crate::remote::SavedEnd;

/// A link's stored cut. A topic in trouble stays at an earlier moment, with all that transactions tie to it.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cut {
    /// By the clock of the cluster that asked for it.
    pub taken_ms: i64,
    /// By name at the source.
    pub topics: BTreeMap<String, CutTopic>,
    pub groups: GroupOffsets,
    /// The start offsets of share groups.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: GroupOffsets,
    /// The selection of topics. One that matches, and is neither in `topics` nor in `uncovered`, was created later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expression: Option<String>,
    /// The source's topics that have no cut.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub uncovered: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub marks: Marks,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub link_marks: LinkMarks,
    /// The ties of the commits before the marks that this cut lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ties: Vec<Tie>,
    /// The ties of the commits that it has. A cut that was stored below cluster level 6 lacks them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tie_log: Option<TieLog>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CutTopic {
    pub id: Uuid,
    /// A partition that is not listed was created later.
    pub partitions: Vec<Bounds>,
    /// The topic's moment, if it is earlier than the cut's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "CutKind::is_exact")]
    pub kind: CutKind,
    /// The beginning of the copy that has reached these bounds. They say nothing about a later copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<MetadataVersion>,
    /// Other parts have gone on without it, in this link or in an earlier one of a chain. Groups may then have offsets
    /// whose results it lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
    /// It may share commits with a promoted mirror, and has them all only in a cut from this date on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_behind_until_ms: Option<i64>,
}

/// The meaning of a topic's bounds. A failover rewinds only to exact ones.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CutKind {
    #[default]
    Exact,
    /// A transaction may be there in part: the source's topic mirrors a cluster that gives no cuts, or the link ignores
    /// some of its partitions.
    Loose,
    /// The source has deleted the topic.
    Deleted,
}

impl CutKind {
    pub const fn is_exact(&self) -> bool {
        matches!(self, Self::Exact)
    }
}

/// The offsets of one partition at a cut.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Bounds {
    pub start: i64,
    pub end: End,
}

/// The end of a prefix of a partition.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct End {
    pub offset: i64,
    /// No transaction that is open at `offset` began before this offset.
    pub stable: i64,
}

impl End {
    /// The end of a prefix without open transactions.
    pub const fn at(offset: i64) -> Self {
        Self { offset, stable: offset }
    }
}

/// By group, topic and partition.
pub type GroupOffsets = BTreeMap<String, BTreeMap<String, BTreeMap<i32, GroupOffset>>>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GroupOffset {
    pub offset: i64,
    /// Kafka Streams keeps its stream time here.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub metadata: String,
    /// A consumer has committed it with a leader epoch. A link never does.
    #[serde(skip)]
    pub has_epoch: bool,
}

/// A group's position in a mirror that a client has committed at this site.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct MovedPosition {
    pub group: String,
    pub is_share: bool,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    /// The source's position when the group moved here, if it had one.
    pub moved_at: Option<i64>,
}

/// The rounds of a cut, which go to every node, and the steps around a rewind.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CutStep {
    /// The transaction coordinators finish the markers in progress, and begin no others. One whose markers do not finish
    /// reports [`Survey::unmarked`].
    HoldLeniently {
        id: u64,
        /// They also report [`Survey::commits`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        commits: Option<CommitQuery>,
    },
    /// The leaders report these topics, and the groups that match the expression.
    Read {
        topics: Vec<String>,
        groups: Option<String>,
    },
    Release {
        id: u64,
    },
    /// Before a failback rewinds a compacted partition: each replica that has the records up to `end` reports how far
    /// it may have compacted.
    Compaction {
        group: u64,
        end: i64,
    },
    /// Begins or ends a pause of all log starts, and of the compaction of these Raft groups.
    PauseDeletion {
        is_paused: bool,
        compacted: Vec<u64>,
    },
    /// The coordinators report the ties among these sorted topics. `from` has an offset for each one's Raft group.
    Ties {
        topics: Vec<String>,
        from: Vec<(u64, i64)>,
    },
    /// Like `Ties`, without [`Survey::without_transactions`], which takes a look at every producer. A commit's
    /// group coordinators are in [`Survey::producers`] instead of its tie, with one of its other partitions.
    Commits {
        topics: Vec<String>,
        from: Vec<(u64, i64)>,
    },
    /// The leaders of these Raft groups report their transactional producers.
    Producers {
        groups: Vec<u64>,
    },
    /// The group coordinators report [`Survey::staged`], from an offset for each one's Raft group on.
    Staged {
        from: Vec<(u64, i64)>,
    },
    /// The leaders report [`Survey::checksums`] for these Raft groups and offsets.
    Checksums {
        before: Vec<(u64, i64)>,
    },
    /// A link of release 0.4.0 sends it after a failback. It has no effect.
    EndSessions {
        topics: Vec<String>,
    },
    /// The transaction coordinators withdraw their commits in these topics, and then store their share of these commits.
    StoreCommits {
        withdrawn_topics: BTreeSet<String>,
        commits: Vec<Commit>,
    },
    /// The group and share coordinators report [`Survey::moved`] in these sorted topics. Requires cluster level 7.
    Moved {
        topics: Vec<String>,
    },
    /// Like [`Self::Moved`], for the positions that clients have committed in earlier copies of these mirrors.
    HandedBack {
        topics: Vec<String>,
    },
    /// The leaders report the transactions that were open at these ends.
    OpenAt {
        ends: Vec<SavedEnd>,
    },
}

/// A set of voters, as their leader knows them. A group in joint consensus has two.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Quorum {
    pub group: u64,
    pub voters: Vec<i32>,
    pub majority: usize,
}

/// A node's answer to a [`CutStep`]. Partitions are named by their Raft groups.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Survey {
    /// The version of the metadata at which topics last changed, on each core.
    pub topics_versions: Vec<u64>,
    /// The version of the metadata on each core. Release 0.4.0 gives none.
    #[serde(default)]
    pub versions: Vec<u64>,
    /// The Raft term of each replica that the step concerns.
    pub terms: Vec<(u64, u64)>,
    /// The partitions for which this node has done the step as their leader, with its term.
    pub led: Vec<(u64, u64, Bounds)>,
    /// Their open transactions: group, term, producer id and first offset.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<(u64, u64, i64, i64)>,
    pub groups: GroupOffsets,
    /// Only records before this offset have replaced earlier ones, on the replicas in `terms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compacted_end: Option<i64>,
    /// For the partitions in `led` that are being reassigned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quorums: Vec<Quorum>,
    /// Those of `groups` that have members, if the cluster has links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub active_groups: Vec<String>,
    /// The partitions that lack a commit's marker, which others may have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmarked: Vec<u64>,
    /// Sets of partitions that commits tie together. A hold reports those whose decisions are being written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ties: Vec<Vec<u64>>,
    /// The partitions whose leaders know no transactional producer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without_transactions: Vec<u64>,
    /// Each transactional producer with a partition that knows it. A hold reports those of `ties`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub producers: Vec<(i64, u64)>,
    /// Each producer with a group whose offsets it has written in a transaction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub staged: Vec<(i64, String)>,
    /// A Raft group, an offset, and the CRC of the batch before it, unless that is compacted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checksums: Vec<(u64, i64, u32)>,
    /// The partitions in `led` that only a link may change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mirrored: Vec<u64>,
    /// Those among them that lack keys at their ends, because their source has compacted them ahead of the copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lacking_keys: Vec<u64>,
    /// The partitions in `led` that refuse producers, and have committed all that they took before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fenced: Vec<u64>,
    /// The partitions in `led` that have acknowledged records after their ends, with acks=1 or write caching.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncommitted: Vec<u64>,
    /// The producers whose open transactions have offsets of the step's topics, if the cluster has links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub staging: Vec<i64>,
    /// The commits that were decided before a hold.
    #[serde(default, skip_serializing_if = "CommitReport::is_empty")]
    pub commits: CommitReport,
    /// The positions that clients have committed in mirrors. [`CutStep::Read`] reports those among `groups`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved: Vec<MovedPosition>,
}

impl Survey {
    pub fn add(&mut self, other: Self) {
        self.topics_versions.extend(other.topics_versions);
        self.versions.extend(other.versions);
        self.terms.extend(other.terms);
        self.led.extend(other.led);
        self.open.extend(other.open);
        self.groups.extend(other.groups);
        self.compacted_end = self.compacted_end.max(other.compacted_end);
        self.quorums.extend(other.quorums);
        self.active_groups.extend(other.active_groups);
        self.unmarked.extend(other.unmarked);
        self.ties.extend(other.ties);
        self.without_transactions.extend(other.without_transactions);
        self.producers.extend(other.producers);
        self.staged.extend(other.staged);
        self.checksums.extend(other.checksums);
        self.mirrored.extend(other.mirrored);
        self.lacking_keys.extend(other.lacking_keys);
        self.fenced.extend(other.fenced);
        self.uncommitted.extend(other.uncommitted);
        self.commits.add(other.commits);
        self.staging.extend(other.staging);
        self.moved.extend(other.moved);
    }
}
