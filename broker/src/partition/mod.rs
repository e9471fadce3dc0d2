//! A partition as its leader serves it: the log, its Raft group, its producers, and who waits for it.
//!
//! What a partition is stands here; each flow is a sibling file: `append` (produce), `apply` (commit and roles), `read`
//! (fetch and offset queries), `transaction` (markers, and who may begin a transaction).
//!
//! Lives on the core that owns its group. **Invariant:** `log start <= high watermark <= next offset`.

mod append;
mod apply;
mod followers;
mod host;
mod read;
mod ready;
pub mod replay;
mod transaction;
mod turned_away;
mod verification;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::Arc;

pub use append::{AppendError, Appended, Checked, Produced, Sent};
use followers::Followers;
pub use followers::Moment;
use futures::channel::oneshot;
pub use host::Host;
pub use read::EpochCheck;
pub use ready::{Driver, act, propose_members};
pub use thalweg_coordinator::Guard;
use thalweg_model::config::{Config, TopicConfig};
use thalweg_model::metadata::{Leader, Leadership, Topic};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchRules;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId};
use thalweg_raft::Membership;
use thalweg_raft_types::{GroupId, RaftIndex, Term};
use thalweg_reactor::Signal;
use thalweg_storage::log::{DirectAppends, LogRef};
use thalweg_storage::types::WalSequence;
pub use verification::Beginning;

use crate::settings;

pub type PartitionRef = Rc<RefCell<Partition>>;

/// Owned by one core.
pub struct Partition {
    pub group: GroupId,
    pub log: LogRef,
    pub config: TopicConfig,
    rules: BatchRules,
    node: NodeId,
    leadership: Arc<Leadership>,
    /// Node ids, the preferred leader first.
    replicas: Vec<i32>,
    /// How many of them are only on their way.
    adding: usize,
    /// How many of them have an entry once it is committed, at least.
    majority: usize,
    role: Role,
    /// Who leads, as this replica's Raft group knows it.
    leader: Leader,
    /// The epoch in which this replica led last, while nobody does.
    resigned: Option<LeaderEpoch>,
    followers: Followers,
    /// Where its leader says that the log starts.
    log_start_wanted: KafkaOffset,
    /// Entries up to here are held by as many replicas as `min.insync.replicas` asks for.
    replicated: RaftIndex,
    /// Who waits for the high watermark to reach an offset, in the order in which they were appended.
    acks: VecDeque<Ack>,
    /// Who waits for this replica alone to have a batch on its device (acks=1), in the order in which they were appended.
    written_acks: VecDeque<WrittenAck>,
    /// Fetches that wait for new records.
    watchers: Vec<Weak<Signal>>,
    /// Bytes that clients wrote and read here, and in how many requests.
    traffic: (u64, u64),
    /// See [`Self::take_work`].
    work: u64,
    /// Producers whose transactions are about to begin here.
    verifications: verification::Verifications,
    /// New producers whose first batch has to come again.
    turned_away: turned_away::TurnedAway,
}

/// What this replica is to its group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Role {
    Follower,
    /// Elected, but an entry of its own term is not committed yet: it must not serve.
    Elected(Term),
    /// Serves reads and writes.
    Leader(Term),
}

/// Answered once the write-ahead log has this sequence on the device.
struct WrittenAck {
    sequence: WalSequence,
    sender: oneshot::Sender<Result<(), ErrorCode>>,
}

struct Ack {
    /// Committed once the high watermark is here.
    end: KafkaOffset,
    /// With acks=all: the last entry that as many replicas must hold as `min.insync.replicas` says.
    index: Option<RaftIndex>,
    sender: oneshot::Sender<Result<(), ErrorCode>>,
}

