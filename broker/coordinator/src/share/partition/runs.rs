//! Runs of offsets in the same state.

use std::collections::BTreeMap;

use super::{Holder, Reason, StateBatch};
use crate::MonotonicMs;

// Kafka's numbers of the stored states.
const ACKNOWLEDGED: i8 = 2;
pub(super) const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

/// Kafka's `RecordState`, and the wait for a redelivery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RecordState {
    /// A member can acquire the record.
    Available,
    /// A member holds the record's lock until a deadline.
    Acquired { holder: Holder, until: MonotonicMs },
    /// The record was released, and becomes available at a deadline.
    Delayed { until: MonotonicMs },
    /// Complete: processed.
    Acknowledged,
    /// Undeliverable. Complete after its dead letter is written.
    Archiving(Reason),
    /// Complete: rejected, at the delivery limit, or a gap.
    Archived,
}

impl RecordState {
    /// Kafka's number for the stored state. Acquired and delayed records are stored as available.
    pub(super) const fn number(&self) -> i8 {
        match self {
            Self::Available | Self::Acquired { .. } | Self::Delayed { .. } => 0,
            Self::Acknowledged => ACKNOWLEDGED,
            Self::Archiving(_) => ARCHIVING,
            Self::Archived => ARCHIVED,
        }
    }

    /// The reason for archiving is not stored. As in Kafka, it is inferred from the delivery count.
    pub(super) const fn from_kept(batch: &StateBatch, delivery_count_max: i16) -> Self {
        match batch.state {
            ACKNOWLEDGED => Self::Acknowledged,
            ARCHIVING if batch.delivery_count >= delivery_count_max => Self::Archiving(Reason::DeliveredTooOften),
            ARCHIVING => Self::Archiving(Reason::Rejected),
            ARCHIVED => Self::Archived,
            _ => Self::Available,
        }
    }

    pub(super) const fn deadline(&self) -> Option<MonotonicMs> {
        match self {
            Self::Acquired { until, .. } | Self::Delayed { until } => Some(*until),
            _ => None,
        }
    }

    pub(super) const fn holder(&self) -> Option<&Holder> {
        match self {
            Self::Acquired { holder, .. } => Some(holder),
            _ => None,
        }
    }

    /// The same state, with its lock extended to `until`.
    pub(super) fn renewed(&self, until: MonotonicMs) -> Self {
        match self {
            Self::Acquired { holder, .. } => Self::Acquired { holder: holder.clone(), until },
            other => other.clone(),
        }
    }

    pub(super) const fn is_done(&self) -> bool {
        matches!(self, Self::Acknowledged | Self::Archived)
    }
}

impl StateBatch {
    /// Whether a record with this state and delivery count never returns to those of `other`.
    pub(crate) const fn is_ahead_of(&self, other: &Self) -> bool {
        match other.state {
            ACKNOWLEDGED | ARCHIVED => false,
            ARCHIVING => matches!(self.state, ACKNOWLEDGED | ARCHIVED),
            _ => {
                matches!(self.state, ACKNOWLEDGED | ARCHIVED | ARCHIVING) || self.delivery_count > other.delivery_count
            }
        }
    }
}

/// The state and delivery count of a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delivery {
    pub state: RecordState,
    pub count: i16,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Run {
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) delivery: Delivery,
}

/// In order and without gaps.
#[derive(Debug)]
pub(super) struct Runs {
    /// Maps a run's first offset to its last offset and state.
    runs: BTreeMap<i64, (i64, Delivery)>,
    /// The offset after the last run.
    end: i64,
}

impl Runs {
    pub(super) const fn new(start: i64) -> Self {
        Self { runs: BTreeMap::new(), end: start }
    }

    pub(super) const fn end(&self) -> i64 {
        self.end
    }

    pub(super) fn len(&self) -> i64 {
        i64::try_from(self.runs.len()).unwrap_or(i64::MAX)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Run> + '_ {
        self.runs.iter().map(|(first, (last, delivery))| Run { first: *first, last: *last, delivery: delivery.clone() })
    }

    /// The run that contains `offset`.
    pub(super) fn at(&self, offset: i64) -> Option<Run> {
        let (first, (last, delivery)) = self.runs.range(..=offset).next_back()?;
        (offset <= *last).then(|| Run { first: *first, last: *last, delivery: delivery.clone() })
    }

    /// The runs clipped to `first..=last`. Requires `first <= last`.
    pub(super) fn within(&self, first: i64, last: i64) -> impl Iterator<Item = Run> + '_ {
        debug_assert!(first <= last);
        let begun = self.runs.range(..=first).next_back().filter(|(_, (end, _))| *end >= first);
        let begin = begun.map_or(first, |(begin, _)| *begin);
        self.runs.range(begin..=last).map(move |(begin, (end, delivery))| Run {
            first: first.max(*begin),
            last: last.min(*end),
            delivery: delivery.clone(),
        })
    }

    /// Appends a run.
    pub(super) fn push(&mut self, first: i64, last: i64, state: RecordState, count: i16) {
        debug_assert!(first == self.end && last >= first);
        self.runs.insert(first, (last, Delivery { state, count }));
        self.end = last + 1;
        self.join_at(first);
    }

    /// Sets the state of `first..=last`, which existing runs must cover.
    pub(super) fn set(&mut self, first: i64, last: i64, state: RecordState, count: i16) {
        debug_assert!(self.at(first).is_some() && last < self.end && first <= last);
        self.split_at(first);
        self.split_at(last + 1);
        let within: Vec<i64> = self.runs.range(first..=last).map(|(first, _)| *first).collect();
        for run in within {
            self.runs.remove(&run);
        }
        self.runs.insert(first, (last, Delivery { state, count }));
        self.join_at(last + 1);
        self.join_at(first);
    }

    /// Splits the run that contains `offset`, so that a run starts there.
    fn split_at(&mut self, offset: i64) {
        let Some(Run { first, last, delivery }) = self.at(offset).filter(|run| run.first < offset) else { return };
        self.runs.insert(first, (offset - 1, delivery.clone()));
        self.runs.insert(offset, (last, delivery));
    }

    /// Merges the run at `first` into the previous one if state and count match.
    fn join_at(&mut self, first: i64) {
        let Some((last, delivery)) = self.runs.get(&first).cloned() else { return };
        let Some((before, (_, same))) = self.runs.range(..first).next_back().map(|(at, run)| (*at, run.clone())) else {
            return;
        };
        if same == delivery {
            self.runs.remove(&first);
            self.runs.insert(before, (last, delivery));
        }
    }

    /// Removes the leading complete runs, and returns the new start offset.
    pub(super) fn pop_done(&mut self) -> i64 {
        while let Some(entry) = self.runs.first_entry() {
            if !entry.get().1.state.is_done() {
                return *entry.key();
            }
            entry.remove();
        }
        self.end
    }

    /// Removes all offsets before `offset`.
    pub(super) fn truncate_front(&mut self, offset: i64) {
        self.split_at(offset);
        self.runs = self.runs.split_off(&offset);
        self.end = self.end.max(offset);
    }

    /// The number of complete offsets.
    pub(super) fn done_count(&self) -> i64 {
        let done = self.runs.iter().filter(|(_, (_, delivery))| delivery.state.is_done());
        done.map(|(first, (last, _))| last - first + 1).sum()
    }

    pub(super) fn is_contiguous_from(&self, start: i64) -> bool {
        let mut next = start;
        for (first, (last, _)) in &self.runs {
            if *first != next || last < first {
                return false;
            }
            next = last + 1;
        }
        next == self.end
    }
}
