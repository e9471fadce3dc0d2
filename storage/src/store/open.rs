//! Recovery: loads the checkpoint, and replays the later records of the write-ahead log. Segments and indexes open on
//! first use.
//!
//! **Invariant:** every prefix of the write-ahead log is a state that starts, even if the checkpoint holds a later
//! state than that prefix (`tests/prefixes.rs`).

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;

use self::passes::FirstPass;
use super::checkpoint_file::{Checkpoint, CheckpointHead};
use super::compaction::Compactor;
use super::deleter::Deleter;
use super::direct::DirectBytes;
use super::owners::{self, Owners};
use super::producer_snapshots::ProducerSnapshots;
use super::room::Stalls;
use super::scrub::Scrubber;
use super::unlogged::Writer;
use super::{Inner, Listings, REBUILD_ADVICE, Store, StoreConfig};
use crate::Stride;
use crate::dirs::{Locator, Renames};
use crate::error::StorageError;
use crate::event::{Gate, Signal};
use crate::io::Disk;
use crate::log::{AppendError, CoreShared, LogConfig, LogDescriptor, LogRef, PartitionLog, load_referenced};
use crate::time::after;
use crate::types::{GroupId, HardState, LogEntry, RaftIndex, WalSequence};
use crate::wal::{Wal, WalRecord};

pub(super) mod listings;
mod outlook;
mod passes;

/// A replica found at start.
#[derive(Clone)]
pub struct RecoveredGroup {
    pub group: GroupId,
    pub descriptor: Rc<LogDescriptor>,
    pub hard_state: HardState,
    pub log: LogRef,
}

impl Store {
    /// Opens the storage of one core, and returns its groups.
    ///
    /// # Errors
    /// When the disk fails, or its files are damaged or have an unknown version.
    pub async fn open(disk: Rc<dyn Disk>, config: StoreConfig) -> Result<(Self, Vec<RecoveredGroup>), StorageError> {
        Self::open_with(disk, config, Listings::default()).await
    }

    /// Like [`Self::open`], for cores that start together.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn open_with(
        disk: Rc<dyn Disk>,
        config: StoreConfig,
        listings: Listings,
    ) -> Result<(Self, Vec<RecoveredGroup>), StorageError> {
        let shared = CoreShared::new(disk, config.limits(), config.cache_share.clone());
        let owners = Owners::read(shared.disk.as_ref(), &config.log_dirs).await?;
        let replay = Replay::new(Rc::new(config.log_config.clone()), Rc::clone(&shared));
        let (wal, replayed) = replay.run(&config, &owners, Scope::All).await?;
        check_owned(&replayed, &owners, &config)?;
        let direct = DirectBytes::default();
        direct.written_bytes.set(replayed.load_referenced().await?);
        let now = shared.instant();
        let inner = Inner {
            compactor: Compactor::new(config.compaction),
            bytes_since_space_check: Cell::new(0),
            is_low_on_space: Cell::new(false),
            claimable_bytes: Cell::new(0),
            space_check_interval_bytes: Cell::new(0),
            space_check_wanted: Signal::default(),
            relief_due: Cell::new(now),
            producer_id_expiration_ms: Cell::new(config.producer_id_expiration_ms),
            producers_due: Cell::new(after(now, config.producer_id_expiration_check_interval_ms)),
            retention_due: Cell::new(after(now, config.initial_task_delay_ms)),
            config,
            shared,
            wal,
            logs: RefCell::new(replayed.logs.into_iter().collect()),
            parked: RefCell::default(),
            owners_generation: Cell::new(owners.generation),
            owners_at_start: owners,
            checkpointing: Gate::default(),
            producer_snapshots: ProducerSnapshots::default(),
            checkpoint_wanted: Signal::default(),
            direct,
            writer: Writer::default(),
            stalls: Stalls::default(),
            closed: Signal::default(),
            deleter: Deleter::default(),
            scrubber: Scrubber::default(),
            removals: Signal::default(),
            closing: Cell::new(false),
            unchecked_bytes: Cell::new(0),
            moves: Cell::new(0),
            moving: Gate::default(),
            unfinished_moves: RefCell::default(),
        };
        inner.deleter.find_leftovers(&inner, listings).await?;
        for log in replayed.removed {
            inner.deleter.remove_log(log, WalSequence::ZERO);
        }
        let store = Self { inner: Rc::new(inner) };
        let mut groups = Vec::new();
        let mut stride = Stride::default();
        for log in store.groups().into_iter().filter_map(|group| store.log(group)) {
            stride.advance().await;
            groups.push(recovered(log));
        }
        Ok((store, groups))
    }
}

