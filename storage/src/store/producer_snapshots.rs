//! Writes and deletes the producer snapshots of a core's checkpoints.
//!
//! **Invariant:** a snapshot is durable before a checkpoint names it, and stays until a durable checkpoint does without
//! it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::checkpoint_file::Checkpoint;
use super::cores::names_in;
use super::open::read_checkpoint;
use crate::error::StorageError;
use crate::io::Disk;
use crate::producer_snapshot::{ProducerSnapshot, SnapshotNumber, used_bytes};

/// Operators filter by this name, so it does not follow the module's path.
const LOGGER: &str = "thalweg_storage::store::annexes";

/// A snapshot is written again after so many checkpoints. Only a start reads it, so damage would otherwise stay until
/// then.
const CHECKPOINTS_PER_SNAPSHOT_MAX: u64 = 100;

/// Used by one checkpoint at a time. Each method takes the checkpoint's path.
#[derive(Default)]
pub(super) struct ProducerSnapshots {
    pub(super) are_allowed: Cell<bool>,
    /// `None` until the files of earlier processes are listed.
    last_number: Cell<Option<SnapshotNumber>>,
    /// The names of all that may exist.
    files: RefCell<Vec<PathBuf>>,
    /// The sizes of those that the next checkpoint may name.
    shared: RefCell<BTreeMap<SnapshotNumber, usize>>,
}

impl ProducerSnapshots {
    /// `None` before [`super::Store::allow_current_formats`].
    pub(super) async fn begin(
        &self,
        disk: &dyn Disk,
        checkpoint: &Path,
    ) -> Result<Option<ProducerSnapshot>, StorageError> {
        if !self.are_allowed.get() {
            return Ok(None);
        }
        if self.last_number.get().is_none() {
            let mut names = names_in(disk, checkpoint.parent().unwrap_or(checkpoint)).await?;
            names.retain(|name| SnapshotNumber::of_file(name).is_some());
            self.last_number.set(names.iter().filter_map(|name| SnapshotNumber::of_file(name)).max());
            self.files.replace(names);
            self.delete_leftovers(disk, checkpoint).await?;
        }

        let number = self.last_number.get().unwrap_or_default().next();
        self.last_number.set(Some(number));
        Ok(Some(ProducerSnapshot::new(number, self.shared.borrow().keys().copied().collect())))
    }

    /// Makes the next checkpoint save the producers of old snapshots from memory, and at a stop those of all.
    pub(super) fn renew(&self, is_closing: bool) {
        let next = self.last_number.get().unwrap_or_default().next();
        self.shared
            .borrow_mut()
            .retain(|number, _| !is_closing && next.checkpoints_since(*number) < CHECKPOINTS_PER_SNAPSHOT_MAX);
    }

    pub(super) async fn write(
        &self,
        disk: &dyn Disk,
        checkpoint: &Path,
        snapshot: &mut ProducerSnapshot,
    ) -> Result<(), StorageError> {
        if snapshot.parts.is_empty() {
            return Ok(());
        }
        let name = PathBuf::from(snapshot.number.file_name());
        let path = checkpoint.with_file_name(&name);
        let parts = std::mem::take(&mut snapshot.parts);
        disk.replace_file_with_parts(&path, parts).await.map_err(StorageError::io("write", &path))?;

        self.files.borrow_mut().push(name);
        self.shared.borrow_mut().insert(snapshot.number, snapshot.size_bytes);
        Ok(())
    }

    /// For a snapshot whose checkpoint is durable.
    pub(super) async fn delete_unused(&self, disk: &dyn Disk, checkpoint: &Path, snapshot: &ProducerSnapshot) {
        let used = used_bytes(&snapshot.inserts);
        // The next checkpoint saves the rest of one that is half unused.
        self.shared
            .borrow_mut()
            .retain(|number, size_bytes| used.get(number).is_some_and(|bytes| 2 * bytes > *size_bytes));

        let is_written = |number: &SnapshotNumber| self.files.borrow().contains(&number.file_name().into());
        assert!(used.keys().all(is_written), "a checkpoint names an annex that was not written");
        self.delete_all_but(disk, checkpoint, &used.into_keys().collect::<Vec<_>>()).await;
    }

    /// Deletes the snapshots of checkpoints that have failed. On a full drive they would take the next one's room.
    pub(super) async fn delete_leftovers(&self, disk: &dyn Disk, checkpoint: &Path) -> Result<(), StorageError> {
        if self.files.borrow().is_empty() {
            return Ok(());
        }
        // A checkpoint can fail after its rename. The sync rules out that a crash brings back the one before.
        let dir = checkpoint.parent().unwrap_or(checkpoint);
        disk.sync_dir(dir).await.map_err(StorageError::sync_dir(dir))?;

        let Ok(durable) = read_checkpoint(disk, checkpoint).await else { return Ok(()) };
        let named: Vec<_> =
            durable.iter().flat_map(Checkpoint::producer_snapshot_paths).map(|(number, _)| number).collect();
        self.delete_all_but(disk, checkpoint, &named).await;
        Ok(())
    }

    async fn delete_all_but(&self, disk: &dyn Disk, checkpoint: &Path, named: &[SnapshotNumber]) {
        self.shared.borrow_mut().retain(|number, _| named.contains(number));
        let is_named = |name: &PathBuf| SnapshotNumber::of_file(name).is_some_and(|number| named.contains(&number));
        let (kept, unused): (Vec<_>, Vec<_>) = self.files.take().into_iter().partition(is_named);
        self.files.replace(kept);

        for path in unused.iter().map(|name| checkpoint.with_file_name(name)) {
            if let Err(error) = disk.remove_file(&path).await {
                tracing::warn!(target: LOGGER, file = %path.display(), %error, "cannot delete an unused annex; it stays until a restart");
            }
        }
    }
}
