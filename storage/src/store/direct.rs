//! The choice between a direct append (`log/direct/`) and the write-ahead log. It goes by a log's pending bytes, not by
//! the size of one batch.

use std::cell::Cell;

use super::unlogged::LARGE_RUN_BYTES;
use super::{Inner, Store};
use crate::error::StorageError;
use crate::log::{DirectAppends, LogRef, PartitionLog, SegmentTransfer, pack, write_direct};

/// On any drive, entries gather once their log has this many times the minimum of a direct append in flight.
const GATHER_FACTOR_MAX: usize = 2;

/// A drive has headroom while all cores together have fewer uncommitted bytes.
const HEADROOM_BYTES: usize = 2 << 20;

/// The bytes of all referenced batches, and the part that the last checkpoint covers.
#[derive(Default)]
pub(super) struct DirectBytes {
    pub(super) written_bytes: Cell<u64>,
    pub(super) covered_bytes: Cell<u64>,
}

impl DirectBytes {
    /// The bytes that a recovery would read from segments.
    pub(super) fn uncovered_bytes(&self) -> u64 {
        self.written_bytes.get() - self.covered_bytes.get()
    }
}

impl Store {
    /// Bytes of batches that were written once, directly to their segments.
    pub fn direct_bytes(&self) -> u64 {
        self.inner.direct.written_bytes.get()
    }
}

impl Inner {
    /// Whether an entry of `bytes` should stay unlogged, to become part of a direct append.
    pub(super) fn gathers(&self, log: &mut PartitionLog, bytes: usize) -> bool {
        let Some(min_bytes) = self.config.direct_min_bytes else { return false };
        let pending_bytes = log.unlogged.bytes_in_wal(self.wal.durable()) + bytes;
        if pending_bytes < LARGE_RUN_BYTES && !log.config().has_bulk_appends && self.has_headroom() {
            return false;
        }
        // A run saves its bytes and costs a sync. The bytes in flight grow with the drive's load.
        let break_even_bytes = || self.wal.break_even_bytes().unwrap_or(usize::MAX).min(GATHER_FACTOR_MAX * min_bytes);
        let is_busy =
            log.config().has_bulk_appends || pending_bytes >= min_bytes && pending_bytes >= break_even_bytes();
        (bytes >= min_bytes || is_busy) && self.takes_run(log)
    }

    /// Whether the drive keeps up with this core. Writing bytes twice then costs less than a sync for each log.
    fn has_headroom(&self) -> bool {
        let memory = &self.shared.memory;
        let in_flight_bytes = memory.unflushed_bytes.get() - memory.committed_bytes.get();
        let share_bytes = (HEADROOM_BYTES / self.config.cores).max(LARGE_RUN_BYTES);
        self.config.direct_follows_drive && in_flight_bytes < share_bytes
    }

    /// Whether the log's waiting entries become a direct append.
    pub(super) fn goes_direct(&self, log: &PartitionLog) -> bool {
        self.config.direct_min_bytes.is_some_and(|min_bytes| log.unlogged.waiting.bytes >= min_bytes)
            && self.takes_run(log)
    }

    fn takes_run(&self, log: &PartitionLog) -> bool {
        let is_beside_wal = || log.descriptor.dir.parent().is_some_and(|it| self.config.wal.dir.starts_with(it));
        let is_allowed = match log.direct.allowed {
            DirectAppends::Never => false,
            DirectAppends::BesideWal => is_beside_wal(),
            DirectAppends::OnAnyDrive => true,
        };
        // If checkpoints fall behind, batches must fill the write-ahead log, which slows the producers.
        let is_covered_soon = self.direct.uncovered_bytes() < self.wal.capacity_bytes();
        // A repair may have to seal the active segment.
        let is_intact = !self.shared.damages.has(log.group());
        is_allowed && is_covered_soon && is_intact && log.takes_direct_appends()
    }

    /// A segment transfer seals the active segment at the commit index, which cuts off uncommitted direct appends.
    /// Their commit may need the segment transfer's receiver, so a checkpoint takes them over.
    pub(super) async fn pack_without_direct_appends(
        &self,
        log: &LogRef,
    ) -> Result<Option<SegmentTransfer>, StorageError> {
        let _pause = log.borrow_mut().pause_direct_appends();
        if !log.borrow().may_seal() {
            // Most entries are committed meanwhile, or covered by another segment transfer's checkpoint.
            self.wait_durable(self.wal.last_appended()).await?;
            drop(self.checkpointing.pass().await);
        }

        let transfer = pack(log).await?;
        let is_blocked =
            |log: &PartitionLog| !log.disk_state.removed && log.direct.awaits_checkpoint() && !log.may_seal();
        if transfer.is_some() || !is_blocked(&log.borrow()) {
            return Ok(transfer);
        }
        // The caller takes an error for one of this log, but a failed checkpoint concerns the whole store.
        let note =
            |error: &StorageError| if error.is_disk_full() { self.note_error(error) } else { self.shared.fail(error) };
        self.checkpoint().await.inspect_err(note)?;
        pack(log).await
    }

    /// Returns false if the entries must go to the write-ahead log instead.
    pub(super) async fn append_directly(&self, log: &LogRef) -> bool {
        let group = log.borrow().group();
        let written = write_direct(log, &self.wal).await.unwrap_or_else(|error| {
            // The next flush gets the same error, and handles it.
            tracing::debug!(%group, %error, "a direct append failed; writing the batches to the write-ahead log instead");
            None
        });
        let Some(written) = written else { return false };
        self.direct.written_bytes.update(|bytes| bytes + written.referenced_bytes);
        self.enqueue_waiter(group, written.waiter);
        self.shared.changed.raise();
        true
    }
}
