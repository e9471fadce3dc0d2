//! State shared by all logs of one core: the disk, open files, caches, memory accounting and flush requests.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_protocol::TimestampMs;

use super::damage::Damages;
use super::index::cache::IndexCache;
use super::read::cache::{GROWTH_STEP_BYTES, ReadCache, Window};
use super::read::flushes::{Flush, Flushes};
use super::segment::files::FileCache;
use super::{CacheShare, LogConfig};
use crate::error::StorageError;
use crate::event::Signal;
use crate::io::Disk;
use crate::time::{DateCheck, Moment, after};
use crate::types::{GroupId, RaftIndex};

/// The budgets of one core.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CoreLimits {
    /// The limit on open files.
    pub open_files_max: usize,
    /// The further files that segment transfers may keep open.
    pub transfer_files_max: usize,
    /// A log is flushed once it has this many committed, unflushed bytes.
    pub flush_bytes: usize,
    /// Memory for the entries that are not in segments yet.
    pub unflushed_bytes: usize,
    /// Replay flushes whenever it has added this many bytes of entries.
    pub replay_bytes: usize,
    /// Memory for flushed entries that stay in the tail to serve readers.
    pub tail_cache_bytes: usize,
    /// Memory for data read from segments. Tails borrow the unused part.
    pub read_cache_bytes: usize,
    /// Memory for recently searched segment indexes.
    pub index_cache_bytes: usize,
    /// The largest read-ahead for a sequential reader.
    pub read_ahead_bytes: usize,
}

impl Default for CoreLimits {
    fn default() -> Self {
        Self {
            open_files_max: 4096,
            transfer_files_max: 1024,
            flush_bytes: 1 << 20,
            unflushed_bytes: 64 << 20,
            replay_bytes: 32 << 20,
            tail_cache_bytes: 128 << 20,
            read_cache_bytes: 64 << 20,
            index_cache_bytes: 16 << 20,
            read_ahead_bytes: 1 << 20,
        }
    }
}

impl CoreLimits {
    /// Small enough that tests reach every limit.
    pub fn test_min() -> Self {
        Self {
            open_files_max: 4,
            transfer_files_max: 1024,
            flush_bytes: 16 << 10,
            unflushed_bytes: 4 << 20,
            replay_bytes: 16 << 10,
            tail_cache_bytes: 32 << 10,
            read_cache_bytes: 64 << 10,
            index_cache_bytes: 1 << 10,
            read_ahead_bytes: 16 << 10,
        }
    }
}

/// Totals of a core's checkpoints and retention.
#[derive(Clone, Copy, Default, Debug)]
pub struct UpkeepStats {
    pub checkpoints: u64,
    pub checkpoint_time: Duration,
    /// Bytes of the segments that retention or DeleteRecords removed.
    pub deleted_bytes: u64,
}

/// Owned by the store of one core; every log has a handle.
pub(crate) struct CoreShared {
    pub(crate) disk: Rc<dyn Disk>,
    pub(crate) limits: CoreLimits,
    cache_share: CacheShare,
    pub(crate) files: FileCache,
    /// Each file that a segment transfer keeps open holds a clone.
    pub(crate) transfer_files: Rc<()>,
    pub(crate) indexes: IndexCache,
    pub(crate) windows: ReadCache,
    pub(crate) memory: MemoryUse,
    pub(crate) upkeep: RefCell<UpkeepStats>,
    /// Wakes the background task, for example to flush a log.
    pub(crate) work: Signal,
    /// Wakes the store's owner after a change that no write of the write-ahead log announces.
    pub(crate) changed: Signal,
    /// Logs with enough committed bytes for a flush of their own.
    pub(crate) flush_wanted: RefCell<BTreeSet<GroupId>>,
    /// Logs with committed, unflushed entries, the longest waiting first. May include logs that were flushed meanwhile.
    pub(crate) unflushed: RefCell<VecDeque<GroupId>>,
    retention_wanted: RefCell<BTreeSet<GroupId>>,
    pub(crate) flushes: Flushes,
    pub(crate) eviction_wanted: Signal,
    /// The logs whose start has moved since the broker last asked.
    moved_starts: RefCell<BTreeSet<GroupId>>,
    start_has_moved: Signal,
    /// See [`crate::store::Store::take_tidied`].
    pub(crate) tidied: RefCell<BTreeSet<GroupId>>,
    /// At least the logs whose topics are compacted.
    pub(crate) compacted: RefCell<BTreeSet<GroupId>>,
    /// The next log most likely has the same settings.
    last_config: RefCell<Rc<LogConfig>>,
    evictable: RefCell<Vec<(GroupId, RaftIndex)>>,
    pub(crate) last_tick: Cell<Moment>,
    /// Without one, the host's clock is believed.
    pub(crate) date_check: RefCell<Option<DateCheck>>,
    /// The rate limit for copying a log to another directory, in bytes per second.
    pub(crate) move_rate: Cell<f64>,
    /// This core has its own until it joins its node's.
    pub(crate) pools: RefCell<super::NodePools>,
    disk_full: Cell<bool>,
    /// The bytes that may be appended before the next free-space check, which can run late on a busy core.
    pub(crate) room_bytes: Cell<u64>,
    pub(crate) damages: Damages,
    pub(crate) remote: RefCell<Option<Rc<dyn super::RemoteReader>>>,
    /// Whether states are encoded with the checksums of their segments, which 0.2.0 and earlier cannot read.
    pub(crate) writes_checksums: Cell<bool>,
    /// The first failure after which this core's files can no longer be assumed durable.
    failure: RefCell<Option<StorageError>>,
}