impl Partition {
    pub fn open(group: GroupId, log: LogRef, config: &Config) -> PartitionRef {
        let node = config.node_id;
        let config = config.topic_config_default();
        Rc::new(RefCell::new(Self {
            group,
            log,
            rules: config.batch_rules(),
            config,
            node,
            leadership: Arc::default(),
            replicas: vec![node.0],
            adding: 0,
            majority: 1,
            role: Role::Follower,
            leader: Leader { node: None, epoch: LeaderEpoch::NONE },
            resigned: None,
            followers: Followers::default(),
            log_start_wanted: KafkaOffset::ZERO,
            replicated: RaftIndex::default(),
            acks: VecDeque::new(),
            written_acks: VecDeque::new(),
            watchers: Vec::new(),
            traffic: (0, 0),
            work: 0,
            verifications: verification::Verifications::default(),
            turned_away: turned_away::TurnedAway::default(),
        }))
    }

    /// Takes over what the image says of this partition's topic.
    pub fn attach(&mut self, topic: &Arc<Topic>, config: &Config) {
        let Some(info) = topic.partitions.iter().find(|info| info.group == self.group) else { return };
        self.config = config.topic_config(&topic.configs);
        // Kafka's `Partition.effectiveMinIsr`.
        self.config.min_insync_replicas = self.config.min_insync_replicas.min(info.replication_factor());
        self.rules = self.config.batch_rules();
        self.log.borrow_mut().set_config(settings::log_config(&self.config));
        self.leadership = Arc::clone(&info.leadership);
        self.replicas.clone_from(&info.replicas);
        self.adding = info.adding.len();
        self.publish_leader();
    }

    /// Whether clients may read and write here.
    pub fn serves(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The epoch in which this replica leads; -1 if it does not.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        match self.role {
            Role::Elected(term) | Role::Leader(term) => term.leader_epoch(),
            Role::Follower => LeaderEpoch::NONE,
        }
    }

    /// Who leads, as far as this replica knows.
    pub fn leader(&self) -> Leader {
        self.leader
    }

    /// Whether this replica is elected, and may serve or is about to.
    pub fn leads(&self) -> bool {
        self.role != Role::Follower
    }

    /// Replicas that are in sync, as the leader last saw it.
    pub fn in_sync(&self) -> Vec<i32> {
        self.leadership.in_sync(&self.replicas)
    }

    /// Looks which replicas are in sync; says whether that is news.
    pub(crate) fn look_at_followers(
        &mut self,
        matched: &[(u64, RaftIndex)],
        moment: Moment<impl Fn(NodeId) -> bool>,
    ) -> bool {
        let before = self.in_sync();
        let end = self.log.borrow().last_index();
        let in_sync = self.followers.look(self.node, matched, end, moment);
        self.leadership.set_in_sync(&in_sync);
        let now = self.in_sync();
        if now.len() < before.len() {
            self.answer_acks();
        }
        before != now
    }

    /// Whether a majority is not enough for acks=all.
    pub fn asks_for_more_than_majority(&self) -> bool {
        self.config.min_insync_replicas > self.majority
    }

    /// Takes over who votes in the group.
    pub fn set_members(&mut self, members: &Membership) {
        let majority = |voters: &[u64]| voters.len() / 2 + 1;
        // While two sets decide, the larger majority has it.
        self.majority = majority(&members.voters).max(match members.voters_outgoing.as_slice() {
            [] => 0,
            outgoing => majority(outgoing),
        });
        let allowed = if self.group == GroupId::CONTROLLER {
            // Its entries are applied from memory, so all of them must be there after a start.
            DirectAppends::Never
        } else if members.voters.len() == 2 || !members.voters_outgoing.is_empty() {
            // Of two voters, one with a reference to a dead drive could neither lead nor vote for the other's shorter log.
            DirectAppends::BesideWal
        } else {
            DirectAppends::OnAnyDrive
        };
        self.log.borrow_mut().allow_direct_appends(allowed);
    }

    /// How far each member's log goes, where [`Self::asks_for_more_than_majority`].
    pub fn note_matched(&mut self, matched: &[(u64, RaftIndex)]) {
        self.replicated = followers::held_by(self.config.min_insync_replicas, matched).max(self.replicated);
        self.answer_acks();
    }

    /// Whether followers that this replica leads, and that are behind, are throttled.
    pub(crate) fn is_leader_throttled(&self) -> bool {
        self.config.leader_throttled.has(self.index(), self.node.0)
    }

