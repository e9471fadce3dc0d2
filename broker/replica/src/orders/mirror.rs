//! A link's requests to a mirror's leader on its own node. [`crate::replication::mirror`] carries them out.

use std::ops::Range;

use bytes::Bytes;
use thalweg_messages::link::{End, Stage};
use thalweg_protocol::LeaderEpoch;
use thalweg_protocol::records::BatchHeader;
use thalweg_raft_types::Rewind;

/// An order is refused unless the replica leads in the epoch that comes with it.
#[derive(Debug)]
pub enum Order {
    /// Gives the position, once all entries are committed. The leader first raises its epoch above the source's.
    Follow { source_epoch: i32 },
    /// Gives the position in this stage, once an entry has shown that the replica still leads. A promoted partition
    /// first aborts its mirrored transactions.
    Rest(Stage),
    /// Gives the end after the commit.
    Append(Append),
    /// Aborts the open transactions whose markers the source has deleted, as far as these offsets have room. The log must
    /// end at the first. Gives the position.
    AbortWithin(Range<i64>),
    /// Gives some batches from this offset on, or from the log start if retention has passed the offset.
    Read { from: i64 },
    /// The log must end at `end`, in this stage. The replica closes at the commit.
    Rewind { stage: Stage, end: i64, rewind: Rewind },
}

#[derive(Debug)]
pub struct Append {
    /// The log must end here.
    pub at: i64,
    /// As the source has them. Fillers cover the gaps before them, and after them up to `fill_to`.
    pub batches: Vec<Bytes>,
    pub fill_to: i64,
    /// The log start is raised to this offset, or to the end.
    pub log_start: i64,
    /// The copy gains on its source, and can afford to wait for this cluster's producers.
    pub may_yield: bool,
    /// Before this offset the copy lacks keys, because their source has compacted them ahead of it.
    pub whole_from: i64,
}

#[derive(Debug)]
pub enum Done {
    Position(Position),
    Appended(End),
    Batches(Vec<Bytes>),
}

#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub log_start: i64,
    pub end: End,
    /// The batch before the end. Only [`Order::Follow`] reads it.
    pub last: Option<BatchHeader>,
    /// The epoch of that batch, also if it is deleted.
    pub last_epoch: Option<LeaderEpoch>,
    /// The topic's present policy includes compaction.
    pub is_compacted: bool,
    /// Records before this offset may have replaced earlier ones, also under an earlier policy.
    pub compacted_end: i64,
}
