//! The offsets whose records a table lacks, because the topic had deleted or compacted them first, or a fork had
//! aborted them. A later fork can bring them back. Sans-IO.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// By partition: a range that covers all those offsets, and may have rows too.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Unread(BTreeMap<usize, Range<i64>>);

/// The offsets of one partition that have no row.
pub(super) struct Missing {
    /// The start and the end of each range. None is empty, and no two overlap.
    ranges: BTreeMap<i64, i64>,
}

impl Unread {
    pub(super) fn note(&mut self, partition: usize, offsets: Range<i64>) {
        if offsets.is_empty() {
            return;
        }
        let covered = self.0.entry(partition).or_insert_with(|| offsets.clone());
        *covered = covered.start.min(offsets.start)..covered.end.max(offsets.end);
    }

    /// The table reads the partition again from this offset on.
    pub(super) fn forget_from(&mut self, partition: usize, offset: i64) {
        let earlier = self.within(partition, 0..offset);
        self.0.remove(&partition);
        self.note(partition, earlier);
    }

    pub(super) fn within(&self, partition: usize, offsets: Range<i64>) -> Range<i64> {
        self.0.get(&partition).map_or(0..0, |covered| overlap(covered, &offsets))
    }
}

impl Missing {
    /// The memory of one range.
    const RANGE_BYTES: usize = 32;

    pub(super) fn all_of(offsets: Range<i64>) -> Self {
        let mut missing = Self { ranges: BTreeMap::new() };
        missing.insert(offsets);
        missing
    }

    fn insert(&mut self, offsets: Range<i64>) {
        if !offsets.is_empty() {
            self.ranges.insert(offsets.start, offsets.end);
        }
    }

    /// This offset has a row.
    pub(super) fn remove(&mut self, offset: i64) {
        let Some((&start, &end)) = self.ranges.range(..=offset).next_back() else { return };
        if offset < end {
            self.ranges.remove(&start);
            self.insert(start..offset);
            self.insert(offset + 1..end);
        }
    }

    /// From the first missing offset to the last.
    pub(super) fn span(&self) -> Range<i64> {
        let start = self.ranges.first_key_value().map_or(0, |(start, _)| *start);
        let end = self.ranges.last_key_value().map_or(0, |(_, end)| *end);
        start..end
    }

    /// In ascending order.
    pub(super) fn within(&self, offsets: &Range<i64>) -> Vec<Range<i64>> {
        let earlier = self.ranges.range(..offsets.end).rev().map(|(start, end)| overlap(&(*start..*end), offsets));
        let mut found: Vec<_> = earlier.take_while(|range| !range.is_empty()).collect();
        found.reverse();
        found
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.ranges.len() * Self::RANGE_BYTES
    }
}

fn overlap(one: &Range<i64>, other: &Range<i64>) -> Range<i64> {
    one.start.max(other.start)..one.end.min(other.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_in_any_order_leave_the_other_offsets_missing() {
        let mut missing = Missing::all_of(10..20);
        for offset in [15, 10, 3, 19, 14, 25, 15] {
            missing.remove(offset);
        }
        assert_eq!(missing.span(), 11..19);
        assert_eq!(missing.within(&(12..18)), [12..14, 16..18]);
        assert!(missing.within(&(14..16)).is_empty());
    }
}
