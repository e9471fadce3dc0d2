//! All logs of one core over that core's write-ahead log: opening, persisting, checkpoints, and the background.
//!
//! This file says what a store is; what it does is one file per flow below `store/`.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use crate::error::StorageError;
use crate::event::{Gate, Signal};
use crate::log::{
    AppendError, CompactionBudget, CoreLimits, CoreShared, Delivery, Held, LogConfig, LogDescriptor, LogPoint, LogRef,
    LogStartError, PartitionLog, ProducerState, Shipment, UpkeepStats, encode_installed, pack,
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
mod migrate;
mod move_log;
mod open;
mod owners;
mod rehome;
mod repair;
mod retention;
mod returned;
mod scrub;
mod set_aside;
mod space;
#[cfg(test)]
mod tests;

pub use self::checkpoint_file::{CheckpointHead, inspect_checkpoint};
pub use self::compaction::CompactionStats;
pub use self::cores::{BEGIN_ANEW, LostCores};
pub use self::migrate::ParkedLog;
pub use self::move_log::MoveAsked;
use self::move_log::UnfinishedMove;
pub use self::open::RecoveredGroup;
pub use self::owners::Owners;
pub use self::rehome::{Lost, missing_cores, rehome};
pub use self::returned::{forget_returned, put_aside, want_returned, with_returned};
pub use self::scrub::ScrubBudget;

use self::compaction::Compactor;
use self::deleter::Deleter;
use self::direct::DirectWriter;
use self::scrub::Scrubber;

/// What one core's store is told.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    pub core: usize,
    pub log_dirs: Vec<PathBuf>,
    /// Others of `log.dirs`, whose drives are dead: nothing there is touched.
    pub lost_dirs: Vec<PathBuf>,
    /// Its `dir` is `<core dir>/wal`; the checkpoint lies beside it.
    pub wal: WalConfig,
    /// Memory for entries that segments have, kept behind the tail to serve readers.
    pub tail_cache_bytes: usize,
    /// Memory for pieces of segments that were read.
    pub read_cache_bytes: usize,
    pub open_files_max: usize,
    /// What recovered logs obey until `PartitionLog::set_config`.
    pub log_config: LogConfig,
    /// Committed bytes of a log that make it worth flushing.
    pub flush_bytes: usize,
    /// Batches from this size on are written directly to their segments, where their logs allow it.
    pub direct_min_bytes: Option<usize>,
    /// The largest piece read ahead of a sequential reader.
    pub read_ahead_bytes: usize,
    /// `producer.id.expiration.ms`, until [`Store::set_producer_id_expiration`].
    pub producer_id_expiration_ms: i64,
    /// `producer.id.expiration.check.interval.ms`
    pub producer_id_expiration_check_interval_ms: i64,
    /// `log.initial.task.delay.ms`: from the start to the first look for what retention lets go.
    pub initial_task_delay_ms: i64,
    /// `log.retention.check.interval.ms`
    pub retention_check_interval_ms: i64,
    /// What compaction may use on this core.
    pub compaction: CompactionBudget,
    /// Replaces every budget, in tests.
    pub limits: Option<CoreLimits>,
    /// How many cores there are: which groups are this one's.
    pub cores: usize,
}

