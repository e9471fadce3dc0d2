//! Records that were given out often. One of them may be what its members fail at, and the others of its batch would be given up
//! with it: so they come by themselves, fewer from one time to the next, and each alone when it is the last time (as in Kafka).

use std::collections::BTreeSet;

use super::SharePartition;
use super::acquire::Given;
use super::runs::{RecordState, Run};

/// However few deliveries there may be, a record is tried again once as it came.
const OFTEN_MIN: i16 = 2;

/// Where portions begin: what was given out as one piece when it was new.
#[derive(Debug, Default)]
pub(super) struct Portions(BTreeSet<i64>);

impl Portions {
    pub(super) fn begin_at(&mut self, first: i64) {
        self.0.insert(first);
    }

    /// The one that `offset` is in stays.
    pub(super) fn forget_before(&mut self, offset: i64) {
        if let Some(first) = self.0.range(..=offset).next_back().copied() {
            self.0 = self.0.split_off(&first);
        }
    }

    /// First offset of the portion that `offset` is in, and where the next begins, if there is one.
    fn around(&self, offset: i64) -> (i64, Option<i64>) {
        let first = self.0.range(..=offset).next_back().copied().unwrap_or(offset);
        (first, self.0.range(offset.saturating_add(1)..).next().copied())
    }
}

/// A portion that one answer has something of.
#[derive(Clone, Copy, Debug)]
pub(super) struct Portion {
    first: i64,
    until: i64,
    /// As many of it may come together; `None` if nothing available of it was tried often.
    room: Option<i64>,
}

impl Portion {
    pub(super) fn is_tried_often(&self) -> bool {
        self.room.is_some()
    }
}

impl SharePartition {
    /// The last record of `run`, which is available, that may come with what was `given` before it; `None` if not even its first.
    /// Nothing was read from `until` on.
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

    /// From so many deliveries on a record is suspicious.
    fn often(&self) -> i16 {
        let count_max = self.limits.delivery_count_max;
        (count_max / 2 + count_max % 2).max(OFTEN_MIN)
    }

    fn is_last_time(&self, count: i16) -> bool {
        let count_max = self.limits.delivery_count_max;
        count_max > OFTEN_MIN && count >= count_max - 1
    }

    /// How many of a portion of this size may come with a record that was given out `count` times.
    fn together_max(&self, size: i64, count: i16) -> i64 {
        if self.is_last_time(count) {
            return 1;
        }
        // Half of the portion at first, then a quarter of it.
        let halvings = u32::try_from(count - self.often() + 1).unwrap_or(0).min(i64::BITS - 1);
        if halvings == 0 { i64::MAX } else { (size >> halvings).max(1) }
    }
}
