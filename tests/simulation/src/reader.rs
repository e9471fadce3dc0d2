//! Fetches and DeleteRecords, as tasks on a core. The model checks their responses.

use std::rc::Rc;
use std::time::Duration;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchView;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::{ReplicaHost as _, log_start};
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogRef, ReadStart, read};

use super::faults::Fault;
use super::model::{History, Observation, Read};
use super::process::SimCore;

const DELETE_TIME_MAX: Duration = Duration::from_secs(2);

impl SimCore {
    /// Fetches from a leader or a follower, starting `percent` into its log.
    pub(super) fn fetch(&self, group: GroupId, percent: i64, size_max_bytes: usize) {
        let (core, Some(log)) = (self.clone(), self.store.log(group)) else { return };
        self.spawn(async move {
            let from = offset_at(&log, percent);
            // A damaged replica answers with an error.
            let _refused = core.read(&log, from, size_max_bytes).await;
        });
    }

    /// Returns the offset after the last batch, if there was one.
    pub(super) async fn read(
        &self,
        log: &LogRef,
        from: KafkaOffset,
        size_max_bytes: usize,
    ) -> Result<Option<KafkaOffset>, StorageError> {
        let (history, end) = (History::of(&log.borrow()), log.borrow().high_watermark());
        let last_stable = log.borrow().last_stable_offset().max(from);
        let start = ReadStart::new(&log.borrow(), from);
        let commit = log.borrow().last_committed();
        let was_open = self.partition(history.group).is_some();
        let mut batches = Vec::new();
        for mut slice in read(log, from, end, size_max_bytes).await?.batches {
            while !slice.is_empty() {
                let size = BatchView::first(&slice).unwrap().header.size_bytes();
                batches.push(slice.split_to(size));
            }
        }
        let Some(aborted) = start.aborted(log, last_stable).await? else { return Ok(None) };
        let next = batches.last().map(|batch| BatchView::first(batch).unwrap().header.last_offset().plus(1));
        let is_current =
            self.partition(history.group).is_some_and(|partition| Rc::ptr_eq(&partition.borrow().log, log));
        if was_open && is_current && History::of(&log.borrow()) == history {
            let read = Read { from: from.0, batches, aborted, last_stable_offset: last_stable.0, commit };
            self.observe(Observation::Read(history, read));
        }
        Ok(next)
    }

    pub(super) fn delete_records(&self, group: GroupId, offset: KafkaOffset) {
        let (core, Some(history)) = (self.clone(), self.history(group)) else { return };
        self.observe(Observation::Deleting(history, offset.0));
        self.spawn(async move {
            log_start::yield_to_cut(&core, Duration::MAX).await;
            let start = match core.birth.fault {
                _ if core.history(group) != Some(history) => None,
                Fault::LocalDeletes => core.store.persist_log_start(group, offset).ok().map(|_| offset),
                _ => core
                    .within(DELETE_TIME_MAX, log_start::delete_records(&core, group, Some(offset)))
                    .await
                    .and_then(Result::ok),
            };
            if let Some(start) = start {
                core.observe(Observation::Deleted(history, start.0));
            }
        });
    }
}

/// The offset `percent` of the way from the log start to the high watermark.
pub(super) fn offset_at(log: &LogRef, percent: i64) -> KafkaOffset {
    let (start, end) = (log.borrow().log_start_offset(), log.borrow().high_watermark());
    start.plus((end.0 - start.0) * percent / 100)
}
