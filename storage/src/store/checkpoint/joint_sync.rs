//! Makes the logs of a checkpoint durable: a few each on their own, and many with one sync of each file system.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;

use thalweg_raft_types::Limit;

use crate::error::StorageError;
use crate::log::{LogRef, contain, sync_files};
use crate::store::Inner;

/// A sync of the file system also waits for the files of other programs, so it must replace many syncs.
const SEPARATE_SYNCS_MAX: usize = 64;

/// The logs that wait for the sync of their file system, by data directory.
#[derive(Default)]
pub(super) struct JointSync(RefCell<BTreeMap<PathBuf, Waiting>>);

#[derive(Default)]
struct Waiting {
    logs: Vec<LogRef>,
    /// As in the checkpoint. A log can move before the sync.
    dirs: Vec<PathBuf>,
}

impl JointSync {
    pub(super) async fn plan(inner: &Inner, dirty_logs: usize) -> Self {
        let are_many = dirty_logs > Limit::SeparateSyncs.for_demand(dirty_logs, SEPARATE_SYNCS_MAX);

        let mut drives = BTreeMap::new();
        for log_dir in &inner.config.log_dirs {
            // The first question opens the file system, whose errors count from then on.
            if inner.shared.disk.can_sync_file_system(log_dir).await && are_many {
                drives.insert(log_dir.clone(), Waiting::default());
            }
        }
        Self(RefCell::new(drives))
    }

    /// Syncs the log's files, or leaves them to [`Self::finish`]. The caller holds the log's gate.
    pub(super) async fn add(&self, log: &LogRef) -> Result<(), StorageError> {
        if self.defer(log) { Ok(()) } else { contain(log, sync_files(log)).await }
    }

    fn defer(&self, handle: &LogRef) -> bool {
        let (mut drives, mut log) = (self.0.borrow_mut(), handle.borrow_mut());
        let Some(waiting) = log.descriptor.dir.parent().and_then(|log_dir| drives.get_mut(log_dir)) else {
            return false;
        };
        if log.is_on_dead_drive() {
            return false;
        }

        if log.disk_state.defer_sync() {
            waiting.dirs.push(log.descriptor.dir.clone());
            waiting.logs.push(LogRef::clone(handle));
        }
        true
    }

    pub(super) async fn finish(self, inner: &Inner) -> Result<(), StorageError> {
        for (log_dir, Waiting { logs, dirs }) in self.0.into_inner() {
            if logs.is_empty() {
                continue;
            }
            let synced = inner.shared.disk.sync_file_system(&log_dir, dirs).await;
            synced.map_err(StorageError::sync(&log_dir)).inspect_err(|error| inner.shared.fail(error))?;
            logs.iter().for_each(|log| log.borrow_mut().disk_state.note_deferred_synced());
        }
        Ok(())
    }
}
