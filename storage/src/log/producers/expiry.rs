//! Forgets producers without an open transaction that have written nothing for `producer.id.expiration.ms`
//! (`ProducerStateManager.removeExpiredProducers`).

use thalweg_protocol::{ProducerId, TimestampMs};

use super::{PRODUCERS_PER_STEP, ProducerEntry, ProducerState};
use crate::io::yield_now;
use crate::log::{LogRef, PartitionLog};

/// Lets other tasks run between its steps.
pub async fn expire_producers(log: &LogRef, now: TimestampMs, expiration_ms: i64) {
    let mut first = ProducerId(i64::MIN);
    loop {
        let Some(next) = log.borrow_mut().expire_producers_from(first, now, expiration_ms) else { return };
        first = next;
        yield_now().await;
    }
}

impl PartitionLog {
    /// [`ProducerState::expire_from`] for both of the log's states.
    fn expire_producers_from(&mut self, first: ProducerId, now: TimestampMs, expiration_ms: i64) -> Option<ProducerId> {
        let count = self.producers.len();
        let states = [&mut self.producers, &mut self.flushed_producers];
        let next = states.into_iter().filter_map(|state| state.expire_from(first, now, expiration_ms)).min();

        if self.producers.len() != count {
            self.shared.tidied.borrow_mut().insert(self.group);
        }
        next
    }
}

impl ProducerState {
    /// Checks one step's producers, and returns the first of the next step.
    pub(super) fn expire_from(
        &mut self,
        first: ProducerId,
        now: TimestampMs,
        expiration_ms: i64,
    ) -> Option<ProducerId> {
        let before = self.entries.clone();
        let mut rest = before.range(first..);
        for (id, version) in rest.by_ref().take(PRODUCERS_PER_STEP) {
            let entry = &*version.0;
            let is_idle = now.0.saturating_sub(entry.written_at.0) >= expiration_ms;
            if is_idle && entry.transaction_first_offset.is_none() {
                self.entries.remove(id);
                // The saved state would keep the producer's memory.
                self.saved = None;
            } else if entry.written_at > now {
                // A date from a clock that was ahead must not keep the producer.
                self.insert(*id, ProducerEntry { written_at: now, ..entry.clone() });
            }
        }

        if self.is_empty() {
            *self = Self::default();
        }
        rest.next().map(|(id, _)| *id)
    }

    /// Adds `step_ms` to the dates of writes up to `last`.
    pub(in crate::log) fn correct_dates(&mut self, last: TimestampMs, step_ms: i64) {
        for (id, entry) in self.clone().iter().filter(|(_, entry)| entry.written_at <= last) {
            let written_at = TimestampMs(entry.written_at.0.saturating_add(step_ms));
            self.insert(id, ProducerEntry { written_at, ..entry.clone() });
        }
    }
}
