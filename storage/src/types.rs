//! The numbers in this crate's interface: Raft's, and the write-ahead log's own.

pub use thalweg_raft_types::{EntryKind, GroupId, GroupMap, HardState, Incarnation, LogEntry, RaftIndex, Term};

thalweg_raft_types::number! {
    /// Sequence number of a record in one core's write-ahead log, counted from 1 over the log's whole life.
    WalSequence
}
