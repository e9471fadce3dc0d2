//! Finds the cores' state in the directories of `log.dirs`, and detects a missing core.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::Owners;
use crate::error::StorageError;
use crate::io::Disk;
use crate::types::GroupId;

/// The file with the number of cores, beside the cores' directories on every drive. It reveals a missing core.
const COUNT: &str = "cores";

/// The remedy for a missing core, for error messages.
pub const REBUILD_ADVICE: &str = "put its drive back and check log.dirs. Keep all data directories, which may hold the last copy \
     of a partition: see \"Rebuilding a node\" in docs/operations/recovery.md";

/// Cores whose write-ahead logs are missing, with their groups' votes and acknowledged entries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LostCores {
    /// Group `g` was on core `g % of`, unless it had migrated.
    pub of: usize,
    pub lost: Vec<usize>,
    pub migrated: BTreeMap<GroupId, usize>,
}

impl fmt::Display for LostCores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lost: Vec<String> = self.lost.iter().map(ToString::to_string).collect();
        let (count, lost) = (self.of, lost.join(", "));
        write!(f, "there were {count} cores, and the write-ahead log of core {lost} is in no directory of log.dirs")
    }
}

/// Core `n`'s directory, as the broker's configuration places it.
pub(super) fn core_dir(log_dirs: &[PathBuf], core: usize) -> PathBuf {
    let dir = log_dirs.get(core % log_dirs.len().max(1)).cloned().unwrap_or_default();
    dir.join("thalweg").join(format!("core-{core}"))
}

/// The core whose directory has this name.
pub(super) fn core_named(name: &Path) -> Option<usize> {
    name.to_str()?.strip_prefix("core-")?.parse().ok()
}

/// The cores that wrote these directories, in order.
pub(super) async fn find_cores(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Vec<(usize, PathBuf)>, StorageError> {
    let mut cores = Vec::new();
    for log_dir in log_dirs {
        let dir = log_dir.join("thalweg");
        for name in names_in(disk, &dir).await? {
            cores.extend(core_named(&name).map(|core| (core, dir.join(&name))));
        }
    }
    cores.sort();
    Ok(cores)
}

/// Finds the cores whose state was on a missing or replaced drive.
pub(super) async fn find_missing(
    disk: &dyn Disk,
    log_dirs: &[PathBuf],
    found: &[(usize, PathBuf)],
) -> Result<Option<LostCores>, StorageError> {
    let mut missing: Option<LostCores> = None;
    for log_dir in log_dirs {
        let file = count_path(log_dir);
        let Some(of) = read_count(disk, &file).await? else { continue };
        let lost: Vec<usize> = (0..of).filter(|core| found.iter().all(|(other, _)| other != core)).collect();
        if lost.is_empty() {
            // Another directory may have an outdated count, if it was out of use for a while.
            return Ok(None);
        }
        let migrated = Owners::read(disk, log_dirs).await?.migrated;
        let before = missing.get_or_insert(LostCores { of, lost, migrated }).of;
        if before != of {
            // The groups of the lost cores cannot be determined.
            let problem = format!(
                "the stored core counts disagree ({of} and {before}), and a write-ahead log is missing; {REBUILD_ADVICE}"
            );
            return Err(StorageError::FileDamaged { file, problem });
        }
    }
    Ok(missing)
}

pub(super) fn count_path(log_dir: &Path) -> PathBuf {
    log_dir.join("thalweg").join(COUNT)
}

pub(super) async fn has_count(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<bool, StorageError> {
    for log_dir in log_dirs {
        if read_count(disk, &count_path(log_dir)).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) async fn read_count(disk: &dyn Disk, path: &Path) -> Result<Option<usize>, StorageError> {
    match disk.read_file(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => {
            let read = read.map_err(StorageError::io("read", path))?;
            parse_count(path, &read).map(Some)
        }
    }
}

pub(super) fn parse_count(path: &Path, bytes: &[u8]) -> Result<usize, StorageError> {
    let count = std::str::from_utf8(bytes).ok().and_then(|number| number.parse().ok());
    let problem =
        || StorageError::FileDamaged { file: path.to_path_buf(), problem: "it does not hold a number".into() };
    count.ok_or_else(problem)
}

/// Stores the number of cores, after creating their directories.
pub(super) async fn note_count(disk: &dyn Disk, log_dirs: &[PathBuf], cores: usize) -> Result<(), StorageError> {
    let mut is_noted = true;
    for log_dir in log_dirs {
        is_noted &= read_count(disk, &count_path(log_dir)).await? == Some(cores);
    }
    if is_noted {
        return Ok(());
    }
    for dir in (0..cores).map(|core| core_dir(log_dirs, core)) {
        disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
    }
    write_count(disk, log_dirs, cores).await
}

pub(super) async fn write_count(disk: &dyn Disk, log_dirs: &[PathBuf], cores: usize) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        let dir = log_dir.join("thalweg");
        disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
        for changed in [&dir, log_dir] {
            disk.sync_dir(changed).await.map_err(StorageError::sync(changed))?;
        }
    }
    for log_dir in log_dirs {
        let (file, count) = (count_path(log_dir), Bytes::from(cores.to_string()));
        disk.replace_file(&file, count).await.map_err(StorageError::io("write", &file))?;
    }
    Ok(())
}

pub(super) async fn names_in(disk: &dyn Disk, dir: &Path) -> Result<Vec<PathBuf>, StorageError> {
    match disk.read_dir(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names.map_err(StorageError::io("list", dir)),
    }
}
