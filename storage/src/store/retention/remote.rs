//! The store's background work for logs with remote segments: local retention, and downloads for compaction.

use std::rc::Rc;

use crate::error::StorageError;
use crate::log::{LogRef, RemoteReader, contain, download, drop_uploaded, install_download};
use crate::store::Store;
use crate::store::checkpoint::Speed;
use crate::time::Moment;

impl Store {
    pub fn set_remote_reader(&self, reader: Rc<dyn RemoteReader>) {
        self.inner.shared.remote.replace(Some(reader));
    }

    /// Deletes the segments of these logs that are uploaded, and beyond their local retention.
    pub(super) async fn check_local_retention(&self, logs: &[LogRef], now: Moment) -> Result<(), StorageError> {
        let due = super::select(logs, &|log| log.droppable_segments(now) > 0).await;
        let checkpoint = async || self.inner.tolerate_full_disk(self.inner.checkpoint_at(Speed::Paced).await);
        if due.iter().any(|log| log.borrow().pins_droppable(now)) {
            checkpoint().await?;
        }
        let mut has_dropped = false;
        for log in &due {
            let dropping = async { drop_uploaded(log, now).await.map(|is_done| has_dropped |= is_done) };
            self.inner.tolerate_full_disk(contain(log, dropping).await)?;
        }
        if has_dropped { checkpoint().await } else { Ok(()) }
    }

    /// Downloads the remote segments of compacted logs.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn download_all(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        if inner.shared.remote.borrow().is_none() {
            return Ok(());
        }
        let _guard = inner.compactor.downloads.pass().await;
        let may_go_on = || !inner.closing.get() && !inner.shared.is_disk_full();
        for log in inner.compacted_logs().into_iter().filter(|log| log.borrow().must_download()) {
            let downloading = async {
                while may_go_on()
                    && let Some(downloaded) = download(&log).await?
                {
                    let _paused = inner.compactor.pause().await;
                    if !may_go_on() || !install_download(&log, downloaded).await {
                        break;
                    }
                }
                Ok(())
            };
            match contain(&log, downloading).await {
                // The reader has reported the first, and the next round repeats all of them.
                Err(
                    StorageError::Remote(_) | StorageError::SegmentReplaced { .. } | StorageError::LogReplaced { .. },
                ) => {}
                result => inner.tolerate_full_disk(result)?,
            }
        }
        Ok(())
    }
}
