//! Turns the remains of a core that has forgotten into a checkpoint with an empty write-ahead log. Its logs keep their
//! records for a recovery, and never vote again.
//!
//! The core's state changes only after `checkpoint.salvaged` is durable. After a crash, that file is itself a finding.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::examine::is_invalid;
use super::{CHECKPOINT, CoreReport, Finding, SALVAGED, WAL, WalId};
use crate::dirs::Renames;
use crate::error::StorageError;
use crate::io::Disk;
use crate::log::forgotten::{LOST_SUFFIX, has_directory_of_other_topic, read_on, read_on_in, topic_id_in};
use crate::log::{CacheShare, CoreLimits, CoreShared, LogConfig, LogDescriptor, LogRef, PartitionLog};
use crate::quarantine;
use crate::store::checkpoint_file::CheckpointWriter;
use crate::store::cores::names_in;
use crate::store::open::{Replay, Replayed, Scope};
use crate::store::rehome::{Lost, recover};
use crate::store::{Owners, Store, StoreConfig};
use crate::types::{GroupId, RaftIndex, WalSequence};
use crate::wal::extent::WalFiles;
use crate::wal::{WalConfig, WalRecord};

pub struct Salvage {
    pub log_dirs: Vec<PathBuf>,
    pub lost_dirs: Vec<PathBuf>,
    /// The first core gets this log if it has none for the controller. The node would otherwise create one that votes.
    pub controller: LogDescriptor,
    /// The limit, for each core, on the batches that are taken from segments after the end of their logs.
    pub read_on_max_bytes: usize,
    /// Partition directories that no log names move into the quarantine, which offers them to recoveries.
    pub sets_orphans_aside: bool,
}

/// The records of a write-ahead log that a reading applies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Applied {
    All,
    CreationsAndRemovals,
    Nothing,
}

/// Salvages each core with a finding. Must run alone, before any store opens.
///
/// # Errors
/// When the disk fails or is full.
pub async fn salvage(disk: &Rc<dyn Disk>, cores: &[CoreReport], how: &Salvage) -> Result<(), StorageError> {
    for core in cores.iter().filter(|core| core.finding == Some(Finding::Interrupted)) {
        install(disk.as_ref(), &core.dir, false).await?;
    }

    let mut used = BTreeSet::new();
    for core in cores.iter().filter(|core| core.finding.is_none()) {
        let intact = read(disk, core, how, Applied::CreationsAndRemovals).await?;
        used.extend(intact.replayed.logs.values().chain(&intact.replayed.removed).map(directory_name));
    }

    for core in cores.iter().filter(|core| core.finding.is_some()) {
        salvage_core(disk, core, how, &mut used).await?;
    }

    if how.sets_orphans_aside {
        for log_dir in &how.log_dirs {
            let names = names_in(disk.as_ref(), log_dir).await?;
            for name in names.iter().filter(|name| is_partition(name) && !used.contains(name.as_os_str())) {
                quarantine::admit_and_offer(disk.as_ref(), &log_dir.join(name)).await?;
            }
        }
    }
    Ok(())
}

/// `used` has the names of the directories that other cores' logs have, and gains those of this core.
async fn salvage_core(
    disk: &Rc<dyn Disk>,
    core: &CoreReport,
    how: &Salvage,
    used: &mut BTreeSet<OsString>,
) -> Result<(), StorageError> {
    let mut remains = match read_remains(disk, core, how).await {
        Err(error) if is_invalid(&error) => read(disk, core, how, Applied::Nothing).await?,
        remains => remains?,
    };

    if core.core == 0 {
        remains.replayed.logs.entry(GroupId::CONTROLLER).or_insert_with(|| {
            let shared = CoreShared::new(Rc::clone(disk), CoreLimits::default(), CacheShare::default());
            let log = PartitionLog::new(GroupId::CONTROLLER, how.controller.clone(), Rc::default(), shared);
            Rc::new(RefCell::new(log))
        });
    }

    let renames = Renames::read(disk.as_ref(), &how.log_dirs).await?;
    let mut checkpoint = CheckpointWriter::new(WalSequence::ZERO, core.core);
    let mut budget_bytes = how.read_on_max_bytes;
    let mut all_twins = Vec::new();
    for log in remains.replayed.logs.values() {
        // The forgotten records may have deleted this topic, and another may have its name.
        let is_partition = log.borrow().group() != GroupId::CONTROLLER;
        if is_partition && has_directory_of_other_topic(log).await || !used.insert(directory_name(log)) {
            continue;
        }
        log.borrow_mut().set_votes_from(LogDescriptor::NEVER_VOTES);

        let mut twins = if is_partition { twins_of(disk.as_ref(), log, &how.log_dirs).await } else { Vec::new() };
        follow_move(disk.as_ref(), log, &mut twins).await;
        read_on(log, &mut budget_bytes).await?;
        for twin in &twins {
            read_on_in(log, twin, &mut budget_bytes).await?;
        }
        all_twins.append(&mut twins);

        // The rehoming that follows applies them to all cores.
        renames.revert(Rc::make_mut(&mut log.borrow_mut().descriptor));
        checkpoint.add(&log.borrow());
    }

    disk.create_dir_all(&core.dir).await.map_err(StorageError::io("create", &core.dir))?;
    for parent in core.dir.ancestors().skip(1).take(2) {
        disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
    }
    let path = core.dir.join(SALVAGED);
    disk.replace_file_with_parts(&path, checkpoint.finish()).await.map_err(StorageError::io("write", &path))?;

    // The store would delete them as the leftovers of moves, and they may have records that the logs lack.
    for twin in &all_twins {
        quarantine::admit(disk.as_ref(), twin).await?;
    }
    install(disk.as_ref(), &core.dir, remains.has_all_records).await
}