    /// Whether this replica is throttled while it is behind.
    pub(crate) fn is_follower_throttled(&self) -> bool {
        self.config.follower_throttled.has(self.index(), self.node.0)
    }

    fn index(&self) -> i32 {
        self.log.borrow().descriptor().partition.0
    }

    /// Whether fewer replicas are in sync than there are, those that are being added aside: as Kafka counts.
    pub(crate) fn is_under_replicated(&self) -> bool {
        self.replicas.len() > 1 && self.in_sync().len() + self.adding < self.replicas.len()
    }

    /// Replicas by node id, the preferred leader first.
    pub fn replicas(&self) -> &[i32] {
        &self.replicas
    }

    pub(crate) fn note_traffic(&mut self, bytes: usize) {
        let (all, requests) = self.traffic;
        self.traffic = (all + bytes as u64, requests + 1);
        self.note_work(bytes);
    }

    fn note_work(&mut self, bytes: usize) {
        /// A batch or a read costs about as much CPU as so many of its bytes.
        const OVERHEAD_BYTES: u64 = 16 << 10;
        self.work += bytes as u64 + OVERHEAD_BYTES;
    }

    /// What this replica cost its core since the last call, as leader or follower, in bytes.
    pub(crate) fn take_work(&mut self) -> u64 {
        std::mem::take(&mut self.work)
    }

    /// A replica that has migrated goes on naming its leader, until its group says otherwise.
    pub(crate) fn assume_leader(&mut self, leader: Leader) {
        self.leader = leader;
    }

    pub(crate) fn has_uncommitted(&self) -> bool {
        let log = self.log.borrow();
        log.commit_index() < log.last_index()
    }

    /// Bytes and requests since this replica was opened.
    pub(crate) fn traffic(&self) -> (u64, u64) {
        self.traffic
    }

    pub fn high_watermark(&self) -> KafkaOffset {
        self.log.borrow().high_watermark()
    }

    pub fn log_start_offset(&self) -> KafkaOffset {
        self.log.borrow().log_start_offset()
    }

    /// Offset behind the last record that a `read_committed` consumer may see.
    pub fn last_stable_offset(&self) -> KafkaOffset {
        self.log.borrow().last_stable_offset()
    }

    /// Lets `signal` be raised when the high watermark next moves or the role changes.
    pub fn watch(&mut self, signal: &Rc<Signal>) {
        // Most watchers are gone by the time the next comes: a fetch that found data elsewhere, or ran out of time.
        if self.watchers.len() == self.watchers.capacity() {
            self.watchers.retain(|watcher| watcher.strong_count() > 0);
        }
        self.watchers.push(Rc::downgrade(signal));
    }

    fn wake_watchers(&mut self) {
        for signal in self.watchers.drain(..).filter_map(|watcher| watcher.upgrade()) {
            signal.raise();
        }
    }

    /// The leader's log starts here.
    pub fn want_log_start(&mut self, log_start: KafkaOffset) {
        self.log_start_wanted = self.log_start_wanted.max(log_start);
    }

    /// Where the log of a follower is to start from now on, if that is news and it has everything before it.
    pub fn log_start_to_follow(&self) -> Option<KafkaOffset> {
        let wanted = self.log_start_wanted;
        let has_it = !self.leads() && wanted > self.log_start_offset() && wanted <= self.high_watermark();
        has_it.then_some(wanted)
    }

    /// A snapshot took the log's place.
    pub fn begin_again(&mut self, log: LogRef) {
        assert!(self.high_watermark() <= log.borrow().high_watermark(), "a snapshot of group {} is old", self.group);
        self.log = log;
        self.wake_watchers();
    }

    /// The replica leaves this core: everybody who waits is told.
    pub fn close(&mut self) {
        self.role = Role::Follower;
        self.fail_acks(ErrorCode::UnknownTopicOrPartition);
        self.wake_watchers();
    }

    fn fail_acks(&mut self, code: ErrorCode) {
        let waiting = self.acks.drain(..).map(|ack| ack.sender);
        for sender in waiting.chain(self.written_acks.drain(..).map(|ack| ack.sender)) {
            let _ = sender.send(Err(code));
        }
    }
}