pub(super) fn recovered(log: LogRef) -> RecoveredGroup {
    let held = log.borrow();
    let (group, hard_state) = (held.group(), held.hard_state());
    let descriptor = Rc::clone(held.descriptor());
    drop(held);
    RecoveredGroup { group, descriptor, hard_state, log }
}

/// Reads a checkpoint's file, if it exists.
pub(super) async fn read_checkpoint(disk: &dyn Disk, path: &Path) -> Result<Option<Checkpoint>, StorageError> {
    match disk.read_file(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => Checkpoint::parse(path, &read.map_err(StorageError::io("read", path))?).map(Some),
    }
}

/// Reports damage only after it has read all others, which a salvage keeps.
pub(super) async fn read_producer_snapshots(disk: &dyn Disk, checkpoint: &mut Checkpoint) -> Result<(), StorageError> {
    let mut outcome = Ok(());
    for (number, path) in checkpoint.producer_snapshot_paths() {
        match checkpoint.add_producer_snapshot(number, disk.read_file(&path).await) {
            Err(damage @ StorageError::FileDamaged { .. }) => outcome = Err(damage),
            added => added?,
        }
    }
    outcome
}

/// The groups that a replay recovers.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    All,
    /// The groups that are wanted from the outdated state on a returned drive.
    Returned(&'a BTreeSet<GroupId>),
}

impl Scope<'_> {
    fn includes(self, group: GroupId) -> bool {
        match self {
            Self::All => true,
            Self::Returned(wanted) => wanted.contains(&group),
        }
    }
}

/// The logs during replay.
pub(super) struct Replay {
    log_config: Rc<LogConfig>,
    shared: Rc<CoreShared>,
    /// Ordered, so that the logs lie in memory as later walks visit them. Boxed, because the map has spare room.
    logs: BTreeMap<GroupId, Box<PartitionLog>>,
    removed: Vec<LogRef>,
    /// Groups whose previous entry was skipped because it had been replaced. The entries that continue it are skipped
    /// too.
    replaced: HashSet<GroupId>,
    /// Groups of the checkpoint to which replay has not yet appended an entry.
    without_entries: BTreeSet<GroupId>,
    /// Groups with an invalid record, and the first error. Their later records are skipped, until one empties or
    /// removes the log. The error then only means that the checkpoint holds the log after that record.
    failed: BTreeMap<GroupId, String>,
    /// Applied to each stored path as it is decoded. Only a rehoming has any.
    pub(super) renames: Renames,
    /// A damaged producer snapshot costs its producers, instead of the checkpoint. Only for logs that never vote again.
    pub(super) may_lose_producers: bool,
}

pub(super) struct Replayed {
    pub(super) logs: BTreeMap<GroupId, LogRef>,
    pub(super) removed: Vec<LogRef>,
}

impl Replayed {
    /// Reads the batches of direct appends, and returns their total size.
    pub(super) async fn load_referenced(&self) -> Result<u64, StorageError> {
        let mut bytes = 0;
        let mut stride = Stride::default();
        for log in self.logs.values() {
            stride.advance().await;
            bytes += load_referenced(log).await?;
        }
        Ok(bytes)
    }
}

impl Replay {
    pub(super) fn new(log_config: Rc<LogConfig>, shared: Rc<CoreShared>) -> Self {
        Self {
            log_config,
            shared,
            logs: BTreeMap::new(),
            removed: Vec::new(),
            replaced: HashSet::new(),
            without_entries: BTreeSet::new(),
            failed: BTreeMap::new(),
            renames: Renames::default(),
            may_lose_producers: false,
        }
    }

