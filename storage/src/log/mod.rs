//! One partition's log on one core: the newest entries in memory, and committed batches in Kafka-format segment files.
//!
//! This file defines the log's state. Each operation has its own module with an `impl PartitionLog`.
//!
//! - **Invariant:** segments hold committed entries only. A file may extend past the segment's end ([`direct`]).
//! - **Invariant:** Raft-only entries take no Kafka offset.
//! - **Invariant:** positions are ordered: `compacted <= flushed <= commit <= last`.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Instant;

use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs};

use crate::event::Gate;
use crate::types::{GroupId, HardState, LogEntry, RaftIndex, Term};

mod append;
mod cache_share;
mod commit;
mod compact;
mod config;
mod copy;
mod damage;
mod descriptor;
mod direct;
mod disk_state;
mod eviction;
mod flush;
pub(crate) mod forgotten;
mod incarnation;
mod index;
mod members;
mod mirrored;
mod offset_map;
mod pools;
pub mod producers;
mod read;
mod recover;
mod remote;
mod repair;
mod replace;
mod retention;
mod rewind;
mod scrub;
mod segment;
mod shared;
mod state;
mod tail;
mod terms;
pub(crate) mod transactions;
mod transfer;

pub use self::append::AppendError;
pub use self::cache_share::CacheShare;
use self::commit::EarlyCommit;
pub use self::commit::LogStartError;
pub(crate) use self::compact::plan::Cleanable;
pub use self::compact::{Compacted, CompactionBudget};
pub(crate) use self::compact::{Pace, Swaps, compact, seal_overdue, settle_swaps};
pub use self::config::{LocalRetention, LogConfig, ReaderHold};
pub use self::copy::Moving;
pub(crate) use self::copy::{LogCopy, remove_dir};
pub(crate) use self::damage::{check_files, contain};
pub use self::descriptor::{LogDescriptor, LogPoint};
pub use self::direct::DirectAppends;
pub(crate) use self::direct::{Direct, ReferencedSegments, Unlogged, Waiter, load_referenced, write_direct};
pub(crate) use self::disk_state::{DiskState, Unsynced};
pub(crate) use self::flush::{EarlyFlush, flush_early, sync_files, write_committed_so_far};
pub use self::flush::{FlushMode, flush};
pub use self::pools::NodePools;
// Public only for the microbenchmarks. Readers use `read` and `lookup_timestamp`, which also access the disk.
#[doc(hidden)]
pub use self::index::lookup::offset_before as index_lookup_by_timestamp;
pub use self::index::lookup::position_before as index_lookup_by_offset;
pub(crate) use self::members::Members;
pub(crate) use self::offset_map::{OffsetMap, RaftOnly};
pub use self::producers::ProducerState;
pub use self::read::ahead::read_ahead;
pub use self::read::entries::read_entries;
pub use self::read::extent::Extent;
pub use self::read::long::read_long;
pub use self::read::timestamp::{TimestampedOffset, lookup_max_timestamp, lookup_timestamp};
pub use self::read::{MemoryRead, ReadResult, read, read_within};
pub use self::remote::read::{RemoteError, RemoteReader, WantedBlock, Warmth, warm_up};
pub use self::remote::{ListShape, RemoteList, Tiering, find_remote_segment};
pub(crate) use self::remote::{download, drop_uploaded, install_download};
pub use self::repair::{RepairAnswer, RepairRequest, Repaired};
pub(crate) use self::repair::{continue_in, damaged_ranges, read_for_repair, read_uploaded, repair, resume_writing};
pub use self::retention::enforce_retention;
pub use self::rewind::Rewound;
pub(crate) use self::rewind::{discard_rewound_bytes, rewind};
pub(crate) use self::scrub::scrub;
pub(crate) use self::segment::file_names::{deleted_path, is_deleted_name, parse_log_path};
pub(crate) use self::segment::{
    Active, Content, FileKind, SNAPSHOT_SUFFIX, Segment, cleaned_path, file_name, file_path, parse_file_name,
};
pub(crate) use self::shared::CoreShared;
pub use self::shared::{CoreLimits, UpkeepStats};
pub(crate) use self::state::{STATE_VERSION, STATE_VERSION_LEAST, WITH_CHECKSUMS};
use self::tail::Tail;
pub use self::terms::TermStart;
pub(crate) use self::terms::{Stamp, Terms};
pub use self::transactions::AbortedTransaction;
use self::transactions::Transactions;
pub use self::transactions::control::Control;
pub use self::transactions::lookup::{ReadStart, aborted_transactions};
pub use self::transfer::{Delivery, FileReceiver, SegmentTransfer, TransferFile};
pub(crate) use self::transfer::{drop_stale_delivery, encode_installed, pack};

