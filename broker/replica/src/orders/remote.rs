//! The uploads' view of a partition's leader on their own node. [`crate::replication::remote`] gives it.

use bytes::Bytes;
use thalweg_model::metadata::Topic;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex, ProducerId};
use thalweg_raft_types::remote::{RemoteChange, SegmentList};
use thalweg_raft_types::{GroupId, Incarnation, RaftIndex, Term};
use thalweg_storage::log::{AbortedTransaction, ListShape};

#[derive(Debug)]
pub enum Order {
    Look,
    /// Gives some committed batches. It keeps compaction away for a while if `from` is in compacted segments.
    Read {
        from: KafkaOffset,
        up_to: KafkaOffset,
    },
    /// Keeps compaction away for another while, and gives the standing.
    HoldCompaction,
    /// Lets compaction go on after such reads, and gives the standing.
    ReleaseCompaction,
    /// Ends the cleaner's pause, and gives the standing.
    WakeCleaner,
    /// Gives the transactions whose abort markers are in this range.
    Aborts {
        from: KafkaOffset,
        up_to: KafkaOffset,
    },
    /// Gives the transactions that are open at this offset, and have not committed after it.
    Uncommitted(KafkaOffset),
    /// Gives the standing after the commit.
    Record(RemoteChange),
    /// Like [`Self::Record`], for the log start.
    MoveStart(KafkaOffset),
    /// Gives the committed list.
    List,
    /// Records another form of some extents. It fails if they have changed, or if a pending entry will change them.
    Reshape {
        seen: SegmentList,
        reshaped: SegmentList,
    },
    /// For a recovered replica, which is closed.
    Recovery(super::recovery::Order),
}

#[derive(Debug)]
pub enum Done {
    Standing(Box<Standing>),
    Batches(Vec<Bytes>),
    List(SegmentList),
    Recovery(Box<super::recovery::LogState>),
    /// With [`thalweg_raft_types::remote::RemoteSegment::stable_offset`].
    Aborts(Vec<AbortedTransaction>, KafkaOffset),
    /// With their first offsets.
    Uncommitted(Vec<(ProducerId, KafkaOffset)>),
}

/// The consequences of a topic's settings.
#[derive(Clone, Copy, Default, Debug)]
pub struct Policy {
    pub is_tiered: bool,
    pub is_copy_disabled: bool,
    pub deletes_on_disable: bool,
    pub is_backed_up: bool,
    /// No `remote.copy.lag.*` delays an upload.
    pub is_eager: bool,
    pub segment_bytes: u64,
    pub is_compacted: bool,
    /// The topic is compacted, and has a `max.compaction.lag.ms`.
    pub has_erasure_deadline: bool,
}

/// The state of a partition on its leader.
#[derive(Clone, Default, Debug)]
pub struct Standing {
    pub group: GroupId,
    pub incarnation: Incarnation,
    pub term: Term,
    pub topic_id: [u8; 16],
    pub partition: PartitionIndex,
    pub policy: Policy,
    pub log_start: KafkaOffset,
    /// The log start has moved on this replica, and its entry is not committed yet.
    pub is_start_pending: bool,
    pub local_start: KafkaOffset,
    /// The offset after the committed records.
    pub end: KafkaOffset,
    pub local_bytes: u64,
    /// The end of the remote segments, or the log start if that is higher.
    pub remote_end: KafkaOffset,
    pub remote_bytes: u64,
    pub segments: usize,
    pub shape: ListShape,
    /// The last entry that the list includes.
    pub list_index: RaftIndex,
    /// About the size of the records from `remote_end` on.
    pub waiting_bytes: u64,
    /// A tiered topic's segments up to here are due for their upload.
    pub due_end: KafkaOffset,
    /// The end of the segments that compaction has rewritten, and a number that changes with each rewrite.
    pub compacted_end: KafkaOffset,
    pub rewrites: u64,
    /// A topic with an erasure deadline awaits a pass of compaction on this replica.
    pub is_compaction_due: bool,
    pub compaction_passes: u64,
    /// Compaction has removed tombstones or markers before this offset.
    pub purged_end: KafkaOffset,
    /// In this term, only records before this offset have replaced earlier ones.
    pub compaction_reach: KafkaOffset,
    /// The replicas may delete what the store has.
    pub is_tiering: bool,
    pub may_have_sole_copies: bool,
    /// The first local offset that the list has in a lost folder.
    pub lost_from: Option<KafkaOffset>,
    /// The seed of a restored partition, and whether the partition still waits for it.
    pub seed: Option<(u64, bool)>,
}

impl Standing {
    /// Whether a cut includes the partition's records.
    pub const fn is_saved(&self) -> bool {
        self.policy.is_backed_up && !self.is_frozen()
    }

    pub const fn is_frozen(&self) -> bool {
        self.policy.is_tiered && self.policy.is_copy_disabled
    }

    pub const fn awaits_seed(&self) -> bool {
        matches!(self.seed, Some((_, true)))
    }

    /// Whether the drive has the whole log, and compaction has rewritten some of it.
    pub fn is_compacted_locally(&self) -> bool {
        self.compacted_end > self.log_start && self.local_start == self.log_start
    }

    /// Whether the log's batches can follow objects that end at this offset. Otherwise those may have a record whose
    /// tombstone or marker was purged before its upload.
    pub fn can_continue_at(&self, offset: KafkaOffset) -> bool {
        self.purged_end <= offset
    }
}

/// A node's replicas, among those that [`may_be_uploaded`].
#[derive(Default)]
pub struct Inventory {
    /// The Raft group and the term of each.
    pub terms: Vec<(u64, u64)>,
    pub led: Vec<Holding>,
}

/// A leader's remote segments.
pub struct Holding {
    pub standing: Standing,
    pub epochs: Vec<(LeaderEpoch, KafkaOffset)>,
    pub segments: SegmentList,
    /// Those of its entries that are not committed yet.
    pub proposed: Vec<SegmentList>,
}

impl Inventory {
    pub fn add(&mut self, other: Self) {
        self.terms.extend(other.terms);
        self.led.extend(other.led);
    }
}

/// The names of Thalweg's own topics begin with this.
pub const OWN_TOPIC_PREFIX: &str = "__thalweg";

/// The coordinators' topics are not uploaded. A cut has the groups' offsets instead.
pub fn may_be_uploaded(topic: &Topic) -> bool {
    !topic.internal && !topic.name.starts_with(OWN_TOPIC_PREFIX)
}