    /// Recovers a core's logs from its checkpoint and its write-ahead log, which it opens.
    pub(super) async fn run(
        mut self,
        config: &StoreConfig,
        owners: &Owners,
        scope: Scope<'_>,
    ) -> Result<(Wal, Replayed), StorageError> {
        let from = self.load_checkpoint(config).await?;
        let mut records = FirstPass::new(from, config);
        let mut take = |sequence, record: WalRecord| {
            if scope.includes(record.group()) {
                records.take(sequence, record);
            }
        };
        let wal = Wal::open(Rc::clone(&self.shared.disk), config.wal.clone(), from, &mut take).await?;
        records.apply_to(&mut self, &wal, config, owners).await?;

        self.logs.retain(|group, _| scope.includes(*group));
        self.forget_migrated(owners, config.core);
        self.locate(config).await?;
        Ok((wal, self.finish().await?))
    }

    /// Loads the checkpoint, and returns the last sequence that it covers.
    pub(super) async fn load_checkpoint(&mut self, config: &StoreConfig) -> Result<WalSequence, StorageError> {
        let path = config.checkpoint_path();
        let Some(mut file) = read_checkpoint(self.shared.disk.as_ref(), &path).await? else {
            return Ok(WalSequence::ZERO);
        };
        match read_producer_snapshots(self.shared.disk.as_ref(), &mut file).await {
            Err(StorageError::FileDamaged { .. }) if self.may_lose_producers => {}
            read => read?,
        }
        let head = file.head;
        check_core(&head, config, &path)?;
        let complete = config.files_complete_up_to(self.shared.disk.as_ref()).await == Some(head.sequence);

        let mut logs = BTreeMap::new();
        let mut take = |mut log: PartitionLog| {
            self.renames.apply(Rc::make_mut(&mut log.descriptor));
            log.disk_state.incomplete = !complete;
            logs.insert(log.group, Box::new(log));
        };
        file.decode(&self.log_config, &self.shared, &mut take).await?;
        self.start_from(logs);
        Ok(head.sequence)
    }

    /// Starts from a checkpoint's logs. A leader may have replaced entries after the checkpoint's sequence and before
    /// its logs were encoded. The first records may then be replaced entries of an earlier term, which do not continue
    /// the log.
    fn start_from(&mut self, mut logs: BTreeMap<GroupId, Box<PartitionLog>>) {
        // A log may have been encoded between that leader's first entry and its hard state.
        for log in logs.values_mut() {
            log.adopt_last_term();
        }
        self.without_entries.extend(logs.keys());
        self.logs = logs;
    }

    pub(super) fn apply(&mut self, record: WalRecord) {
        let group = record.group();
        match &record {
            WalRecord::Remove { .. } | WalRecord::Snapshot { index: RaftIndex::ZERO, .. } => {
                self.failed.remove(&group);
            }
            _ if self.failed.contains_key(&group) => return,
            _ => {}
        }
        if let Err(problem) = self.try_apply(record) {
            self.failed.insert(group, problem);
        }
        if let Some(log) = self.logs.get_mut(&group) {
            log.adopt_last_term();
        }
    }

    /// Whether the group's next entry would be passed over, for lack of a valid log.
    pub(super) fn lacks_log(&self, group: GroupId) -> bool {
        !self.logs.contains_key(&group) || self.failed.contains_key(&group)
    }

    fn try_apply(&mut self, record: WalRecord) -> Result<(), String> {
        match record {
            WalRecord::Create { group, descriptor } => self.create(group, descriptor),
            WalRecord::Snapshot { group, members, descriptor, .. } => {
                self.restart_at_snapshot(group, &members, descriptor)
            }
            WalRecord::Installed { group, state } => self.install(group, state),
            WalRecord::Remove { group } => {
                self.remove(group);
                Ok(())
            }
            WalRecord::Cleared { group } => {
                self.removed.retain(|log| log.borrow().group() != group);
                Ok(())
            }
            WalRecord::Entry { group, entry } => self.append(group, entry, |_| ()),
            WalRecord::Reference { group, reference } => {
                self.append(group, reference.placeholder(), |log| log.note_unread(reference))
            }
            WalRecord::Unconfirmed { group, reference } => {
                self.append(group, reference.placeholder(), |log| log.note_unconfirmed(reference))
            }
            WalRecord::Confirmed { group } => {
                self.logs.get_mut(&group).into_iter().for_each(|log| log.direct.confirm());
                Ok(())
            }
            WalRecord::Incarnation { group, incarnation, entry } => match self.logs.get_mut(&group) {
                // A checkpoint that has the incarnation also has its first entry.
                Some(log) if log.descriptor.incarnation < incarnation => {
                    log.begin_incarnation(incarnation, entry).map_err(|error| error.to_string())
                }
                _ => Ok(()),
            },
            WalRecord::HardState { group, state } => {
                if let Some(log) = self.logs.get_mut(&group) {
                    log.replay_hard_state(state);
                }
                Ok(())
            }
            WalRecord::LogStart { group, log_start_offset } => {
                if let Some(log) = self.logs.get_mut(&group) {
                    log.replay_log_start(log_start_offset);
                }
                Ok(())
            }
            WalRecord::Members { group, from, members } => {
                // Members from beyond the log's end belong to a log that the checkpoint has already discarded.
                if let Some(log) = self.logs.get_mut(&group).filter(|log| from <= log.last_index()) {
                    // A copy, so that the members do not pin the file's buffer.
                    log.note_members(from, Bytes::copy_from_slice(&members));
                }
                Ok(())
            }
        }
    }

