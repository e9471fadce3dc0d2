//! Handles a drive that returns after the node has run without it. The core state on that drive is stale and is set
//! aside. It is still needed for replicas that no other node has. The broker selects those, and the next start adopts
//! them.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;

use super::cores::{core_named, count_path, find_cores, names_in};
use super::open::Scope;
use super::owners::{self, Owners};
use super::rehome::{Lost, recover, staging_in};
use crate::error::StorageError;
use crate::io::Disk;
use crate::log::{LogRef, remove_dir};
use crate::quarantine;
use crate::types::GroupId;

/// The file that lists the groups to adopt, one per line.
const WANTED: &str = "wanted";
/// With this file the state is kept afterwards, for the quarantine.
const KEPT: &str = "kept";
/// The folder with the state of an earlier return, if the drive has failed again before that was adopted. It can have
/// such a folder itself.
pub(crate) const EARLIER: &str = "earlier";

pub(super) fn aside(log_dir: &Path) -> PathBuf {
    log_dir.join("thalweg").join("returned")
}

/// Sets aside the core state in a data directory that is older than the others.
///
/// # Errors
/// When the disk fails.
pub async fn put_aside(disk: Rc<dyn Disk>, log_dir: &Path) -> Result<(), StorageError> {
    let (disk, aside, dir) = (disk.as_ref(), aside(log_dir), log_dir.join("thalweg"));
    remove_dir(disk, &staging_in(log_dir)).await?;
    let cores = find_cores(disk, &[log_dir.to_path_buf()]).await?;
    let present = names_in(disk, &aside).await?;
    let cores_aside: BTreeSet<_> = present.iter().filter_map(|name| core_named(name)).collect();
    let list = owners::path_in(log_dir);
    let has_list = disk.read_file(&list).await.is_ok();

    // A step that a crash has interrupted has moved each of these, or left it.
    let repeats_core = cores.iter().any(|(core, _)| cores_aside.contains(core));
    let repeats_list = has_list && present.iter().any(|name| name == Path::new(owners::FILE_NAME));
    push_down(disk, &aside, repeats_core || repeats_list).await?;

    for (core, from) in cores {
        let to = aside.join(format!("core-{core}"));
        disk.create_dir_all(&aside).await.map_err(StorageError::io("create", &aside))?;
        disk.rename(&from, &to).await.map_err(StorageError::io("rename", &from))?;
        disk.sync_dir(&aside).await.map_err(StorageError::sync(&aside))?;
    }
    if has_list {
        disk.create_dir_all(&aside).await.map_err(StorageError::io("create", &aside))?;
        disk.rename(&list, &aside.join(owners::FILE_NAME)).await.map_err(StorageError::io("rename", &list))?;
        disk.sync_dir(&aside).await.map_err(StorageError::sync(&aside))?;
    }
    let count = count_path(log_dir);
    match disk.remove_file(&count).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(StorageError::io("remove", &count)(error)),
        Err(_) => Ok(()),
        Ok(()) => disk.sync_dir(&dir).await.map_err(StorageError::sync(&dir)),
    }
}

/// Makes the state in `aside` its earlier state if `is_due`, and finishes such a step that a crash has interrupted.
async fn push_down(disk: &dyn Disk, aside: &Path, is_due: bool) -> Result<(), StorageError> {
    let moving = aside.with_extension("moving");
    if is_due {
        quarantine::move_durably(disk, aside, &moving).await?;
    }
    if names_in(disk, &moving).await?.is_empty() {
        return Ok(());
    }
    disk.create_dir_all(aside).await.map_err(StorageError::io("create", aside))?;
    quarantine::move_durably(disk, &moving, &aside.join(EARLIER)).await
}

