//! Keeps the `.log` files of an interrupted delivery, so that the next attempt can skip them.

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use crate::error::StorageError;
use crate::log::segment::file_names::parse_log_path;
use crate::log::segment::parse_cleaned_name;
use crate::log::{CoreShared, LogRef, PartitionLog};
use crate::time::after;

/// The generations reserved for rewrites of the old log during the transfer.
const GENERATIONS_BETWEEN: u32 = 1 << 10;
/// Files that no delivery has used for this long are deleted, because the replica has caught up without them.
const KEPT_MS_MAX: i64 = 600_000;

/// The delivered files in a log's directory.
#[derive(Default)]
pub(in crate::log) struct Delivered {
    /// The time since which such files may lie unused.
    pub(super) kept_since: Option<Instant>,
    /// Each delivery in progress holds a clone.
    pub(super) hold: Rc<()>,
}

impl PartitionLog {
    /// The generation of delivered files. No segment has it, and a restart does not change it.
    pub(super) fn delivery_generation(&self) -> u32 {
        let taken = self.segments.iter().map(|segment| segment.rewritten.generation).max().unwrap_or(0);
        (taken / GENERATIONS_BETWEEN + 2).saturating_mul(GENERATIONS_BETWEEN)
    }

    /// Whether a `.cleaned` file is the `.log` file of an interrupted delivery.
    pub(in crate::log) fn may_resume_delivery(&self, name: &Path, generation: u32) -> bool {
        parse_log_path(name).is_some() && generation == self.delivery_generation()
    }

    pub(super) fn delivered_files<'a>(&self, names: &'a [PathBuf]) -> Vec<&'a PathBuf> {
        let is_delivered =
            |name: &Path| parse_cleaned_name(name).is_some_and(|(_, it)| self.may_resume_delivery(name, it));
        names.iter().filter(|name| is_delivered(name)).collect()
    }

    /// Starts the expiry of the delivered files among `names`.
    pub(in crate::log) fn note_delivered_files(&mut self, names: &[PathBuf]) {
        if !self.delivered_files(names).is_empty() {
            self.delivered.kept_since = Some(self.shared.instant());
        }
    }
}

/// Deletes the files of an interrupted delivery after they have expired.
pub(crate) async fn drop_stale_delivery(log: &LogRef) -> Result<(), StorageError> {
    let is_stale = || {
        let log = log.borrow();
        let is_expired = |since: Instant| log.shared.instant() > after(since, KEPT_MS_MAX);
        let is_unused = Rc::strong_count(&log.delivered.hold) == 1 && !log.disk_state.removed;
        is_unused && log.delivered.kept_since.is_some_and(is_expired)
    };
    if !is_stale() {
        return Ok(());
    }
    // A delivery passes the gate before it looks at the files.
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    if !is_stale() {
        return Ok(());
    }
    log.borrow_mut().delivered.kept_since = None;
    let (shared, dir) = (Rc::clone(&log.borrow().shared), log.borrow().descriptor.dir.clone());
    let names = shared.disk.read_dir(&dir).await.map_err(StorageError::io("list", &dir))?;
    let stale = log.borrow().delivered_files(&names);
    for name in stale {
        remove_file(&shared, &dir.join(name)).await?;
    }
    Ok(())
}

/// Also closes the file's cached handle, through which a later file of the same name would not be seen.
pub(super) async fn remove_file(shared: &CoreShared, path: &Path) -> Result<(), StorageError> {
    shared.files.close(path);
    match shared.disk.remove_file(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StorageError::io("remove", path)),
    }
}
