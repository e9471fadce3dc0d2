//! Delays the redelivery of released records (ADR 0088).
//!
//! A delay is not stored. A leader that loads a released record starts its delay again, so none comes early.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use super::SharePartition;
use super::runs::RecordState;
use crate::MonotonicMs;

/// A group's `thalweg.share.redelivery.delay.*` settings.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Backoff {
    /// The delay after the first delivery.
    pub first_ms: i32,
    /// Each further delivery multiplies the delay by this.
    pub factor: f64,
    pub max_ms: i32,
    /// The largest fraction by which a delay is lengthened.
    pub jitter: f64,
}

impl Backoff {
    /// The delay after so many deliveries. `draw` lies between 0 and 1, and chooses the jitter.
    #[expect(clippy::cast_possible_truncation, reason = "the maximum is an i32")]
    fn delay_ms(self, delivery_count: i16, draw: f64) -> i64 {
        let growth = self.factor.powi(i32::from(delivery_count) - 1);
        let delay_ms = f64::from(self.first_ms) * growth * (1.0 + self.jitter * draw);
        delay_ms.min(f64::from(self.max_ms.max(self.first_ms))) as i64
    }
}

impl SharePartition {
    /// The state of the records from `first` on, which will be delivered again.
    pub(super) fn awaiting_redelivery(&self, first: i64, delivery_count: i16, now: MonotonicMs) -> RecordState {
        match self.limits.backoff {
            Some(backoff) if delivery_count > 0 => {
                RecordState::Delayed { until: now.plus(backoff.delay_ms(delivery_count, draw(first, now))) }
            }
            _ => RecordState::Available,
        }
    }

    /// Makes the records available whose delay has passed. Their stored state does not change.
    pub(super) fn end_delays(&mut self, now: MonotonicMs) {
        let is_due = |state: &RecordState| matches!(state, RecordState::Delayed { until } if *until <= now);
        let due: Vec<_> = self.runs.iter().filter(|run| is_due(&run.delivery.state)).collect();
        for run in due {
            self.runs.set(run.first, run.last, RecordState::Available, run.delivery.count);
        }
    }

    /// Whether no further record may be delivered for the first time.
    ///
    /// Kafka counts every offset from the first incomplete one on, so one delayed record would stop the partition. With
    /// delays the limit applies to the incomplete records, and to the runs, which take the memory.
    pub(super) fn is_full(&self) -> bool {
        let limit = self.limits.records_in_flight_max;
        let in_flight = self.runs.end() - self.start;
        if in_flight < limit || self.limits.backoff.is_none() {
            return in_flight >= limit;
        }
        in_flight - self.runs.done_count() >= limit || self.runs.len() >= limit
    }
}

/// A number between 0 and 1. It is a hash, because a coordinator draws no randomness.
fn draw(offset: i64, now: MonotonicMs) -> f64 {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((offset, now.0));
    f64::from((hash >> 32) as u32) / f64::from(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_by_the_factor_and_never_pass_the_maximum() {
        let backoff = Backoff { first_ms: 1_000, factor: 3.0, max_ms: 10_000, jitter: 0.5 };
        assert_eq!(
            [1, 2, 3, 4, i16::MAX].map(|count| backoff.delay_ms(count, 0.0)),
            [1_000, 3_000, 9_000, 10_000, 10_000]
        );
        assert_eq!([1, 2, 3].map(|count| backoff.delay_ms(count, 1.0)), [1_500, 4_500, 10_000]);

        let above_the_maximum = Backoff { first_ms: 20_000, ..backoff };
        assert_eq!(above_the_maximum.delay_ms(2, 1.0), 20_000);
    }
}