/// A log shared by the partition, the flusher and the readers of its core. Never hold a borrow across an `.await`.
pub type LogRef = Rc<RefCell<PartitionLog>>;

/// One replica's log. Belongs to the core that owns the group.
pub struct PartitionLog {
    pub(crate) group: GroupId,
    pub(crate) descriptor: Rc<LogDescriptor>,
    pub(crate) config: Rc<LogConfig>,
    pub(crate) shared: Rc<CoreShared>,
    pub(crate) hard_state: HardState,
    pub(crate) log_start: KafkaOffset,
    /// The highest log start in the entries that were committed since this log was opened.
    replicated_start: KafkaOffset,
    /// The end of the segments that the last retention check found expired. A leader checks them again.
    pub(crate) expired_end: KafkaOffset,
    /// The last entry that was removed or replaced by a snapshot. Raft can still query its term.
    pub(crate) compacted: LogPoint,
    /// The last entry that is in segments (or, if Raft-only, in `offset_map`).
    pub(crate) flushed: LogPoint,
    pub(crate) commit: RaftIndex,
    /// The offset after the entry at `commit`.
    pub(crate) high_watermark: KafkaOffset,
    early_commit: EarlyCommit,
    /// The offset up to which a leader with write caching serves uncommitted entries.
    exposed: KafkaOffset,
    /// Whether this replica is the leader. Only the budget for unflushed entries depends on it.
    pub is_led_here: bool,
    tail: Tail,
    pub(crate) terms: Terms,
    pub(crate) producers: ProducerState,
    /// When another replica's state replaced this log. It knows no aborts from before that.
    pub(crate) installed_at: Option<Instant>,
    /// The producer state at `flushed`, with each producer's newest batch, for the `.snapshot` files.
    flushed_producers: ProducerState,
    /// The transaction state at `commit`.
    transactions: Transactions,
    /// The transaction state at `flushed`, which checkpoints store.
    flushed_transactions: Transactions,
    pub(crate) offset_map: OffsetMap,
    pub(crate) members: Members,
    /// In order; the last may be active.
    pub(crate) segments: VecDeque<Segment>,
    /// Bytes of the batches after `flushed`, up to and including `commit`.
    flushable_bytes: usize,
    /// The last flush of a batch, or the opening of this log.
    flushed_at: Instant,
    /// One flush, roll or deletion at a time.
    pub(crate) writing: Gate,
    pub(crate) disk_state: DiskState,
    pub(crate) direct: Direct,
    pub(crate) unlogged: Unlogged,
    compaction: compact::CompactionState,
    /// Each segment transfer in progress holds a clone.
    outgoing_transfers: Rc<()>,
    delivered: transfer::Delivered,
    bookmarks: RefCell<read::bookmarks::Bookmarks>,
    pub(crate) damage: damage::Damage,
    rewinding: rewind::Rewinding,
    /// The number of rewinds after this log was opened.
    rewinds: u32,
    remote: RemoteList,
    transient: remote::Transient,
}