/// The data directories that hold state which was set aside.
///
/// # Errors
/// When the disk fails.
pub async fn with_returned(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Result<Vec<PathBuf>, StorageError> {
    let mut with = Vec::new();
    for log_dir in log_dirs {
        let aside = aside(log_dir);
        match disk.read_dir(&aside).await {
            Ok(names) if !names.is_empty() => with.push(log_dir.clone()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(StorageError::io("list", &aside)(error));
            }
            _ => {}
        }
    }
    Ok(with)
}

/// Marks these groups for adoption by the next [`super::rehome`].
///
/// # Errors
/// When the disk fails.
pub async fn want_returned(disk: Rc<dyn Disk>, log_dirs: &[PathBuf], groups: &[GroupId]) -> Result<(), StorageError> {
    let text: String = groups.iter().map(|group| format!("{}\n", group.0)).collect();
    for file in log_dirs.iter().map(|log_dir| aside(log_dir).join(WANTED)) {
        disk.replace_file(&file, Bytes::from(text.clone())).await.map_err(StorageError::io("write", &file))?;
    }
    Ok(())
}

/// The groups that a start has sought in all these directories, in vain if they are still lost.
///
/// # Errors
/// When the disk fails.
pub async fn sought_in(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Result<BTreeSet<GroupId>, StorageError> {
    let mut each = Vec::new();
    for log_dir in log_dirs {
        each.push(read_wanted(disk.as_ref(), &aside(log_dir)).await?.unwrap_or_default());
    }
    Ok(each.into_iter().reduce(|all, sought| &all & &sought).unwrap_or_default())
}

async fn read_wanted(disk: &dyn Disk, aside: &Path) -> Result<Option<BTreeSet<GroupId>>, StorageError> {
    let file = aside.join(WANTED);
    let read = match disk.read_file(&file).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(StorageError::io("read", &file))?,
    };
    Ok(Some(String::from_utf8_lossy(&read).lines().filter_map(|line| line.parse().ok()).map(GroupId).collect()))
}

/// Has the state that was set aside kept when it is no longer needed. A recovery may have given up its records.
///
/// # Errors
/// When the disk fails.
pub async fn keep_returned(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        quarantine::write(disk.as_ref(), &aside(log_dir).join(KEPT), Vec::new()).await?;
    }
    Ok(())
}

async fn forget(disk: &dyn Disk, log_dir: &Path) -> Result<(), StorageError> {
    let state = aside(log_dir);
    if !names_in(disk, &state).await?.iter().any(|name| name == Path::new(KEPT)) {
        // After a crash, no start may adopt a log that has lost some of its files.
        let wanted = state.join(WANTED);
        if disk.read_file(&wanted).await.is_ok() {
            disk.remove_file(&wanted).await.map_err(StorageError::io("remove", &wanted))?;
            disk.sync_dir(&state).await.map_err(StorageError::sync(&state))?;
        }
        return quarantine::remove_state(disk, &state).await;
    }
    quarantine::keep_unreplayed(disk, &state).await
}

/// Deletes the state that was set aside, unless it is to be kept.
///
/// # Errors
/// When the disk fails.
pub async fn forget_returned(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        forget(disk.as_ref(), log_dir).await?;
    }
    Ok(())
}

/// Deletes the state that was set aside in each directory from which groups were adopted. Other nodes have the
/// remaining groups.
pub(super) async fn forget_taken(disk: Rc<dyn Disk>, log_dirs: &[PathBuf]) -> Result<(), StorageError> {
    for log_dir in log_dirs {
        if disk.read_file(&aside(log_dir).join(WANTED)).await.is_ok() {
            forget(disk.as_ref(), log_dir).await?;
        }
    }
    Ok(())
}

/// Recovers the logs of the groups that are marked for adoption.
pub(super) async fn take_wanted(
    disk: &Rc<dyn Disk>,
    log_dirs: &[PathBuf],
    lost: &Lost,
) -> Result<Vec<LogRef>, StorageError> {
    let mut logs: Vec<LogRef> = Vec::new();
    for aside in log_dirs.iter().map(|log_dir| aside(log_dir)) {
        let Some(mut wanted) = read_wanted(disk.as_ref(), &aside).await? else { continue };

        // Each group comes from the latest state that has it.
        let mut next = Some(aside);
        while let Some(state) = next {
            let names = disk.read_dir(&state).await.map_err(StorageError::io("list", &state))?;
            let owners = Owners::read_file(disk.as_ref(), &state.join(owners::FILE_NAME)).await?;
            for name in &names {
                let Some(core) = core_named(name) else { continue };
                let replayed =
                    recover(disk, core, &state.join(name), log_dirs, lost, &owners, Scope::Returned(&wanted)).await?;
                logs.extend(replayed.logs.into_values());
            }

            for log in &logs {
                wanted.remove(&log.borrow().group());
            }
            next = names.iter().any(|name| name == Path::new(EARLIER)).then(|| state.join(EARLIER));
        }
    }
    Ok(logs)
}
