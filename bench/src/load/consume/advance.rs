//! Finds each partition's next fetch offset from the batch headers of a response.

use std::time::Duration;

use anyhow::{Context, Result};
use thalweg_client::fetch::next_offset;
use thalweg_protocol::{ErrorCode, FetchedPartition, KafkaOffset};

use super::worker::FetchWorker;
use crate::result::Role;

/// The pause after a fetch fails as a whole.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// One partition of a fetch response, without its records.
struct PartitionStatus {
    slot: usize,
    partition: (usize, i32),
    error_code: i16,
    next: Option<i64>,
    /// The offset after the last visible record.
    end: i64,
    start: i64,
}

impl FetchWorker {
    /// Moves each partition's position past the response's records, and notes the first offset to count.
    pub(super) fn advance(&mut self, correlation_id: i32) -> Result<()> {
        let answer = self.fetcher.view(correlation_id)?;
        let error_code = answer.error_code;
        self.session.answered(error_code, answer.session_id);
        if error_code != 0 {
            self.refused(error_code, "a fetch as a whole")?;
            std::thread::sleep(RETRY_PAUSE);
            return Ok(());
        }
        // These are handled after the loop, which borrows the response.
        let mut deferred = Vec::new();
        for partition in answer.partitions() {
            let partition = partition.context("cannot decode a fetch response")?;
            let Some(slot) = self.session.find(partition.topic, partition.index) else { continue };
            if let Some(wanted) = self.wanted_from.get_mut(slot) {
                *wanted = None;
            }
            if !self.session.is_live(slot) {
                continue;
            }
            let status = self.status(slot, &partition)?;
            if status.error_code != 0 {
                deferred.push(status);
                continue;
            }
            let position = self.session.position(slot);
            if let Some(next) = status.next.filter(|next| *next > position) {
                if let Some(wanted) = self.wanted_from.get_mut(slot) {
                    *wanted = Some(position);
                }
                self.session.seek(slot, next);
            }
            if self.settings.role == Role::CatchUp && self.session.position(slot) >= status.end && status.end >= 0 {
                deferred.push(status);
            }
        }
        deferred.into_iter().try_for_each(|status| self.deferred(&status))
    }

    fn status(&self, slot: usize, partition: &FetchedPartition<'_>) -> Result<PartitionStatus> {
        let index = partition.index.0;
        let topic = self.session.topic(slot);
        let next = next_offset(partition.records);
        let KafkaOffset(end) =
            if self.settings.limits.read_committed { partition.last_stable_offset } else { partition.high_watermark };
        Ok(PartitionStatus {
            slot,
            partition: (topic, index),
            error_code: partition.error_code,
            next: next.with_context(|| format!("the records fetched from {}", self.name((topic, index))))?,
            end,
            start: partition.log_start_offset.0,
        })
    }

    /// Handles a partition that has an error, or was read to its end.
    fn deferred(&mut self, status: &PartitionStatus) -> Result<()> {
        if status.error_code == 0 {
            if !self.settings.repeat {
                self.session.remove(status.slot);
                self.shared.catch_up.finish_partition(self.shared.now_ns());
            } else if (0..status.end).contains(&status.start) {
                self.session.seek(status.slot, status.start);
            }
            return Ok(());
        }
        self.refused(status.error_code, &self.name(status.partition))?;
        // After retention or a truncation, reading resumes at the log start.
        let lost = status.error_code == ErrorCode::OffsetOutOfRange.code();
        let position = (!lost).then(|| self.session.position(status.slot));
        self.session.remove(status.slot);
        self.moved.add(status.partition, position);
        Ok(())
    }
}
