//! Sets aside a replica that must go, but may hold the only copy of some records. Its files get another name.
//!
//! **Invariant:** a replica has its directory until its removal is durable. A mark in the directory tells the removal
//! to keep it, also after a crash.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::Store;
use super::deleter::name_aside;
use super::losses::orphans::{self, Orphans};
use crate::error::StorageError;
use crate::io::{Disk, OpenMode};
use crate::log::forgotten::topic_id_in;
use crate::log::{FileKind, FlushMode, LogRef, file_path, flush};
use crate::types::{EntryKind, GroupId, Incarnation};

const MODE: OpenMode = OpenMode { write: true, create_new: false, durable_writes: false };
/// The file that holds a directory's [`Aside::fate`].
const MARK: &str = "aside";

/// The reason why a replica is set aside.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Aside {
    /// Recovered metadata lacks the replica. Its `-stray` directory stays until an operator deletes it.
    Stray,
    /// A replica of this incarnation replaces it. Its `-fenced` directory stays until [`Store::delete_fenced`].
    Fenced(Incarnation),
}

impl Aside {
    /// The end of the directory's name.
    fn fate(self) -> String {
        match self {
            Self::Stray => "stray".to_owned(),
            Self::Fenced(incarnation) => format!("{}-fenced", incarnation.0),
        }
    }

    /// A damaged mark means a stray, which nothing deletes.
    fn of_mark(content: &[u8]) -> Self {
        let incarnation = str::from_utf8(content).ok().and_then(|fate| fate.strip_suffix("-fenced")?.parse().ok());
        incarnation.map_or(Self::Stray, |incarnation| Self::Fenced(Incarnation(incarnation)))
    }
}

/// A `-fenced` directory.
pub(super) struct FencedDir {
    path: PathBuf,
    group: GroupId,
    replaced_by: Incarnation,
}

impl FencedDir {
    /// Recognises `<topic>-<partition>.<group>-<incarnation>-fenced`.
    pub(super) fn parse(path: &Path) -> Option<Self> {
        let (_, suffix) = path.file_name()?.to_str()?.strip_suffix("-fenced")?.rsplit_once('.')?;
        let (group, incarnation) = (suffix.split_once('-')?.0, suffix.rsplit_once('-')?.1);
        let group = GroupId(u64::from_str_radix(group, 16).ok()?);
        Some(Self { path: path.to_path_buf(), group, replaced_by: Incarnation(incarnation.parse().ok()?) })
    }
}

/// The name under which a removed replica's directory is kept, or `None` if it is to be deleted.
pub(super) async fn kept_name(disk: &dyn Disk, dir: &Path, group: GroupId) -> Result<Option<PathBuf>, StorageError> {
    let mark = dir.join(MARK);
    let content = match disk.read_file(&mark).await {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        // Such a directory can be renamed, and not deleted.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Bytes::new(),
        read => read.map_err(StorageError::io("read", &mark))?,
    };
    Ok(Some(unused_name(disk, dir, group, Aside::of_mark(&content)).await))
}

async fn is_missing(disk: &dyn Disk, dir: &Path) -> Result<bool, StorageError> {
    match disk.read_dir(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        names => names.map(|_| false).map_err(StorageError::io("list", dir)),
    }
}

/// Makes a stray of an unused directory that is marked, or belongs to another topic: its drive may have been dead while
/// its replica was set aside. Returns whether anything remains at that path.
pub(super) async fn rescue(disk: &dyn Disk, dir: &Path, topic_id: [u8; 16]) -> Result<bool, StorageError> {
    let names = match disk.read_dir(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(true),
        names => names.map_err(StorageError::io("list", dir))?,
    };
    let is_marked = names.iter().any(|name| name == Path::new(MARK));
    if is_marked || topic_id_in(disk, dir).await.is_some_and(|id| id != topic_id) {
        return Ok(!orphans::set_aside(disk, dir, Orphans::LeftAside).await?);
    }
    Ok(true)
}

/// A group that is set aside repeatedly gets numbered directories.
async fn unused_name(disk: &dyn Disk, dir: &Path, group: GroupId, reason: Aside) -> PathBuf {
    let fate = reason.fate();
    let (mut aside, mut number) = (dir.with_file_name(name_aside(dir, group, &fate)), 1);
    while disk.read_dir(&aside).await.is_ok() {
        number += 1;
        aside = dir.with_file_name(name_aside(dir, group, &format!("{number}-{fate}")));
    }
    aside
}

