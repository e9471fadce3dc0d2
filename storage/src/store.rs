//! The store: all logs of one core and their shared write-ahead log, with recovery, checkpoints and background tasks.
//!
//! This file defines the store's state and its basic operations. Each other flow has its own file in `store/`.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;

use crate::error::StorageError;
use crate::event::{Gate, Signal};
use crate::log::{
    CacheShare, CompactionBudget, CoreLimits, CoreShared, Delivery, LogConfig, LogDescriptor, LogPoint, LogRef,
    LogStartError, NodePools, PartitionLog, ProducerState, SegmentTransfer, UpkeepStats, encode_installed,
};
use crate::types::{EntryKind, GroupId, GroupMap, HardState, Incarnation, LogEntry, RaftIndex, Term, WalSequence};
use crate::wal::{Wal, WalConfig, WalRecord};

mod background;
mod checkpoint;
mod checkpoint_file;
mod close;
mod compaction;
mod cores;
mod damage;
mod deleter;
mod direct;
mod eviction;
mod flusher;
pub mod losses;
mod migrate;
mod move_log;
mod open;
mod owners;
mod producer_snapshots;
mod rehome;
mod repair;
mod retention;
mod returned;
mod rewind;
mod room;
mod scrub;
mod set_aside;
mod space;
#[cfg(test)]
mod tests;
mod unlogged;

pub use self::checkpoint_file::{CheckpointHead, inspect_checkpoint};
pub use self::compaction::CompactionStats;
pub use self::cores::{LostCores, REBUILD_ADVICE};
pub use self::migrate::ParkedLog;
pub use self::move_log::MoveAsked;
use self::move_log::UnfinishedMove;
pub use self::open::RecoveredGroup;
pub use self::open::listings::Listings;
pub use self::owners::Owners;
pub use self::rehome::{Lost, cores_on_full_drive, missing_cores, rehome};
pub use self::returned::{forget_returned, keep_returned, put_aside, sought_in, want_returned, with_returned};
pub use self::scrub::ScrubBudget;
pub use self::unlogged::{Urgency, WRITE_DELAY_MAX_MS};

use self::compaction::Compactor;
use self::deleter::Deleter;
pub(crate) use self::deleter::name_aside;
use self::direct::DirectBytes;
pub(crate) use self::returned::EARLIER;
use self::room::Stalls;
use self::scrub::Scrubber;
use self::unlogged::Writer;

