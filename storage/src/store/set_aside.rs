//! Moves a replica that must go, but may hold the only copy of some records, into the [`quarantine`].
//!
//! **Invariant:** a replica has its directory until its removal is durable. A mark in the directory tells the removal
//! to keep it, also after a crash.

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, batches};

use super::Store;
use super::deleter::{PathUser, name_aside};
use crate::error::StorageError;
use crate::io::{Disk, OpenMode};
use crate::log::forgotten::topic_id_in;
use crate::log::{FileKind, FlushMode, LogRef, file_path, flush, read};
use crate::quarantine;
use crate::types::{EntryKind, GroupId, RaftIndex};

const MODE: OpenMode = OpenMode { write: true, create_new: false, durable_writes: false };
/// The file that marks a directory for the quarantine. Its content does not matter.
const MARK: &str = "aside";
/// The size of the segments that a copied tail gets.
const PIECE_BYTES: usize = 8 << 20;

/// Moves a removed replica's directory into the quarantine if it is marked. Returns false if it is to be deleted.
pub(super) async fn keep_if_marked(disk: &dyn Disk, dir: &Path, group: GroupId) -> Result<bool, StorageError> {
    let mark = dir.join(MARK);
    match disk.read_file(&mark).await {
        Ok(_) => quarantine::admit(disk, dir).await,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            // Such a directory can only be renamed in place. A start moves it on, once it has its owner again.
            let kept = dir.with_file_name(name_aside(dir, group, "stray"));
            tracing::error!(dir = %kept.display(), %error, "this removed replica is kept, because it is unreadable");
            quarantine::move_durably(disk, dir, &kept).await.map(|()| true)
        }
        Err(error) => Err(StorageError::io("read", &mark)(error)),
    }
}

async fn is_missing(disk: &dyn Disk, dir: &Path) -> Result<bool, StorageError> {
    match disk.read_dir(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        names => names.map(|_| false).map_err(StorageError::io("list", dir)),
    }
}

/// Moves an unused directory into the quarantine, unless it is an outdated copy of the log that has its name now. Its
/// drive may have been dead while its replica was set aside. Returns whether anything remains at that path.
pub(super) async fn rescue(disk: &dyn Disk, dir: &Path, user: PathUser) -> Result<bool, StorageError> {
    let names = match disk.read_dir(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(true),
        names => names.map_err(StorageError::io("list", dir))?,
    };
    let is_marked = names.iter().any(|name| name == Path::new(MARK));
    if is_marked || user.is_recovered || topic_id_in(disk, dir).await.is_some_and(|id| id != user.topic_id) {
        return Ok(!quarantine::admit(disk, dir).await?);
    }
    Ok(true)
}

/// The batches after the entry `after` that the log has in memory.
fn batches_in_memory(log: &LogRef, after: RaftIndex) -> Vec<Bytes> {
    let log = log.borrow();
    let entries = log.entries_in_memory().filter(|entry| entry.index > after && entry.kind == EntryKind::Batch);
    entries.filter_map(|entry| Some(log.sendable(entry)?.data)).collect()
}

impl Store {
    /// Removes replicas like [`Self::remove`]. Their files are in the quarantine after [`Self::finish_removals`], with
    /// the batches that only the write-ahead log or the checkpoint had. The uncommitted batches form a last segment,
    /// because the group may have committed them. The caller must have stopped appending.
    ///
    /// Returns a result for each group. After an error, such as a full disk, the replica stays in the store.
    pub async fn set_aside(&self, groups: &[GroupId]) -> Vec<Result<(), StorageError>> {
        // The mark must be in the directory that the checkpoint names.
        let dir_of = |group: &GroupId| Some(self.log(*group)?.borrow().descriptor().dir.clone());
        let dirs: Vec<_> = groups.iter().map(dir_of).collect();
        // Completing the files overwrites blocks, so a checkpoint must hold the fragments first.
        let checkpointed = self.inner.checkpoint().await;
        let mut results = Vec::with_capacity(groups.len());
        for (group, dir) in groups.iter().zip(dirs) {
            results.push(self.mark_and_remove(*group, dir, checkpointed.clone()).await);
        }
        results
    }

    /// Copies a log's committed local batches from `from` on into the quarantine, before another log replaces it.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn quarantine_tail(&self, log: &LogRef, mut from: KafkaOffset) -> Result<(), StorageError> {
        let end = log.borrow().committed_offset();
        let descriptor = Rc::clone(log.borrow().descriptor());
        if from >= end || log.borrow().is_on_dead_drive() {
            return Ok(());
        }

