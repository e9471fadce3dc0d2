//! A source's answer to a link that asks for a cut. The link decides which topics it can take from it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Bounds, CommitQuery, CommitReport, CutHold, CutKind, GroupOffsets, MetadataVersion, TieStep};

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OfferRequest {
    /// Expressions for whole names.
    pub topics: String,
    pub groups: Option<String>,
    /// Of the offsets that the link has from earlier offers.
    pub known_groups: Digests,
    /// The beginning of [`Offer::history`]. Only a link below cluster level 6 omits it, and is refused.
    pub since: Option<Since>,
    /// The link's own cluster. Positions that came from there are not offered back.
    pub cluster: Option<String>,
    /// A source below cluster level 7 ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commits: Option<CommitQuery>,
}

/// A group's offset in one partition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct GroupPosition {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

/// A digest of the groups' offsets in each bucket. That of an empty one is 0, and may be absent.
pub type Digests = BTreeMap<i32, u64>;

/// The link's stored cut.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Since {
    pub marks: Marks,
    pub link_marks: LinkMarks,
    /// The age of its oldest topic.
    pub age_ms: u64,
    /// A part is in trouble, so the source also reads long histories.
    pub is_thorough: bool,
}

/// A place in the log of each coordinator of transactions or groups, by its Raft group.
pub type Marks = BTreeMap<u64, Mark>;

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Mark {
    pub incarnation: u64,
    pub offset: i64,
    /// Of the batch before it. A cluster that has gone back to a snapshot has another one there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<u32>,
}

/// By the id of each link whose mirrors the source offers.
pub type LinkMarks = BTreeMap<Uuid, LinkMark>;

/// A place in the history of a source's own link.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LinkMark {
    pub step: TieStep,
    pub version: MetadataVersion,
    /// The mirrors were promoted, so the link brings no further commit.
    pub is_final: bool,
}

/// One moment of the source.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Offer {
    pub topics: BTreeMap<String, OfferedTopic>,
    /// Those of the buckets in `changed`.
    pub groups: GroupOffsets,
    pub changed: Digests,
    /// The share groups' positions that came from the link's own cluster. The link reads those groups itself.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub brought_shares: BTreeSet<GroupPosition>,
    /// The number of partitions of `__consumer_offsets`.
    pub coordinators: u32,
    /// Those whose offsets are unknown, or may lack a commit.
    pub silent_coordinators: BTreeSet<i32>,
    /// Every later commit is decided after these marks, or is in `ties`. Its offsets are after them too.
    pub marks: Marks,
    pub link_marks: LinkMarks,
    pub ties: Vec<Tie>,
    pub history: Option<History>,
    /// The commits in its topics. A topic with bounds has their markers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commits: Option<CommitReport>,
    /// A coordinator has not reported its commits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_commits: bool,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OfferedTopic {
    pub id: Uuid,
    pub partitions: Vec<Bounds>,
    /// The epoch of each partition's leader.
    pub epochs: Vec<i32>,
    /// A mirror answers with its own link's cut, which has this age.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "CutKind::is_exact")]
    pub kind: CutKind,
    /// The reason why that cut stays behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<CutHold>,
    /// As [`super::CutTopic::is_held`]. Unlike `hold`, it comes from the same stored cut as the bounds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_held: bool,
    /// A link or a restore has filled it, so it may have commits from before its creation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
    /// The reason why the topic has no bounds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
}

/// Topics and groups that commits span. A cut has such commits in all of them, or in none.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Tie {
    pub topics: BTreeSet<String>,
    pub groups: BTreeSet<String>,
    /// Partitions of `__consumer_offsets` in which the commits' groups are unknown. Each stands for all its groups.
    pub coordinators: BTreeSet<i32>,
}

/// The commits after a request's marks.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct History {
    pub ties: Vec<Tie>,
    /// The marks from which unknown commits must be read again.
    pub unread: Vec<u64>,
    /// All that those may have tied together.
    pub possible: Tie,
}
