//! A transfer's access to one file. A log can have more files than the process may open.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use thalweg_raft_types::Limit;

use super::{TransferFile, find_file};
use crate::error::StorageError;
use crate::io::DiskFile;
use crate::log::segment::Identity;
use crate::log::{LogRef, PartitionLog, Segment};

pub(super) enum Handle {
    /// Survives the deletion of its segment.
    Open { file: Rc<dyn DiskFile>, _counted: Rc<()> },
    /// Opened for each read.
    Closed { log: Weak<RefCell<PartitionLog>>, identity: Identity },
}

impl Handle {
    /// Keeps the file open if the core's limit allows. The oldest segments come first, as they do for retention.
    pub(super) fn new(log: &LogRef, segment: &Segment, file: Rc<dyn DiskFile>) -> Self {
        let shared = Rc::clone(&log.borrow().shared);
        let open_files = Rc::strong_count(&shared.transfer_files) - 1;
        if !Limit::ShippedFiles.is_reached(open_files, shared.limits.transfer_files_max) {
            return Self::Open { file, _counted: Rc::clone(&shared.transfer_files) };
        }
        Self::Closed { log: Rc::downgrade(log), identity: segment.identity.clone() }
    }

    /// A segment that was deleted or replaced ends the transfer, and is no damage.
    pub(super) async fn open(&self, listed: &TransferFile) -> Result<Rc<dyn DiskFile>, StorageError> {
        let (log, identity) = match self {
            Self::Open { file, .. } => return Ok(Rc::clone(file)),
            Self::Closed { log, identity } => (log, identity),
        };
        let gone = || StorageError::LogReplaced { dir: listed.name().into() };
        let log = log.upgrade().ok_or_else(gone)?;

        let file = reopen(&log, identity, listed).await?;
        let is_retained = log.borrow().segments.front().is_some_and(|first| first.base_offset <= listed.base_offset);
        if file.is_none() && is_retained {
            // A busy log's passes would otherwise end each further transfer, too.
            log.borrow_mut().interrupt_compaction();
        }
        file.ok_or_else(gone)
    }
}

/// Returns `None` if the segment was deleted or replaced.
async fn reopen(
    log: &LogRef,
    identity: &Identity,
    listed: &TransferFile,
) -> Result<Option<Rc<dyn DiskFile>>, StorageError> {
    let Some(segment) = log.borrow().segment_at(listed.base_offset).cloned() else { return Ok(None) };
    let file = find_file(log, &segment, listed.kind).await?;

    // Another file may have taken the name.
    let is_replaced = identity.is_retired() || log.borrow().disk_state.removed;
    Ok(file.filter(|_| !is_replaced))
}
