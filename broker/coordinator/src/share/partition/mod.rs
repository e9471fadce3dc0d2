//! A share-partition (KIP-932): one share group's delivery state for one partition.
//!
//! It lives on the partition's owner and is sans-IO: requests and the time go in, changes to store come out. Offsets
//! between [`SharePartition::start_offset`] and [`SharePartition::end_offset`] are *in flight*, each in one of Kafka's
//! `RecordState`s. Earlier offsets are complete (acknowledged or archived). Later ones were never delivered.
//!
//! **Invariant:** the runs cover the in-flight offsets without a gap, and the first run is not complete.

mod acknowledge;
mod acquire;
mod delays;
mod given_up;
mod retries;
mod runs;
#[cfg(test)]
mod tests;

pub use acknowledge::Acknowledgement;
pub use acquire::{Acquired, Read, Wanted};
pub use delays::Backoff;
pub use given_up::{GivenUp, Reason};
use retries::Portions;
use runs::Runs;
pub use runs::{Delivery, RecordState};
use serde::{Deserialize, Serialize};
use thalweg_protocol::StrBytes;

use crate::MonotonicMs;

/// A group's limits: its own `share.*` settings, or else the broker's `group.share.*`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ShareLimits {
    /// `share.record.lock.duration.ms`
    pub lock_duration_ms: i32,
    /// `share.delivery.count.limit`
    pub delivery_count_max: i16,
    /// `share.partition.max.record.locks`
    pub records_in_flight_max: i64,
    /// `share.renew.acknowledge.enable`
    pub may_renew: bool,
    /// Undeliverable records go to the group's dead-letter queue before they are archived (KIP-1191).
    pub dead_letters: bool,
    /// Present if released records wait before their next delivery.
    pub backoff: Option<Backoff>,
}

impl Default for ShareLimits {
    fn default() -> Self {
        Self {
            lock_duration_ms: 30_000,
            delivery_count_max: 5,
            records_in_flight_max: 2_000,
            may_renew: true,
            dead_letters: false,
            backoff: None,
        }
    }
}

/// A stored range of offsets with one state: Kafka's `StateBatch`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StateBatch {
    pub first: i64,
    pub last: i64,
    /// 0 available, 2 acknowledged, 3 archiving (dead letter pending), 4 archived.
    pub state: i8,
    pub delivery_count: i16,
}

impl StateBatch {
    /// Whether its records are acknowledged or archived.
    pub(crate) const fn is_complete(&self) -> bool {
        matches!(self.state, 2 | 4)
    }

    /// Appends this batch to `batches`, or extends the last one if it is adjacent and has the same state and count.
    pub(crate) fn join(self, batches: &mut Vec<Self>) {
        match batches.last_mut() {
            Some(last)
                if last.last + 1 == self.first
                    && last.state == self.state
                    && last.delivery_count == self.delivery_count =>
            {
                last.last = self.last;
            }
            _ => batches.push(self),
        }
    }
}

/// A change for the share coordinator to store.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct StateChange {
    /// The start offset after the change.
    pub start_offset: i64,
    /// The number of complete offsets from the start offset on (KIP-1226).
    pub delivery_complete_count: i32,
    pub batches: Vec<StateBatch>,
}

/// The stored state of a share-partition.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KeptState {
    pub state_epoch: i32,
    pub start_offset: i64,
    pub delivery_complete_count: i32,
    /// In order, without overlaps.
    pub batches: Vec<StateBatch>,
}

/// One share group's delivery state for one partition.
#[derive(Debug)]
pub struct SharePartition {
    limits: ShareLimits,
    start: i64,
    runs: Runs,
    portions: Portions,
}

impl SharePartition {
    /// Restores the stored state. Records that were acquired are available again, and delays start anew.
    #[must_use]
    pub fn new(kept: &KeptState, limits: ShareLimits, now: MonotonicMs) -> Self {
        let (start, runs) = (kept.start_offset, Runs::new(kept.start_offset));
        let mut partition = Self { limits, start, runs, portions: Portions::default() };
        for batch in &kept.batches {
            let first = batch.first.max(partition.runs.end());
            if first > batch.last {
                continue;
            }
            if first > partition.runs.end() {
                // These offsets have no stored state, so no delivery of them was recorded.
                let end = partition.runs.end();
                partition.runs.push(end, first - 1, RecordState::Available, 0);
                partition.portions.begin_at(end);
            }
            partition.portions.begin_at(first);
            let state = match RecordState::from_kept(batch, limits.delivery_count_max) {
                RecordState::Available => partition.awaiting_redelivery(first, batch.delivery_count, now),
                state => state,
            };
            partition.runs.push(first, batch.last, state, batch.delivery_count);
        }
        partition.move_start();
        partition
    }

