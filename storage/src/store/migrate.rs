//! A log migrates to another core of its node (docs/adr/0027). Its files stay where they are; only its state changes checkpoints.
//!
//! | step | a start after it finds the log on |
//! |---|---|
//! | [`Owners`](super::Owners) lists the group with its present core | the old core |
//! | the old core parks it: [`Store::park`] | the old core |
//! | the new core has it in a checkpoint, parked too: [`Store::take_parked`] | the old core |
//! | `Owners` lists it with the new core | the new core |
//! | the new core resumes it, and the old one forgets it | the new core |
//!
//! **Invariant:** nobody touches the files of a parked log, so either core's copy is right until `Owners` has decided.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};

use super::open::recovered;
use super::{RecoveredGroup, Store};
use crate::codec::Reader;
use crate::error::StorageError;
use crate::log::{Direct, PartitionLog, STATE_VERSION, contain, sync_files, write_committed_so_far};
use crate::types::GroupId;

/// A log as a checkpoint has it, on its way to another core.
#[derive(Clone)]
pub struct ParkedLog(pub(super) Bytes);

pub(super) struct Parked {
    pub(super) state: ParkedLog,
    /// The references of this core's write-ahead log, in case the log stays.
    direct: Direct,
}

impl Store {
    /// Whether the log is whole, and nothing but appends and retention is under way on it.
    pub fn may_park(&self, group: GroupId) -> bool {
        let is_whole = !self.inner.shared.damages.has(group);
        is_whole && !self.is_disk_full() && self.log(group).is_some_and(|log| log.borrow().is_append_only())
    }

    /// Takes a log out of service; checkpoints keep its state. Nothing may be appended to it any more. `None` where it has to stay.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn park(&self, group: GroupId) -> Result<Option<ParkedLog>, StorageError> {
        let inner = &self.inner;
        let Some(log) = self.log(group) else { return Ok(None) };
        let state = {
            // A checkpoint that is under way would add the log once it is over.
            let _checkpoints = inner.checkpointing.pass().await;
            let gate = log.borrow().writing.clone();
            let _writing = gate.pass().await;
            inner.tolerate_full_disk(contain(&log, write_committed_so_far(&log)).await)?;
            contain(&log, sync_files(&log)).await?;
            if !self.may_park(group) || !log.borrow().swaps().is_empty() {
                return Ok(None);
            }
            let (mut log, mut state) = (log.borrow_mut(), BytesMut::new());
            log.encode_state(&mut state);
            log.end();
            let state = ParkedLog(state.freeze());
            inner.logs.borrow_mut().remove(&group);
            inner.parked.borrow_mut().insert(group, Parked { state: state.clone(), direct: log.direct.hand_on() });
            state
        };
        // Should it ever come back, that checkpoint has to cover all of its records here.
        inner.wait_durable(inner.wal.last_appended()).await?;
        Ok(Some(state))
    }

    /// Makes another core's parked log durable here. False on a full disk.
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
            let log = PartitionLog::decode_state(&mut Reader::new(state.0), STATE_VERSION, &config, &inner.shared);
            let mut log =
                log.unwrap_or_else(|error| unreachable!("group {group} was encoded by this process: {error}"));
            (log.direct, log.disk_state.incomplete) = (direct, true);
            inner.take_place(group, log);
        }
        self.log(group).map(recovered)
    }

    /// Another core owns the log.
    pub fn forget_parked(&self, group: GroupId) {
        self.inner.parked.borrow_mut().remove(&group);
    }
}
