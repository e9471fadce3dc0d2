//! The migration of a log to another core of its node (ADR 0027). Its files stay in place, and its state moves
//! from one core's checkpoint to the other's.
//!
//! | step | after a crash, the log is on |
//! |---|---|
//! | [`Owners`] lists the group with its current core | the old core |
//! | the old core parks the log: [`Store::park`] | the old core |
//! | the new core writes the parked log to a checkpoint: [`Store::take_parked`] | the old core |
//! | `Owners` lists the group with the new core | the new core |
//! | the new core resumes the log, and the old core forgets it | the new core |
//!
//! **Invariant:** the segments of a parked log do not change, so both cores' copies of its state are valid.

use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use thalweg_protocol::ProducerId;

use super::losses::OWNERS_SEEN;
use super::open::recovered;
use super::{Owners, RecoveredGroup, Store};
use crate::codec::Reader;
use crate::error::StorageError;
use crate::log::producers::Aborts;
use crate::log::{Direct, PartitionLog, STATE_VERSION, contain, sync_files, write_committed_so_far};
use crate::rope::Rope;
use crate::stride::in_one_step;
use crate::types::GroupId;

/// The state of a migrating log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ParkedLog {
    /// The state in the checkpoint's encoding.
    pub(super) encoded: Bytes,
    /// No checkpoint has this, nor the next field.
    pub(super) aborts: Vec<(ProducerId, Aborts)>,
    pub(super) installed_at: Option<Instant>,
}

pub(super) struct Parked {
    pub(super) state: ParkedLog,
    /// The direct appends that this core's write-ahead log refers to, in case the log stays here.
    direct: Direct,
}

impl Store {
    /// Whether the log is undamaged, and is not being moved, compacted or cut by retention. The parked state has no
    /// list of the segments that await deletion.
    pub fn may_park(&self, group: GroupId) -> bool {
        let is_quiet = |log: &PartitionLog| log.is_append_only() && log.disk_state.doomed.is_empty();
        let is_intact = !self.inner.shared.damages.has(group);
        is_intact && !self.is_disk_full() && self.log(group).is_some_and(|log| is_quiet(&log.borrow()))
    }

    /// Takes a log out of service, while checkpoints keep its state. The caller must have stopped appending to it.
    /// Returns `None` if the log must stay. In both cases all its records are durable afterwards.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn park(&self, group: GroupId) -> Result<Option<ParkedLog>, StorageError> {
        self.log(group).inspect(|log| self.inner.log_in_full(&mut log.borrow_mut()));
        let state = self.try_park(group).await?;
        // A reopened Raft group treats its whole log as durable, and acknowledges it. Also, if the log later returns to
        // this core, the checkpoint that adopts it must cover all its earlier records here.
        self.inner.wait_durable(self.inner.wal.last_appended()).await?;
        Ok(state)
    }

    async fn try_park(&self, group: GroupId) -> Result<Option<ParkedLog>, StorageError> {
        let inner = &self.inner;
        let Some(log) = self.log(group) else { return Ok(None) };
        // A checkpoint in progress would otherwise encode the log after it has ended.
        let _checkpoints = inner.checkpointing.pass().await;
        let gate = log.borrow().writing.clone();
        let _writing = gate.pass().await;
        inner.tolerate_full_disk(contain(&log, write_committed_so_far(&log)).await)?;
        contain(&log, sync_files(&log)).await?;
        if !self.may_park(group) || !log.borrow().swaps().is_empty() {
            return Ok(None);
        }
        let (mut log, mut state) = (log.borrow_mut(), Rope::new());
        log.encode_state(&mut state);
        log.end();
        let state = ParkedLog {
            encoded: state.into_bytes(),
            aborts: log.producers.all_aborts(),
            installed_at: log.installed_at,
        };
        inner.logs.borrow_mut().remove(&group);
        inner
            .parked
            .borrow_mut()
            .insert(group, Parked { state: state.clone(), direct: std::mem::take(&mut log.direct) });
        Ok(Some(state))
    }

    /// Makes another core's parked log durable on this core. Returns false on a full disk.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn take_parked(&self, group: GroupId, state: ParkedLog) -> Result<bool, StorageError> {
        assert!(self.log(group).is_none(), "group {group} is on core {} already", self.inner.config.core);
        self.inner.parked.borrow_mut().insert(group, Parked { state, direct: Direct::default() });
        self.inner.try_checkpoint().await
    }

    /// Puts a log that this core owns into service, whether it was parked or not.
    pub fn resume(&self, group: GroupId) -> Option<RecoveredGroup> {
        let inner = &self.inner;
        let parked = inner.parked.borrow_mut().remove(&group);
        if let Some(Parked { state, direct }) = parked {
            let config = Rc::new(inner.config.log_config.clone());
            let log = in_one_step(PartitionLog::decode_state(
                &mut Reader::new(state.encoded),
                STATE_VERSION,
                &config,
                &inner.shared,
            ));
            let mut log =
                log.unwrap_or_else(|error| unreachable!("group {group} was encoded by this process: {error}"));
            state.aborts.into_iter().for_each(|(id, aborts)| log.producers.set_aborts(id, aborts));
            log.installed_at = state.installed_at;
            (log.direct, log.disk_state.incomplete) = (direct, true);
            inner.replace_log(group, log);
        }
        self.log(group).map(recovered)
    }

    /// Records the generation of the committed list of owners, before a migrated log takes records. An older list would
    /// otherwise revive the other core's state unnoticed.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn record_owners(&self) -> Result<(), StorageError> {
        let owners = Owners::read(self.disk(), self.log_dirs()).await?;
        let path = self.inner.config.wal.dir.with_file_name(OWNERS_SEEN);
        let content = Bytes::from(owners.generation.to_string());
        self.disk().replace_file(&path, content).await.map_err(StorageError::io("write", &path))
    }

    /// Ends a migration with the list that every drive has. Drops the parked state of a log that another core owns.
    pub fn end_migration(&self, group: GroupId, owners: &Owners) {
        self.inner.owners_generation.set(owners.generation);
        if owners.is_elsewhere(group, self.inner.config.core) {
            self.inner.parked.borrow_mut().remove(&group);
        }
    }
}