        let log_dir = descriptor.dir.parent().unwrap_or(&descriptor.dir);
        let mut begun = None;
        while from < end {
            let piece = match read(log, from, end, PIECE_BYTES).await {
                Err(error) if error.is_damage() => return self.link_segments(log, log_dir, from).await,
                found => found?.batches.concat(),
            };
            let headers: Vec<BatchHeader> = batches(&piece).map_while(Result::ok).map(|view| view.header).collect();
            let Some((first, last)) = headers.first().zip(headers.last()) else { return Ok(()) };
            from = last.next_offset();

            let entry = match &begun {
                Some(entry) => entry,
                None => &*begun.insert(quarantine::begin_entry(self.disk(), log_dir, &descriptor).await?),
            };
            quarantine::write(self.disk(), &entry.segment_path(first.base_offset), vec![piece.into()]).await?;
        }
        Ok(())
    }

    /// Makes an entry of the whole files from `from` on, because intact batches may follow a damaged one.
    async fn link_segments(&self, log: &LogRef, log_dir: &Path, from: KafkaOffset) -> Result<(), StorageError> {
        self.inner.checkpoint().await?;
        self.complete_files(log).await?;

        let descriptor = Rc::clone(log.borrow().descriptor());
        let entry = quarantine::begin_entry(self.disk(), log_dir, &descriptor).await?;
        let bases: Vec<_> = log.borrow().segment_sizes().map(|(base, _)| base).collect();
        let first = bases.iter().rposition(|base| *base <= from).unwrap_or(0);
        for base in bases.into_iter().skip(first) {
            let path = file_path(&descriptor.dir, base, FileKind::Log);
            match self.disk().link_if_longer(&path, &entry.segment_path(base), 0).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                linked => _ = linked.map_err(StorageError::io("link", &path))?,
            }
        }
        self.sync_all_files(&entry.dir).await
    }

    async fn mark_and_remove(
        &self,
        group: GroupId,
        dir: Option<PathBuf>,
        checkpointed: Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let Some((log, dir)) = self.log(group).zip(dir) else { return Ok(()) };
        let has_records = log.borrow().next_offset() > log.borrow().log_start_offset();
        let is_on_dead_drive = log.borrow().is_on_dead_drive();

        if has_records && (is_on_dead_drive || is_missing(self.disk(), &dir).await?) {
            // A dead drive keeps its directories.
            self.save_memory(&log).await?;
        } else if has_records {
            checkpointed?;
            self.complete_and_mark(&log, &dir).await?;
        }

        if log.borrow().descriptor().dir != dir {
            return Err(StorageError::io("keep", &dir)(io::Error::other("the replica has moved to another directory")));
        }
        self.remove(group);
        Ok(())
    }

    async fn complete_and_mark(&self, log: &LogRef, dir: &Path) -> Result<(), StorageError> {
        self.complete_files(log).await?;
        self.write_uncommitted(log).await?;
        self.sync_all_files(dir).await?;
        quarantine::write(self.disk(), &dir.join(MARK), Vec::new()).await
    }

    /// A durable checkpoint must hold the fragments.
    async fn complete_files(&self, log: &LogRef) -> Result<(), StorageError> {
        match flush(log, FlushMode::Shutdown).await {
            Err(error) if error.is_damage() => self.save_memory(log).await,
            flushed => flushed,
        }
    }

    /// Makes an entry of the batches that the log's own segments cannot take.
    async fn save_memory(&self, log: &LogRef) -> Result<(), StorageError> {
        let batches = batches_in_memory(log, RaftIndex::ZERO);
        let Some(first) = batches.first().and_then(|batch| BatchHeader::parse(batch).ok()) else { return Ok(()) };
        let Some(log_dir) = self.log_dirs().first() else { return Ok(()) };

        let descriptor = Rc::clone(log.borrow().descriptor());
        let entry = quarantine::begin_entry(self.disk(), log_dir, &descriptor).await?;
        quarantine::write(self.disk(), &entry.segment_path(first.base_offset), batches).await
    }

    /// The log must not commit these batches itself: after a crash it is an ordinary replica again.
    async fn write_uncommitted(&self, log: &LogRef) -> Result<(), StorageError> {
        let commit = log.borrow().commit_index();
        let batches = batches_in_memory(log, commit);
        let Some(first) = batches.first().and_then(|batch| BatchHeader::parse(batch).ok()) else { return Ok(()) };
        let path = file_path(&log.borrow().descriptor().dir, first.base_offset, FileKind::Log);
        quarantine::write(self.disk(), &path, batches).await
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
