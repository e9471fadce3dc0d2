//! The storage side of a replica's repair (`log/repair/`). The caller carries requests and answers between replicas.
//!
//! These futures must run to completion, and may take a checkpoint.

use std::path::PathBuf;

use super::{Inner, Store};
use crate::error::StorageError;
use crate::event::GateGuard;
use crate::log::{
    LogRef, RepairAnswer, RepairRequest, Repaired, continue_in, damaged_ranges, read_for_repair, read_uploaded, repair,
    resume_writing,
};
use crate::types::GroupId;

impl Store {
    /// The ranges that a damaged log lacks. Clears the log's damage when nothing is missing and the log is writable.
    ///
    /// Each suspect segment is read once, so repeated calls are cheap. Ranges can widen in a compacted log.
    ///
    /// # Errors
    /// When the log's drive is dead, or the disk fails or is full.
    pub async fn damaged_ranges(&self, group: GroupId) -> Result<Vec<RepairRequest>, StorageError> {
        let Some((log, _guard)) = self.begin_repair_step(group).await else { return Ok(Vec::new()) };
        let ranges = damaged_ranges(&log, &async || self.inner.checkpoint_appended().await).await;
        self.inner.end_repair_step(&log, ranges, Vec::new())
    }

    /// Reads the first verified batches of a range that another replica lacks. The answer holds at most
    /// `size_max_bytes` and 1 MiB, but at least one batch. It skips a part that this replica has deleted or finds
    /// damaged.
    ///
    /// # Errors
    /// When the disk fails for a reason other than damage.
    pub async fn read_for_repair(
        &self,
        group: GroupId,
        request: &RepairRequest,
        size_max_bytes: usize,
    ) -> Result<RepairAnswer, StorageError> {
        match self.log(group) {
            Some(log) => read_for_repair(&log, *request, size_max_bytes).await,
            None => Ok(RepairAnswer::nothing(*request)),
        }
    }

    /// Repairs a piece of a tiered log from the remote store.
    ///
    /// # Errors
    /// As [`Self::repair`], and when the store fails.
    pub async fn repair_from_uploads(&self, group: GroupId) -> Result<Repaired, StorageError> {
        let Some(log) = self.log(group).filter(|log| !log.borrow().remote().is_empty()) else {
            return Ok(Repaired::Useless);
        };
        for request in self.damaged_ranges(group).await? {
            let answer = read_uploaded(&log, request).await?;
            if self.repair(group, &answer).await? == Repaired::Progress {
                return Ok(Repaired::Progress);
            }
        }
        Ok(Repaired::Useless)
    }

    /// Verifies a peer's answer and stores the part that this log lacks. Successive answers may come from different
    /// peers.
    ///
    /// # Errors
    /// [`StorageError::FileDamaged`] for an invalid answer. Otherwise as [`Self::damaged_ranges`].
    pub async fn repair(&self, group: GroupId, answer: &RepairAnswer) -> Result<Repaired, StorageError> {
        let Some((log, _guard)) = self.begin_repair_step(group).await else { return Ok(Repaired::Useless) };
        let repaired = repair(&log, answer, &async || self.inner.checkpoint_appended().await).await;
        self.inner.end_repair_step(&log, repaired, Repaired::Useless)
    }

    /// Continues a log that is unwritable or on a dead drive, in `dir` or else in its own directory. It keeps its Raft
    /// state and its unflushed entries. The segments that it cannot reach become damaged ranges. The change is durable
    /// on return.
    ///
    /// The old directory is kept until a start finds the log intact.
    ///
    /// # Errors
    /// When the directory is on a dead drive, or the disk fails or is full.
    pub async fn continue_log(&self, group: GroupId, dir: Option<PathBuf>) -> Result<(), StorageError> {
        let (inner, Some(log)) = (&self.inner, self.log(group)) else { return Ok(()) };
        let gate = log.borrow().damage.repairing.clone();
        let _guard = gate.pass().await;
        let checkpoint = async || inner.checkpoint_appended().await;
        let continued = async {
            if let Some(dir) = dir.filter(|dir| *dir != log.borrow().descriptor.dir) {
                // The checkpoint that names the directory must cover the references to the old one.
                inner.wait_durable(inner.wal.last_appended()).await?;
                let _checkpoints = inner.checkpointing.pass().await;
                // Files of an earlier move or of a deleted topic would be taken for this log's.
                inner.deleter.remove_twin(inner, &dir, &log).await?;
                continue_in(&log, &dir).await?;
            }
            log.borrow().check_drive()?;
            checkpoint().await?;
            resume_writing(&log, &checkpoint).await
        };
        inner.end_repair_step(&log, continued.await, ())
    }

    /// Waits for the log's previous repair step. Returns `None` unless the log is damaged.
    async fn begin_repair_step(&self, group: GroupId) -> Option<(LogRef, GateGuard)> {
        let log = self.log(group)?;
        let gate = log.borrow().damage.repairing.clone();
        let guard = gate.pass().await;
        let is_damaged = self.inner.shared.damages.has(group) && !log.borrow().disk_state.removed;
        is_damaged.then_some((log, guard))
    }
}

impl Inner {
    /// Takes a checkpoint that covers all appended records.
    async fn checkpoint_appended(&self) -> Result<(), StorageError> {
        self.wait_durable(self.wal.last_appended()).await?;
        self.checkpoint().await
    }

    /// Turns the failure of a step whose log or segment was replaced meanwhile into `nothing`.
    fn end_repair_step<T>(&self, log: &LogRef, result: Result<T, StorageError>, nothing: T) -> Result<T, StorageError> {
        match result {
            Err(error @ StorageError::SyncFailed { .. }) => Err(error),
            Err(StorageError::SegmentReplaced { .. }) => Ok(nothing),
            _ if log.borrow().disk_state.removed => Ok(nothing),
            result => result.inspect_err(|error| self.note_error(error)),
        }
    }
}
