//! Direct appends: a run of batches is written once, to its position in the active segment, and the write-ahead log gets
//! a reference to each at the same time (docs/internals/adr/0025).
//!
//! These bytes are past the segment's logical end until they are committed. A flush then skips the blocks already
//! written.
//!
//! - **Invariant:** an entry is reported durable only after its bytes and its reference are. A mismatch at recovery is a
//!   torn write if the reference is unconfirmed, and damage otherwise.
//! - **Invariant:** a referenced block is overwritten only after a conflict or a crash, and its referenced bytes stay
//!   the same.
//! - **Invariant:** referenced bytes stay until a checkpoint covers the reference, or their entry is durably replaced.

use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use thalweg_protocol::KafkaOffset;

use super::PartitionLog;
use crate::io::BLOCK_SIZE_BYTES;
use crate::types::{RaftIndex, WalSequence};
use crate::wal::BatchReference;

mod recover;
mod space;
mod unlogged;
mod write;

pub(super) use self::recover::load_committed;
pub(crate) use self::recover::load_referenced;
pub(super) use self::space::allocate_for_flush;
pub(crate) use self::unlogged::{Unlogged, Waiter};
pub(crate) use self::write::write_direct;

/// The drives on which a log may use direct appends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DirectAppends {
    #[default]
    Never,
    /// Only on the drive of the core's write-ahead log, so a drive failure loses a batch and its reference together.
    BesideWal,
    OnAnyDrive,
}

/// Segments by base offset, each with the last entry that references place in it.
pub(crate) type ReferencedSegments = BTreeMap<KafkaOffset, RaftIndex>;

/// The direct appends of one log.
#[derive(Default)]
pub(crate) struct Direct {
    pub(crate) allowed: DirectAppends,
    /// Alive while a segment transfer is about to seal the active segment.
    pause: Weak<()>,
    /// A segment, and the length up to which space was allocated for its file.
    allocated: (KafkaOffset, u64),
    /// During replay: the first entry whose reference is not confirmed.
    unconfirmed: Option<RaftIndex>,
    /// During replay, from the log's first flush on: the references of the whole write-ahead log.
    pub(super) foreseen: Option<ReferencedSegments>,
    /// During replay: the references up to this entry were read, and their batches have this size.
    loaded_up_to: RaftIndex,
    loaded_bytes: u64,
    /// The last entry that recovery dropped with a torn run.
    last_torn: RaftIndex,
    /// Unflushed entries that are in a segment's file, in order.
    ahead: VecDeque<Ahead>,
    /// Segments by base offset, each with its last reference that no checkpoint covers.
    referenced: BTreeMap<KafkaOffset, WalSequence>,
    /// The last entry that replaced another. Until it is committed, recovery may need the bytes of the replaced one.
    replacement: RaftIndex,
    /// The last checkpoint names another directory, and recovery would look there.
    has_moved: bool,
    /// Entries whose bytes were unreadable at startup. The tail holds zeros in their place, which must never be served.
    pub(super) unread: BTreeMap<RaftIndex, BatchReference>,
    /// The last entry that was unread when Raft copied the tail. Raft's copy keeps its zeros after a repair.
    last_placeholder: RaftIndex,
}

#[derive(Clone, Copy)]
struct Ahead {
    index: RaftIndex,
    segment: KafkaOffset,
    /// The segment's file is durable and valid up to this position.
    file_bytes: u64,
}

/// Rounds a position down to a block boundary.
const fn whole_blocks(position: u64) -> u64 {
    position - position % BLOCK_SIZE_BYTES as u64
}

impl Direct {
    fn last_in(&self, segment: KafkaOffset) -> Option<&Ahead> {
        let after = self.ahead.partition_point(|ahead| ahead.segment <= segment);
        self.ahead.get(after.checked_sub(1)?).filter(|ahead| ahead.segment == segment)
    }

    /// The last entry whose place in a segment is decided.
    fn last_placed_in(&self, segment: KafkaOffset) -> Option<RaftIndex> {
        let foreseen = self.foreseen.as_ref().and_then(|foreseen| foreseen.get(&segment).copied());
        foreseen.max(self.last_in(segment).map(|ahead| ahead.index))
    }

    /// Bytes at the start of a segment's file that a flush must not write again.
    pub(super) fn file_bytes(&self, segment: KafkaOffset) -> u64 {
        self.last_in(segment).map_or(0, |ahead| ahead.file_bytes)
    }