/// Bytes in the tails of all logs.
#[derive(Default)]
pub(crate) struct MemoryUse {
    /// Unflushed entries, which cannot be evicted.
    pub(crate) unflushed_bytes: Cell<usize>,
    /// The committed part of the unflushed entries.
    pub(crate) committed_bytes: Cell<usize>,
    /// Flushed entries, which can be evicted.
    pub(crate) cached_bytes: Cell<usize>,
    /// The bytes that have entered both caches after they were last counted.
    pub(crate) cache_inflow_bytes: Cell<usize>,
}

pub(crate) fn add(cell: &Cell<usize>, bytes: usize) {
    cell.set(cell.get() + bytes);
}

pub(crate) fn subtract(cell: &Cell<usize>, bytes: usize) {
    debug_assert!(cell.get() >= bytes, "memory accounting went below zero");
    cell.set(cell.get().saturating_sub(bytes));
}

impl CoreShared {
    pub(crate) fn new(disk: Rc<dyn Disk>, limits: CoreLimits, cache_share: CacheShare) -> Rc<Self> {
        Rc::new(Self {
            files: FileCache::new(limits.open_files_max),
            transfer_files: Rc::default(),
            indexes: IndexCache::new(limits.index_cache_bytes),
            windows: ReadCache::new(limits.read_cache_bytes, cache_share.clone()),
            limits,
            cache_share,
            memory: MemoryUse::default(),
            upkeep: RefCell::default(),
            work: Signal::default(),
            changed: Signal::default(),
            flush_wanted: RefCell::default(),
            unflushed: RefCell::default(),
            retention_wanted: RefCell::default(),
            flushes: Flushes::default(),
            eviction_wanted: Signal::default(),
            moved_starts: RefCell::default(),
            start_has_moved: Signal::default(),
            tidied: RefCell::default(),
            compacted: RefCell::default(),
            last_config: RefCell::default(),
            evictable: RefCell::default(),
            last_tick: Cell::new(Moment { instant: disk.instant(), date: disk.wall_clock(), is_agreed: true }),
            date_check: RefCell::default(),
            pools: RefCell::default(),
            move_rate: Cell::new(f64::MAX),
            disk_full: Cell::new(false),
            room_bytes: Cell::new(u64::MAX),
            damages: Damages::default(),
            remote: RefCell::default(),
            writes_checksums: Cell::new(false),
            failure: RefCell::default(),
            disk,
        })
    }

    /// The date, as of the last tick.
    pub(crate) fn now(&self) -> TimestampMs {
        self.last_tick.get().date
    }

    /// The monotonic clock, as of the last tick.
    pub(crate) fn instant(&self) -> Instant {
        self.last_tick.get().instant
    }

    pub(crate) fn read_clocks(&self) -> Moment {
        self.check_date(self.disk.instant(), self.disk.wall_clock())
    }

    /// The moment at which the host's clock will show `date`, for callers that turn the clock by hand.
    pub(crate) fn moment_at(&self, date: TimestampMs) -> Moment {
        let ahead_ms = date.0.saturating_sub(self.disk.wall_clock().0);
        self.check_date(after(self.disk.instant(), ahead_ms), date)
    }

    fn check_date(&self, instant: Instant, date: TimestampMs) -> Moment {
        match &*self.date_check.borrow() {
            Some(check) => check(instant, date),
            None => Moment { instant, date, is_agreed: true },
        }
    }