impl Default for StoreConfig {
    fn default() -> Self {
        Self {
            core: 0,
            log_dirs: Vec::new(),
            lost_dirs: Vec::new(),
            wal: WalConfig::new(PathBuf::new()),
            tail_cache_bytes: CoreLimits::default().tail_cache_bytes,
            read_cache_bytes: CoreLimits::default().read_cache_bytes,
            open_files_max: CoreLimits::default().open_files_max,
            log_config: LogConfig::default(),
            flush_bytes: CoreLimits::default().flush_bytes,
            direct_min_bytes: None,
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
            flush_bytes: self.flush_bytes,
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

/// One core's storage. Clones are handles to the same; they stay on their core.
#[derive(Clone)]
pub struct Store {
    inner: Rc<Inner>,
}

struct Inner {
    config: StoreConfig,
    shared: Rc<CoreShared>,
    wal: Wal,
    logs: RefCell<GroupMap<LogRef>>,
    /// Logs on their way to or from another core.
    parked: RefCell<GroupMap<migrate::Parked>>,
    owners_at_start: Owners,
    /// One checkpoint at a time.
    checkpointing: Gate,
    direct: DirectWriter,
    deleter: Deleter,
    /// Something for the deleter.
    removals: Signal,
    compactor: Compactor,
    scrubber: Scrubber,
    closing: Cell<bool>,
    /// Bytes persisted since the fill of the write-ahead log was looked at.
    unchecked_bytes: Cell<usize>,
    /// Bytes appended since it was looked how much room there is, and how many may be until the next look.
    unlooked_bytes: Cell<u64>,
    /// As of the last look.
    is_low_on_space: Cell<bool>,
    /// What may be appended until the next look: a core that is busy looks late.
    room_bytes: Cell<u64>,
    look_after_bytes: Cell<u64>,
    look_wanted: Signal,
    producer_id_expiration_ms: Cell<i64>,
    /// When the background next looks at producers, and at what retention lets go.
    producers_due: Cell<TimestampMs>,
    retention_due: Cell<TimestampMs>,
    /// Counts the moves of logs to other directories.
    moves: Cell<u64>,
    /// One move at a time.
    moving: Gate,
    /// Moves that the last stop cut short, until they are taken up.
    unfinished_moves: RefCell<Vec<UnfinishedMove>>,
}

/// Bytes appended before the fill of the write-ahead log is looked at again.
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

    /// All logs, in order of their groups.
    pub fn logs(&self) -> Vec<LogRef> {
        self.inner.all_logs()
    }

    /// Appends to the group's log and to the write-ahead log.
    ///
    /// # Panics
    /// When there is no such group, or the entry cannot follow: both are bugs of the caller.
    pub fn persist_entry(&self, group: GroupId, entry: LogEntry) -> WalSequence {
        self.try_persist_entry(group, entry).unwrap_or_else(|error| panic!("group {group}: {error}"))
    }

    /// Like [`Self::persist_entry`], for an entry from a peer.
    ///
    /// # Errors
    /// When the entry cannot follow. Nothing is changed then.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn try_persist_entry(&self, group: GroupId, entry: LogEntry) -> Result<WalSequence, AppendError> {
        let (log, index, bytes) = (self.existing(group), entry.index, entry.data.len());
        log.borrow_mut().try_append(entry.clone())?;
        let goes_direct = self.inner.goes_direct(&log.borrow(), &entry);
        let (wal, record) = (&self.inner.wal, WalRecord::Entry { group, entry });
        let sequence = if goes_direct { wal.append_held(&record) } else { wal.append(&record) };
        if goes_direct {
            self.inner.direct.hold(&log, Held { index, sequence });
        }
        self.inner.note_appended(bytes);
        Ok(sequence)
    }

    /// # Panics
    /// When there is no such group.
    pub fn persist_hard_state(&self, group: GroupId, state: HardState) -> WalSequence {
        self.existing(group).borrow_mut().hard_state = state;
        self.inner.wal.append(&WalRecord::HardState { group, state })
    }

    /// Only the commit index of the hard state has changed. A replica that forgets it is told again, so it is not worth a write of
    /// its own.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn note_commit(&self, group: GroupId, state: HardState) {
        self.existing(group).borrow_mut().hard_state = state;
        self.inner.wal.append_hint(&WalRecord::HardState { group, state });
    }

