//! Reassigns groups to cores after a change of the number of cores or of `log.dirs`. It runs before any core opens its
//! store.
//!
//! The state of all cores is recovered into memory, and written to a staging directory as one checkpoint per core. A
//! marker file makes the change final. After a crash, the next start repeats the rest from the staging directory.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;

use super::checkpoint_file::CheckpointWriter;
use super::cores::{
    LostCores, REBUILD_ADVICE, core_dir, find_cores, find_missing, names_in, note_count, parse_count, write_count,
};
use super::open::{Replay, Replayed, Scope};
use super::returned::{forget_taken, take_wanted};
use super::set_aside::keep_if_marked;
use super::space::reserve_bytes;
use super::{Owners, StoreConfig};
use crate::dirs::{Renames, commit_paths, record_paths, stage_paths};
use crate::error::StorageError;
use crate::io::{Disk, PlantedBug};
use crate::log::forgotten::is_lost;
use crate::log::{CacheShare, CoreLimits, CoreShared, LogConfig, LogRef, remove_dir, sync_files};
use crate::types::WalSequence;
use crate::wal::WalConfig;

const MARKER: &str = "complete";
/// The entries that one core's replay keeps in memory. Those of all cores are held at the same time.
const REPLAY_BYTES: usize = 4 << 20;
/// Files that one core's replay keeps open.
const OPEN_FILES_MAX: usize = 32;

/// The directories and cores that were lost with dead drives.
#[derive(Clone, Default, Debug)]
pub struct Lost {
    /// Directories that were in `log.dirs`.
    pub dirs: Vec<PathBuf>,
    /// The result of [`missing_cores`], if the node starts without those cores.
    pub cores: Option<LostCores>,
}