/// The directories of the log's partition on other drives. The core may have forgotten a move to one of them.
async fn twins_of(disk: &dyn Disk, log: &LogRef, log_dirs: &[PathBuf]) -> Vec<PathBuf> {
    let descriptor = Rc::clone(log.borrow().descriptor());
    let name = directory_name(log);

    let mut twins = Vec::new();
    for dir in log_dirs.iter().map(|log_dir| log_dir.join(&name)).filter(|dir| *dir != descriptor.dir) {
        if topic_id_in(disk, &dir).await == Some(descriptor.topic_id) {
            twins.push(dir);
        }
    }
    twins
}

/// A log whose own directory is gone continues in its only twin. The forgotten move has taken all its files there.
async fn follow_move(disk: &dyn Disk, log: &LogRef, twins: &mut Vec<PathBuf>) {
    let [twin] = twins.as_slice() else { return };
    let own = log.borrow().descriptor().dir.clone();
    let is_gone = disk.read_dir(&own).await.is_err_and(|error| error.kind() == io::ErrorKind::NotFound);

    if let Some(log_dir) = twin.parent()
        && is_gone
        && !log.borrow().is_on_dead_drive()
    {
        log.borrow_mut().relocate(log_dir);
        twins.clear();
    }
}

struct Remains {
    replayed: Replayed,
    /// The write-ahead log has no record that the logs lack.
    has_all_records: bool,
}

async fn read_remains(disk: &Rc<dyn Disk>, core: &CoreReport, how: &Salvage) -> Result<Remains, StorageError> {
    match core.finding {
        Some(Finding::ForeignLog) => read(disk, core, how, Applied::Nothing).await,
        // Only here may the replay flush: the segments hold no batch that the write-ahead log lacks.
        Some(Finding::Outdated(_)) => {
            let lost = Lost { dirs: how.lost_dirs.clone(), cores: None };
            let owners = Owners::read(disk.as_ref(), &how.log_dirs).await?;
            let replayed = recover(disk, core.core, &core.dir, &how.log_dirs, &lost, &owners, Scope::All).await?;
            Ok(Remains { replayed, has_all_records: true })
        }
        _ => read(disk, core, how, Applied::All).await,
    }
}

/// Reads a core's logs. A core with a finding is read as far as its files are valid.
async fn read(
    disk: &Rc<dyn Disk>,
    core: &CoreReport,
    how: &Salvage,
    applied: Applied,
) -> Result<Remains, StorageError> {
    let config = StoreConfig {
        core: core.core,
        log_dirs: how.log_dirs.clone(),
        lost_dirs: how.lost_dirs.clone(),
        wal: WalConfig::new(core.dir.join(WAL)),
        ..StoreConfig::default()
    };
    let Reading { mut replay, has_all_records } = replay_core(disk, core, &config, applied).await?;

    replay.forget_migrated(&Owners::read(disk.as_ref(), &how.log_dirs).await?, core.core);
    replay.locate(&config).await?;
    let replayed = replay.finish().await?;
    if core.finding.is_some() {
        replayed.load_referenced().await?;
    }
    Ok(Remains { replayed, has_all_records })
}

pub(super) struct Reading {
    pub(super) replay: Replay,
    has_all_records: bool,
}

