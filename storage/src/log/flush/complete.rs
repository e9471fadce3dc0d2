//! Completes the files at a clean shutdown, so that Kafka's tools can read every record.
//!
//! The checkpoint already holds the fragments, so a crash here loses nothing. They are overwritten after the next
//! start.

use super::auxiliary::{write_epochs, write_producer_snapshot};
use super::prepare::tidy_directory;
use super::roll::write_fragments;
use crate::error::StorageError;
use crate::log::{LogRef, PartitionLog};

pub(super) async fn complete_files(log: &LogRef) -> Result<(), StorageError> {
    let has_changed = {
        let log = log.borrow();
        log.disk_state.incomplete && !log.disk_state.removed && !log.is_untouched()
    };
    if !has_changed {
        return Ok(());
    }
    tidy_directory(log).await?;
    log.borrow_mut().direct.forget_ahead();
    write_fragments(log).await?;
    write_epochs(log).await;
    write_producer_snapshot(log).await;
    let mut log = log.borrow_mut();
    log.disk_state.incomplete = false;
    // The bytes after `written` must be truncated before the next write.
    if let Some(active) = log.segments.back_mut().and_then(|segment| segment.active.as_mut()) {
        active.prepared = Default::default();
    }
    Ok(())
}

impl PartitionLog {
    /// Whether no segment was ever written, which leaves no files to complete.
    fn is_untouched(&self) -> bool {
        self.segments.is_empty() && self.flushed.next_offset == self.descriptor.start.next_offset
    }
}
