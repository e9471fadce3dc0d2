//! Cluster links and their mirrors in the metadata (ADR 0041).

mod apply;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_protocol::link::{End, LinkSpec, LinkState, Stage, Stop};
use uuid::Uuid;

use super::{ClusterImage, Command, Topic};

/// With its first link, a cluster continues its producer ids at a random place in this range. They then differ from
/// those of every other cluster, and fit a JSON number.
pub const OWN_PRODUCER_IDS: Range<i64> = 1 << 44..1 << 52;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// Differs from that of an earlier link of the same name.
    pub id: Uuid,
    pub spec: LinkSpec,
    /// Absent for a plaintext source.
    pub login: Option<SealedLogin>,
    pub source_cluster: String,
    /// The source is a Thalweg cluster with links.
    pub is_thalweg: bool,
    /// It also lets the link's user take cuts.
    pub has_cuts: bool,
    pub state: LinkState,
}

/// A login, encrypted with a key that the nodes keep outside the metadata.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SealedLogin {
    pub key: Uuid,
    /// In base64.
    pub text: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirror {
    pub link: String,
    /// Nil if the source has no topic ids.
    pub source_id: Uuid,
    pub stage: Stage,
    /// For [`Stage::Draining`].
    pub quiet_ms: u64,
    /// The topic was written here before a failback.
    pub has_returned: bool,
    /// Whether the source decides the log start, and not the topic's retention.
    pub follows_start: bool,
    /// A failover may rewind it to a cut.
    pub has_cuts: bool,
    pub partitions: Vec<MirrorPartition>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorPartition {
    /// The source may delete records before this offset that were not copied. It was the source's end when the link first
    /// saw the partition, or when an operator resumed it.
    pub may_skip_to: i64,
    /// The log start and the last stable offset in a cut that has arrived. Deletion and compaction stay before them.
    pub settled_start: i64,
    pub settled_end: i64,
    /// The end of the shared records while returning, the cut while cutting, and the end of the copy once promoted.
    pub end: End,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<Stop>,
}

/// Keeps producers from a topic that another cluster takes over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fence {
    /// The link's name in the other cluster.
    pub link: String,
    pub at_ms: i64,
}

/// A mirror to create, or a topic to turn into one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewMirror {
    pub name: String,
    pub id: Uuid,
    pub source_id: Uuid,
    /// Empty for a topic that exists.
    pub assignments: Vec<Vec<i32>>,
    pub configs: BTreeMap<String, String>,
    pub partitions: Vec<MirrorPartition>,
    pub is_returning: bool,
}

/// Topics are named by their ids.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum LinkChange {
    /// Also replaces a link that was turned around. `producer_ids` is a random one of [`OWN_PRODUCER_IDS`].
    Create {
        link: Link,
        producer_ids: i64,
    },
    /// Replaces a link of the same id, but for its state.
    Alter {
        link: Link,
    },
    SetState {
        link: String,
        state: LinkState,
    },
    /// Rejected while the link has mirrors that are not promoted, unless those go too.
    Delete {
        link: String,
        with_mirrors: bool,
    },
    AddMirror {
        link: String,
        mirror: NewMirror,
    },
    /// Adds partitions after the `existing` ones.
    Extend {
        id: Uuid,
        existing: usize,
        assignments: Vec<Vec<i32>>,
        may_skip_to: Vec<i64>,
    },
    /// Moves the topics that are in one of the stages `from`, all in one step. The lists of ends may be empty.
    Advance {
        link: String,
        topics: Vec<(Uuid, Vec<End>)>,
        from: Vec<Stage>,
        to: Stage,
        quiet_ms: u64,
    },
    Stop {
        id: Uuid,
        partition: i32,
        stop: Stop,
    },
    Resume {
        id: Uuid,
        source_ends: Vec<i64>,
    },
    /// The log start and the last stable offset of each partition.
    Settle {
        id: Uuid,
        offsets: Vec<(i64, i64)>,
    },
    Fence {
        topics: Vec<Uuid>,
        fence: Option<Fence>,
    },
}

impl LinkChange {
    pub(super) fn assignments(&self) -> Option<&Vec<Vec<i32>>> {
        match self {
            Self::AddMirror { mirror: NewMirror { assignments, .. }, .. } | Self::Extend { assignments, .. } => {
                Some(assignments)
            }
            _ => None,
        }
    }
}

impl From<LinkChange> for Command {
    fn from(change: LinkChange) -> Self {
        Self::ChangeLink { change }
    }
}

impl Link {
    /// The name at the source of one of its mirrors.
    pub fn source_name<'a>(&self, mirror: &'a str) -> &'a str {
        mirror.strip_prefix(&self.spec.prefix).unwrap_or(mirror)
    }

    pub fn mirror_name(&self, source: &str) -> String {
        format!("{}{source}", self.spec.prefix)
    }
}

impl Topic {
    /// The topic's mirror, until it is promoted.
    pub fn active_mirror(&self) -> Option<&Arc<Mirror>> {
        self.mirror.as_ref().filter(|mirror| mirror.stage != Stage::Promoted)
    }
}

impl ClusterImage {
    /// The topics of a link, also the promoted ones.
    pub fn mirrors<'a>(&'a self, link: &'a str) -> impl Iterator<Item = (&'a Arc<Topic>, &'a Arc<Mirror>)> {
        self.topics.values().filter_map(move |topic| Some((topic, topic.mirror.as_ref().filter(|it| it.link == link)?)))
    }

    /// Whether the cluster has ever had a link. Its clients may then have come from another cluster.
    pub fn has_had_links(&self) -> bool {
        self.next_producer_id >= OWN_PRODUCER_IDS.start
    }
}