    /// Creates a log, unless the checkpoint has it because it was created during the checkpoint.
    fn create(&mut self, group: GroupId, descriptor: Bytes) -> Result<(), String> {
        if self.logs.contains_key(&group) {
            return Ok(());
        }
        let mut descriptor =
            LogDescriptor::decode(descriptor).map_err(|error| format!("invalid log descriptor: {error}"))?;
        self.renames.apply(&mut descriptor);
        let log = PartitionLog::new(group, descriptor, Rc::clone(&self.log_config), Rc::clone(&self.shared));
        self.logs.insert(group, Box::new(log));
        Ok(())
    }

    /// Replaces the log with a snapshot, or empties it for a rebuild. A checkpoint that is past the snapshot wins.
    fn restart_at_snapshot(&mut self, group: GroupId, members: &Bytes, descriptor: Bytes) -> Result<(), String> {
        let Some(log) = self.logs.get_mut(&group) else { return Ok(()) };
        let mut descriptor =
            LogDescriptor::decode(descriptor).map_err(|error| format!("invalid log descriptor: {error}"))?;
        self.renames.apply(&mut descriptor);
        if descriptor.start.index == RaftIndex::ZERO {
            // All entries of the rebuilt log follow this record, so the checkpoint's copy is not needed.
            **log = log.reset_log(descriptor);
        } else if log.commit < descriptor.start.index {
            **log = log.restart_at_snapshot(descriptor.start, Bytes::copy_from_slice(members));
        }
        self.replaced.remove(&group);
        Ok(())
    }

    /// Replaces the log with a segment transfer, unless the checkpoint is past it.
    fn install(&mut self, group: GroupId, state: Bytes) -> Result<(), String> {
        let Some(log) = self.logs.get_mut(&group) else { return Ok(()) };
        let decoded = PartitionLog::decode_versioned(state, &self.log_config, &self.shared);
        let mut fresh = decoded.map_err(|error| format!("invalid state of a shipped log: {error}"))?;
        self.renames.apply(Rc::make_mut(&mut fresh.descriptor));
        if log.commit < fresh.commit {
            fresh.disk_state.incomplete = true;
            **log = fresh;
        }
        self.replaced.remove(&group);
        Ok(())
    }

    fn remove(&mut self, group: GroupId) {
        if let Some(mut log) = self.logs.remove(&group) {
            log.disk_state.removed = true;
            self.removed.push(Rc::new(RefCell::new(*log)));
        }
    }

