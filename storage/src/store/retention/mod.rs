//! Applies retention to all logs of a core. A new log start is made durable before any file is deleted.

mod remote;

use thalweg_protocol::TimestampMs;

use super::Store;
use crate::Stride;
use crate::error::StorageError;
use crate::io::yield_now;
use crate::log::producers::expire_producers;
use crate::log::{LogRef, PartitionLog, contain, enforce_retention};
use crate::time::{DateCheck, Moment};
use crate::types::GroupId;
use crate::wal::WalRecord;

impl Store {
    /// Makes every deletion by age depend on `check`. Call it before [`Store::run`].
    pub fn set_date_check(&self, check: DateCheck) {
        let shared = &self.inner.shared;
        shared.date_check.replace(Some(check));

        let is_agreed = shared.read_clocks().is_agreed;
        shared.last_tick.update(|tick| Moment { is_agreed, ..tick });
    }

    /// Forgets idle producers, in every log.
    pub(super) async fn expire_producers(&self, now: TimestampMs) {
        let mut stride = Stride::default();
        for log in self.logs() {
            let producers = log.borrow().producers().len();
            stride.advance_by(1 + producers).await;
            expire_producers(&log, now, self.inner.producer_id_expiration_ms.get()).await;
        }
    }

    /// Applies retention to every log.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn check_retention(&self, date: TimestampMs) -> Result<(), StorageError> {
        self.check_retention_among(self.logs(), self.inner.shared.moment_at(date)).await
    }

    /// Waits until the start of any log moves, and returns those logs. For one caller at a time.
    pub async fn moved_starts(&self) -> impl Iterator<Item = GroupId> + use<> {
        self.inner.shared.moved_starts().await.into_iter()
    }

    /// The logs whose segments or producers have expired, or whose start has moved, after the last call.
    pub fn take_tidied(&self) -> impl Iterator<Item = GroupId> + use<> {
        self.inner.shared.tidied.take().into_iter()
    }

    /// Deletes the segments that committed entries have left below their log's start.
    pub(super) async fn check_retention_where_wanted(&self, now: Moment) -> Result<(), StorageError> {
        let wanted = self.inner.shared.take_retention_wanted();
        self.check_retention_among(wanted.into_iter().filter_map(|group| self.log(group)).collect(), now).await
    }

    pub(super) async fn check_retention_among(&self, logs: Vec<LogRef>, now: Moment) -> Result<(), StorageError> {
        self.check_retention_of_all(&logs, now).await?;
        self.check_local_retention(&logs, now).await?;

        let is_pinned = |log: &PartitionLog| log.disk_state.doomed.iter().any(|(base, _)| log.direct.pins(*base));
        let pinned = select(&logs, &is_pinned).await;
        if pinned.is_empty() {
            return Ok(());
        }
        self.checkpoint().await?;
        self.check_retention_of_all(&pinned, now).await
    }

    async fn check_retention_of_all(&self, logs: &[LogRef], now: Moment) -> Result<(), StorageError> {
        for log in logs {
            match contain(log, self.apply_retention(log, now)).await {
                Err(error) if error.is_disk_full() => self.inner.note_error(&error),
                result => result?,
            }
            yield_now().await;
        }
        Ok(())
    }

    /// # Errors
    /// As [`Store::run`], and when the disk is full.
    pub async fn check_retention_of(&self, log: &LogRef, date: TimestampMs) -> Result<(), StorageError> {
        self.apply_retention(log, self.inner.shared.moment_at(date)).await
    }

    async fn apply_retention(&self, log: &LogRef, now: Moment) -> Result<(), StorageError> {
        let moved = enforce_retention(log, now).await?;
        let (group, removed, has_doomed) = {
            let log = log.borrow();
            (log.group(), log.disk_state.removed, !log.disk_state.doomed.is_empty())
        };
        if removed {
            return Ok(());
        }
        if let Some(log_start_offset) = moved {
            tracing::debug!(%group, %log_start_offset, "retention moved the log's start");
            self.inner.wal.append(&WalRecord::LogStart { group, log_start_offset });
        }
        if has_doomed {
            // This also covers a log start that `DeleteRecords` advanced.
            self.inner.wait_durable(self.inner.wal.last_appended()).await?;
            self.inner.deleter.delete_segments(&self.inner, log).await?;
        }
        Ok(())
    }
}

async fn select(logs: &[LogRef], is_wanted: &dyn Fn(&PartitionLog) -> bool) -> Vec<LogRef> {
    let mut selected = Vec::new();
    let mut stride = Stride::default();
    for log in logs {
        stride.advance().await;
        if is_wanted(&log.borrow()) {
            selected.push(LogRef::clone(log));
        }
    }
    selected
}