/// The configuration of one core's store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    pub core: usize,
    pub log_dirs: Vec<PathBuf>,
    /// The other directories of `log.dirs`, whose drives have failed. They are never accessed.
    pub lost_dirs: Vec<PathBuf>,
    /// Its `dir` is `<core dir>/wal`. The checkpoint is `<core dir>/checkpoint`.
    pub wal: WalConfig,
    /// The write-ahead log is outside `log_dirs`, so its space is checked separately.
    pub has_wal_drive: bool,
    /// Memory for flushed entries that stay in the tail to serve readers.
    pub tail_cache_bytes: usize,
    /// Memory for data read from segments.
    pub read_cache_bytes: usize,
    /// The part of both caches that may be used.
    pub cache_share: CacheShare,
    pub open_files_max: usize,
    pub transfer_files_max: usize,
    /// The settings of recovered logs until `PartitionLog::set_config` is called.
    pub log_config: LogConfig,
    /// A log is flushed once it has this many committed, unflushed bytes.
    pub flush_bytes: usize,
    /// Memory for the entries that are not in segments yet.
    pub unflushed_bytes: usize,
    /// The pause between the steps of a paced checkpoint.
    pub checkpoint_pause: Duration,
    /// A log's pending entries of this size are written directly to its segment, where the log allows it.
    pub direct_min_bytes: Option<usize>,
    /// Only large runs are written directly while the drive has headroom.
    pub direct_follows_drive: bool,
    /// The largest read-ahead for a sequential reader.
    pub read_ahead_bytes: usize,
    /// `producer.id.expiration.ms`, until [`Store::set_producer_id_expiration`].
    pub producer_id_expiration_ms: i64,
    /// `producer.id.expiration.check.interval.ms`
    pub producer_id_expiration_check_interval_ms: i64,
    /// `log.initial.task.delay.ms`: the delay between startup and the first retention check.
    pub initial_task_delay_ms: i64,
    /// `log.retention.check.interval.ms`
    pub retention_check_interval_ms: i64,
    /// The budget of compaction on this core.
    pub compaction: CompactionBudget,
    /// Replaces every budget, in tests.
    pub limits: Option<CoreLimits>,
    /// The number of cores, which determines the groups that this core owns.
    pub cores: usize,
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self {
            core: 0,
            log_dirs: Vec::new(),
            lost_dirs: Vec::new(),
            wal: WalConfig::new(PathBuf::new()),
            has_wal_drive: false,
            tail_cache_bytes: CoreLimits::default().tail_cache_bytes,
            read_cache_bytes: CoreLimits::default().read_cache_bytes,
            cache_share: CacheShare::default(),
            open_files_max: CoreLimits::default().open_files_max,
            transfer_files_max: CoreLimits::default().transfer_files_max,
            log_config: LogConfig::default(),
            flush_bytes: CoreLimits::default().flush_bytes,
            unflushed_bytes: CoreLimits::default().unflushed_bytes,
            checkpoint_pause: Duration::ZERO,
            direct_min_bytes: None,
            direct_follows_drive: false,
            read_ahead_bytes: CoreLimits::default().read_ahead_bytes,
            producer_id_expiration_ms: 86_400_000,
            producer_id_expiration_check_interval_ms: 600_000,
            initial_task_delay_ms: 30_000,
            retention_check_interval_ms: 300_000,
            compaction: CompactionBudget::default(),
            limits: None,
            cores: 1,
        }
    }
}

impl StoreConfig {
    fn limits(&self) -> CoreLimits {
        self.limits.unwrap_or(CoreLimits {
            open_files_max: self.open_files_max,
            transfer_files_max: self.transfer_files_max,
            flush_bytes: self.flush_bytes,
            unflushed_bytes: self.unflushed_bytes,
            replay_bytes: self.unflushed_bytes / 2,
            read_ahead_bytes: self.read_ahead_bytes,
            tail_cache_bytes: self.tail_cache_bytes,
            read_cache_bytes: self.read_cache_bytes,
            ..CoreLimits::default()
        })
    }

    fn checkpoint_path(&self) -> PathBuf {
        self.wal.dir.with_file_name("checkpoint")
    }
}

/// One core's storage. Clones are handles to the same store, and stay on that core.
#[derive(Clone)]
pub struct Store {
    inner: Rc<Inner>,
}

struct Inner {
    config: StoreConfig,
    shared: Rc<CoreShared>,
    wal: Wal,
    logs: RefCell<GroupMap<LogRef>>,
    /// Logs that are migrating to or from another core.
    parked: RefCell<GroupMap<migrate::Parked>>,
    owners_at_start: Owners,
    /// Of the latest list that every drive has.
    owners_generation: Cell<u64>,
    /// One checkpoint at a time.
    checkpointing: Gate,
    producer_snapshots: producer_snapshots::ProducerSnapshots,
    checkpoint_wanted: Signal,
    direct: DirectBytes,
    writer: Writer,
    stalls: Stalls,
    deleter: Deleter,
    /// Wakes the deleter.
    removals: Signal,
    compactor: Compactor,
    scrubber: Scrubber,
    closing: Cell<bool>,
    /// Wakes the tasks that otherwise wait only for ticks.
    closed: Signal,
    /// Bytes appended since the write-ahead log's usage was last checked.
    unchecked_bytes: Cell<usize>,
    /// Bytes appended since the last free-space check.
    bytes_since_space_check: Cell<u64>,
    /// The result of the last free-space check.
    is_low_on_space: Cell<bool>,
    /// See [`Store::claim_reserve`].
    claimable_bytes: Cell<u64>,
    space_check_interval_bytes: Cell<u64>,
    space_check_wanted: Signal,
    /// No replica leaves a full drive before this time.
    relief_due: Cell<Instant>,
    producer_id_expiration_ms: Cell<i64>,
    /// The times of the next producer expiration and the next retention check.
    producers_due: Cell<Instant>,
    retention_due: Cell<Instant>,
    /// Counts the moves of logs to other directories.
    moves: Cell<u64>,
    /// One move at a time.
    moving: Gate,
    /// Moves that the last shutdown or crash interrupted, until they are resumed.
    unfinished_moves: RefCell<Vec<UnfinishedMove>>,
}

