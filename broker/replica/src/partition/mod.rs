//! One replica of a partition: its log, its role in the Raft group, its producers and its waiting requests.
//!
//! This file defines the state. Each flow has its own file: `append` (produce), `apply` (commits and roles),
//! `caching`, `forks`, `read` (fetch and offset queries), `in_sync` (the leader's view of its replicas), `log_start`,
//! `mirror` (links), `proof` (reads that must be current), `transaction` (markers and verification) and `delayed`
//! and `retry` (requests of aborted transactions).
//!
//! A partition lives on the core that owns its Raft group.
//! **Invariant:** `log start <= high watermark <= next offset`.

mod append;
mod apply;
mod caching;
mod catch_up;
mod configs;
mod delayed;
mod followers;
mod forks;
mod host;
mod in_sync;
mod log_start;
mod mirror;
mod newcomers;
mod proof;
mod read;
pub mod remote;
pub mod replay;
mod retry;
mod roster;
mod stamp;
mod transaction;
mod turned_away;
mod verification;
mod watchers;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

pub use append::{ACKS_ALL, ACKS_LEADER};
pub use append::{Admitted, AppendError, Appended, Checked, Produced, Sent};
pub(crate) use configs::TopicConfigs;
pub use delayed::{ProducerConnection, SUPERSEDED};
pub use followers::Moment;
pub(crate) use forks::Doubt;
use futures::channel::oneshot;
pub use host::Host;
pub(crate) use proof::PendingProofs;
pub use proof::Proof;
pub use read::EpochCheck;
pub use retry::Retry;
pub use roster::Roster;
pub use stamp::{Completion, Stamp};
pub use thalweg_coordinator::Guard;
use thalweg_coordinator::MonotonicMs;
use thalweg_model::config::TopicConfig;
use thalweg_model::metadata::{Fence, Leader, Leadership, Mirror, Origin, Topic};
use thalweg_model::own_topics::OwnTopic;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchRules;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId, PartitionIndex};
use thalweg_raft::Membership;
use thalweg_raft_types::{GroupId, Incarnation, RaftIndex, Term};
use thalweg_storage::log::{DirectAppends, LogRef, ReaderHold};
pub use verification::Beginning;
pub use watchers::{Changes, Watchers};

use crate::settings;

pub type PartitionRef = Rc<RefCell<Partition>>;

/// Owned by one core.
pub struct Partition {
    pub group: GroupId,
    pub log: LogRef,
    pub config: Rc<TopicConfig>,
    rules: BatchRules,
    node: NodeId,
    leadership: Arc<Leadership>,
    /// Node ids, the preferred leader first.
    replicas: Vec<i32>,
    /// The number of replicas that should be in sync.
    replicas_expected: usize,
    /// A recovery of this partition is unfinished.
    is_recovering: bool,
    is_reassigning: bool,
    /// The minimum number of replicas that hold a committed entry.
    majority: usize,
    voters: usize,
    role: Role,
    /// The leader, as known to this replica.
    leader: Leader,
    /// The epoch in which this replica last led, until a successor is known.
    resigned: Option<LeaderEpoch>,
    replication: in_sync::Replication,
    cached: caching::Cached,
    /// Writes that wait for the high watermark, in append order.
    acks: VecDeque<Ack>,
    /// Writes that wait only for local durability (acks=1), in append order.
    written_acks: VecDeque<WrittenAck>,
    /// The end of this leader's batches with acks=1, which can be acknowledged before their commit.
    leader_acks_end: KafkaOffset,
    /// Fetches to notify when the high watermark, the last stable offset, the log start or the role changes. An idle
    /// session learns of a change in no other way.
    pub watchers: Watchers,
    /// The byte count and request count of clients' reads and writes.
    traffic: (u64, u64),
    /// See [`Self::take_work`].
    work: u64,
    /// Producers whose transactions are about to begin here.
    verifications: verification::Verifications,
    /// Unknown producers that must resend their first batch.
    turned_away: turned_away::TurnedAway,
    elected_at: Option<std::time::Instant>,
    committers: delayed::Committers,
    mirror: Option<Arc<Mirror>>,
    fence: Option<Arc<Fence>>,
    /// Producers may retry until then. The fence's first refusal sets it.
    fence_retries_until: Option<MonotonicMs>,
    /// As in the last [`crate::orders::mirror::Append`] that this replica took as a mirror's leader.
    pub(crate) copy_whole_from: KafkaOffset,
    /// The seed of a restored partition, and the offset at which it continues.
    origin: Option<(u64, KafkaOffset)>,
    forks: forks::ForkState,
    /// The replica has its topic's settings.
    is_attached: bool,
    roster: Rc<Roster>,
    listing: roster::Listing,
}

/// This replica's role in its Raft group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    Follower,
    /// Elected, but without a committed entry of its own term. Accepts produced batches and serves no reads.
    Elected(Term),
    /// Serves reads and writes.
    Leader(Term),
}

/// Resolves once the entry at `index` is durable on this replica, or committed.
struct WrittenAck {
    index: RaftIndex,
    sender: Option<oneshot::Sender<Result<(), ErrorCode>>>,
    stamp: Option<Stamp>,
}

