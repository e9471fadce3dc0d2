//! Acquisition of records by members.

use super::retries::Portion;
use super::runs::{RecordState, Run};
use super::{Holder, SharePartition};
use crate::MonotonicMs;

/// A range of offsets that a member acquired. The delivery count includes this delivery.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acquired {
    pub first: i64,
    pub last: i64,
    pub delivery_count: i16,
}

/// The result of a log read for a share group.
#[derive(Clone, Copy, Debug)]
pub struct Read<'a> {
    /// The start of the read: [`SharePartition::next_offset`] at that time.
    pub from: i64,
    /// The exclusive end offset of the read.
    pub until: i64,
    /// First and last offsets of the batches, in order.
    pub batches: &'a [(i64, i64)],
}

/// The limits of a member's request.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    pub records_max: i64,
    /// Enforces `records_max` even if that splits a batch (KIP-1206: `record_limit`).
    pub exactly: bool,
    /// The preferred minimum number of records in a range that is acknowledged as a unit.
    pub batch_size: i64,
}

impl SharePartition {
    /// The first offset that a member can acquire. `None` if the in-flight limit is reached and no in-flight record is
    /// available.
    #[must_use]
    pub fn next_offset(&self) -> Option<i64> {
        let available = self.runs.iter().find(|run| run.delivery.state == RecordState::Available);
        match available {
            Some(run) => Some(run.first),
            None => (!self.is_full()).then_some(self.runs.end()),
        }
    }

    /// Whether records may be available before `end`, the end of the log.
    #[must_use]
    pub fn has_available(&self, end: i64) -> bool {
        self.next_offset().is_some_and(|next| next < end)
    }

    /// Acquires the available records of `read` for `member`.
    ///
    /// Takes whole batches until `wanted.records_max` is reached, or stops at that count with `wanted.exactly`. Offsets
    /// outside the batches hold no record for the group and are skipped. Records with a high delivery count are
    /// delivered separately (see `retries`).
    pub fn acquire(&mut self, member: &Holder, read: &Read<'_>, wanted: Wanted, now: MonotonicMs) -> Vec<Acquired> {
        let state = RecordState::Acquired { holder: member.clone(), until: self.held_until(now) };
        let mut given = Given { wanted, pieces: Vec::new(), count: 0, portion: None, is_closed: false };
        let mut next = read.from;
        for &(first, last) in read.batches {
            if given.is_enough() || (first >= self.runs.end() && self.is_full()) {
                self.move_start();
                return given.pieces;
            }
            self.pass_over(next, first);
            self.acquire_again((first, last), read.until, &state, &mut given);
            if given.may_have_new() && !self.is_full() {
                self.acquire_new(last, &state, &mut given);
            }
            next = last + 1;
        }
        self.pass_over(next, read.until);
        self.move_start();
        given.pieces
    }

    /// Skips the offsets of `read` before its first batch, without acquiring any records.
    pub fn skip_gap(&mut self, read: &Read<'_>) {
        self.pass_over(read.from, read.batches.first().map_or(read.until, |(first, _)| *first));
        self.move_start();
    }

    /// Archives `first..until`, a gap left by compaction, retention or a transaction marker. A gap beyond the end offset
    /// is left for a later call.
    pub(super) fn pass_over(&mut self, first: i64, until: i64) {
        if first >= until || first > self.runs.end() {
            return;
        }
        for run in self.available_within(first, until - 1) {
            self.runs.set(run.first, run.last, RecordState::Archived, run.delivery.count);
        }
        if until > self.runs.end() {
            self.runs.push(self.runs.end(), until - 1, RecordState::Archived, 0);
        }
    }

    /// The available parts of the runs in `first..=last`.
    fn available_within(&self, first: i64, last: i64) -> Vec<Run> {
        self.runs.within(first, last).filter(|run| run.delivery.state == RecordState::Available).collect()
    }

    /// Acquires the available records of a batch that were delivered before.
    fn acquire_again(&mut self, (first, last): (i64, i64), until: i64, state: &RecordState, given: &mut Given) {
        for mut run in self.available_within(first, last) {
            while run.first <= run.last {
                let Some(last) = self.last_together(&run, until, given) else {
                    given.is_closed = true;
                    return;
                };
                let last = last.min(given.last_from(run.first));
                if last < run.first {
                    return;
                }
                let delivery_count = run.delivery.count.saturating_add(1);
                self.runs.set(run.first, last, state.clone(), delivery_count);
                given.push(Acquired { first: run.first, last, delivery_count });
                run.first = last + 1;
            }
        }
    }

    /// Acquires the records up to `last` that were never delivered.
    fn acquire_new(&mut self, last: i64, state: &RecordState, given: &mut Given) {
        let first = self.runs.end();
        let last = last.min(given.last_from(first));
        if first <= last {
            self.runs.push(first, last, state.clone(), 1);
            if given.push(Acquired { first, last, delivery_count: 1 }) {
                self.portions.begin_at(first);
            }
        }
    }
}

/// The records acquired so far for one response.
pub(super) struct Given {
    wanted: Wanted,
    pieces: Vec<Acquired>,
    pub(super) count: i64,
    /// The portion of the last redelivered record.
    pub(super) portion: Option<Portion>,
    /// The response accepts no more records.
    is_closed: bool,
}

impl Given {
    fn is_enough(&self) -> bool {
        self.is_closed || self.count >= self.wanted.records_max
    }

    fn may_have_new(&self) -> bool {
        !self.is_closed && !self.portion.as_ref().is_some_and(Portion::is_tried_often)
    }

    /// The last offset that the record limit allows, counting from `first`.
    fn last_from(&self, first: i64) -> i64 {
        if self.wanted.exactly { first.saturating_add(self.wanted.records_max - self.count - 1) } else { i64::MAX }
    }

    /// Extends the last range if `next` continues it and it is below `batch_size`. Returns whether a new range started.
    fn push(&mut self, next: Acquired) -> bool {
        self.count += next.last - next.first + 1;
        let small = |last: &Acquired| self.wanted.exactly || last.last - last.first + 1 < self.wanted.batch_size;
        match self.pieces.last_mut() {
            Some(last) if last.last + 1 == next.first && last.delivery_count == next.delivery_count && small(last) => {
                last.last = next.last;
                false
            }
            _ => {
                self.pieces.push(next);
                true
            }
        }
    }
}
