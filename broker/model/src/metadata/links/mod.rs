//! Cluster links and their mirrors in the metadata (ADR 0041).

mod apply;
mod moved;
mod names;
mod switches;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{Claim, End, LinkSpec, LinkState, MetadataVersion, Stage, Stop, TopicGeneration};
use uuid::Uuid;

pub(super) use self::moved::Moved;
pub use self::moved::{LeftSource, MovedBy, MovedName};
pub use self::names::{Reservations, is_local_setting, is_mirrorable};
use super::{ClusterImage, ClusterLevel, Command, Topic};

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
    /// The version at which this copy began. This field and those after it need cluster level 6.
    #[serde(default, skip_serializing_if = "MetadataVersion::is_unknown")]
    pub began: MetadataVersion,
    /// The version at which it entered its stage.
    #[serde(default, skip_serializing_if = "MetadataVersion::is_unknown")]
    pub changed: MetadataVersion,
    /// The source's settings, as the link last wrote them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<BTreeMap<String, String>>,
    /// The topic's settings when it was promoted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promoted_with: Option<BTreeMap<String, String>>,
    /// The date at which this copy began. This field and those after it need cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_ms: Option<i64>,
    /// Present from a failover that was no rehearsal on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_fence: Option<SourceFence>,
    /// This copy undoes a switch to this cluster, so its source lacks the positions that were committed here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undoes_switch: bool,
    /// This copy has handed back the positions that were committed before the topic ever was a mirror.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hands_back_unmarked: bool,
    /// A real failover had moved it before the link's other topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_moved_first: bool,
    /// For [`Stage::Draining`]: the operator has not accepted that open transactions are aborted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_transactions: bool,
}

/// The state of the fence at the source of a failed-over topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SourceFence {
    /// The link sets it when the source answers. `since` is the version of the failover.
    Owed { since: MetadataVersion },
    /// The source has been part of another switch, so the link does not set it.
    Withheld,
    /// It was set, or is needless. It is never set again, because an operator may have lifted it.
    Settled,
    /// The failover was a rehearsal. Only a [`LeftSource`] has this state, which a mirror stores as `None`.
    Rehearsed,
}

/// A failed-over topic whose source may take writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnfencedSource<'a> {
    /// The topic's name in this cluster.
    pub name: &'a str,
    /// Its id in this cluster. `None` once it is deleted.
    pub topic_id: Option<Uuid>,
    pub left: LeftSource,
}

/// The switches that a topic has been through. It outlasts the links, and needs cluster level 6.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Succession {
    pub generation: TopicGeneration,
    /// While the topic is no mirror: the end of the first partition's copy at the last switch.
    pub copy_end: Option<i64>,
    /// That switch was a failover.
    pub has_failed_over: bool,
    /// The last word of a link on the topic's fence.
    pub claim: Option<Claim>,
    /// The version at which another cluster last announced that it will follow the topic, or fenced it.
    #[serde(default, skip_serializing_if = "MetadataVersion::is_unknown")]
    pub announced: MetadataVersion,
}

impl Succession {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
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
    /// An operator has accepted a gap before `may_skip_to`. Needs cluster level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_resumed: bool,
    /// While returning: the whole partition is copied again. Needs cluster level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_over: bool,
    /// While returning: no record is removed. Needs cluster level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_all: bool,
    /// The source's end when the link last emptied the partition to copy it again. Needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recopy_end: Option<i64>,
    /// A copy that ends before this offset may lack keys, because the source has compacted ahead of it. The link raises
    /// it before such a copy reaches it. Needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_from: Option<i64>,
    /// The leader epochs of the first and the last record that its return removes. Needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_up_epochs: Option<(i32, i32)>,
    /// While returning: no transaction that is open at the end of the shared records began before this offset. Unlike
    /// that in `end`, it is `None` and not zero if it is unknown. Needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_stable: Option<i64>,
}

impl MirrorPartition {
    /// False for a partition that only this site has, after a failback.
    pub const fn is_fetched(&self) -> bool {
        self.may_skip_to >= 0
    }

    /// Whether a copy up to `end` lacks records that its source had when the copy began, or keys that the source has
    /// compacted ahead of it.
    pub fn is_unfinished_at(&self, end: i64) -> bool {
        end < self.may_skip_to || Some(end) < self.recopy_end.max(self.whole_from)
    }
}

/// Keeps producers from a topic that another cluster takes over.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fence {
    /// The link's name in the other cluster.
    pub link: String,
    pub at_ms: i64,
    /// This cluster does not abort the transactions that are open in the topic. Needs cluster level 7.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_transactions: bool,
}

/// A mirror to create, or a topic to turn into one.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
    /// The source's. Needs cluster level 6.
    #[serde(default, skip_serializing_if = "TopicGeneration::is_first")]
    pub generation: TopicGeneration,
    /// For a returning one: the source's settings that count as written. Needs cluster level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_settings: Option<BTreeMap<String, String>>,
    /// For a returning one: it is refused if a follower has announced itself after this version. Needs cluster level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<MetadataVersion>,
    /// Needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_ms: Option<i64>,
    /// See [`Mirror::hands_back_unmarked`]. Needs cluster level 7.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hands_back_unmarked: bool,
}