/// The bytes appended between two checks of the write-ahead log's usage.
const FILL_CHECK_BYTES: usize = 256 << 10;

impl Store {
    pub fn wal(&self) -> &Wal {
        &self.inner.wal
    }

    pub fn owners_at_start(&self) -> &Owners {
        &self.inner.owners_at_start
    }

    pub fn log(&self, group: GroupId) -> Option<LogRef> {
        self.inner.logs.borrow().get(&group).cloned()
    }

    /// The groups that have logs, in order. Unlike [`Self::logs`], it touches none of those.
    pub fn groups(&self) -> Vec<GroupId> {
        let mut groups: Vec<GroupId> = self.inner.logs.borrow().keys().copied().collect();
        groups.sort_unstable();
        groups
    }

    /// All logs, in order of their groups.
    pub fn logs(&self) -> Vec<LogRef> {
        self.inner.all_logs()
    }

    /// # Panics
    /// When there is no such group.
    pub fn persist_hard_state(&self, group: GroupId, state: HardState) -> WalSequence {
        self.logged(group).borrow_mut().hard_state = state;
        self.inner.wal.append(&WalRecord::HardState { group, state })
    }

    /// Records a hard state in which only the commit index changed. The record triggers no write of its own, because a
    /// replica that loses it learns the commit index again.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn note_commit(&self, group: GroupId, state: HardState) {
        let log = self.existing(group);
        // A follower can learn of a commit before its own copy is durable. Recovery must be free to drop that copy.
        let state = HardState { commit: state.commit.min(log.borrow().last_logged()), ..state };
        log.borrow_mut().hard_state = state;
        self.inner.wal.append_hint(&WalRecord::HardState { group, state });
    }

    /// Records the membership that takes effect at entry `from`. Callers need not wait for the record, because the
    /// membership can be derived again from durable entries.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn persist_members(&self, group: GroupId, from: RaftIndex, members: Bytes) -> WalSequence {
        self.logged(group).borrow_mut().note_members(from, members.clone());
        self.inner.wal.append(&WalRecord::Members { group, from, members })
    }

    /// Replaces the log with an empty one that starts after `start` and has these members. One record makes that
    /// durable. The term and the vote are kept.
    ///
    /// # Panics
    /// When there is no such group, or it has already committed `start`. Both are bugs of the caller.
    pub fn install_snapshot(&self, group: GroupId, start: LogPoint, members: Bytes) -> LogRef {
        self.install_snapshot_with(group, start, members, ProducerState::default(), None)
    }

    /// Like [`Self::install_snapshot`], with the producers of the records before `start`.
    ///
    /// # Panics
    /// As [`Self::install_snapshot`].
    pub fn install_snapshot_with(
        &self,
        group: GroupId,
        start: LogPoint,
        members: Bytes,
        producers: ProducerState,
        remote: Option<(crate::log::RemoteList, KafkaOffset)>,
    ) -> LogRef {
        let old = self.logged(group);
        assert!(
            old.borrow().commit < start.index,
            "group {group} has already committed snapshot index {}",
            start.index
        );
        let mut log = old.borrow_mut().restart_at_snapshot(start, members.clone());
        log.installed_at = Some(log.exact_instant());
        let record = if producers.is_empty() && remote.is_none() {
            WalRecord::Snapshot { group, index: start.index, members, descriptor: log.descriptor.encode() }
        } else {
            log.inherit(producers);
            remote.into_iter().for_each(|remote| log.inherit_remote(remote));
            WalRecord::Installed { group, state: encode_installed(&log) }
        };
        self.inner.wal.append(&record);
        self.inner.replace_log(group, log)
    }

    /// Continues the group from this log alone. One record makes that durable. It holds the incarnation's first entry,
    /// with the data `members` and a term of at least `term_min`.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn begin_incarnation(&self, group: GroupId, incarnation: Incarnation, term_min: Term, members: Bytes) {
        let log = self.logged(group);
        let mut log = log.borrow_mut();
        let term = term_min.max(log.hard_state.term.max(log.last_term()).next());
        let entry = LogEntry { index: log.last_index().next(), term, kind: EntryKind::Membership, data: members };
        if let Err(error) = log.begin_incarnation(incarnation, entry.clone()) {
            panic!("group {group}: {error}");
        }
        self.inner.wal.append(&WalRecord::Incarnation { group, incarnation, entry });
    }

    /// Waits until all entries and records so far are durable.
    ///
    /// # Errors
    /// When the write-ahead log fails or closes.
    pub async fn sync(&self) -> Result<(), StorageError> {
        self.inner.log_all_in_full();
        self.inner.wait_durable(self.inner.wal.last_appended()).await
    }

    /// Replaces a damaged log with an empty one, in `dir` if given, which replication then refills. One record makes
    /// that durable. The term, the vote and the position of the old log's last entry are kept.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn reset_log(&self, group: GroupId, dir: Option<PathBuf>) -> LogRef {
        let old = self.logged(group);
        let mut descriptor = old.borrow().descriptor_after_reset();
        descriptor.dir = dir.unwrap_or(descriptor.dir);
        let encoded = descriptor.encode();
        let log = old.borrow_mut().reset_log(descriptor);
        let (index, members) = (RaftIndex::ZERO, Bytes::new());
        self.inner.wal.append(&WalRecord::Snapshot { group, index, members, descriptor: encoded });
        self.inner.replace_log(group, log)
    }

    /// Packs the log's segments for a replica that needs entries before Raft's first index. Returns `None` if there is
    /// no such group or its membership is not known yet. The caller should then retry.
    ///
    /// # Errors
    /// When the disk fails or is full, or a segment is damaged.
    pub async fn pack_transfer(&self, group: GroupId) -> Result<Option<SegmentTransfer>, StorageError> {
        match self.log(group) {
            Some(log) => self.inner.pack_without_direct_appends(&log).await,
            None => Ok(None),
        }
    }

    /// Prepares to receive a segment transfer from another replica. `contents` describes it.
    ///
    /// # Errors
    /// When the disk fails, or `contents` is invalid.
    ///
    /// # Panics
    /// When there is no such group.
    pub async fn receive(&self, group: GroupId, contents: Bytes) -> Result<Delivery, StorageError> {
        Delivery::begin(self.existing(group), contents).await
    }

    /// Replaces this replica's log with a completely received segment transfer. One record makes that durable. The term
    /// and the vote are kept.
    ///
    /// # Panics
    /// When the delivery is no longer wanted.
    pub fn install(&self, group: GroupId, delivery: Delivery, members: Bytes) -> LogRef {
        self.logged(group);
        let mut log = delivery.install(members);
        log.installed_at = Some(log.exact_instant());
        self.inner.wal.append(&WalRecord::Installed { group, state: encode_installed(&log) });
        self.inner.replace_log(group, log)
    }

    /// Advances the log start to `offset` (`DeleteRecords`). Returns the sequence of the record that makes it durable,
    /// or `None` if the log already starts there or later. Whole segments below the start are deleted in the
    /// background.
    ///
    /// # Errors
    /// When the offset is beyond the high watermark.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn persist_log_start(&self, group: GroupId, offset: KafkaOffset) -> Result<Option<WalSequence>, LogStartError> {
        if !self.existing(group).borrow_mut().set_log_start(offset)? {
            return Ok(None);
        }
        Ok(Some(self.inner.wal.append(&WalRecord::LogStart { group, log_start_offset: offset })))
    }

    /// The group's log, ready for a record other than an entry: the write-ahead log has all its entries.
    fn logged(&self, group: GroupId) -> LogRef {
        let log = self.existing(group);
        self.inner.log_in_full(&mut log.borrow_mut());
        log
    }

    fn existing(&self, group: GroupId) -> LogRef {
        self.log(group).unwrap_or_else(|| panic!("group {group} is not on core {}", self.inner.config.core))
    }

    /// Creates a replica's directory and appends a record to the write-ahead log, without waiting for it to be durable.
    /// The first flush creates the segment files.
    ///
    /// # Errors
    /// When the directory cannot be created.
    ///
    /// # Panics
    /// When the group exists.
    pub async fn create(
        &self,
        group: GroupId,
        descriptor: LogDescriptor,
        config: LogConfig,
    ) -> Result<LogRef, StorageError> {
        assert!(self.log(group).is_none() && !self.inner.parked.borrow().contains_key(&group), "group {group} exists");
        // A deleted topic of the same name may still have its directory here.
        self.finish_removals().await?;
        self.withdraw_offers(descriptor.dir.file_name().unwrap_or_default()).await?;
        let dir = descriptor.dir.clone();
        let user = deleter::PathUser::new(group, &descriptor);
        self.inner.deleter.remove_stale_directories(&self.inner, &dir, user).await?;
        let created = self.inner.shared.disk.create_dir_all(&dir).await;
        created.map_err(StorageError::io("create", &dir)).inspect_err(|error| self.inner.note_error(error))?;
        self.inner.wal.append(&WalRecord::Create { group, descriptor: descriptor.encode() });
        let log = PartitionLog::new(group, descriptor, Rc::new(config), Rc::clone(&self.inner.shared));
        let log = Rc::new(RefCell::new(log));
        self.inner.logs.borrow_mut().insert(group, Rc::clone(&log));
        Ok(log)
    }

    /// Removes the replica. Its files are deleted in the background. Does nothing if the group is not on this core.
    pub fn remove(&self, group: GroupId) {
        let Some(log) = self.inner.logs.borrow_mut().remove(&group) else { return };
        self.inner.log_in_full(&mut log.borrow_mut());
        log.borrow_mut().disk_state.removed = true;
        self.inner.shared.damages.forget(group);
        let sequence = self.inner.wal.append(&WalRecord::Remove { group });
        self.inner.deleter.remove_log(log, sequence);
        self.inner.removals.raise();
    }

    /// Waits until the directories of all removed replicas are durably gone. Any core may then reuse their paths.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn finish_removals(&self) -> Result<(), StorageError> {
        self.inner.deleter.finish_removals(&self.inner).await
    }

    /// The directories of the logs, and of the removed ones that still have theirs.
    pub fn directories(&self) -> Vec<PathBuf> {
        let logs = self.inner.all_logs().into_iter().chain(self.inner.deleter.pending());
        logs.map(|log| log.borrow().descriptor().dir.clone()).collect()
    }

    /// Shares the budgets of compaction and of moves with the node's other cores. Call it before [`Store::run`].
    pub fn join_pools(&self, pools: NodePools) {
        self.inner.shared.pools.replace(pools);
    }

    /// Sets how long an idle producer's state is kept.
    pub fn set_producer_id_expiration(&self, expiration_ms: i64) {
        self.inner.producer_id_expiration_ms.set(expiration_ms);
    }

    /// Whether the disk is out of space. Produce requests must then be refused.
    pub fn is_disk_full(&self) -> bool {
        self.inner.shared.is_disk_full()
    }

    /// Takes the groups flushed since the last call, each with its flushed index. Raft may drop the entries up to that
    /// index from memory.
    pub fn take_evictable(&self) -> Vec<(GroupId, RaftIndex)> {
        self.inner.shared.take_evictable()
    }

    /// The group's flushed index.
    pub fn evictable_up_to(&self, group: GroupId) -> Option<RaftIndex> {
        self.log(group).map(|log| log.borrow().evictable_up_to())
    }

    /// Bytes of unflushed entries. Their budget is `CoreLimits::unflushed_bytes`.
    pub fn unflushed_bytes(&self) -> usize {
        self.inner.shared.memory.unflushed_bytes.get()
    }

    /// Bytes of entries kept in memory only to serve readers.
    pub fn cached_bytes(&self) -> usize {
        self.inner.shared.memory.cached_bytes.get()
    }

    /// Bytes of segments kept in memory after a read.
    pub fn read_cache_bytes(&self) -> usize {
        self.inner.shared.windows.used_bytes()
    }

    pub fn limits(&self) -> CoreLimits {
        self.inner.shared.limits
    }

    pub fn upkeep_stats(&self) -> UpkeepStats {
        *self.inner.shared.upkeep.borrow()
    }

    pub fn open_files(&self) -> usize {
        self.inner.shared.files.len()
    }
}

