//! The admin API's requests for cluster links: from operators, from the cluster at the other end, and between nodes.

mod commits;
mod cut;
mod offer;
mod problem;
pub mod set_aside;
mod status;
mod switch;
mod ties;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use self::commits::{Commit, CommitCursor, CommitOutcome, CommitQuery, CommitReport};
pub use self::cut::{
    Bounds, Cut, CutKind, CutStep, CutTopic, End, GroupOffset, GroupOffsets, MovedPosition, Quorum, Survey,
};
pub use self::offer::{
    Digests, GroupPosition, History, LinkMark, LinkMarks, Mark, Marks, Offer, OfferRequest, OfferedTopic, Since, Tie,
};
pub use self::problem::Problem;
pub use self::set_aside::SET_ASIDE_SUFFIX;
pub use self::status::{
    CutHold, Drill, Lag, LinkState, LinkStatus, MirrorCut, MirrorStatus, PartitionStatus, Plan, PlannedTopic, Progress,
    STALE_LAG_MS, Stage, Stop,
};
pub use self::switch::{
    Claim, ClaimRequest, FenceOwner, FencedEnds, Follow, LeftBehind, MetadataVersion, Mirrored, Role, Roles, Switch,
    SwitchKind, SwitchPlan, SwitchedTopic, TopicGeneration,
};
pub use self::ties::{LoggedTie, TieLog, TieStep, TiedSets};
use crate::loss::Consent;

/// The client id of a link at its source.
pub const CLIENT_ID: &str = "thalweg-link";

/// What an operator has asked of a link.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LinkSpec {
    pub name: String,
    /// The source's bootstrap addresses.
    pub from: String,
    /// Regular expressions for whole names at the source.
    pub topics: String,
    pub groups: String,
    /// Goes before the name of each mirror.
    pub prefix: String,
    pub follows: Follows,
    /// Bytes per second, for all nodes together.
    pub bandwidth: Option<u64>,
    /// The default is the source's, up to the number of nodes.
    pub replication_factor: Option<u16>,
}

/// A link's topics or groups as one regular expression. Commas separate alternatives, except in braces and brackets.
pub fn alternatives(text: &str) -> String {
    let mut alternatives = String::new();
    let mut depth = 0_usize;
    let mut is_escaped = false;
    for letter in text.chars() {
        match letter {
            _ if is_escaped => {}
            '{' | '[' => depth += 1,
            '}' | ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        alternatives.push(if letter == ',' && depth == 0 && !is_escaped { '|' } else { letter });
        is_escaped = letter == '\\' && !is_escaped;
    }
    alternatives
}

/// What a link copies beside records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Follows {
    pub settings: bool,
    pub partitions: bool,
    pub topics: bool,
    pub log_start: bool,
    pub offsets: bool,
    pub rules: bool,
    pub quotas: bool,
    pub schemas: bool,
}

impl Default for Follows {
    fn default() -> Self {
        Self {
            settings: true,
            partitions: true,
            topics: true,
            log_start: true,
            offsets: true,
            rules: false,
            quotas: false,
            schemas: false,
        }
    }
}

/// A client's TLS and SASL properties, with the contents of the files that they name.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub values: BTreeMap<String, String>,
    pub files: BTreeMap<String, Vec<u8>>,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Login")
    }
}

/// The key that encrypts one [`Login`] in the metadata.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key(pub [u8; 32]);

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key")
    }
}

/// The changes to a link. Absent fields stay.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Alteration {
    pub from: Option<String>,
    pub login: Option<Login>,
    pub topics: Option<String>,
    pub groups: Option<String>,
    pub follows: Option<Follows>,
    /// 0 removes the limit.
    pub bandwidth: Option<u64>,
    #[serde(default, skip_serializing_if = "Consent::is_empty")]
    pub accept: Consent,
}

/// A topic whose history the old site shares with the promoted one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SharedTopic {
    pub name: String,
    /// At the old site.
    pub id: Uuid,
    /// Where the shared part of each partition ends.
    pub ends: Vec<End>,
    /// At the promoted site. The first stands for an unknown one.
    #[serde(default, skip_serializing_if = "TopicGeneration::is_first")]
    pub generation: TopicGeneration,
    /// Its settings at the switch. Only later changes travel back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<BTreeMap<String, String>>,
    /// A failover has ended its copy at a cut, which had the positions of all the link's groups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_at_cut: bool,
}