    /// Appends an entry. Skips entries of removed groups, entries that the checkpoint has committed, and entries that
    /// were replaced before the checkpoint. The replacements follow later, unless the crash lost them.
    fn append(&mut self, group: GroupId, entry: LogEntry, then: impl FnOnce(&mut PartitionLog)) -> Result<(), String> {
        let Some(log) = self.logs.get_mut(&group).filter(|log| entry.index > log.commit) else { return Ok(()) };
        let before = log.term_at(entry.index.previous());
        let is_replaced = before.is_some_and(|before| entry.term < before);
        // A log that was emptied for a rebuild has its former end in `votes_from`.
        let is_old = entry.term < log.hard_state.term || entry.index <= log.descriptor.votes_from;
        let may_be_replaced = self.replaced.contains(&group) || self.without_entries.contains(&group) && is_old;
        if is_replaced || before.is_none() && may_be_replaced {
            self.replaced.insert(group);
            return Ok(());
        }
        self.replaced.remove(&group);
        self.without_entries.remove(&group);
        if log.term_at(entry.index).is_some_and(|term| term != entry.term) {
            // The commit hint referred to the entry that this one replaces.
            log.hard_state.commit = log.hard_state.commit.min(entry.index.previous());
        }
        match log.try_append(entry) {
            // The offsets do not continue the log, so this entry was replaced together with its predecessor.
            Err(AppendError::WrongOffset { .. } | AppendError::AwaitsRewind { .. }) if may_be_replaced => {
                self.replaced.insert(group);
                Ok(())
            }
            Err(error) => Err(error.to_string()),
            Ok(()) => {
                then(log);
                Ok(())
            }
        }
    }

    /// Drops the groups that have migrated. Their files belong to the other core.
    pub(super) fn forget_migrated(&mut self, owners: &Owners, core: usize) {
        self.logs.retain(|group, _| !owners.is_elsewhere(*group, core));
        self.failed.retain(|group, _| !owners.is_elsewhere(*group, core));
    }

    /// Confines all logs to `log.dirs`. It must precede any use of their files, and may be repeated.
    pub(super) async fn locate(&mut self, config: &StoreConfig) -> Result<(), StorageError> {
        let locator = Locator { disk: self.shared.disk.as_ref(), config, renames: &self.renames };
        let mut stride = Stride::default();
        for log in self.logs.values_mut() {
            stride.advance().await;
            locator.locate(log).await?;
        }
        self.removed.iter().for_each(|log| locator.locate_removed(&mut log.borrow_mut()));
        Ok(())
    }

    /// Applies the commit hints and returns the logs. Raft decides about the later entries.
    pub(super) async fn finish(self) -> Result<Replayed, StorageError> {
        if let Some((group, problem)) = self.failed.into_iter().next() {
            return Err(StorageError::ReplayFailed { group, problem });
        }
        let mut logs = BTreeMap::new();
        let mut stride = Stride::default();
        for (group, mut log) in self.logs {
            stride.advance().await;
            log.finish_replay();
            logs.insert(group, Rc::new(RefCell::new(*log)));
        }
        // A partition that was removed and created again in the same place keeps its directory.
        let mut removed = self.removed;
        if !removed.is_empty() {
            let in_use: HashSet<_> = logs.values().map(|log| log.borrow().descriptor().dir.clone()).collect();
            removed.retain(|log| !in_use.contains(&log.borrow().descriptor().dir));
        }
        Ok(Replayed { logs, removed })
    }
}

/// Without the list of owners another core would create a migrated replica again, in the same directory.
fn check_owned(replayed: &Replayed, owners: &Owners, config: &StoreConfig) -> Result<(), StorageError> {
    let Some(group) = replayed.logs.keys().find(|group| is_foreign(**group, owners, config)) else { return Ok(()) };
    let file = config.log_dirs.first().map(|log_dir| owners::path_in(log_dir)).unwrap_or_default();
    let problem = format!("it is missing or out of date, as core {} has group {group}; {REBUILD_ADVICE}", config.core);
    Err(StorageError::io("use", &file)(io::Error::other(problem)))
}

fn is_foreign(group: GroupId, owners: &Owners, config: &StoreConfig) -> bool {
    config.cores > 1 && owners.of(group, config.cores) != config.core
}

