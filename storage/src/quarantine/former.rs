//! The records that are kept outside the folder: by earlier releases, or in the files of a write-ahead log.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::{begin_entry, file_bytes, move_durably, move_to_offered, names_in, offered_in, relocate, report, reserve};
use crate::Stride;
use crate::error::StorageError;
use crate::io::Disk;
use crate::log::forgotten::is_lost;
use crate::log::{LogRef, remove_dir};
use crate::store::EARLIER;
use crate::wal::extent::WalFiles;

/// Release 0.4.0 put this file into a directory from which its partition could continue. It has the directory's whole
/// name, if that was shortened.
const RECLAIMABLE: &str = "reclaimable";
const KEPT_STATE_PREFIX: &str = "returned-";

/// Moves the `-stray` and `-fenced` directories of earlier releases into the quarantine. Must precede any store.
pub async fn adopt_former(disk: &dyn Disk, log_dir: &Path) -> Result<(), StorageError> {
    let mut stride = Stride::default();
    for former in names_in(disk, log_dir).await? {
        stride.advance().await;
        let text = former.to_string_lossy();
        if !text.ends_with("-stray") && !text.ends_with("-fenced") {
            continue;
        }

        let dir = log_dir.join(&former);
        let mark = disk.read_file(&dir.join(RECLAIMABLE)).await.ok();
        let name = whole_name(&former, mark.as_deref().unwrap_or_default());
        if mark.is_some() && names_in(disk, &offered_in(log_dir, &name).dir).await?.is_empty() {
            report(&move_to_offered(disk, &dir, log_dir, &name).await?);
        } else {
            let entry = reserve(disk, log_dir, &name).await?;
            relocate(disk, &dir, &entry).await?;
            report(&entry);
        }
    }
    Ok(())
}

/// Moves the segments that an earlier release has renamed to `.lost`. `names` are the files in the log's directory.
pub(crate) async fn adopt_lost_segments(
    disk: &dyn Disk,
    log: &LogRef,
    names: &HashSet<PathBuf>,
) -> Result<(), StorageError> {
    let mut lost: Vec<&PathBuf> = names.iter().filter(|name| is_lost(name)).collect();
    if lost.is_empty() {
        return Ok(());
    }
    lost.sort();

    let descriptor = Rc::clone(log.borrow().descriptor());
    let entry = begin_entry(disk, descriptor.dir.parent().unwrap_or(&descriptor.dir), &descriptor).await?;
    for name in lost {
        move_durably(disk, &descriptor.dir.join(name), &entry.dir.join(name.with_extension(""))).await?;
    }
    Ok(())
}

fn whole_name(former: &Path, mark: &[u8]) -> OsString {
    let marked = Path::new(OsStr::from_bytes(mark)).file_name();
    marked.or(former.file_stem()).unwrap_or_default().to_owned()
}

/// The files of write-ahead logs that a salvage could not replay, and the kept states of returned drives. They stay on
/// their drives.
pub async fn unreplayed_files(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Vec<PathBuf>, StorageError> {
    let mut files = Vec::new();
    for home in log_dirs.iter().map(|log_dir| log_dir.join("thalweg")) {
        for name in names_in(disk, &home).await? {
            if is_kept_state(&name) {
                files.push(home.join(name));
                continue;
            }
            // A change of the number of cores moves such a log out of its core's directory.
            let wal = if is_lost(&name) { home.join(name) } else { home.join(name).join("wal") };
            let names = names_in(disk, &wal).await?;
            files.extend(names.into_iter().filter(|name| is_lost(name)).map(|name| wal.join(name)));
        }
    }
    Ok(files)
}

/// Keeps the write-ahead logs and checkpoints of a drive that has returned.
pub(crate) async fn keep_unreplayed(disk: &dyn Disk, state: &Path) -> Result<(), StorageError> {
    let home = state.parent().unwrap_or(state);
    let taken = names_in(disk, home).await?;
    let mut names = (0..=taken.len()).map(|number| PathBuf::from(format!("{KEPT_STATE_PREFIX}{number}.lost")));
    move_durably(disk, state, &home.join(names.find(|name| !taken.contains(name)).unwrap_or_default())).await
}

/// The size of one of the [`unreplayed_files`].
pub async fn unreplayed_bytes(disk: &dyn Disk, path: &Path) -> Result<u64, StorageError> {
    if !is_kept_state(path) {
        return file_bytes(disk, path).await;
    }

    let mut size_bytes = 0;
    for file in wal_files_of(disk, path).await? {
        size_bytes += file_bytes(disk, &file).await?;
    }
    Ok(size_bytes)
}

/// The files of the write-ahead logs in a returned drive's state. With `thalweg.wal.dir`, they lie behind links.
async fn wal_files_of(disk: &dyn Disk, state: &Path) -> Result<Vec<PathBuf>, StorageError> {
    let mut files = Vec::new();
    let mut states = vec![state.to_path_buf()];
    while let Some(state) = states.pop() {
        for name in names_in(disk, &state).await? {
            if name == Path::new(EARLIER) {
                states.push(state.join(name));
            } else if name.as_os_str().as_bytes().starts_with(b"core-") {
                let wal = state.join(name).join("wal");
                let names = names_in(disk, &wal).await?.into_iter().filter(|name| WalFiles::is_file(name));
                files.extend(names.map(|name| wal.join(name)));
            }
        }
    }
    Ok(files)
}

/// Deletes a returned drive's state, with the records behind its links.
pub(crate) async fn remove_state(disk: &dyn Disk, state: &Path) -> Result<(), StorageError> {
    for file in wal_files_of(disk, state).await? {
        disk.remove_file(&file).await.map_err(StorageError::io("remove", &file))?;
    }
    remove_dir(disk, state).await
}

/// Deletes one of the [`unreplayed_files`] for good.
pub async fn remove_unreplayed(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    assert!(is_lost(path), "{} is in use", path.display());
    if is_kept_state(path) {
        return remove_state(disk, path).await;
    }
    disk.remove_file(path).await.map_err(StorageError::io("remove", path))
}

fn is_kept_state(path: &Path) -> bool {
    is_lost(path) && path.file_name().is_some_and(|name| name.as_bytes().starts_with(KEPT_STATE_PREFIX.as_bytes()))
}
