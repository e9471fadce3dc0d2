//! The messages of a switch: an operator's request and its plan, and a link's questions to its source.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{End, Login, MirrorCut};
use crate::loss::{Consent, Losses};

/// The number of switches in a topic's history. A mirror has its source's, and a promotion or failover adds one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicGeneration(pub u32);

impl TopicGeneration {
    pub const fn is_first(&self) -> bool {
        self.0 == 0
    }

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for TopicGeneration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A version of the metadata of the cluster that has the link.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MetadataVersion(pub u64);

impl MetadataVersion {
    /// Versions are recorded from cluster level 6 on.
    pub const fn is_unknown(&self) -> bool {
        self.0 == 0
    }
}

/// Makes mirrors writable.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Switch {
    pub name: String,
    pub kind: SwitchKind,
    /// An expression for the mirrors' names. Without it the link ends.
    pub topics: Option<String>,
    /// A promotion may leave topics behind, and a failover does without cuts.
    pub is_forced: bool,
    /// Release 0.4.0 refuses a request that has any.
    #[serde(default, skip_serializing_if = "Consent::is_empty")]
    pub accept: Consent,
    pub is_dry: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SwitchKind {
    /// Waits until the source has been quiet for this long.
    Promotion { quiet_ms: u64 },
    Failover {
        /// It is refused if a topic's cut is older.
        max_age_ms: Option<u64>,
        /// The source is not fenced, and may serve. Release 0.4.0 refuses a request with it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_rehearsal: bool,
    },
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SwitchPlan {
    pub topics: Vec<SwitchedTopic>,
    /// The source's matching topics without a mirror.
    pub left_behind: BTreeMap<String, LeftBehind>,
    #[serde(default)]
    pub losses: Losses,
    pub notes: Vec<String>,
    /// The reasons why producers are refused here afterwards.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub full_spaces: BTreeSet<String>,
    /// In a dry run: the reason why the request itself would fail.
    pub refusal: Option<String>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SwitchedTopic {
    pub name: String,
    pub cut: Option<MirrorCut>,
    /// In a failover's dry run: the offsets after the cut, and the records that would be set aside.
    pub offsets_after_cut: i64,
    /// `None` if they cannot be counted in time.
    pub set_aside: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeftBehind {
    pub reason: String,
    /// The link's settings or its user's rights exclude the topic.
    pub is_intended: bool,
}

/// Makes topics of this cluster mirrors of another, from the prefix that both have.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Follow {
    pub name: String,
    /// Absent fields stay as the link has them.
    pub from: Option<String>,
    pub login: Option<Login>,
    /// An expression for the names in this cluster.
    pub topics: Option<String>,
    /// Records that producers have written to this cluster may be set aside.
    pub is_forced: bool,
    /// Release 0.4.0 refuses a request that has any.
    #[serde(default, skip_serializing_if = "Consent::is_empty")]
    pub accept: Consent,
    pub is_dry: bool,
}

/// A topic's part in links. One without a role takes writes, and is in its first generation.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Role {
    pub id: Uuid,
    pub generation: TopicGeneration,
    /// Absent once it is promoted.
    pub mirrors: Option<Mirrored>,
    pub fence: Option<FenceOwner>,
    /// The last word of a link on the fence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<Claim>,
    /// On request: where a promoted topic's own records begin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copy_ends: Vec<End>,
}

/// By topic.
pub type Roles = BTreeMap<String, Role>;

/// The original of a mirror.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Mirrored {
    pub cluster: String,
    pub id: Uuid,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FenceOwner {
    pub name: String,
    /// Unknown for a fence of release 0.3.0.
    pub link: Option<Uuid>,
}

impl FenceOwner {
    pub fn is(&self, link: Uuid, name: &str) -> bool {
        self.link.map_or(self.name == name, |own| own == link)
    }
}

/// A link's word on a fence. The source ignores one that is older than the link's last.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    pub link: Uuid,
    pub as_of: MetadataVersion,
}

/// Fences all of these topics or none, or lifts the link's own fences.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClaimRequest {
    pub name: String,
    pub claim: Claim,
    /// By id, each in the generation that the link knows.
    pub topics: Vec<(Uuid, TopicGeneration)>,
    pub is_on: bool,
    /// The source does not abort the open transactions. One below cluster level 7 ignores this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_transactions: bool,
}

/// The ends of the topics whose leaders all enforce the fence, by name.
pub type FencedEnds = BTreeMap<String, Vec<End>>;