    #[cfg(test)]
    pub(crate) fn set_now(&self, now: TimestampMs) {
        self.last_tick.set(self.moment_at(now));
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.disk_full.get()
    }

    pub(crate) fn set_disk_full(&self, full: bool) {
        if self.disk_full.replace(full) != full {
            tracing::warn!(full, "the disk is {}", if full { "full: writes are refused" } else { "writable again" });
        }
    }

    /// Records the failure. No further checkpoint is taken, so the next start recovers from the write-ahead log.
    pub(crate) fn fail(&self, error: &StorageError) {
        self.failure.borrow_mut().get_or_insert_with(|| error.clone());
    }

    /// Returns the recorded failure, if any. After a failure, a successful sync does not prove that the data is
    /// durable.
    pub(crate) fn check_no_failure(&self) -> Result<(), StorageError> {
        self.failure.borrow().clone().map_or(Ok(()), Err)
    }

    /// Takes note of a log's settings. Logs with equal ones mostly share the result.
    pub(super) fn enrol(&self, group: GroupId, config: &LogConfig) -> Rc<LogConfig> {
        if config.compact_enabled {
            self.compacted.borrow_mut().insert(group);
        }

        let mut last = self.last_config.borrow_mut();
        if **last != *config {
            *last = Rc::new(config.clone());
        }
        Rc::clone(&last)
    }

    pub(super) fn want_flush(&self, group: GroupId) {
        if self.flush_wanted.borrow_mut().insert(group) {
            self.work.raise();
        }
    }

    /// Asks for a retention check of this log at the next tick.
    pub(super) fn want_retention(&self, group: GroupId) {
        self.retention_wanted.borrow_mut().insert(group);
    }

    pub(crate) fn take_retention_wanted(&self) -> BTreeSet<GroupId> {
        self.retention_wanted.take()
    }

    /// Whether the logs that have waited longest must be flushed, however little they hold.
    pub(crate) fn has_flush_backlog(&self) -> bool {
        let (budget, committed) = (self.limits.unflushed_bytes, self.memory.committed_bytes.get());
        committed > budget / 2 || committed > budget / 16 && self.memory.unflushed_bytes.get() > budget / 8 * 5
    }

    /// Records a flush up to `index`. Raft may now drop these entries, and the core may evict them when memory is
    /// short.
    pub(super) fn flushed(&self, group: GroupId, index: RaftIndex) {
        self.evictable.borrow_mut().push((group, index));
        self.changed.raise();
        self.flushes.push(Flush { group, index, at: self.windows.last_use() });
        self.grow_cache_if_full();
        self.eviction_wanted.raise();
    }

    pub(crate) fn take_evictable(&self) -> Vec<(GroupId, RaftIndex)> {
        self.evictable.take()
    }

    /// The memory of the flushed entries in all tails.
    pub(crate) fn tail_bytes(&self) -> usize {
        self.memory.cached_bytes.get() + self.flushes.size_bytes()
    }

    /// The memory that tails may use without borrowing.
    fn tail_capacity_bytes(&self) -> usize {
        self.cache_share.of(self.limits.tail_cache_bytes)
    }

    pub(crate) fn is_above_cache_budgets(&self) -> bool {
        let budgets = self.tail_capacity_bytes().saturating_add(self.windows.capacity_bytes());
        self.tail_bytes() + self.windows.used_bytes() > budgets
    }

    /// The part of the read cache that holds entries of tails.
    pub(crate) fn lent_bytes(&self) -> usize {
        self.tail_bytes().saturating_sub(self.tail_capacity_bytes())
    }

    fn grow_cache_if_full(&self) {
        if self.lent_bytes() + self.windows.used_bytes() + GROWTH_STEP_BYTES > self.windows.capacity_bytes() {
            self.windows.grow(|| self.disk.wall_clock());
        }
    }

    pub(super) fn keep_window(&self, window: Window) {
        add(&self.memory.cache_inflow_bytes, window.held_bytes);
        self.grow_cache_if_full();
        self.windows.put(window, self.lent_bytes());
        if self.is_above_cache_budgets() {
            self.eviction_wanted.raise();
        }
    }

    pub(super) fn start_moved(&self, group: GroupId) {
        self.moved_starts.borrow_mut().insert(group);
        self.tidied.borrow_mut().insert(group);
        self.start_has_moved.raise();
    }

    pub(crate) async fn moved_starts(&self) -> BTreeSet<GroupId> {
        self.start_has_moved.wait().await;
        self.moved_starts.take()
    }
}