/// Finds the cores of the last start whose state is in none of these directories.
///
/// # Errors
/// When the disk fails or its files are invalid.
pub async fn missing_cores(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Result<Option<LostCores>, StorageError> {
    for dir in log_dirs {
        if staged_cores(disk.as_ref(), &staging_in(dir)).await?.is_some() {
            // The cores' state is in the staging directory.
            return Ok(None);
        }
    }
    find_missing(disk.as_ref(), log_dirs, &find_cores(disk.as_ref(), log_dirs).await?).await
}

/// The number of cores of the last start, if a drive is too full for [`rehome`]. With that number the node starts, and
/// its retention can free space. `None` also if the directories changed or cannot be read.
pub async fn cores_on_full_drive(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Option<usize> {
    let mut is_full = false;
    for dir in log_dirs {
        let space = disk.space(dir).await.ok()?;
        is_full |= space.free_bytes < reserve_bytes(space);
        if staged_cores(disk.as_ref(), &staging_in(dir)).await.ok()?.is_some() {
            return None;
        }
    }
    if !is_full {
        return None;
    }
    let old = find_cores(disk.as_ref(), log_dirs).await.ok()?;
    let is_whole = find_missing(disk.as_ref(), log_dirs, &old).await.ok()?.is_none();
    (is_whole && !old.is_empty() && are_in_place(&old, log_dirs, old.len())).then_some(old.len())
}

fn are_in_place(found: &[(usize, PathBuf)], log_dirs: &[PathBuf], cores: usize) -> bool {
    found.iter().cloned().eq((0..cores).map(|core| (core, core_dir(log_dirs, core))))
}

/// Reassigns groups if the number of cores, their places or the paths of `log.dirs` have changed. Must run alone,
/// before any [`super::Store::open`].
///
/// # Errors
/// When the disk fails, or its files are damaged or incomplete.
pub async fn rehome(disk: Rc<dyn Disk>, log_dirs: &[PathBuf], cores: usize, lost: &Lost) -> Result<(), StorageError> {
    let Some(first) = log_dirs.first() else { return Ok(()) };
    for dir in log_dirs {
        // The order of `log.dirs` may have changed since an interrupted run.
        install_staged(disk.as_ref(), &staging_in(dir), log_dirs).await?;
    }
    let old = find_cores(disk.as_ref(), log_dirs).await?;
    check_all_cores_present(disk.as_ref(), log_dirs, &old, lost).await?;
    let back = take_wanted(&disk, log_dirs, lost).await?;
    let owners = Owners::read(disk.as_ref(), log_dirs).await?;
    let renames = Renames::read(disk.as_ref(), log_dirs).await?;
    if back.is_empty() && (old.is_empty() || renames.is_empty() && are_in_place(&old, log_dirs, cores)) {
        note_count(disk.as_ref(), log_dirs, cores).await?;
        record_paths(disk.as_ref(), log_dirs).await?;
        if old.is_empty() {
            return Owners::reset(disk.as_ref(), log_dirs).await;
        }
        return owners.spread(disk.as_ref(), log_dirs).await;
    }
    tracing::info!(from = old.len(), to = cores, "the cores or log.dirs changed: moving every group to its new core");
    let (mut logs, mut removed) = (Vec::new(), Vec::new());
    for (core, dir) in &old {
        let replayed = recover(&disk, *core, dir, log_dirs, lost, &owners, Scope::All).await?;
        logs.extend(replayed.logs.into_values());
        removed.extend(replayed.removed);
    }
    check_each_group_once(&logs, first)?;
    let is_new = |back: &LogRef| logs.iter().all(|log| log.borrow().group() != back.borrow().group());
    let back: Vec<LogRef> = back.into_iter().filter(is_new).collect();
    logs.extend(back);
    // Pending removals must finish here, because the cores start with empty write-ahead logs.
    let is_done = |dir: &PathBuf| {
        logs.iter().any(|log| log.borrow().descriptor().dir == *dir)
            || lost.dirs.iter().any(|lost| dir.starts_with(lost))
    };
    let places = removed.iter().map(|log| (log.borrow().group(), log.borrow().descriptor().dir.clone()));
    for (group, dir) in places.filter(|(_, dir)| !is_done(dir)) {
        if !keep_if_marked(disk.as_ref(), &dir, group).await? {
            remove_dir(disk.as_ref(), &dir).await?;
        }
        // A directory that has left `log.dirs` may be gone altogether.
        if let Some(parent) = dir.parent().filter(|parent| log_dirs.iter().any(|log_dir| log_dir == parent)) {
            disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
        }
    }
    let staging = staging_in(first);
    stage_paths(disk.as_ref(), log_dirs).await?;
    stage(disk.as_ref(), &staging, cores, &logs).await?;
    install_staged(disk.as_ref(), &staging, log_dirs).await?;
    forget_taken(disk, log_dirs).await
}

/// A core keeps an outdated state of a replica that has left it. Only the list of owners tells which one counts.
fn check_each_group_once(logs: &[LogRef], log_dir: &Path) -> Result<(), StorageError> {
    let mut seen = BTreeSet::new();
    for log in logs {
        let group = log.borrow().group();
        if !seen.insert(group) {
            let problem = format!("it is missing or out of date, as two cores have group {group}; {REBUILD_ADVICE}");
            return Err(StorageError::io("use", &super::owners::path_in(log_dir))(io::Error::other(problem)));
        }
    }
    Ok(())
}

pub(super) fn staging_in(log_dir: &Path) -> PathBuf {
    log_dir.join("thalweg").join("rehome")
}

async fn check_all_cores_present(
    disk: &dyn Disk,
    log_dirs: &[PathBuf],
    found: &[(usize, PathBuf)],
    lost: &Lost,
) -> Result<(), StorageError> {
    let twice = found.iter().zip(found.iter().skip(1)).find(|((core, _), (next, _))| core == next);
    if let Some(((core, one), (_, file))) = twice {
        let problem = format!("core {core} also has state in {}: move the older one out of log.dirs", one.display());
        return Err(StorageError::FileDamaged { file: file.clone(), problem });
    }
    match find_missing(disk, log_dirs, found).await? {
        Some(missing) if lost.cores.as_ref() != Some(&missing) => {
            let file = log_dirs.first().cloned().unwrap_or_default();
            Err(StorageError::FileDamaged { file, problem: format!("{missing}; {REBUILD_ADVICE}") })
        }
        _ => Ok(()),
    }
}

/// Recovers the logs of one core.
pub(super) async fn recover(
    disk: &Rc<dyn Disk>,
    core: usize,
    dir: &Path,
    log_dirs: &[PathBuf],
    lost: &Lost,
    owners: &Owners,
    scope: Scope<'_>,
) -> Result<Replayed, StorageError> {
    let replay_bytes = match scope {
        Scope::All => REPLAY_BYTES,
        // This replay must not flush: the directories may belong to rebuilt replicas.
        Scope::Returned(_) => usize::MAX,
    };
    let config = StoreConfig {
        core,
        log_dirs: log_dirs.to_vec(),
        lost_dirs: lost.dirs.clone(),
        wal: WalConfig::new(dir.join("wal")),
        limits: Some(CoreLimits { replay_bytes, open_files_max: OPEN_FILES_MAX, ..CoreLimits::default() }),
        ..StoreConfig::default()
    };
    let shared = CoreShared::new(Rc::clone(disk), config.limits(), CacheShare::default());
    let mut replay = Replay::new(Rc::new(LogConfig::default()), Rc::clone(&shared));
    if !disk.has_planted(PlantedBug::TrustedPaths) {
        replay.renames = Renames::read(disk.as_ref(), log_dirs).await?;
    }
    // State that was set aside has missed the rehomings in between.
    replay.renames.is_incomplete |= !dir.parent().is_some_and(|parent| parent.ends_with("thalweg"));
    let (_wal, replayed) = replay.run(&config, owners, scope).await?;
    replayed.load_referenced().await?;
    // The staged checkpoints rely on the flushes of the replay.
    for log in replayed.logs.values() {
        sync_files(log).await?;
    }
    shared.files.close_all();
    Ok(replayed)
}

/// Writes the cores' checkpoints, and then the marker that makes them final.
async fn stage(disk: &dyn Disk, staging: &Path, cores: usize, logs: &[LogRef]) -> Result<(), StorageError> {
    remove_dir(disk, staging).await?;
    disk.create_dir_all(staging).await.map_err(StorageError::io("create", staging))?;
    for core in 0..cores {
        // The core starts with an empty write-ahead log.
        let mut writer = CheckpointWriter::new(WalSequence::ZERO, core);
        let mine = logs.iter().filter(|log| log.borrow().group().0 % cores as u64 == core as u64);
        mine.for_each(|log| writer.add(&log.borrow()));
        write(disk, &staging.join(core.to_string()), writer.finish()).await?;
    }
    write(disk, &staging.join(MARKER), vec![Bytes::from(cores.to_string())]).await?;
    // The staging directory must be durable before the old state is removed.
    for parent in staging.ancestors().skip(1).take(2) {
        disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
    }
    Ok(())
}

async fn write(disk: &dyn Disk, path: &Path, parts: Vec<Bytes>) -> Result<(), StorageError> {
    disk.replace_file_with_parts(path, parts).await.map_err(StorageError::io("write", path))
}

/// The number of staged cores, or `None` without the marker.
pub(super) async fn staged_cores(disk: &dyn Disk, staging: &Path) -> Result<Option<usize>, StorageError> {
    let marker = staging.join(MARKER);
    match disk.read_file(&marker).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => parse_count(&marker, &read.map_err(StorageError::io("read", &marker))?).map(Some),
    }
}

/// Moves a write-ahead log, or its link, out of its core's directory if a salvage has left files there.
async fn keep_lost_files(disk: &dyn Disk, core: &Path) -> Result<(), StorageError> {
    let wal = core.join("wal");
    if !names_in(disk, &wal).await?.iter().any(|name| is_lost(name)) {
        return Ok(());
    }

    let parent = core.parent().unwrap_or(core);
    let taken = names_in(disk, parent).await?;
    let mut names = (0..=taken.len()).map(|number| PathBuf::from(format!("wal-{number}.lost")));
    let kept = parent.join(names.find(|name| !taken.contains(name)).unwrap_or_default());
    tracing::warn!(dir = %kept.display(), "the files with records that cannot be replayed move here");
    disk.rename(&wal, &kept).await.map_err(StorageError::io("rename", &wal))?;
    disk.sync_dir(parent).await.map_err(StorageError::sync(parent))
}

/// Replaces the cores' directories with the staged state, if the marker exists. May be interrupted and repeated.
async fn install_staged(disk: &dyn Disk, staging: &Path, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    let Some(cores) = staged_cores(disk, staging).await? else { return remove_dir(disk, staging).await };
    for (_, dir) in find_cores(disk, log_dirs).await? {
        keep_lost_files(disk, &dir).await?;
        remove_dir(disk, &dir).await?;
        let parent = dir.parent().unwrap_or(&dir);
        disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
    }
    // The count comes first. If this drive then fails, the count identifies the groups of the missing cores.
    write_count(disk, log_dirs, cores).await?;
    commit_paths(disk, log_dirs).await?;
    Owners::reset(disk, log_dirs).await?;
    for core in 0..cores {
        let from = staging.join(core.to_string());
        let checkpoint = disk.read_file(&from).await.map_err(StorageError::io("read", &from))?;
        let dir = core_dir(log_dirs, core);
        disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
        if let Some(parent) = dir.parent() {
            disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
        }
        write(disk, &dir.join("checkpoint"), vec![checkpoint]).await?;
    }
    let marker = staging.join(MARKER);
    disk.remove_file(&marker).await.map_err(StorageError::io("remove", &marker))?;
    disk.sync_dir(staging).await.map_err(StorageError::sync(staging))?;
    remove_dir(disk, staging).await
}