fn check_core(head: &CheckpointHead, config: &StoreConfig, path: &Path) -> Result<(), StorageError> {
    if head.core as usize == config.core {
        return Ok(());
    }
    let problem = format!("it belongs to core {}, but this is core {}", head.core, config.core);
    Err(StorageError::FileDamaged { file: path.to_path_buf(), problem })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::{PartitionIndex, TimestampMs};

    use super::*;
    use crate::io::sim::SimDisk;
    use crate::log::{CacheShare, CoreLimits};
    use crate::types::{EntryKind, RaftIndex, Term};

    const GROUP: GroupId = GroupId(7);

    fn entry(index: u64, term: u64) -> WalRecord {
        let entry = LogEntry { index: RaftIndex(index), term: Term(term), kind: EntryKind::Noop, data: Bytes::new() };
        WalRecord::Entry { group: GROUP, entry }
    }

    /// A replay that starts from a checkpoint in which entries 1 and 2 are committed, with these terms.
    fn from_checkpoint(terms: [u64; 2]) -> Replay {
        let shared = CoreShared::new(SimDisk::new(1).disk(), CoreLimits::default(), CacheShare::default());
        let mut replay = Replay::new(Rc::new(LogConfig::default()), shared);
        let descriptor = LogDescriptor {
            topic_id: [1; 16],
            topic: "t".to_owned(),
            partition: PartitionIndex(0),
            dir: "/data/t-0".into(),
            voters: vec![1, 2, 3],
            created: TimestampMs(0),
            ..LogDescriptor::default()
        };
        replay.apply(WalRecord::Create { group: GROUP, descriptor: descriptor.encode() });
        (1..).zip(terms).for_each(|(index, term)| replay.apply(entry(index, term)));
        replay.logs.get_mut(&GROUP).unwrap().commit(RaftIndex(2));
        replay
    }

    fn terms_after(mut replay: Replay, records: &[(u64, u64)]) -> Result<Vec<u64>, StorageError> {
        records.iter().for_each(|(index, term)| replay.apply(entry(*index, *term)));
        let replayed = futures::executor::block_on(replay.finish())?;
        let log = replayed.logs.get(&GROUP).unwrap().borrow();
        Ok((3..=log.last_index().0).map(|index| log.term_at(RaftIndex(index)).unwrap().0).collect())
    }

    #[test]
    fn entries_that_were_replaced_before_the_checkpoint_are_skipped() {
        // The leader of term 1 wrote entries 2 to 5. The leader of term 4 replaced entry 2, committed it and appended
        // more.
        let old = [(2, 1), (3, 1), (4, 1), (5, 1)];
        assert_eq!(terms_after(from_checkpoint([1, 4]), &old).unwrap(), Vec::<u64>::new());
        let then = [&old[..], &[(2, 4), (3, 4), (4, 6)]].concat();
        assert_eq!(terms_after(from_checkpoint([1, 4]), &then).unwrap(), [4, 6]);
    }

    #[test]
    fn a_leader_may_replace_newer_entries_by_older_ones_that_a_majority_had() {
        let records = [(3, 1), (4, 3), (5, 3), (4, 2), (5, 4)];
        assert_eq!(terms_after(from_checkpoint([1, 1]), &records).unwrap(), [1, 2, 4]);
    }

    #[test]
    fn replaced_entries_that_do_not_continue_the_checkpoint_are_skipped() {
        let again = |records: &[(u64, u64)]| {
            let mut behind = from_checkpoint([1, 2]);
            behind.apply(WalRecord::HardState {
                group: GROUP,
                state: HardState { term: Term(2), ..HardState::default() },
            });
            let logs = std::mem::take(&mut behind.logs);
            behind.start_from(logs);
            terms_after(behind, records)
        };
        // Entries 3 to 6 had term 1. The checkpoint's sequence follows entry 4, and its log was truncated before it was
        // encoded.
        assert_eq!(again(&[(5, 1), (6, 1)]).unwrap(), Vec::<u64>::new());
        assert_eq!(again(&[(5, 1), (6, 1), (3, 2), (4, 2)]).unwrap(), [2, 2]);
        assert!(again(&[(3, 2), (5, 2)]).is_err(), "a hole behind what hangs together");
        assert!(again(&[(5, 2)]).is_err(), "of the term that the group is in");
    }

    #[test]
    fn replaced_entries_are_skipped_if_the_checkpoint_lacks_the_term_of_its_last_entry() {
        let mut replay = from_checkpoint([1, 2]);
        let mut logs = std::mem::take(&mut replay.logs);
        logs.get_mut(&GROUP).unwrap().hard_state.term = Term(1);
        replay.start_from(logs);

        assert_eq!(terms_after(replay, &[(5, 1), (3, 2)]).unwrap(), [2]);
    }

    #[test]
    fn any_other_gap_is_an_error() {
        assert!(terms_after(from_checkpoint([1, 1]), &[(4, 1)]).is_err());
        assert!(terms_after(from_checkpoint([1, 4]), &[(3, 1), (3, 4), (5, 4)]).is_err());
    }
}