impl Inner {
    /// Counts appended bytes, and requests a checkpoint or a free-space check when one is due.
    fn note_appended(&self, bytes: usize) {
        let unchecked = self.unchecked_bytes.get() + bytes;
        if unchecked < FILL_CHECK_BYTES {
            return self.unchecked_bytes.set(unchecked);
        }
        self.unchecked_bytes.set(0);
        self.bytes_since_space_check.set(self.bytes_since_space_check.get() + unchecked as u64);
        if self.bytes_since_space_check.get() > self.shared.room_bytes.get() {
            self.is_low_on_space.set(true);
            self.shared.set_disk_full(true);
        }
        if self.wants_checkpoint() {
            self.checkpoint_wanted.raise();
        }
        if self.wants_space_check() {
            self.space_check_wanted.raise();
        }
    }

    /// Replaces the group's log with `log`.
    fn replace_log(&self, group: GroupId, log: PartitionLog) -> LogRef {
        self.shared.damages.forget(group);
        if let Err(error) = log.check_drive() {
            log.note_damage(&error);
        }
        let log = Rc::new(RefCell::new(log));
        self.logs.borrow_mut().insert(group, Rc::clone(&log));
        log
    }

    fn wants_checkpoint(&self) -> bool {
        self.is_half_full_with(self.direct.uncovered_bytes())
    }

    /// Whether the write-ahead log is half full with this many more bytes.
    fn is_half_full_with(&self, bytes: u64) -> bool {
        self.wal.is_full() || self.wal.used_bytes() + bytes > self.wal.capacity_bytes() / 2
    }

    fn note_error(&self, error: &StorageError) {
        if error.is_disk_full() {
            self.shared.set_disk_full(true);
        }
    }

    fn all_logs(&self) -> Vec<LogRef> {
        let mut logs: Vec<_> = self.logs.borrow().iter().map(|(group, log)| (*group, Rc::clone(log))).collect();
        logs.sort_unstable_by_key(|(group, _)| *group);
        logs.into_iter().map(|(_, log)| log).collect()
    }

    /// Waits until the record with this sequence is durable.
    async fn wait_durable(&self, sequence: WalSequence) -> Result<(), StorageError> {
        if sequence > self.wal.durable() {
            self.wal.flush_all();
            self.wal.wait_durable(sequence.previous()).await?;
        }
        Ok(())
    }
}
