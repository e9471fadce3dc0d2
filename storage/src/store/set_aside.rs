//! Sets aside a replica that is no longer assigned but may hold the only copy of its records. Its files are kept in a
//! `-stray` directory.

use std::path::{Path, PathBuf};

use super::Store;
use super::deleter::name_aside;
use crate::error::StorageError;
use crate::io::OpenMode;
use crate::log::{FlushMode, flush};
use crate::types::GroupId;

const MODE: OpenMode = OpenMode { write: true, create_new: false, durable_writes: false };

impl Store {
    /// Removes a replica like [`Self::remove`], but keeps its files and returns their new directory. Other programs can
    /// read them. They include the uncommitted records, because it is no longer known which of those the group
    /// committed. Returns `None` if the replica has no records or is not on this core. The caller must have stopped
    /// appending to it.
    ///
    /// # Errors
    /// When the disk fails or is full. The replica then stays in the store.
    pub async fn set_aside(&self, group: GroupId) -> Result<Option<PathBuf>, StorageError> {
        let Some(log) = self.log(group) else { return Ok(None) };
        let (dir, is_empty, gate) = {
            let mut log = log.borrow_mut();
            let last = log.last_index();
            log.commit(last);
            let is_empty = log.high_watermark() == log.log_start_offset();
            (log.descriptor().dir.clone(), is_empty, log.writing.clone())
        };
        let disk = &self.inner.shared.disk;
        if is_empty || disk.read_dir(&dir).await.is_err() {
            self.remove(group);
            return Ok(None);
        }
        // Completing the files overwrites blocks, so a checkpoint must hold the fragments first.
        self.inner.checkpoint().await?;
        flush(&log, FlushMode::Shutdown).await?;
        self.sync_all_files(&dir).await?;
        let aside = dir.with_file_name(name_aside(&dir, group, "stray"));
        let _guard = gate.pass().await;
        self.inner.shared.files.close_matching(|path| path.starts_with(&dir));
        disk.rename(&dir, &aside).await.map_err(StorageError::io("rename", &dir))?;
        if let Some(parent) = dir.parent() {
            disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
        }
        self.remove(group);
        Ok(Some(aside))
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
