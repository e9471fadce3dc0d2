//! The damaged logs of a core. Startup, reads, writes and the scrub find them.

use super::{Inner, Store};
use crate::Stride;
use crate::error::StorageError;
use crate::log::check_files;
use crate::types::GroupId;

impl Store {
    /// The groups with damaged logs, each with its first error. A group leaves the list when [`Store::damaged_ranges`]
    /// finds nothing missing, or when its log is removed or replaced.
    pub fn damaged(&self) -> Vec<(GroupId, StorageError)> {
        self.inner.shared.damages.all()
    }

    pub fn is_damaged(&self, group: GroupId) -> bool {
        self.inner.shared.damages.has(group)
    }
}

impl Inner {
    /// Finds the files that are missing after a start, and those whose deletion a crash has interrupted.
    pub(super) async fn look_through_directories(&self) {
        let mut stride = Stride::default();
        for log in self.all_logs() {
            match check_files(&log).await {
                Ok(names) => self.deleter.resume_deletions(self, &log, &names).await,
                Err(error) => log.borrow().note_damage(&error),
            }
            stride.advance().await;
        }
    }
}
