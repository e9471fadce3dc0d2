//! The final check: compares the acknowledged records with the log's contents.

use super::super::record::Name;
use super::history::{Content, History};
use super::ledger::Promise;
use super::{Checker, Kind, Partition, Violation, records};

impl Checker {
    /// Checks a partition's acknowledgements. Its final read ended at `end`.
    pub(crate) fn finish(&mut self, index: i32, end: i64) {
        let Some(partition) = usize::try_from(index).ok().and_then(|index| self.partitions.get(index)) else { return };
        let mut found = Vec::new();
        for (base, promise) in partition.ledger.promises() {
            partition.hold(base, promise, end, &mut found);
        }
        for promise in partition.ledger.floating() {
            partition.hold_floating(*promise, &mut found);
        }
        found.into_iter().for_each(|violation| self.violations.add(violation));
    }
}

/// The most violations of one partition's final check. It bounds the memory and the searches in the history.
const FOUND_MAX: usize = 10_000;

impl Partition {
    /// Checks that each record of an acknowledged range is at its offset.
    fn hold(&self, base: i64, promise: Promise, end: i64, found: &mut Vec<Violation>) {
        let mut by = 0;
        while by < promise.count {
            let offset = base.saturating_add_unsigned(by);
            let content = Content::Record { producer: promise.producer, sequence: promise.first + by };
            let readable = u64::try_from(end.saturating_sub(offset)).unwrap_or(0).min(promise.count - by);
            by += self.history.matching(offset, readable, content);
            if by < promise.count {
                let rest = Promise { first: promise.first + by, count: promise.count - by, ..promise };
                by += self.broken(base.saturating_add_unsigned(by), rest, end, found);
            }
        }
    }

    /// Reports the violation at a range's first record. Returns the number of records that it covers.
    fn broken(&self, offset: i64, promise: Promise, end: i64, found: &mut Vec<Violation>) -> u64 {
        let name = Name { producer: promise.producer, partition: self.index, sequence: promise.first };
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
            let missing = format!("the partition ends at {end}: {} are not there", records(self.index, promise));
            found.push(violation(Kind::Lost, promise.count, missing));
            return promise.count;
        }
        if found.len() >= FOUND_MAX {
            found.push(violation(Kind::Lost, promise.count, "more than can be told one by one".to_owned()));
            return promise.count;
        }
        let there = self.history.at(offset).unwrap_or(Content::Nothing);
        // The reader has already reported damaged bytes.
        if there != Content::Bad {
            let elsewhere = self.whereabouts(&self.history, promise, found.len());
            let is = there.words(self.index);
            found.push(match elsewhere {
                Some(at) => violation(Kind::Moved, 1, format!("{is}, and the record at {at}")),
                None => violation(Kind::Lost, 1, is),
            });
        }
        1
    }

    /// The current offset of a range's first record.
    fn whereabouts(&self, history: &History, promise: Promise, looked: usize) -> Option<i64> {
        let stream = self.streams.get(promise.producer as usize)?;
        // A search scans the whole history, so only the first violations get this evidence.
        let seen = stream.was_seen(promise.first) && looked < LOOKED_UP_MAX;
        seen.then(|| history.find(promise.producer, promise.first)).flatten()
    }

    /// Checks that records acknowledged without an offset were seen at some offset.
    fn hold_floating(&self, promise: Promise, found: &mut Vec<Violation>) {
        let Some(stream) = self.streams.get(promise.producer as usize) else { return };
        let missing = (promise.first..promise.first + promise.count).filter(|sequence| !stream.was_seen(*sequence));
        let count = missing.count() as u64;
        if count > 0 {
            found.push(Violation {
                kind: Kind::Lost,
                partition: self.index,
                offset: None,
                count,
                expected: format!("{}, as acknowledged without an offset", records(self.index, promise)),
                found: format!("{count} of them nowhere"),
            });
        }
    }
}

/// The most records to search for in the whole history.
const LOOKED_UP_MAX: usize = 1000;
