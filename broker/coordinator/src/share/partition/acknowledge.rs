//! Acknowledgements of acquired records.

use std::collections::BTreeMap;

use thalweg_protocol::error::ErrorCode;

use super::runs::{RecordState, Run};
use super::{Reason, SharePartition, StateBatch, StateChange};
use crate::MonotonicMs;

/// Kafka's `AcknowledgeType`, plus 0 for an offset without a record.
const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
/// Restarts the acquisition lock (KIP-1222).
const RENEW: i8 = 4;

/// One batch of acknowledgements: one type for all its offsets, or one for each.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Acknowledgement {
    pub first: i64,
    pub last: i64,
    pub types: Vec<i8>,
}

impl Acknowledgement {
    /// Checks the offset range, the number of types and their values. The offsets are untrusted.
    fn is_valid(&self, may_renew: bool) -> bool {
        let count = self.last.checked_sub(self.first).and_then(|count| count.checked_add(1));
        let sizes = self.first >= 0
            && count.is_some_and(|count| {
                count > 0 && (self.types.len() == 1 || i64::try_from(self.types.len()) == Ok(count))
            });
        let last = if may_renew { RENEW } else { REJECT };
        sizes && self.types.iter().all(|kind| (GAP..=last).contains(kind))
    }

    /// Whether the batches are well-formed and in ascending order.
    #[must_use]
    pub fn are_valid(batches: &[Self], may_renew: bool) -> bool {
        let in_order = batches.iter().zip(batches.iter().skip(1)).all(|(before, next)| next.first >= before.last);
        in_order && batches.iter().all(|batch| batch.is_valid(may_renew))
    }

    fn kind(&self, offset: i64) -> i8 {
        let place = if self.types.len() == 1 { 0 } else { usize::try_from(offset - self.first).unwrap_or(0) };
        self.types.get(place).copied().unwrap_or(RELEASE)
    }
}

/// The planned state of a range of in-flight offsets.
struct Step {
    last: i64,
    state: RecordState,
    count: i16,
}

/// Keyed by first offset.
type Steps = BTreeMap<i64, Step>;

impl SharePartition {
    /// Applies the acknowledgements atomically: an error changes nothing. The response must wait until the returned
    /// change is durable. `may_renew` is set if the request declares that it renews locks.
    pub fn acknowledge(
        &mut self,
        member: &str,
        batches: &[Acknowledgement],
        may_renew: bool,
        now: MonotonicMs,
    ) -> Result<Option<StateChange>, ErrorCode> {
        if !Acknowledgement::are_valid(batches, may_renew) {
            return Err(ErrorCode::InvalidRequest);
        }
        let renews = batches.iter().any(|batch| batch.types.contains(&RENEW));
        if renews && !self.limits.may_renew {
            return Err(ErrorCode::InvalidRecordState);
        }
        let mut steps = Steps::new();
        for batch in batches {
            self.plan(member, now, batch, &mut steps)?;
        }
        let mut kept = Vec::with_capacity(steps.len());
        for (first, Step { last, state, count }) in steps {
            if state.holder().is_none() {
                StateBatch { first, last, state: state.number(), delivery_count: count }.join(&mut kept);
            }
            self.runs.set(first, last, state, count);
        }
        if kept.is_empty() && renews {
            // Locks are not stored: a new leader starts without any.
            return Ok(None);
        }
        self.move_start();
        Ok(Some(self.change(kept)))
    }

    fn plan(
        &self,
        member: &str,
        now: MonotonicMs,
        batch: &Acknowledgement,
        steps: &mut Steps,
    ) -> Result<(), ErrorCode> {
        // Offsets before the start were deleted from the log, or settled after the member's lock had expired.
        let mut next = batch.first.max(self.start);
        if batch.last >= self.runs.end() {
            let some = self.runs.end() > self.start;
            return Err(if some { ErrorCode::InvalidRequest } else { ErrorCode::InvalidRecordState });
        }
        while next <= batch.last {
            let run = self.runs.at(next).ok_or(ErrorCode::InvalidRecordState)?;
            if run.delivery.state.holder().is_none_or(|holder| &**holder != member) {
                return Err(ErrorCode::InvalidRecordState);
            }
            if steps.range(..=next).next_back().is_some_and(|(_, step)| next <= step.last) {
                // The request repeats an offset.
                return Err(ErrorCode::InvalidRecordState);
            }
            next = self.plan_run(now, batch, &run, next, steps)? + 1;
        }
        Ok(())
    }

    /// Plans the longest part of a run that starts at `first` and has one type. Returns its last offset.
    fn plan_run(
        &self,
        now: MonotonicMs,
        batch: &Acknowledgement,
        run: &Run,
        first: i64,
        steps: &mut Steps,
    ) -> Result<i64, ErrorCode> {
        let kind = batch.kind(first);
        let end = run.last.min(batch.last);
        let mut last = first;
        while last < end && (batch.types.len() == 1 || batch.kind(last + 1) == kind) {
            last = if batch.types.len() == 1 { end } else { last + 1 };
        }
        let count = run.delivery.count;
        let state = match kind {
            ACCEPT => RecordState::Acknowledged,
            RELEASE => self.released(first, count, now),
            RENEW => run.delivery.state.renewed(self.held_until(now)),
            REJECT => self.given_up(Reason::Rejected),
            _ => RecordState::Archived,
        };
        if steps.range(first..=last).next().is_some() {
            // An earlier batch of the request covers part of this range.
            return Err(ErrorCode::InvalidRecordState);
        }
        steps.insert(first, Step { last, state, count });
        Ok(last)
    }
}
