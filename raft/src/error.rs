//! Errors that a peer or a file can cause. Bugs in this crate are assertions instead.

use thalweg_raft_types::{GroupId, RaftIndex, Term};

/// A failed operation on a group.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RaftError {
    #[error("raft group {0} is not open")]
    UnknownGroup(GroupId),
    #[error("raft group {0} is already open")]
    AlreadyOpen(GroupId),
    #[error("raft group {group} cannot start from its stored state: {reason}")]
    BadRestore { group: GroupId, reason: String },
    #[error("raft group {group} rejected a message from {from}: {reason}")]
    BadMessage { group: GroupId, from: u64, reason: &'static str },
    #[error("raft group {group} has log writes in flight")]
    Unpersisted { group: GroupId },
    #[error("this node may have lost its state for raft group {group}, and cannot vote until it catches up")]
    CannotVote { group: GroupId },
    #[error("this node does not lead raft group {group}")]
    NotLeader { group: GroupId },
    #[error("raft group {group}: a snapshot at {index} is outside {low}..={high}")]
    SnapshotOutOfRange { group: GroupId, index: RaftIndex, low: RaftIndex, high: RaftIndex },
    #[error("raft group {group}: {reason}")]
    Library { group: GroupId, reason: String },
}

pub(crate) const LOST_ENTRIES: &str = "it commits what this node acknowledged but no longer has";

impl RaftError {
    /// The leader whose message shows that this node has lost entries that it acknowledged.
    pub fn witness_of_lost_entries(&self) -> Option<u64> {
        if let Self::BadMessage { from, reason: LOST_ENTRIES, .. } = self { Some(*from) } else { None }
    }
}

/// A rejected proposal. Nothing was appended.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ProposeError {
    #[error("raft group {0} is not open")]
    UnknownGroup(GroupId),
    #[error("this node does not lead the group (term {term})")]
    NotLeader { leader: Option<u64>, term: Term },
    #[error("a leadership transfer is in progress")]
    Transferring { to: u64 },
    #[error("too many uncommitted bytes")]
    TooMuchUncommitted,
    #[error("an entry must hold a batch")]
    Empty,
    #[error("a membership change at or before {0} is not applied yet")]
    ChangePending(RaftIndex),
    #[error("invalid membership change: {0}")]
    BadChange(&'static str),
}

/// Malformed bytes from a peer or a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MessageError {
    #[error("truncated message: {needed} more bytes expected")]
    Short { needed: usize },
    #[error("{0} trailing bytes after the message")]
    Trailing(usize),
    #[error("not a peer message: it begins with {0:#04x}")]
    Magic(u8),
    #[error("unknown format version {0}")]
    Version(u8),
    #[error("unknown {what} {value}")]
    Unknown { what: &'static str, value: u8 },
    #[error("{what}: {found} is more than {max}")]
    TooMuch { what: &'static str, found: usize, max: usize },
    #[error("{0} is out of range")]
    Range(&'static str),
}