    fn held_until(&self, now: MonotonicMs) -> MonotonicMs {
        now.plus(i64::from(self.limits.lock_duration_ms.max(0)))
    }

    pub fn set_limits(&mut self, limits: ShareLimits) {
        self.limits = limits;
    }

    /// The first offset that is not complete.
    #[must_use]
    pub fn start_offset(&self) -> i64 {
        self.start
    }

    /// The offset after the last one in flight.
    #[must_use]
    pub fn end_offset(&self) -> i64 {
        self.runs.end()
    }

    /// The number of runs: ranges of records with the same state.
    #[must_use]
    pub fn runs_count(&self) -> usize {
        self.runs.iter().count()
    }

    /// The earliest end of an acquisition lock or of a delay.
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonotonicMs> {
        self.runs.iter().filter_map(|run| run.delivery.state.deadline()).min()
    }

    /// Ends the delays that have passed, and releases expired locks. Records can become available without a change.
    pub fn expire(&mut self, now: MonotonicMs) -> Option<StateChange> {
        self.end_delays(now);
        self.release_where(now, |state| state.deadline().is_some_and(|deadline| deadline <= now))
    }

    /// Releases a member's records when its session ends. The delivery counts, as in Kafka 4.3, because one of the
    /// records may have crashed the member.
    pub fn release_member(&mut self, member: &str, now: MonotonicMs) -> Option<StateChange> {
        self.release_where(now, |state| state.holder().is_some_and(|holder| &**holder == member))
    }

    fn release_where(&mut self, now: MonotonicMs, ends: impl Fn(&RecordState) -> bool) -> Option<StateChange> {
        let held: Vec<(i64, i64, i16)> = self
            .runs
            .iter()
            .filter(|run| ends(&run.delivery.state))
            .map(|run| (run.first, run.last, run.delivery.count))
            .collect();
        if held.is_empty() {
            return None;
        }
        let mut batches = Vec::with_capacity(held.len());
        for (first, last, count) in held {
            let state = self.released(first, count, now);
            batches.push(StateBatch { first, last, state: state.number(), delivery_count: count });
            self.runs.set(first, last, state, count);
        }
        self.move_start();
        Some(self.change(batches))
    }

    /// The next state of the released records from `first` on.
    fn released(&self, first: i64, delivery_count: i16, now: MonotonicMs) -> RecordState {
        if delivery_count < self.limits.delivery_count_max {
            return self.awaiting_redelivery(first, delivery_count, now);
        }
        self.given_up(Reason::DeliveredTooOften)
    }

    /// Drops the offsets before a new log start offset. A record that waits for its dead letter stays in flight.
    pub fn log_starts_at(&mut self, offset: i64) -> Option<StateChange> {
        if offset <= self.start {
            return None;
        }
        let before = self.start;
        let waiting = self.given_up_within(before, offset - 1).first().map(|given_up| given_up.first);

        let kept_from = waiting.unwrap_or(offset);
        self.runs.truncate_front(kept_from);
        self.pass_over(kept_from, offset);
        self.move_start();
        self.progress_since(before)
    }

    /// The change to store if the start offset has passed `before`. [`Self::acquire`] moves it over offsets without a
    /// record for the group, and no acknowledgement follows those.
    #[must_use]
    pub fn progress_since(&self, before: i64) -> Option<StateChange> {
        (self.start > before).then(|| self.change(Vec::new()))
    }

    fn change(&self, mut batches: Vec<StateBatch>) -> StateChange {
        batches.retain(|batch| batch.last >= self.start);
        let delivery_complete_count = i32::try_from(self.runs.done_count()).unwrap_or(i32::MAX);
        StateChange { start_offset: self.start, delivery_complete_count, batches }
    }

    /// Advances the start offset past complete records.
    fn move_start(&mut self) {
        self.start = self.runs.pop_done();
        self.portions.forget_before(self.start);
        self.portions.forget_complete(&self.runs, self.limits.records_in_flight_max);
        debug_assert!(self.runs.is_contiguous_from(self.start));
    }
}

/// The id of the member that holds an acquisition lock.
pub type Holder = StrBytes;
