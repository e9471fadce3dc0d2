//! Redelivery of records with a high delivery count.
//!
//! One poison record could push its whole batch to the delivery limit. As in Kafka, such records are therefore
//! delivered apart from others, in smaller ranges on each attempt, and singly on the last attempt.

use std::collections::BTreeSet;

use super::SharePartition;
use super::acquire::Given;
use super::runs::{RecordState, Run, Runs};

/// The first redelivery is never split, however low the delivery limit is.
const OFTEN_MIN: i16 = 2;
/// [`Portions::forget_complete`] leaves at most three portions for each incomplete record.
const PORTIONS_PER_RECORD_MAX: i64 = 4;

/// The first offsets of portions. A portion is a range that was acquired as a unit on its first delivery.
#[derive(Debug, Default)]
pub(super) struct Portions(BTreeSet<i64>);

impl Portions {
    pub(super) fn begin_at(&mut self, first: i64) {
        self.0.insert(first);
    }

    /// Keeps the portion that contains `offset`.
    pub(super) fn forget_before(&mut self, offset: i64) {
        if let Some(first) = self.0.range(..=offset).next_back().copied() {
            self.0 = self.0.split_off(&first);
        }
    }

    /// Forgets the portions without an incomplete record, once they are many. They gather after a delayed record.
    pub(super) fn forget_complete(&mut self, runs: &Runs, records_in_flight_max: i64) {
        if i64::try_from(self.0.len()).is_ok_and(|count| count <= PORTIONS_PER_RECORD_MAX * records_in_flight_max) {
            return;
        }

        let mut kept = BTreeSet::new();
        for run in runs.iter().filter(|run| !run.delivery.state.is_done()) {
            let (first, _) = self.around(run.first);
            let (_, next) = self.around(run.last);
            kept.extend(self.0.range(first..=run.last).copied().chain(next));
        }
        // The last portion may still grow.
        kept.extend(self.0.last());
        self.0 = kept;
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The first offsets of the portion that contains `offset` and of the next portion, if any.
    fn around(&self, offset: i64) -> (i64, Option<i64>) {
        let first = self.0.range(..=offset).next_back().copied().unwrap_or(offset);
        (first, self.0.range(offset.saturating_add(1)..).next().copied())
    }
}

/// A portion that contributes records to a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Portion {
    first: i64,
    until: i64,
    /// The maximum number of its records in the response. `None` if no available record has a high delivery count.
    room: Option<i64>,
}

impl Portion {
    pub(super) fn is_tried_often(&self) -> bool {
        self.room.is_some()
    }
}

impl SharePartition {
    /// The last offset of the available `run` that may share a response with `given`, if any. `until` is the exclusive
    /// end offset of the read.
    pub(super) fn last_together(&self, run: &Run, until: i64, given: &mut Given) -> Option<i64> {
        let known = given.portion.filter(|portion| (portion.first..portion.until).contains(&run.first));
        let mut portion = match known {
            Some(portion) => portion,
            None => {
                let portion = self.portion_at(run.first, until);
                let is_apart = portion.is_tried_often() || given.portion.is_some_and(|before| before.is_tried_often());
                if is_apart && given.count > 0 {
                    return None;
                }
                portion
            }
        };
        let last = run.last.min(portion.until - 1);
        let Some(room) = &mut portion.room else {
            given.portion = Some(portion);
            return Some(last);
        };
        if self.is_last_time(run.delivery.count) && given.count > 0 {
            return None;
        }
        *room = (*room).min(self.together_max(portion.until - portion.first, run.delivery.count));
        let left = *room - given.count;
        given.portion = Some(portion);
        (left > 0).then(|| last.min(run.first.saturating_add(left - 1)))
    }

    fn portion_at(&self, offset: i64, until: i64) -> Portion {
        let (first, next) = self.portions.around(offset);
        let end = next.unwrap_or(self.runs.end());
        let from_here =
            self.runs.iter().skip_while(|run| run.last < offset).take_while(|run| run.first < end.min(until));
        let mut available = from_here.filter(|run| run.delivery.state == RecordState::Available);
        let is_tried_often = available.any(|run| run.delivery.count >= self.often());
        Portion { first, until: end, room: is_tried_often.then_some(i64::MAX) }
    }

    /// The delivery count from which a record is a suspected poison record.
    fn often(&self) -> i16 {
        let count_max = self.limits.delivery_count_max;
        (count_max / 2 + count_max % 2).max(OFTEN_MIN)
    }

    fn is_last_time(&self, count: i16) -> bool {
        let count_max = self.limits.delivery_count_max;
        count_max > OFTEN_MIN && count >= count_max - 1
    }

    /// The maximum number of records per response, for a portion of `size` with a record delivered `count` times.
    fn together_max(&self, size: i64, count: i16) -> i64 {
        if self.is_last_time(count) {
            return 1;
        }
        // Half of the portion at first, then a quarter, and so on.
        let halvings = u32::try_from(count - self.often() + 1).unwrap_or(0).min(i64::BITS - 1);
        if halvings == 0 { i64::MAX } else { (size >> halvings).max(1) }
    }
}
