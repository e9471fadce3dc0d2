//! A partition's acknowledged records and their offsets.

use std::collections::BTreeMap;

/// Consecutive records that were acknowledged at consecutive offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct AckedRange {
    pub(crate) producer: u32,
    pub(crate) first: u64,
    pub(crate) count: u64,
}

impl AckedRange {
    fn end(&self, base: i64) -> i64 {
        base.saturating_add_unsigned(self.count)
    }
}

#[derive(Default, Debug)]
pub(crate) struct Ledger {
    /// The ranges by base offset. They do not overlap.
    ranges: BTreeMap<i64, AckedRange>,
    /// Ranges whose offsets were already acknowledged for other records. They are checked too.
    contested: Vec<(i64, AckedRange)>,
    /// Ranges acknowledged without an offset. A broker may recognise a duplicate batch but no longer know its offset.
    floating: Vec<AckedRange>,
    /// The offset after the last acknowledged one.
    end: i64,
}

impl Ledger {
    /// Adds a range. Returns an earlier range of other records at the same offsets, if any, with its offset.
    pub(crate) fn enter(&mut self, base: i64, acked: AckedRange) -> Option<(i64, AckedRange)> {
        let end = acked.end(base);
        self.end = self.end.max(end);
        let last_below = self.ranges.range_mut(..end).next_back();
        if let Some((before, made)) = last_below {
            let made_end = made.end(*before);
            if made_end > base {
                self.contested.push((base, acked));
                return Some((*before, *made));
            }
            if made_end == base && made.producer == acked.producer && made.first + made.count == acked.first {
                made.count += acked.count;
                return None;
            }
        }
        self.ranges.insert(base, acked);
        None
    }

    pub(crate) fn enter_floating(&mut self, acked: AckedRange) {
        self.floating.push(acked);
    }

    pub(crate) const fn end(&self) -> i64 {
        self.end
    }

    pub(crate) fn entries(&self) -> usize {
        self.ranges.len() + self.contested.len() + self.floating.len()
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = (i64, AckedRange)> {
        self.ranges.iter().map(|(base, acked)| (*base, *acked)).chain(self.contested.iter().copied())
    }

    /// The range with the highest base offset that is not above `offset`.
    pub(crate) fn below(&self, offset: i64) -> Option<(i64, AckedRange)> {
        self.ranges.range(..=offset).next_back().map(|(base, acked)| (*base, *acked))
    }

    pub(crate) fn floating(&self) -> &[AckedRange] {
        &self.floating
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn acked(producer: u32, first: u64, count: u64) -> AckedRange {
        AckedRange { producer, first, count }
    }

    #[test]
    fn adjacent_ranges_are_merged() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.enter(0, acked(1, 0, 10)), None);
        assert_eq!(ledger.enter(10, acked(1, 10, 10)), None);
        assert_eq!(ledger.enter(25, acked(1, 20, 5)), None);
        assert_eq!(ledger.enter(20, acked(2, 20, 5)), None);
        assert_eq!(ledger.entries(), 3);
        assert_eq!(ledger.end(), 30);
        let all: Vec<_> = ledger.ranges().collect();
        assert_eq!(all, [(0, acked(1, 0, 20)), (20, acked(2, 20, 5)), (25, acked(1, 20, 5))]);
    }

    #[test]
    fn overlapping_acknowledgements_are_detected() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.enter(10, acked(1, 0, 10)), None);
        for (base, count) in [(10, 10), (5, 6), (19, 1), (12, 2), (0, 100)] {
            assert_eq!(ledger.enter(base, acked(2, 0, count)), Some((10, acked(1, 0, 10))), "{base}");
        }
        assert_eq!(ledger.enter(5, acked(2, 0, 5)), None);
        assert_eq!(ledger.enter(20, acked(2, 5, 5)), None);
    }
}
