//! Giving records out.

use thalweg_protocol::TimestampMs;

use super::retries::Portion;
use super::runs::{RecordState, Run};
use super::{Holder, SharePartition};

/// Offsets that were given to a member, and how often they have been given out by now.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Acquired {
    pub first: i64,
    pub last: i64,
    pub delivery_count: i16,
}

/// What was read from the log for a group.
#[derive(Clone, Copy, Debug)]
pub struct Read<'a> {
    /// Where reading began: [`SharePartition::next_offset`] of before.
    pub from: i64,
    /// Behind what was read.
    pub until: i64,
    /// First and last offsets of the batches, in order.
    pub batches: &'a [(i64, i64)],
}

/// What a member asks for.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    pub records_max: i64,
    /// Not one more, though a batch is torn by it (KIP-1206: `record_limit`).
    pub exactly: bool,
    /// As large should the pieces be at least that are acknowledged as one.
    pub batch_size: i64,
}

impl SharePartition {
    /// Where to read next for somebody who wants records: the first that nobody has. `None` while as many are in flight as
    /// may be.
    #[must_use]
    pub fn next_offset(&self) -> Option<i64> {
        let available = self.runs.iter().find(|run| run.delivery.state == RecordState::Available);
        match available {
            Some(run) => Some(run.first),
            None => (!self.is_full()).then_some(self.runs.end()),
        }
    }

    /// Whether there may be something to give out before `end`, the end of the log.
    #[must_use]
    pub fn has_available(&self, end: i64) -> bool {
        self.next_offset().is_some_and(|next| next < end)
    }

    fn in_flight(&self) -> i64 {
        self.runs.end() - self.start
    }

    /// Gives `member` what is available of what was read from the log: whole batches, until there are as many as are wanted or
    /// more; or no more than that, if the batches need not be whole. What is in none of the batches holds no record for the
    /// group, and is passed over. Records that were given out often come by themselves (`retries`).
    pub fn acquire(&mut self, member: &Holder, read: &Read<'_>, wanted: Wanted, now: TimestampMs) -> Vec<Acquired> {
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

    fn is_full(&self) -> bool {
        self.in_flight() >= self.limits.records_in_flight_max
    }

    /// From `first` up to, not including, `until` there are no records: a compacted log, or the end of a transaction. Where
    /// something before was not given out, it is passed over another time.
    fn pass_over(&mut self, first: i64, until: i64) {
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

    /// The parts of runs that are available between two offsets.
    fn available_within(&self, first: i64, last: i64) -> Vec<Run> {
        self.runs.within(first, last).filter(|run| run.delivery.state == RecordState::Available).collect()
    }

    /// What of a batch is available that was given out before.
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

    /// What of a batch that ends with `last` was never given out.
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

/// What was given out so far.
pub(super) struct Given {
    wanted: Wanted,
    pieces: Vec<Acquired>,
    pub(super) count: i64,
    /// What the last of it was part of when it was new.
    pub(super) portion: Option<Portion>,
    /// Nothing may come beside what there is.
    is_closed: bool,
}

impl Given {
    fn is_enough(&self) -> bool {
        self.is_closed || self.count >= self.wanted.records_max
    }

    fn may_have_new(&self) -> bool {
        !self.is_closed && !self.portion.as_ref().is_some_and(Portion::is_tried_often)
    }

    /// Up to where records from `first` on may be given out.
    fn last_from(&self, first: i64) -> i64 {
        if self.wanted.exactly { first.saturating_add(self.wanted.records_max - self.count - 1) } else { i64::MAX }
    }

    /// Adds to the last piece where it goes on, until that is as large as members want pieces to be. Whether it is a new one.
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
