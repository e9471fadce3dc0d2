//! Local retention: deletes the segments that the remote store has.
//!
//! They leave the log at once. As after a compaction, their files go once a checkpoint no longer lists them.

use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::Tiering;
use crate::error::StorageError;
use crate::log::flush::{roll, tidy_directory};
use crate::log::{LogRef, PartitionLog};
use crate::time::Moment;

impl PartitionLog {
    /// The end of the oldest segments that are beyond the local retention, whether they are uploaded or not.
    pub fn locally_expired_end(&self, date: TimestampMs) -> KafkaOffset {
        self.find_locally_expired_end(Moment { date, ..self.shared.last_tick.get() })
    }

    fn find_locally_expired_end(&self, now: Moment) -> KafkaOffset {
        let Some(limits) = self.config.local_retention else { return KafkaOffset::ZERO };
        let size_bytes: u64 = self.segments.iter().map(|segment| segment.content.size_bytes).sum();
        let mut excess = u64::try_from(limits.bytes).map_or(0, |limit| size_bytes.saturating_sub(limit));
        let sealed_at = self.segments.iter().skip(1).map(|next| next.created).chain([TimestampMs(i64::MAX)]);
        let expired = self.segments.iter().zip(sealed_at).take_while(|(segment, sealed_at)| {
            // A timestamp in the future must not keep a segment on the drive.
            let newest = segment.largest_timestamp().min(*sealed_at);
            let is_old = now.has_expired(newest, limits.ms);
            let fits = excess > 0 && segment.content.size_bytes <= excess;
            excess = if fits { excess - segment.content.size_bytes } else { 0 };
            match segment.active {
                None => is_old || fits || self.shared.is_disk_full(),
                Some(_) => is_old && self.flushable_bytes == 0 && segment.content.size_bytes > 0,
            }
        });
        expired.last().map_or(KafkaOffset::ZERO, |(segment, _)| segment.content.next_offset)
    }

    /// The number of oldest segments that local retention may delete. The markers of their transactions are uploaded
    /// too, so a read from the store needs no local index.
    pub(crate) fn droppable_segments(&self, now: Moment) -> usize {
        let segments = self.remote.segments();
        let Some(last) = segments.last() else { return 0 };
        if self.remote.tiering != Tiering::On || segments.start() > self.log_start || self.is_rewinding() {
            return 0;
        }
        let end = last.stable_offset().min(self.find_locally_expired_end(now));
        self.segments.partition_point(|segment| segment.content.next_offset <= end)
    }

    /// Whether recovery may still need a segment that local retention would delete.
    pub(crate) fn pins_droppable(&self, now: Moment) -> bool {
        let mut droppable = self.segments.iter().take(self.droppable_segments(now));
        droppable.any(|segment| self.direct.pins(segment.base_offset) || segment.rewritten.waiting().is_some())
    }
}

/// Returns whether segments were dropped, whose files the next checkpoint deletes.
pub(crate) async fn drop_uploaded(log: &LogRef, now: Moment) -> Result<bool, StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    if log.borrow().disk_state.removed {
        return Ok(false);
    }
    // A later tidying would remove the files while a checkpoint still lists them.
    tidy_directory(log).await?;
    let takes_active = {
        let log = log.borrow();
        let is_all = log.droppable_segments(now) == log.segments.len();
        is_all && log.active_segment().is_some() && log.may_seal() && !log.shared.is_disk_full()
    };
    if takes_active {
        roll(log).await?;
    }
    let mut log = log.borrow_mut();
    let droppable = log.segments.iter().take(log.droppable_segments(now));
    let gone = droppable.take_while(|segment| {
        segment.active.is_none() && segment.rewritten.waiting().is_none() && !log.direct.pins(segment.base_offset)
    });
    let Some((last, end)) = gone.map(|segment| segment.content.next_offset).enumerate().last() else {
        return Ok(false);
    };
    if log.disk_state.removed {
        return Ok(false);
    }
    log.remote.epochs = log.epochs_before(end);
    let gone = log.take_first_segments(last + 1);
    log.delete_after_checkpoint(gone.into_iter().map(|(base, _)| base));
    Ok(true)
}
