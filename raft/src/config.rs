//! The settings of a driver, and the stored state from which a group starts.

use raft::Config;
use thalweg_protocol::NodeId;
use thalweg_raft_types::{HardState, Incarnation, Limit, LogEntry, RaftIndex, Term};

/// The Raft id of a node: its node id plus 1. Kafka's node ids start at 0, which Raft reserves for "no node".
///
/// # Panics
/// If the node id is negative, which the broker's settings reject.
pub fn raft_id(node: NodeId) -> u64 {
    match u64::try_from(node.0) {
        Ok(id) => id + 1,
        Err(_) => panic!("node id {node} is negative"),
    }
}

/// The node of a Raft id; `None` for 0 or an id out of range.
pub fn node_id(raft_id: u64) -> Option<NodeId> {
    i32::try_from(raft_id.checked_sub(1)?).ok().map(NodeId)
}

/// The Raft settings of one core.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    pub node: NodeId,
    /// Election timeouts derive from this seed, the group and the attempt, so the same seed gives the same elections.
    pub seed: u64,
    /// An election begins after `election_ticks..2 * election_ticks` ticks without a leader.
    pub election_ticks: usize,
    pub heartbeat_ticks: usize,
    /// The number of idle ticks after which a leader asks its followers to quiesce.
    pub quiesce_ticks: usize,
    /// The limit on the entries in one append message. A larger entry is sent alone.
    pub message_size_max_bytes: usize,
    /// The limit on append messages in flight to one follower.
    pub inflight_messages_max: usize,
    /// A group refuses proposals while its uncommitted entries exceed this size.
    pub uncommitted_size_max_bytes: usize,
}

impl RaftConfig {
    /// The default settings, for a tick of 100 ms.
    pub fn new(node: NodeId, seed: u64) -> Self {
        Self {
            node,
            seed,
            election_ticks: 10,
            heartbeat_ticks: 2,
            quiesce_ticks: 10,
            message_size_max_bytes: Limit::AppendBytes.of(1 << 20),
            inflight_messages_max: Limit::AppendsInFlight.of(64),
            uncommitted_size_max_bytes: 64 << 20,
        }
    }

    /// Pre-vote and check-quorum are always on. A partitioned node must not depose the leader when it returns, and a
    /// partitioned leader must step down.
    pub(crate) fn library(&self, applied: u64) -> Config {
        Config {
            id: raft_id(self.node),
            election_tick: self.election_ticks,
            heartbeat_tick: self.heartbeat_ticks,
            applied,
            max_size_per_msg: self.message_size_max_bytes as u64,
            max_inflight_msgs: self.inflight_messages_max,
            check_quorum: true,
            pre_vote: true,
            // After a follower's rejection, the library would add entries to a queued empty append that is for another
            // log position.
            batch_append: false,
            max_uncommitted_size: self.uncommitted_size_max_bytes.max(self.message_size_max_bytes) as u64,
            ..Config::default()
        }
    }
}

/// The stored state of a group, or the initial state of a new one.
#[derive(Clone, Debug, Default)]
pub struct GroupRestore {
    pub incarnation: Incarnation,
    pub hard_state: HardState,
    /// This replica neither votes nor campaigns until its commit index reaches this index. It joined after the group's
    /// creation, and an earlier replica on the same node may have voted or acknowledged entries. Zero for a replica
    /// with its complete state.
    pub votes_from: RaftIndex,
    /// The term of the entry at `votes_from`, if this replica itself had that entry and lost its log; otherwise zero.
    /// The replica then votes for candidates whose log is at least as up to date as the lost one, and campaigns once
    /// its own log is.
    pub lost_log_term: Term,
    /// The last entry whose data this replica has lost. The replica does not campaign until that entry is committed or
    /// replaced, because as leader it could not replicate it.
    pub unreadable: Option<(RaftIndex, Term)>,
    /// The last entry that recovery dropped as torn. Corruption can look the same, so a leader may count on it.
    pub torn_up_to: RaftIndex,
    /// The membership at `applied`, without the effect of `changes`.
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
    /// Set only in a joint configuration; see [`crate::Membership`].
    pub voters_outgoing: Vec<u64>,
    pub learners_next: Vec<u64>,
    pub auto_leave: bool,
    /// The first entry that can be read, from memory or the disk.
    pub first_index: RaftIndex,
    /// The term at `first_index - 1`.
    pub previous_term: Term,
    /// The first index of each term between `first_index` and the first of `entries`. Empty if the whole log is in
    /// memory.
    pub terms: Vec<(RaftIndex, Term)>,
    /// The last index. Used only if `entries` is empty, when the whole log is on disk only.
    pub last_index: RaftIndex,
    /// The tail that is in memory: consecutive, up to the last entry.
    pub entries: Vec<LogEntry>,
    /// Entries up to here were applied and are not handed out again.
    pub applied: RaftIndex,
    /// Applied membership changes that the lists above do not reflect yet. The first ready reports the resulting
    /// memberships.
    pub changes: Vec<LogEntry>,
}