impl PartitionLog {
    /// Creates an empty log that starts after `descriptor.start`.
    pub(crate) fn new(
        group: GroupId,
        descriptor: LogDescriptor,
        config: Rc<LogConfig>,
        shared: Rc<CoreShared>,
    ) -> Self {
        let start = descriptor.start;
        let mut terms = Terms::default();
        if start.index > RaftIndex::ZERO {
            terms.note(start.term, start.index, start.next_offset);
        }
        Self {
            group,
            descriptor: Rc::new(descriptor),
            config: shared.enrol(group, &config),
            flushed_at: shared.instant(),
            shared,
            hard_state: HardState { term: start.term, vote: 0, commit: start.index },
            log_start: start.next_offset,
            replicated_start: KafkaOffset::ZERO,
            expired_end: KafkaOffset::ZERO,
            compacted: start,
            flushed: start,
            commit: start.index,
            high_watermark: start.next_offset,
            early_commit: EarlyCommit::default(),
            exposed: KafkaOffset::ZERO,
            is_led_here: false,
            tail: Tail::default(),
            terms,
            producers: ProducerState::default(),
            installed_at: None,
            flushed_producers: ProducerState::default(),
            transactions: Transactions::default(),
            flushed_transactions: Transactions::default(),
            offset_map: OffsetMap::default(),
            members: Members::default(),
            segments: VecDeque::new(),
            flushable_bytes: 0,
            writing: Gate::default(),
            disk_state: DiskState::default(),
            direct: Direct::default(),
            unlogged: Unlogged::default(),
            compaction: compact::CompactionState::default(),
            outgoing_transfers: Rc::default(),
            delivered: transfer::Delivered::default(),
            bookmarks: RefCell::default(),
            damage: damage::Damage::default(),
            rewinding: rewind::Rewinding::default(),
            rewinds: 0,
            remote: RemoteList::default(),
            transient: remote::Transient::default(),
        }
    }

    pub fn group(&self) -> GroupId {
        self.group
    }

    pub fn descriptor(&self) -> &Rc<LogDescriptor> {
        &self.descriptor
    }

    pub fn config(&self) -> &Rc<LogConfig> {
        &self.config
    }

    pub fn set_config(&mut self, config: LogConfig) {
        if config != *self.config {
            self.expired_end = KafkaOffset::ZERO;
        }
        self.config = self.shared.enrol(self.group, &config);
    }

    /// The monotonic clock as of the store's last tick, for deadlines of many seconds.
    pub fn instant(&self) -> Instant {
        self.shared.instant()
    }

    /// The monotonic clock as of now, for the order of events.
    pub fn exact_instant(&self) -> Instant {
        self.shared.disk.instant()
    }

    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// The producer state after the last appended entry.
    pub fn producers(&self) -> &ProducerState {
        &self.producers
    }

    // Raft's view.

    /// The first entry that can still be read.
    pub fn first_index(&self) -> RaftIndex {
        self.compacted.index.next()
    }

    /// The first entry of the in-memory tail, or the last index plus one if the tail is empty.
    pub fn first_index_in_memory(&self) -> RaftIndex {
        self.tail.first_index().unwrap_or_else(|| self.last_index().next())
    }

    pub fn last_index(&self) -> RaftIndex {
        self.tail.back().map_or(self.flushed.index, |last| last.entry.index)
    }

    pub fn last_term(&self) -> Term {
        self.terms.last().unwrap_or(Term::ZERO)
    }

    /// The term of a readable entry, or of the entry just before the first one. Otherwise `None`.
    pub fn term_at(&self, index: RaftIndex) -> Option<Term> {
        if index == self.compacted.index {
            return Some(self.compacted.term);
        }
        if index < self.compacted.index || index > self.last_index() {
            return None;
        }
        self.terms.at(index)
    }

    /// The start of each term, oldest first. The first term may start before the first retained entry.
    pub fn term_starts(&self) -> &[TermStart] {
        self.terms.starts()
    }

    /// The entries in memory, in order: for opening the Raft group after recovery.
    pub fn entries_in_memory(&self) -> impl Iterator<Item = &LogEntry> {
        self.tail.iter().map(|entry| &entry.entry)
    }

    pub fn entry_in_memory(&self, index: RaftIndex) -> Option<&LogEntry> {
        self.tail.get(index).map(|entry| &entry.entry)
    }

    /// The index up to which a flush may write. [`Self::committed_offset`] can be ahead of it on a leader.
    pub fn commit_index(&self) -> RaftIndex {
        self.commit
    }

    /// Entries up to here are in segments: Raft need not keep them in memory.
    pub fn evictable_up_to(&self) -> RaftIndex {
        self.flushed.index
    }

    // Kafka's view.

    pub fn log_start_offset(&self) -> KafkaOffset {
        self.log_start
    }

    /// The limit for consumers. Only with write caching does it pass [`Self::committed_offset`].
    pub fn high_watermark(&self) -> KafkaOffset {
        self.committed_offset().max(self.exposed)
    }

    /// The offset after the committed entries, also those of [`Self::commit_early`].
    pub fn committed_offset(&self) -> KafkaOffset {
        self.high_watermark.max(self.early_commit.next_offset)
    }

