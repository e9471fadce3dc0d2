//! A group's effects and status.

use thalweg_protocol::Few;
use thalweg_raft_types::{GroupId, HardState, LogEntry, RaftIndex, Term};

use crate::membership::Membership;
use crate::message::PeerMessage;

/// The sequence number of a group's ready. It restarts at 1 each time the group is opened.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Hash)]
pub struct ReadyNumber(pub u64);

/// Identifies a read that waits for its leader's proof. The tickets of one [`crate::MultiRaft`] increase, so that no late
/// response fits a later read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct ProofTicket(pub u64);

/// The end of the wait for some of a group's reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProofOutcome {
    /// The leader had no successor when these tickets were drawn.
    Proven { up_to: ProofTicket },
    /// All waiting reads fail, because the leader has stepped down or no quorum has responded in time.
    Failed,
}

/// This node's role in a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    Follower,
    /// Runs a pre-vote, which raises no term and so cannot disrupt a leader.
    PreCandidate,
    Candidate,
    Leader,
}

/// The role, term and leader after a change of any of them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RoleChange {
    pub role: Role,
    pub term: Term,
    pub leader: Option<u64>,
}

impl RoleChange {
    /// Whether this node leads. It may serve once it has applied an entry of `term`.
    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }
}

/// The state of a group, for reports and decisions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupStatus {
    pub role: Role,
    pub term: Term,
    pub leader: Option<u64>,
    pub commit: RaftIndex,
    pub last: RaftIndex,
    pub applied: RaftIndex,
    /// The last index known to be durable on this node.
    pub persisted: RaftIndex,
}

/// A snapshot, which replaces a prefix of the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupSnapshot {
    /// The last entry that the snapshot covers.
    pub index: RaftIndex,
    pub term: Term,
    pub membership: Membership,
    /// Opaque application data: which files to fetch, and from where.
    pub data: bytes::Bytes,
    /// The Raft id of the leader that sent the snapshot.
    pub from: u64,
}

/// The effects of one group. The crate's documentation gives the order in which to handle them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupReady {
    pub group: GroupId,
    pub number: ReadyNumber,
    pub role: Option<RoleChange>,
    /// Replaces the whole log. Install it before calling `persisted`.
    pub snapshot: Option<GroupSnapshot>,
    pub entries: Few<LogEntry>,
    pub hard_state: Option<HardState>,
    /// Only the commit index changed in `hard_state`. It needs no write of its own, even with `must_persist`.
    pub commit_only: bool,
    /// False if nothing here needs to be durable: at most the commit index changed.
    pub must_persist: bool,
    /// Write caching may defer the write of the entries. Otherwise the deferral of earlier entries ends, too.
    pub may_defer: bool,
    /// On a leader: all voters have the log up to this cached entry, at least in memory.
    pub received: Option<RaftIndex>,
    pub proof: Option<ProofOutcome>,
    /// Messages that may be sent before the write.
    pub messages: Vec<PeerMessage>,
    pub committed: Few<LogEntry>,
    /// The index of each applied membership change, and the resulting membership. It comes later than the change's
    /// entry, because a change takes effect only once a commit index that covers it is durable on this node.
    pub membership: Vec<(RaftIndex, Membership)>,
    /// A request to read entries `low..high` from disk. A prefix of the range is enough.
    pub read_entries: Option<(RaftIndex, RaftIndex)>,
    /// A follower that needs a snapshot, because its next entry has been compacted.
    pub snapshot_wanted: Option<u64>,
}

impl GroupReady {
    pub(crate) fn empty(group: GroupId) -> Self {
        Self {
            group,
            number: ReadyNumber(0),
            role: None,
            snapshot: None,
            entries: Few::new(),
            hard_state: None,
            commit_only: false,
            must_persist: false,
            may_defer: false,
            received: None,
            proof: None,
            messages: Vec::new(),
            committed: Few::new(),
            membership: Vec::new(),
            read_entries: None,
            snapshot_wanted: None,
        }
    }
}