/// Replays a core in memory, with the replicas that have left it. Touches no segment.
pub(super) async fn replay_core(
    disk: &Rc<dyn Disk>,
    core: &CoreReport,
    config: &StoreConfig,
    applied: Applied,
) -> Result<Reading, StorageError> {
    let is_tolerated = |error: &StorageError| core.finding.is_some() && is_invalid(error);
    let shared = CoreShared::new(Rc::clone(disk), config.limits(), CacheShare::default());
    let mut replay = Replay::new(Rc::new(LogConfig::default()), shared);
    replay.renames = Renames::read(disk.as_ref(), &config.log_dirs).await?;
    replay.may_lose_producers = core.finding.is_some();
    let from = match replay.load_checkpoint(config).await {
        Err(error) if is_tolerated(&error) => WalSequence::ZERO,
        loaded => loaded?,
    };

    let mut has_all_records = applied == Applied::All;
    if applied != Applied::Nothing {
        let mut apply = |_, record: WalRecord| {
            use WalRecord::{Cleared, Create, Entry, Remove};
            // Such a log began in the lost checkpoint.
            if core.finding.is_some() && matches!(record, Entry { .. }) && replay.lacks_log(record.group()) {
                has_all_records = false;
            }
            if applied == Applied::All || matches!(record, Create { .. } | Remove { .. } | Cleared { .. }) {
                replay.apply(record);
            }
        };
        let names = names_in(disk.as_ref(), &config.wal.dir).await?;
        let outcome = WalFiles::open(disk.as_ref(), &config.wal.dir, &names).await?.read(from, &mut apply).await;
        match outcome {
            Err(error) if is_tolerated(&error) => has_all_records = false,
            read => read?,
        }
    }

    Ok(Reading { replay, has_all_records })
}

/// Empties the write-ahead log, and makes the salvaged checkpoint the core's. May be interrupted and repeated.
async fn install(disk: &dyn Disk, core_dir: &Path, has_all_records: bool) -> Result<(), StorageError> {
    let is_salvaged = names_in(disk, core_dir).await?.iter().any(|name| name == Path::new(SALVAGED));
    assert!(is_salvaged, "{} is cleared before it is salvaged", core_dir.display());

    for dir in [&core_dir.join(WAL), core_dir] {
        let names = names_in(disk, dir).await?;
        for name in &names {
            let path = dir.join(name);
            if WalFiles::is_file(name) && !has_all_records {
                let kept = dir.join(lost_name(name, &names));
                tracing::warn!(file = %kept.display(), "this file may have records that cannot be replayed; see `thalweg quarantine list`");
                disk.rename(&path, &kept).await.map_err(StorageError::io("rename", &path))?;
            } else if WalFiles::is_file(name) || WalId::parse(name).is_some() {
                disk.remove_file(&path).await.map_err(StorageError::io("remove", &path))?;
            }
        }
        if !names.is_empty() {
            disk.sync_dir(dir).await.map_err(StorageError::sync(dir))?;
        }
    }

    let salvaged = core_dir.join(SALVAGED);
    disk.rename(&salvaged, &core_dir.join(CHECKPOINT)).await.map_err(StorageError::io("rename", &salvaged))?;
    disk.sync_dir(core_dir).await.map_err(StorageError::sync(core_dir))
}

/// The files are numbered anew after each salvage, so an earlier one may have kept a namesake.
fn lost_name(name: &Path, taken: &[PathBuf]) -> PathBuf {
    let mut kept = name.with_added_extension(LOST_SUFFIX);
    let mut number = 1;
    while taken.contains(&kept) {
        number += 1;
        kept = name.with_extension(format!("{number}.wal.{LOST_SUFFIX}"));
    }
    kept
}

pub(super) fn directory_name(log: &LogRef) -> OsString {
    log.borrow().descriptor().dir.file_name().unwrap_or_default().to_owned()
}

/// Recognises `<topic>-<partition>`.
fn is_partition(name: &Path) -> bool {
    let parts = name.to_str().and_then(|name| name.rsplit_once('-'));
    parts.is_some_and(|(_, partition)| partition.parse::<u32>().is_ok())
}

impl Store {
    /// Lets a log vote from now on, because its group continues from it alone.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn waive_admission(&self, group: GroupId) -> Result<(), StorageError> {
        let Some(log) = self.log(group) else { return Ok(()) };
        if log.borrow().descriptor().votes_from == RaftIndex::ZERO {
            return Ok(());
        }
        log.borrow_mut().set_votes_from(RaftIndex::ZERO);
        self.inner.checkpoint().await
    }
}