    /// Raft has the group's members from entry `from` on. Nothing waits for it to be durable: until it is, the entries that
    /// made them are.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn persist_members(&self, group: GroupId, from: RaftIndex, members: Bytes) -> WalSequence {
        self.existing(group).borrow_mut().note_members(from, members.clone());
        self.inner.wal.append(&WalRecord::Members { group, from, members })
    }

    /// A snapshot takes the log's place: it is empty, and goes on behind `start`, with these members. One record makes that
    /// durable; term and vote stay.
    ///
    /// # Panics
    /// When there is no such group, or it has more than that already: both are bugs of the caller.
    pub fn install_snapshot(&self, group: GroupId, start: LogPoint, members: Bytes) -> LogRef {
        self.install_snapshot_with(group, start, members, ProducerState::default())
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
    ) -> LogRef {
        let old = self.existing(group);
        assert!(
            old.borrow().commit < start.index,
            "group {group} has already committed snapshot index {}",
            start.index
        );
        let mut log = old.borrow_mut().begin_again(start, members.clone());
        let record = if producers.is_empty() {
            WalRecord::Snapshot { group, index: start.index, members, descriptor: log.descriptor.encode() }
        } else {
            log.inherit(producers);
            WalRecord::Installed { group, state: encode_installed(&log) }
        };
        self.inner.wal.append(&record);
        self.inner.take_place(group, log)
    }

    /// Continues the group from this log alone. One record makes that durable. It holds the incarnation's first entry,
    /// with the data `members` and a term of at least `term_min`.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn begin_incarnation(&self, group: GroupId, incarnation: Incarnation, term_min: Term, members: Bytes) {
        let log = self.existing(group);
        let mut log = log.borrow_mut();
        let term = term_min.max(log.hard_state.term.max(log.last_term()).next());
        let entry = LogEntry { index: log.last_index().next(), term, kind: EntryKind::Membership, data: members };
        if let Err(error) = log.begin_incarnation(incarnation, entry.clone()) {
            panic!("group {group}: {error}");
        }
        self.inner.wal.append(&WalRecord::Incarnation { group, incarnation, entry });
    }

    /// Waits until everything appended to the write-ahead log so far is durable.
    ///
    /// # Errors
    /// When the write-ahead log fails or closes.
    pub async fn sync(&self) -> Result<(), StorageError> {
        self.inner.wait_durable(self.inner.wal.last_appended()).await
    }

    /// A damaged log begins anew: it is empty, and its group gives it everything again. One record makes that durable; term and vote
    /// stay, and how far the log went. It may have another directory than before.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn begin_anew(&self, group: GroupId, dir: Option<PathBuf>) -> LogRef {
        let old = self.existing(group);
        let mut descriptor = old.borrow().descriptor_anew();
        descriptor.dir = dir.unwrap_or(descriptor.dir);
        let encoded = descriptor.encode();
        let log = old.borrow_mut().begin_anew(descriptor);
        let (index, members) = (RaftIndex::ZERO, Bytes::new());
        self.inner.wal.append(&WalRecord::Snapshot { group, index, members, descriptor: encoded });
        self.inner.take_place(group, log)
    }

    /// Packs the log's segments for a replica that lacks what Raft can no longer read. `None` when there is no such group, or it
    /// cannot be said just now who belongs to it: to be tried again.
    ///
    /// # Errors
    /// When the disk fails or is full, or a segment is damaged.
    pub async fn ship(&self, group: GroupId) -> Result<Option<Shipment>, StorageError> {
        match self.log(group) {
            Some(log) => pack(&log).await,
            None => Ok(None),
        }
    }

    /// Makes ready for a log that another replica ships, of which `contents` says what is in it.
    ///
    /// # Errors
    /// When the disk fails, or `contents` makes no sense.
    ///
    /// # Panics
    /// When there is no such group.
    pub async fn receive(&self, group: GroupId, contents: Bytes) -> Result<Delivery, StorageError> {
        Delivery::begin(self.existing(group), contents).await
    }

    /// A log that was received whole takes the place of this replica's. One record makes that durable; term and vote stay.
    ///
    /// # Panics
    /// When the delivery is not wanted any more.
    pub fn install(&self, group: GroupId, delivery: Delivery, members: Bytes) -> LogRef {
        let log = delivery.install(members);
        self.inner.wal.append(&WalRecord::Installed { group, state: encode_installed(&log) });
        self.inner.take_place(group, log)
    }

    /// DeleteRecords: nothing before `offset` can be read any more. `None` if that is so already; else durable once
    /// the record with this sequence is. Whole segments below are deleted in the background.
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

    fn existing(&self, group: GroupId) -> LogRef {
        self.log(group).unwrap_or_else(|| panic!("group {group} is not on core {}", self.inner.config.core))
    }

    /// Begins a replica: its directory, and a record in the write-ahead log that is not waited for. Segment files appear
    /// with the first flush.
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
        let dir = descriptor.dir.clone();
        self.inner.deleter.make_way(&self.inner, &dir, group).await?;
        let created = self.inner.shared.disk.create_dir_all(&dir).await;
        created.map_err(StorageError::io("create", &dir)).inspect_err(|error| self.inner.note_error(error))?;
        self.inner.wal.append(&WalRecord::Create { group, descriptor: descriptor.encode() });
        let log = PartitionLog::new(group, descriptor, Rc::new(config), Rc::clone(&self.inner.shared));
        let log = Rc::new(RefCell::new(log));
        self.inner.logs.borrow_mut().insert(group, Rc::clone(&log));
        Ok(log)
    }

    /// The replica is gone; its files are deleted in the background. Nothing happens if it is not here.
    pub fn remove(&self, group: GroupId) {
        let Some(log) = self.inner.logs.borrow_mut().remove(&group) else { return };
        log.borrow_mut().disk_state.removed = true;
        self.inner.shared.damages.forget(group);
        let sequence = self.inner.wal.append(&WalRecord::Remove { group });
        self.inner.deleter.remove_log(log, sequence);
        self.inner.removals.give();
    }

    /// Waits until the directories of all replicas that were removed have gone, for good: others may be made in their places, also by other
    /// cores.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn finish_removals(&self) -> Result<(), StorageError> {
        self.inner.deleter.finish_removals(&self.inner).await
    }

    /// Producers that wrote nothing for this long are forgotten from now on.
    pub fn set_producer_id_expiration(&self, expiration_ms: i64) {
        self.inner.producer_id_expiration_ms.set(expiration_ms);
    }

    /// A write found no space since the last one that succeeded: producers are to be refused.
    pub fn is_disk_full(&self) -> bool {
        self.inner.shared.is_disk_full()
    }

    /// Groups whose entries up to an index are in segments now: Raft need not keep them in memory. Taken once.
    pub fn take_evictable(&self) -> Vec<(GroupId, RaftIndex)> {
        self.inner.shared.take_evictable()
    }

    /// The last index of this group that segments hold.
    pub fn evictable_up_to(&self, group: GroupId) -> Option<RaftIndex> {
        self.log(group).map(|log| log.borrow().evictable_up_to())
    }

    /// Bytes of entries that no segment holds yet: part of the memory budget, beside `Wal::gathered_bytes`.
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
    /// The write-ahead log may need a checkpoint soon.
    fn note_appended(&self, bytes: usize) {
        let unchecked = self.unchecked_bytes.get() + bytes;
        if unchecked < FILL_CHECK_BYTES {
            return self.unchecked_bytes.set(unchecked);
        }
        self.unchecked_bytes.set(0);
        self.unlooked_bytes.set(self.unlooked_bytes.get() + unchecked as u64);
        if self.unlooked_bytes.get() > self.room_bytes.get() {
            self.is_low_on_space.set(true);
            self.shared.set_disk_full(true);
        }
        if self.wants_checkpoint() {
            self.shared.work.give();
        }
        if self.wants_look_for_space() {
            self.look_wanted.give();
        }
    }

    /// The log goes on as another one.
    fn take_place(&self, group: GroupId, log: PartitionLog) -> LogRef {
        self.shared.damages.forget(group);
        let log = Rc::new(RefCell::new(log));
        self.logs.borrow_mut().insert(group, Rc::clone(&log));
        log
    }

    fn wants_checkpoint(&self) -> bool {
        self.wal.is_full() || self.wal.used_bytes() + self.direct.uncovered_bytes() > self.wal.capacity_bytes() / 2
    }

    fn note_error(&self, error: &StorageError) {
        if error.is_disk_full() {
            self.shared.set_disk_full(true);
        }
    }

    fn all_logs(&self) -> Vec<LogRef> {
        let mut logs: Vec<_> = self.logs.borrow().iter().map(|(group, log)| (*group, Rc::clone(log))).collect();
        logs.sort_by_key(|(group, _)| *group);
        logs.into_iter().map(|(_, log)| log).collect()
    }

    /// Waits until the record with this sequence is on the device.
    async fn wait_durable(&self, sequence: WalSequence) -> Result<(), StorageError> {
        if sequence > self.wal.durable() {
            self.wal.flush_all();
            self.wal.wait_durable(sequence.previous()).await?;
        }
        Ok(())
    }
}