struct Ack {
    /// The offset after the write.
    end: KafkaOffset,
    /// With acks=all: the last entry that `min.insync.replicas` replicas must hold. The write then waits for the high
    /// watermark, and otherwise for its commit.
    index: Option<RaftIndex>,
    sender: oneshot::Sender<Result<(), ErrorCode>>,
    stamp: Option<Stamp>,
}

impl Partition {
    /// `config` holds until [`Self::attach`].
    pub fn open(node: NodeId, log: LogRef, config: Rc<TopicConfig>, roster: Rc<Roster>) -> PartitionRef {
        let group = log.borrow().group();
        Rc::new(RefCell::new(Self {
            group,
            log,
            rules: config.batch_rules(),
            config,
            node,
            leadership: Arc::default(),
            replicas: vec![node.0],
            replicas_expected: 1,
            is_recovering: false,
            is_reassigning: false,
            majority: 1,
            voters: 1,
            role: Role::Follower,
            leader: Leader { node: None, epoch: LeaderEpoch::NONE },
            resigned: None,
            replication: in_sync::Replication::default(),
            cached: caching::Cached::default(),
            acks: VecDeque::new(),
            written_acks: VecDeque::new(),
            leader_acks_end: KafkaOffset::ZERO,
            watchers: Watchers::default(),
            traffic: (0, 0),
            work: 0,
            verifications: verification::Verifications::default(),
            turned_away: turned_away::TurnedAway::default(),
            elected_at: None,
            committers: delayed::Committers::default(),
            mirror: None,
            fence: None,
            fence_retries_until: None,
            copy_whole_from: KafkaOffset::ZERO,
            origin: None,
            forks: forks::ForkState::default(),
            is_attached: false,
            roster,
            listing: roster::Listing::default(),
        }))
    }

    /// Applies the topic's settings and replica assignment from the image.
    pub fn attach(&mut self, topic: &Arc<Topic>, resolved: Rc<TopicConfig>) {
        let Some(info) = topic.partition(PartitionIndex(self.index())).filter(|info| info.group == self.group) else {
            return;
        };
        self.activate();

        self.config = resolved;
        if self.config.min_insync_replicas > info.min_in_sync_max() {
            Rc::make_mut(&mut self.config).min_insync_replicas = info.min_in_sync_max();
        }
        if topic.is_retention_paused() {
            Rc::make_mut(&mut self.config).retention_paused = true;
        }
        if let Some(own) = OwnTopic::of(topic) {
            own.enforce(Rc::make_mut(&mut self.config));
        }
        self.rules = self.config.batch_rules();
        if self.fence != topic.fence {
            self.fence_retries_until = None;
        }
        (self.mirror, self.fence) = (topic.mirror.clone(), topic.fence.clone());
        let restored =
            |origin: &Arc<Origin>| Some((origin.seed, KafkaOffset(*origin.ends.get(self.index() as usize)?)));
        (self.origin, self.is_attached) = (topic.origin.as_ref().and_then(restored), true);
        self.forks.all.clone_from(&info.forks);
        let mut log_config = self.held_for_link(settings::log_config(&self.config));
        // Cuts read the recent history of the coordinators' logs.
        log_config.compacts_newest = OwnTopic::of(topic).is_none() && log_config.max_compaction_lag_ms < i64::MAX;
        let table_hold = topic.table_hold.as_ref().filter(|_| topic.table_mode().is_some());
        log_config.hold = table_hold.map(|hold| ReaderHold {
            offset: hold.offset(self.index() as usize),
            until_ms: hold.since_ms.saturating_add(self.config.table_wait_ms),
        });
        self.log.borrow_mut().set_config(log_config);
        self.adopt_leadership(info);
        self.replicas.clone_from(&info.replicas);
        self.replicas_expected = (info.replicas.len() - info.adding.len()).max(info.kept_of.len());
        self.is_recovering = !info.kept_of.is_empty();
        self.is_reassigning = info.is_reassigning();
        self.publish_leader();
    }

    /// Whether clients may read and write here.
    #[inline]
    pub fn serves(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The term in which this replica leads.
    #[inline]
    pub(crate) fn term(&self) -> Option<Term> {
        match self.role {
            Role::Elected(term) | Role::Leader(term) => Some(term),
            Role::Follower => None,
        }
    }

    /// The epoch in which this replica leads; -1 if it does not.
    #[inline]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.term().map_or(LeaderEpoch::NONE, Term::leader_epoch)
    }

    #[inline]
    pub fn incarnation(&self) -> Incarnation {
        self.log.borrow().descriptor().incarnation
    }

    pub fn is_recovering(&self) -> bool {
        self.is_recovering
    }

    /// The leader, as known to this replica.
    pub fn leader(&self) -> Leader {
        self.leader
    }

    /// Whether this replica is the elected leader, even if it does not serve reads yet.
    pub fn leads(&self) -> bool {
        self.role != Role::Follower
    }

    /// Whether no other replica can be elected.
    pub fn is_sole_voter(&self) -> bool {
        self.majority == 1
    }

