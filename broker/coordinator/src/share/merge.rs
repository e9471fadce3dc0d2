//! Merges changes into the stored state.

use std::cmp::Ordering;

use super::partition::{KeptState, StateBatch, StateChange};

impl KeptState {
    /// The change without the parts that would undo progress. A write that has timed out can arrive after later ones.
    pub(super) fn without_setbacks(&self, change: &StateChange) -> StateChange {
        let start_offset = self.start_named_by(change);
        let delivery_complete_count = match start_offset.cmp(&self.start_offset) {
            Ordering::Less => self.delivery_complete_count,
            Ordering::Equal => self.delivery_complete_count.max(change.delivery_complete_count),
            Ordering::Greater => change.delivery_complete_count,
        };

        let mut batches = Vec::with_capacity(change.batches.len());
        for batch in &change.batches {
            let ahead = overlapping(*batch, &self.batches).filter(|stored| stored.is_ahead_of(batch));
            keep_uncovered(*batch, ahead, &mut batches);
        }
        StateChange { start_offset: start_offset.max(self.start_offset), delivery_complete_count, batches }
    }

    const fn start_named_by(&self, change: &StateChange) -> i64 {
        if change.start_offset < 0 { self.start_offset } else { change.start_offset }
    }

    /// The state after a change. Newer batches override older ones, and offsets before the start offset are dropped.
    #[must_use]
    pub fn merged(&self, change: &StateChange) -> Self {
        let start_offset = self.start_named_by(change);
        let mut batches: Vec<StateBatch> = Vec::with_capacity(self.batches.len() + change.batches.len());
        let mut newer = change.batches.clone();
        newer.sort_by_key(|batch| batch.first);
        for old in &self.batches {
            keep_uncovered(*old, overlapping(*old, &newer), &mut batches);
        }
        batches.extend(newer);
        batches.sort_by_key(|batch| batch.first);
        let kept = batches.into_iter().filter(|batch| batch.last >= start_offset);
        let kept = kept.map(|batch| StateBatch { first: batch.first.max(start_offset), ..batch });
        let mut batches = Vec::new();
        kept.for_each(|batch| batch.join(&mut batches));
        Self {
            state_epoch: self.state_epoch,
            start_offset,
            delivery_complete_count: change.delivery_complete_count,
            batches,
        }
    }
}

/// The batches that share offsets with `batch`. `all` must be sorted and free of overlaps.
fn overlapping(batch: StateBatch, all: &[StateBatch]) -> impl Iterator<Item = &StateBatch> {
    let behind = all.partition_point(|other| other.last < batch.first);
    all.iter().skip(behind).take_while(move |other| other.first <= batch.last)
}

/// Appends the parts of `batch` outside `covers`, which are [`overlapping`] it.
fn keep_uncovered<'a>(batch: StateBatch, covers: impl Iterator<Item = &'a StateBatch>, to: &mut Vec<StateBatch>) {
    let mut first = batch.first;
    for cover in covers {
        if first < cover.first {
            to.push(StateBatch { first, last: cover.first - 1, ..batch });
        }
        first = first.max(cover.last + 1);
    }
    if first <= batch.last {
        to.push(StateBatch { first, ..batch });
    }
}