    /// Whether a batch rolls the active segment, if direct appends have already decided that. The decision overrides
    /// the current settings and clock.
    pub(super) fn rolls(&self, active: KafkaOffset, index: RaftIndex, base_offset: KafkaOffset) -> Option<bool> {
        if base_offset != active && self.last_placed_in(base_offset).is_some() {
            return Some(true);
        }
        self.last_placed_in(active).is_some_and(|last| index <= last).then_some(false)
    }

    /// Whether a segment's file must be neither truncated nor deleted.
    pub(crate) fn pins(&self, segment: KafkaOffset) -> bool {
        self.referenced.contains_key(&segment) || self.last_placed_in(segment).is_some()
    }

    /// Whether the write-ahead log has references that no checkpoint covers.
    pub(crate) fn awaits_checkpoint(&self) -> bool {
        !self.referenced.is_empty()
    }

    /// Entries from `index` on are replaced.
    pub(super) fn truncate(&mut self, index: RaftIndex) {
        self.replacement = index;
        self.unconfirmed.take_if(|first| *first >= index);
        self.ahead.truncate(self.ahead.partition_point(|ahead| ahead.index < index));
        self.unread.split_off(&index);
    }

    pub(super) fn flushed(&mut self, index: RaftIndex) {
        self.ahead.drain(..self.ahead.partition_point(|ahead| ahead.index <= index));
    }

    /// Makes the next flush write all unflushed batches from memory, because their bytes in the files are damaged.
    fn distrust_files(&mut self) {
        self.ahead.iter_mut().for_each(|ahead| ahead.file_bytes = 0);
    }

    /// Called when a checkpoint holds the unflushed entries and the file is truncated to its logical end.
    pub(super) fn forget_ahead(&mut self) {
        self.ahead.clear();
        self.allocated = Default::default();
    }

    /// Called after a move, which copies files only up to their logical ends.
    pub(super) fn moved(&mut self) {
        self.forget_ahead();
        self.referenced.clear();
        self.has_moved = true;
    }

    /// Replays the confirmation of all references so far.
    pub(crate) fn confirm(&mut self) {
        self.unconfirmed = None;
    }

    /// Called when a durable checkpoint includes this log and covers the write-ahead log up to `covered`.
    pub(crate) fn checkpointed(&mut self, covered: WalSequence) {
        self.referenced.retain(|_, last| *last > covered);
        self.has_moved = false;
    }
}

impl PartitionLog {
    pub fn allow_direct_appends(&mut self, allowed: DirectAppends) {
        self.direct.allowed = allowed;
    }

    pub(crate) fn takes_direct_appends(&self) -> bool {
        self.is_usable_in_place() && self.commit >= self.direct.replacement && self.direct.pause.strong_count() == 0
    }

    /// Whether the log is usable, stays in its directory, and is not compacted.
    pub(crate) fn is_append_only(&self) -> bool {
        let is_compacted = self.config.compact_enabled || self.has_records_before_entries();
        self.is_usable_in_place() && !is_compacted
    }

    pub(super) fn is_usable_in_place(&self) -> bool {
        let state = &self.disk_state;
        let is_usable = !(state.removed || state.lost || state.unwritable) && self.direct.unread.is_empty();
        is_usable && state.moving.is_none() && !self.direct.has_moved
    }

    /// Sends all entries through the write-ahead log until the result is dropped.
    pub(crate) fn pause_direct_appends(&mut self) -> Rc<()> {
        let pause = self.direct.pause.upgrade().unwrap_or_default();
        self.direct.pause = Rc::downgrade(&pause);
        pause
    }

    /// Gives up the places of unflushed entries in the files, if a checkpoint holds those entries. The caller holds the
    /// log's gate, so no run is in flight.
    pub(super) fn release_covered_places(&mut self) {
        if !self.direct.awaits_checkpoint() && self.direct.unread.is_empty() {
            self.direct.forget_ahead();
        }
    }

    /// Whether the bytes past the active segment's logical end can be discarded.
    pub(crate) fn may_seal(&self) -> bool {
        let direct = &self.direct;
        direct.ahead.is_empty() && (direct.referenced.is_empty() || self.commit >= direct.replacement)
    }
}
