//! The final check: compares the acknowledged records with the log's contents.

use super::super::record::RecordId;
use super::history::{Content, History};
use super::ledger::AckedRange;
use super::{Checker, Kind, Partition, Violation, records};

impl Checker {
    /// Checks a partition's acknowledgements. Its final read ended at `end`.
    pub(crate) fn finish(&mut self, index: i32, end: i64) {
        let Some(partition) = usize::try_from(index).ok().and_then(|index| self.partitions.get(index)) else { return };
        let mut found = Vec::new();
        for (base, acked) in partition.ledger.ranges() {
            partition.check_range(base, acked, end, &mut found);
        }
        for acked in partition.ledger.floating() {
            partition.check_floating(*acked, &mut found);
        }
        found.into_iter().for_each(|violation| self.violations.add(violation));
    }
}

/// The most violations of one partition's final check. It bounds the memory and the searches in the history.
const FOUND_MAX: usize = 10_000;

impl Partition {
    /// Checks that each record of an acknowledged range is at its offset.
    fn check_range(&self, base: i64, acked: AckedRange, end: i64, found: &mut Vec<Violation>) {
        let mut by = 0;
        while by < acked.count {
            let offset = base.saturating_add_unsigned(by);
            let content = Content::Record { producer: acked.producer, sequence: acked.first + by };
            let readable = u64::try_from(end.saturating_sub(offset)).unwrap_or(0).min(acked.count - by);
            by += self.history.matching(offset, readable, content);
            if by < acked.count {
                let rest = AckedRange { first: acked.first + by, count: acked.count - by, ..acked };
                by += self.report_range(base.saturating_add_unsigned(by), rest, end, found);
            }
        }
    }

    /// Reports the violation at a range's first record. Returns the number of records that it covers.
    fn report_range(&self, offset: i64, acked: AckedRange, end: i64, found: &mut Vec<Violation>) -> u64 {
        let name = RecordId { producer: acked.producer, partition: self.index, sequence: acked.first };
        let expected = format!("{name}, as acknowledged");
        let violation = |kind, count, found| Violation {
            kind,
            partition: self.index,
            offset: Some(offset),
            count,
            expected: expected.clone(),
            found,
        };
        if offset >= end {
            let missing = format!("the partition ends at {end}: {} are not there", records(self.index, acked));
            found.push(violation(Kind::Lost, acked.count, missing));
            return acked.count;
        }
        if found.len() >= FOUND_MAX {
            found.push(violation(Kind::Lost, acked.count, "more than can be told one by one".to_owned()));
            return acked.count;
        }
        let there = self.history.at(offset).unwrap_or(Content::Nothing);
        // The reader has already reported damaged bytes.
        if there != Content::Bad {
            let elsewhere = self.current_offset(&self.history, acked, found.len());
            let is = there.description(self.index);
            found.push(match elsewhere {
                Some(at) => violation(Kind::Moved, 1, format!("{is}, and the record at {at}")),
                None => violation(Kind::Lost, 1, is),
            });
        }
        1
    }

    /// The current offset of a range's first record.
    fn current_offset(&self, history: &History, acked: AckedRange, looked: usize) -> Option<i64> {
        let stream = self.streams.get(acked.producer as usize)?;
        // A search scans the whole history, so only the first violations get this evidence.
        let seen = stream.was_seen(acked.first) && looked < LOOKED_UP_MAX;
        seen.then(|| history.find(acked.producer, acked.first)).flatten()
    }

    /// Checks that records acknowledged without an offset were seen at some offset.
    fn check_floating(&self, acked: AckedRange, found: &mut Vec<Violation>) {
        let Some(stream) = self.streams.get(acked.producer as usize) else { return };
        let missing = (acked.first..acked.first + acked.count).filter(|sequence| !stream.was_seen(*sequence));
        let count = missing.count() as u64;
        if count > 0 {
            found.push(Violation {
                kind: Kind::Lost,
                partition: self.index,
                offset: None,
                count,
                expected: format!("{}, as acknowledged without an offset", records(self.index, acked)),
                found: format!("{count} of them nowhere"),
            });
        }
    }
}

/// The most records to search for in the whole history.
const LOOKED_UP_MAX: usize = 1000;