/// An earlier release ignores unknown fields, so a request with another effect is a variant of its own.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkRequest {
    /// Of one link, or of all.
    Status {
        name: Option<String>,
    },
    Create {
        spec: LinkSpec,
        login: Login,
        is_dry: bool,
    },
    Alter {
        name: String,
        alteration: Alteration,
    },
    Delete {
        name: String,
        with_mirrors: bool,
        #[serde(default, skip_serializing_if = "Consent::is_empty")]
        accept: Consent,
    },
    Switch(Switch),
    Follow(Follow),
    /// Ends a promotion that still waits.
    Cancel {
        name: String,
    },
    /// `from` and `login` are for the old site, to reach this cluster.
    Failback {
        name: String,
        from: String,
        login: Login,
        #[serde(default, skip_serializing_if = "Consent::is_empty")]
        accept: Consent,
        is_dry: bool,
    },
    /// Restarts the stopped partitions of the matching mirrors, after the records that the source has deleted.
    Resume {
        name: String,
        topics: String,
    },
    /// Gives the matching groups the source's positions in the matching mirrors again.
    HandBack {
        name: String,
        groups: String,
        topics: String,
    },
    Drill {
        name: String,
    },
    /// Lets producers write to the matching fenced topics.
    Unfence {
        topics: String,
    },
    /// From a link, to its source.
    Remote(RemoteRequest),
    /// From another node's link service.
    Node(NodeRequest),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemoteRequest {
    /// Asks for the receiver's cluster level. Release 0.4.0 lacks this request.
    Level,
    Offer(OfferRequest),
    Roles {
        with_ends: bool,
    },
    /// Asks where a partition's present history has left that of a leader epoch. Release 0.4.0 lacks this request.
    Fork {
        topic: Uuid,
        partition: i32,
        epoch: i32,
    },
    Claim(ClaimRequest),
    /// The sender is about to follow these topics. The reply has the roles after that was recorded.
    Announce {
        topics: Vec<Uuid>,
    },
    /// Asks for the offsets that the receiver's link has copied from this cluster. The reply is a cut with only those.
    CopiedOffsets {
        cluster: String,
    },
    /// Asks for the keys of the rules, quotas and groups' settings that the receiver had from this cluster at a switch.
    CopiedEntries {
        cluster: String,
    },
    /// Asks for the ends of those of these topics that the link has fenced.
    Fenced {
        name: String,
        link: Uuid,
        topics: Vec<String>,
    },
    /// A link of release 0.4.0 probes its source with a cut of no topic. It takes a source that finds the request invalid
    /// for Kafka. A cut of any other topics is refused.
    Cut {
        topics: String,
    },
    /// Lifts fences that have no recorded owner, as release 0.3.0 has set them. It is refused with `is_on`.
    Fence {
        link: String,
        topics: Vec<String>,
        is_on: bool,
    },
    /// Makes the receiver a mirror of the sender. `cluster` is the sender's id.
    Return {
        spec: LinkSpec,
        login: Login,
        cluster: String,
        topics: Vec<SharedTopic>,
        /// The rules, quotas and groups' settings that the sender has from the receiver.
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        shared_entries: BTreeSet<String>,
        #[serde(default, skip_serializing_if = "Consent::is_empty")]
        accept: Consent,
        is_dry: bool,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeRequest {
    Progress {
        link: String,
    },
    Cut(CutStep),
    /// A node's remote store asks its own link service. The reply is `Done` if the link has no cut.
    StoredCut {
        link: Uuid,
    },
    GetKey {
        id: Uuid,
    },
    PutKey {
        id: Uuid,
        key: Key,
    },
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkReply {
    Done,
    Status(Vec<LinkStatus>),
    Plan(Plan),
    /// The topics that a request has changed.
    Topics(Vec<String>),
    /// The positions that a request has handed back, as they were before.
    Positions(Vec<MovedPosition>),
    Drill(Drill),
    Switch(SwitchPlan),
    Offer(Offer),
    Roles(Roles),
    Entries(BTreeSet<String>),
    Fenced(FencedEnds),
    Level(u16),
    /// `None` if no fork has followed the epoch.
    Fork(Option<i64>),
    /// The source's release or cluster level lacks the request. For `CopiedOffsets`: its link has no cuts.
    Unsupported,
    Cut(Cut),
    Progress(Progress),
    Survey(Survey),
    Key(Option<Key>),
}