    /// The limit for `read_committed` consumers: the first offset of the oldest open transaction, or the high watermark
    /// (`UnifiedLog.lastStableOffset`).
    pub fn last_stable_offset(&self) -> KafkaOffset {
        let first_open = self.transactions.first_open().unwrap_or(self.high_watermark());
        first_open.min(self.high_watermark()).max(self.log_start)
    }

    /// The time of the last write of the transaction that holds back the last stable offset.
    pub fn first_open_transaction_written_at(&self) -> Option<TimestampMs> {
        Some(self.producers().get(self.transactions.first_open_producer()?)?.written_at)
    }

    /// Whether the last entry is a batch or a marker of a transaction.
    pub(crate) fn ends_in_transaction(&self) -> bool {
        self.tail.get(self.last_index()).is_some_and(|held| held.part.is_some())
    }

    /// Whether a replica with all entries up to `index` has all records before `offset`, which must be committed.
    pub fn is_held_up_to(&self, offset: KafkaOffset, index: RaftIndex) -> bool {
        if index >= self.last_committed() {
            return true;
        }
        match self.tail.get(index) {
            Some(held) => held.next_offset >= offset,
            None => index >= self.flushed.index && offset <= self.flushed.next_offset,
        }
    }

    /// The log end offset, which is the base offset of the next batch.
    pub fn next_offset(&self) -> KafkaOffset {
        self.tail.back().map_or(self.flushed.next_offset, |last| last.next_offset)
    }

    /// Bytes of all batches, flushed and unflushed.
    pub fn size_bytes(&self) -> u64 {
        let segments: u64 = self.segments.iter().map(|segment| segment.content.size_bytes).sum();
        let tail = self.tail.from(self.flushed.index.next()).filter(|entry| entry.is_batch());
        segments + tail.map(|entry| entry.entry.data.len() as u64).sum::<u64>()
    }

    /// The memory of the entries that cannot be flushed: the uncommitted ones, or all unflushed ones of an unwritable log.
    pub(crate) fn unflushable_bytes(&self) -> usize {
        let last_flushable = if self.disk_state.unwritable { self.flushed.index } else { self.commit };
        self.tail.from(last_flushable.next()).map(|entry| entry.size_bytes()).sum()
    }

    /// Committed bytes that no segment holds yet.
    pub fn flushable_bytes(&self) -> usize {
        self.flushable_bytes
    }

    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.terms.last().map(Term::leader_epoch)
    }

    /// Kafka's epochs: each with the offset at which it begins.
    pub fn epochs(&self) -> Vec<(LeaderEpoch, KafkaOffset)> {
        self.terms.epochs(&self.remote.epochs, self.log_start, self.next_offset())
    }

    /// `LeaderEpochFileCache.endOffsetFor`. Returns (-1, -1) if the end offset is unknown.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, KafkaOffset) {
        terms::end_offset_for(&self.epochs(), epoch, self.next_offset())
    }

    /// The epoch in which `offset` was written.
    pub fn epoch_at(&self, offset: KafkaOffset) -> Option<LeaderEpoch> {
        let epochs = self.epochs();
        epochs.iter().rev().find(|(_, start)| *start <= offset).map(|(epoch, _)| *epoch)
    }

    /// Checks the invariants that hold after every change.
    fn assert_order(&self) {
        assert!(self.compacted.index <= self.flushed.index, "{}: compacted past the flushed index", self.group);
        assert!(self.flushed.index <= self.commit, "{}: an uncommitted entry is in a segment", self.group);
        assert!(self.commit <= self.last_index(), "{}: committed beyond the last entry", self.group);
        assert!(self.log_start <= self.high_watermark, "{}: the log starts after its high watermark", self.group);
        debug_assert!(self.tail.first_index().is_none_or(|first| first <= self.flushed.index.next()));
    }
}

impl std::fmt::Debug for PartitionLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionLog")
            .field("group", &self.group)
            .field("log_start", &self.log_start)
            .field("high_watermark", &self.high_watermark)
            .field("compacted", &self.compacted)
            .field("flushed", &self.flushed)
            .field("commit", &self.commit)
            .field("last", &self.last_index())
            .finish_non_exhaustive()
    }
}

impl Drop for PartitionLog {
    fn drop(&mut self) {
        self.forget_tail();
    }
}