/// Topics are named by their ids. The changes after `Fence` need cluster level 6.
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
        /// Nothing moves if a mirror of the link has entered its stage after this version. Needs cluster level 6.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        as_of: Option<MetadataVersion>,
        /// The topics that move owe their sources a fence. Needs cluster level 7.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        fences_source: bool,
        /// Becomes [`Mirror::keeps_transactions`]. Needs cluster level 7.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_transactions: bool,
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
    /// Fences all topics or none, or lifts the link's own fences.
    Claim {
        claim: Claim,
        topics: Vec<(Uuid, TopicGeneration)>,
        fence: Option<Fence>,
    },
    /// Another cluster is about to follow these topics.
    Announce {
        topics: Vec<Uuid>,
    },
    /// Raises a mirror's generation to its source's.
    Learn {
        id: Uuid,
        generation: TopicGeneration,
    },
    /// Writes those of the source's settings that have changed since the last time.
    Configure {
        id: Uuid,
        settings: BTreeMap<String, String>,
    },
    /// Replaces a link by an active one, and makes topics its returning mirrors. It does nothing if a mirror of the
    /// link has entered its stage after `as_of`.
    Follow {
        link: Link,
        mirrors: Vec<NewMirror>,
        as_of: MetadataVersion,
    },
    /// Changes only failed-over topics whose copies have begun by the version `as_of`. Needs cluster level 7.
    SetSourceFence {
        topics: Vec<Uuid>,
        fence: Option<SourceFence>,
        as_of: MetadataVersion,
    },
    /// The same for failed-over topics that were deleted, by their names. Needs cluster level 7.
    SetMovedFence {
        link: String,
        topics: Vec<String>,
        fence: SourceFence,
        as_of: MetadataVersion,
    },
    /// The link is about to empty a partition, whose source ends at `end`. Needs cluster level 7.
    Recopy {
        id: Uuid,
        partition: i32,
        end: i64,
    },
    /// Raises a partition's [`MirrorPartition::whole_from`] to `end`. Needs cluster level 7.
    LackKeys {
        id: Uuid,
        partition: i32,
        end: i64,
    },
    /// A returning mirror is about to remove its own records, with this first and last epoch. Needs cluster level 7.
    GiveUp {
        id: Uuid,
        partition: i32,
        epochs: (i32, i32),
        /// Becomes [`MirrorPartition::kept_stable`], unless that is known.
        stable: Option<i64>,
    },
    /// Lets the link copy these deleted topics again. Needs cluster level 7.
    Readmit {
        link: String,
        topics: Vec<String>,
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

    /// Whether a failover has ended the copying of the topic's link.
    pub fn is_failed_over(&self) -> bool {
        match self.mirror.as_ref().map(|mirror| mirror.stage) {
            Some(Stage::Abandoned | Stage::Cutting) => true,
            Some(Stage::Promoted) => self.succession.has_failed_over,
            _ => false,
        }
    }

    /// Whether the topic was failed over, and its link will not fence the source, which may therefore be in production.
    /// That holds for a rehearsal, for a failover below cluster level 7, and for a withheld fence.
    pub fn has_left_source_open(&self) -> bool {
        let source_fence = self.mirror.as_ref().and_then(|mirror| mirror.source_fence);
        self.is_failed_over() && self.fence.is_none() && matches!(source_fence, None | Some(SourceFence::Withheld))
    }

    /// Whether a link would bring back the records that a partition loses at its end.
    pub(super) fn copies_its_source(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| mirror.stage.is_copying())
    }
}

impl ClusterImage {
    /// The topics of a link, also the promoted ones.
    pub fn mirrors<'a>(&'a self, link: &'a str) -> impl Iterator<Item = (&'a Arc<Topic>, &'a Arc<Mirror>)> {
        self.topics.values().filter_map(move |topic| Some((topic, topic.mirror.as_ref().filter(|it| it.link == link)?)))
    }

    /// Another link with mirrors of the same source, also promoted ones. Their cuts are of different moments.
    pub fn sibling_of(&self, link: &Link) -> Option<&Link> {
        // No transaction includes the schemas, or the topic of a drill.
        let is_counted = |topic: &Topic| !topic.is_own() && !topic.name.starts_with("__");
        let has_mirrors =
            |link: &Link| link.has_cuts && self.mirrors(&link.spec.name).any(|(topic, _)| is_counted(topic));
        let mut others =
            self.links.values().filter(|other| other.id != link.id && other.source_cluster == link.source_cluster);
        others.find(|other| has_mirrors(other) && has_mirrors(link)).map(|other| &**other)
    }

    /// The link's failed-over topics whose sources may take writes, also the deleted ones. A failback has made those
    /// sources mirrors.
    pub fn unfenced_sources<'a>(&'a self, link: &'a str) -> impl Iterator<Item = UnfencedSource<'a>> {
        let is_turned = self.links.get(link).is_some_and(|link| link.state == LinkState::Turned);
        let present = self.mirrors(link).filter_map(|(topic, _)| {
            Some(UnfencedSource { name: &topic.name, topic_id: Some(topic.id), left: topic.left_source()? })
        });
        let deleted = self
            .moved_topics(link)
            .filter_map(|(name, moved)| Some(UnfencedSource { name, topic_id: None, left: moved.left? }));

        let sources = present.chain(deleted).take_while(move |_| !is_turned);
        sources.filter(|source| matches!(source.left.fence, SourceFence::Owed { .. } | SourceFence::Withheld))
    }

    /// This version, if the cluster level lets links record versions and generations.
    pub(super) fn version_for_links(&self) -> Option<MetadataVersion> {
        (self.level >= ClusterLevel::IDENTITIES).then_some(MetadataVersion(self.version))
    }

    /// Whether the link adds mirrors. A promotion does so until it seals the others.
    pub fn takes_mirrors(&self, link: &Link) -> bool {
        match link.state {
            LinkState::Active => true,
            LinkState::Promoted if self.version_for_links().is_some() => {
                self.mirrors(&link.spec.name).any(|(_, mirror)| mirror.stage.is_copying())
            }
            _ => false,
        }
    }

    /// Whether the cluster has ever had a link. Its clients may then have come from another cluster.
    pub fn has_had_links(&self) -> bool {
        self.next_producer_id >= OWN_PRODUCER_IDS.start
    }
}