    /// Applies the Raft group's current voters.
    pub fn set_members(&mut self, members: &Membership) {
        let majority = |voters: &[u64]| voters.len() / 2 + 1;
        // In joint consensus, a committed entry is on at least the larger of the two majorities.
        self.majority = majority(&members.voters).max(match members.voters_outgoing.as_slice() {
            [] => 0,
            outgoing => majority(outgoing),
        });
        self.voters = members.voters.len();
        let allowed = if self.group == GroupId::CONTROLLER {
            // The controller applies its entries from memory, so all of them must be in memory after a restart.
            DirectAppends::Never
        } else if members.voters.len() == 2 || !members.voters_outgoing.is_empty() {
            // With two voters, a replica whose WAL refers to a failed drive could neither lead nor vote for the other's
            // shorter log.
            DirectAppends::BesideWal
        } else {
            DirectAppends::OnAnyDrive
        };
        self.log.borrow_mut().allow_direct_appends(allowed);
    }

    /// Whether this leader throttles replication to lagging followers.
    #[inline]
    pub fn is_leader_throttled(&self) -> bool {
        self.config.leader_throttled.has(self.index(), self.node.0)
    }

    /// Whether this replica is throttled while it lags.
    #[inline]
    pub fn is_follower_throttled(&self) -> bool {
        self.config.follower_throttled.has(self.index(), self.node.0)
    }

    fn index(&self) -> i32 {
        self.log.borrow().descriptor().partition.0
    }

    /// Replicas by node id, the preferred leader first.
    pub fn replicas(&self) -> &[i32] {
        &self.replicas
    }

    #[inline]
    pub fn note_traffic(&mut self, bytes: usize) {
        let (all, requests) = self.traffic;
        self.traffic = (all + bytes as u64, requests + 1);
        self.note_work(bytes);
    }

    pub(crate) fn note_work(&mut self, bytes: usize) {
        /// The fixed CPU cost of a batch or a read, as the equivalent number of bytes.
        const OVERHEAD_BYTES: u64 = 16 << 10;
        if self.work == 0 {
            self.roster.worked.borrow_mut().insert(self.group);
        }
        self.work += bytes as u64 + OVERHEAD_BYTES;
    }

    /// This replica's load on its core since the last call, as leader or follower, in bytes.
    #[inline]
    pub fn take_work(&mut self) -> u64 {
        std::mem::take(&mut self.work)
    }

    /// Restores the known leader after a migration. It holds until Raft reports a change.
    pub(crate) fn assume_leader(&mut self, leader: Leader) {
        self.leader = leader;
    }

    #[inline]
    pub(crate) fn has_uncommitted(&self) -> bool {
        let log = self.log.borrow();
        log.commit_index() < log.last_index()
    }

    /// Bytes and requests since this replica was opened.
    pub fn traffic(&self) -> (u64, u64) {
        self.traffic
    }

    /// The end of the records that readers see. With write caching it passes the commit, so these records can be lost.
    /// A step that must not be undone uses [`Self::committed_offset`], or waits for a `ServedEnd`.
    #[inline]
    pub fn high_watermark(&self) -> KafkaOffset {
        self.log.borrow().high_watermark()
    }

    /// No record from this offset on has been acknowledged by this leader.
    pub fn acknowledged_end(&self) -> KafkaOffset {
        let log = self.log.borrow();
        self.leader_acks_end.min(log.next_offset()).max(log.high_watermark())
    }

    /// The offset after the committed records. The high watermark is higher only with write caching.
    #[inline]
    pub fn committed_offset(&self) -> KafkaOffset {
        self.log.borrow().committed_offset()
    }

    #[inline]
    pub fn log_start_offset(&self) -> KafkaOffset {
        self.log.borrow().log_start_offset()
    }

    /// The offset after the last record that a `read_committed` consumer may see.
    #[inline]
    pub fn last_stable_offset(&self) -> KafkaOffset {
        self.log.borrow().last_stable_offset()
    }

    fn wake_watchers(&mut self) {
        self.watchers.wake();
    }

    /// Replaces the log after a snapshot was installed. It ends at an earlier offset if this replica has missed a rewind.
    pub fn replace_log(&mut self, log: LogRef) {
        assert!(
            self.log.borrow().commit_index() <= log.borrow().commit_index(),
            "a snapshot of group {} is old",
            self.group
        );
        self.log = log;
        self.activate();
        self.wake_watchers();
    }

    /// Fails pending writes and wakes waiting fetches when the replica leaves this core.
    #[inline]
    pub fn close(&mut self) {
        self.role = Role::Follower;
        self.leave_roster();
        self.forget_cached();
        self.fail_acks(ErrorCode::UnknownTopicOrPartition);
        self.wake_watchers();
    }

    fn fail_acks(&mut self, code: ErrorCode) {
        self.leader_acks_end = KafkaOffset::ZERO;
        let waiting = self.acks.drain(..).map(|ack| ack.sender);
        for sender in waiting.chain(self.written_acks.drain(..).filter_map(|ack| ack.sender)) {
            let _ = sender.send(Err(code));
        }
    }
}