impl Store {
    /// Removes replicas like [`Self::remove`], but keeps their files, which other programs can read. The uncommitted
    /// batches form a last segment, because the group may have committed them. The caller must have stopped appending.
    ///
    /// Each replica's result is its directory after [`Self::finish_removals`], or `None` if it has no records or is not
    /// on this core. After an error, such as a full disk, the replica stays in the store.
    pub async fn set_aside(&self, replicas: &[(GroupId, Aside)]) -> Vec<Result<Option<PathBuf>, StorageError>> {
        // The mark must be in the directory that the checkpoint names.
        let dir_of = |group| Some(self.log(group)?.borrow().descriptor().dir.clone());
        let dirs: Vec<_> = replicas.iter().map(|(group, _)| dir_of(*group)).collect();
        // Completing the files overwrites blocks, so a checkpoint must hold the fragments first.
        let checkpointed = self.inner.checkpoint().await;
        let mut results = Vec::with_capacity(replicas.len());
        for ((group, reason), dir) in replicas.iter().zip(dirs) {
            results.push(self.mark_and_remove(*group, dir, *reason, checkpointed.clone()).await);
        }
        results
    }

    /// Deletes the `-fenced` directories for which `is_obsolete` holds, given the incarnation that replaces them.
    pub fn delete_fenced(&self, is_obsolete: impl Fn(GroupId, Incarnation) -> bool) {
        let deleter = &self.inner.deleter;
        for dir in deleter.fenced.borrow_mut().extract_if(.., |dir| is_obsolete(dir.group, dir.replaced_by)) {
            tracing::info!(dir = %dir.path.display(), "deleting the records from before a recovery");
            deleter.doom(&self.inner, dir.path, true, 0);
        }
    }

    async fn mark_and_remove(
        &self,
        group: GroupId,
        dir: Option<PathBuf>,
        reason: Aside,
        checkpointed: Result<(), StorageError>,
    ) -> Result<Option<PathBuf>, StorageError> {
        let Some((log, dir)) = self.log(group).zip(dir) else { return Ok(None) };
        let check_place = || match log.borrow().descriptor().dir == dir {
            true => Ok(()),
            false => {
                Err(StorageError::io("keep", &dir)(io::Error::other("the replica has moved to another directory")))
            }
        };
        let is_empty = log.borrow().next_offset() == log.borrow().log_start_offset();
        let disk = &self.inner.shared.disk;
        // A dead drive keeps its directories.
        if is_empty || log.borrow().is_on_dead_drive() || is_missing(disk.as_ref(), &dir).await? {
            check_place()?;
            self.remove(group);
            return Ok(None);
        }
        checkpointed?;
        // A damaged log leaves what it has.
        flush(&log, FlushMode::Shutdown).await.or_else(|error| if error.is_damage() { Ok(()) } else { Err(error) })?;
        self.write_uncommitted(&log).await?;
        self.sync_all_files(&dir).await?;

        let (aside, mark) = (unused_name(disk.as_ref(), &dir, group, reason).await, dir.join(MARK));
        disk.replace_file(&mark, reason.fate().into()).await.map_err(StorageError::io("write", &mark))?;
        check_place()?;
        self.remove(group);
        Ok(Some(aside))
    }

    /// The log must not commit these batches itself: after a crash it is an ordinary replica again.
    async fn write_uncommitted(&self, log: &LogRef) -> Result<(), StorageError> {
        let (path, batches) = {
            let log = log.borrow();
            let entries =
                log.entries_in_memory().filter(|it| it.index > log.commit_index() && it.kind == EntryKind::Batch);
            let batches: Vec<Bytes> = entries.filter_map(|entry| Some(log.sendable(entry)?.data)).collect();
            (file_path(&log.descriptor().dir, log.high_watermark(), FileKind::Log), batches.concat())
        };
        if batches.is_empty() {
            return Ok(());
        }
        self.inner.shared.disk.replace_file(&path, batches.into()).await.map_err(StorageError::io("write", &path))
    }

    /// Syncs all files in `dir`, because later checkpoints will not hold their fragments.
    async fn sync_all_files(&self, dir: &Path) -> Result<(), StorageError> {
        let disk = &self.inner.shared.disk;
        for name in disk.read_dir(dir).await.map_err(StorageError::io("list", dir))? {
            let path = dir.join(name);
            let file = disk.open(&path, MODE).await.map_err(StorageError::io("open", &path))?;
            file.fdatasync().await.map_err(StorageError::sync(&path))?;
        }
        disk.sync_dir(dir).await.map_err(StorageError::sync(dir))
    }
}
