//! The sans-IO checker: it takes sends, acknowledgements and reads, and reports violations.
//!
//! Each partition has one history of the records read. A record is checked when it is first seen, and later reads must
//! find it at the same offset. At the end, the acknowledgements are compared with the history.

mod finish;
mod history;
mod ledger;
#[cfg(test)]
mod properties;
mod stream;
#[cfg(test)]
mod tests;
mod violation;

use history::{Content, History};
use ledger::{AckedRange, Ledger};
use stream::{Seen, Stream};
pub(crate) use violation::{Kind, Violation, Violations};

use super::record::{RecordId, Unreadable};

/// The most batches and runs kept, over all partitions. They take about 700 MiB.
pub(crate) const HISTORY_ENTRIES_MAX: usize = 10_000_000;

/// The guarantees to check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// No record may appear twice. Otherwise, a record may appear as often as it was sent.
    pub(crate) idempotent: bool,
    /// Each producer's records appear in the order in which they were sent.
    pub(crate) ordered: bool,
    /// Acknowledged records are below the high watermark (acks=all).
    pub(crate) committed: bool,
}

/// Counts that are reported, but are not violations.
#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) acknowledged: u64,
    /// Records at offsets that were read for the first time.
    pub(crate) seen: u64,
    /// Records that a later read found unchanged.
    pub(crate) seen_again: u64,
    /// Duplicates from retries without idempotence.
    pub(crate) repeated: u64,
    /// Reordered records, if order is not guaranteed.
    pub(crate) out_of_order: u64,
}

/// The state known when a request was sent. The response must not be older.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Floor {
    watermark: i64,
    acknowledged: i64,
}

impl Floor {
    /// Whether this high watermark is allowed.
    pub(crate) fn holds(self, watermark: i64) -> bool {
        watermark >= self.watermark && watermark >= self.acknowledged
    }
}

/// One reader's pass over a partition, from the start to a high watermark.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pass {
    /// The requested offset. A batch may begin before it.
    asked: i64,
    next: i64,
}

impl Pass {
    pub(crate) const fn next(&self) -> i64 {
        self.next
    }

    /// Returns the next offset to request.
    pub(crate) const fn ask(&mut self) -> i64 {
        self.asked = self.next;
        self.next
    }
}

/// The identity of a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Batch {
    pub(crate) producer: u32,
    pub(crate) partition: i32,
    pub(crate) first: u64,
    pub(crate) count: u64,
}

#[derive(Debug)]
struct Partition {
    index: i32,
    start: i64,
    history: History,
    ledger: Ledger,
    /// One stream per producer.
    streams: Vec<Stream>,
    watermark: i64,
    /// The end of the acknowledged records, which the high watermark must cover.
    committed: i64,
}

#[derive(Debug)]
pub(crate) struct Checker {
    rules: Rules,
    partitions: Vec<Partition>,
    pub(crate) violations: Violations,
    pub(crate) tally: Tally,
}

impl Checker {
    /// `starts` has each partition's end offset before the run.
    pub(crate) fn new(rules: Rules, producers: u32, starts: &[i64]) -> Self {
        let partition = |(index, start): (i32, &i64)| Partition {
            index,
            start: *start,
            history: History::new(*start),
            ledger: Ledger::default(),
            streams: (0..producers).map(|_| Stream::default()).collect(),
            watermark: *start,
            committed: *start,
        };
        let partitions = (0..).zip(starts).map(partition).collect();
        Self { rules, partitions, violations: Violations::default(), tally: Tally::default() }
    }

    /// Whether the history is at its limit, so that production must end.
    pub(crate) fn is_full(&self) -> bool {
        let entries = |partition: &Partition| partition.ledger.entries() + partition.history.runs();
        self.partitions.iter().map(entries).sum::<usize>() >= HISTORY_ENTRIES_MAX
    }

    /// Records a send or a retry, before it happens.
    pub(crate) fn send(&mut self, batch: Batch) {
        if let Some(stream) = self.partition(batch.partition).and_then(|partition| partition.stream(batch.producer)) {
            stream.send(batch.first, batch.count);
        }
    }

    /// Records an acknowledgement. Without an offset, the batch may be anywhere.
    pub(crate) fn acknowledge(&mut self, batch: Batch, base_offset: Option<i64>) {
        self.tally.acknowledged += batch.count;
        let Some(partition) = self.partition(batch.partition) else { return };
        let acked = AckedRange { producer: batch.producer, first: batch.first, count: batch.count };
        let Some(base) = base_offset else { return partition.ledger.enter_floating(acked) };
        let before = partition.ledger.enter(base, acked);
        partition.committed = partition.committed.max(partition.ledger.end());
        let index = batch.partition;
        if let Some((at, made)) = before {
            self.violations.add(Violation {
                kind: Kind::PromisedTwice,
                partition: index,
                offset: Some(base),
                count: 1,
                expected: format!("offsets of its own for {}", records(index, acked)),
                found: format!("{} were acknowledged from offset {at} on", records(index, made)),
            });
        }
    }

    /// Reports an idempotent producer's batch that was refused although all earlier ones were acknowledged.
    pub(crate) fn refuse(&mut self, batch: Batch, error: &str) {
        let acked = AckedRange { producer: batch.producer, first: batch.first, count: batch.count };
        self.violations.add(Violation {
            kind: Kind::SequenceRefused,
            partition: batch.partition,
            offset: None,
            count: 1,
            expected: format!("{} to be taken: all before them were acknowledged", records(batch.partition, acked)),
            found: error.to_owned(),
        });
    }

    /// Called before a fetch. Pass the result to [`answered`](Self::answered) with the response.
    pub(crate) fn asked(&self, partition: i32) -> Floor {
        let known = usize::try_from(partition).ok().and_then(|index| self.partitions.get(index));
        known.map_or(Floor { watermark: 0, acknowledged: 0 }, |known| Floor {
            watermark: known.watermark,
            acknowledged: if self.rules.committed { known.committed } else { 0 },
        })
    }

    /// Checks the high watermark of a response.
    pub(crate) fn answered(&mut self, index: i32, floor: Floor, watermark: i64) {
        let Some(partition) = self.partition(index) else { return };
        if floor.holds(watermark) {
            partition.watermark = partition.watermark.max(watermark);
            return;
        }
        // The lower value is the new reference, so that one regression is one violation.
        partition.watermark = watermark;
        partition.committed = watermark;
        let expected = if floor.watermark >= floor.acknowledged {
            format!("a high watermark of at least {}, as it was told before", floor.watermark)
        } else {
            format!("a high watermark of at least {}, as that was acknowledged", floor.acknowledged)
        };
        self.violations.add(Violation {
            kind: Kind::WatermarkBack,
            partition: index,
            offset: Some(watermark),
            count: 1,
            expected,
            found: format!("a high watermark of {watermark}"),
        });
    }

    /// Begins a pass at the partition's end offset before the run.
    pub(crate) fn pass(&self, partition: i32) -> Pass {
        let known = usize::try_from(partition).ok().and_then(|index| self.partitions.get(index));
        let start = known.map_or(0, |known| known.start);
        Pass { asked: start, next: start }
    }

    /// Checks the next record of a pass.
    pub(crate) fn read(&mut self, index: i32, pass: &mut Pass, offset: i64, record: Result<RecordId, Unreadable>) {
        if offset < pass.asked {
            return;
        }
        if offset < pass.next {
            let (expected, found) = (format!("offset {}", pass.next), format!("offset {offset} again"));
            return self.violate(Kind::Gap, index, Some(offset), expected, found);
        }
        if offset > pass.next {
            self.skipped(index, pass.next, offset);
        }
        pass.next = offset.saturating_add(1);
        let Some(partition) = self.partition(index) else { return };
        match partition.history.at(offset) {
            None => self.first_seen(index, offset, record),
            Some(before) => self.seen_again(index, offset, before, record),
        }
    }

    /// Reports OFFSET_OUT_OF_RANGE for an offset that the broker had.
    pub(crate) fn out_of_range(&mut self, index: i32, offset: i64) {
        let Some(partition) = self.partition(index) else { return };
        let end = partition.history.end();
        let expected = format!("offsets up to {end} to be readable, as they were before");
        let found = format!("OFFSET_OUT_OF_RANGE at {offset}");
        self.violate(Kind::Gone, index, Some(offset), expected, found);
    }

    /// Reports an offset below the high watermark that cannot be fetched.
    pub(crate) fn unreadable(&mut self, index: i32, offset: i64, why: String) {
        self.violate(Kind::Unreadable, index, Some(offset), "records up to the high watermark".to_owned(), why);
    }

    fn first_seen(&mut self, index: i32, offset: i64, record: Result<RecordId, Unreadable>) {
        self.tally.seen += 1;
        let content = match record {
            Ok(name) if name.partition == index => Content::Record { producer: name.producer, sequence: name.sequence },
            other => {
                self.damaged_or_foreign(index, offset, other);
                Content::Bad
            }
        };
        let Some(partition) = self.partition(index) else { return };
        partition.history.append(content);
        if let Content::Record { producer, sequence } = content {
            self.judge_order(index, offset, producer, sequence);
        }
    }

    /// Handles a damaged or foreign record.
    fn damaged_or_foreign(&mut self, index: i32, offset: i64, record: Result<RecordId, Unreadable>) {
        let (kind, found) = match record {
            Ok(name) => (Kind::Foreign, name.to_string()),
            Err(Unreadable::Foreign(found)) => (Kind::Foreign, found),
            Err(Unreadable::Damaged(found)) => (Kind::Damaged, found),
        };
        let expected = match self.acknowledged_at(index, offset) {
            Some(name) => format!("{name}, as acknowledged"),
            None => format!("a record that was sent to partition {index}"),
        };
        self.violate(kind, index, Some(offset), expected, found);
    }

    fn judge_order(&mut self, index: i32, offset: i64, producer: u32, sequence: u64) {
        let rules = self.rules;
        let name = RecordId { producer, partition: index, sequence };
        let Some(partition) = self.partition(index) else { return };
        let Some(stream) = partition.stream(producer) else {
            return self.violate(
                Kind::Foreign,
                index,
                Some(offset),
                "a producer of this run".to_owned(),
                name.to_string(),
            );
        };
        match stream.see(sequence) {
            Seen::Next => {}
            Seen::Unsent => {
                let found = format!("{name}, which was never sent");
                self.violate(Kind::Foreign, index, Some(offset), "what was sent".to_owned(), found);
            }
            Seen::Late { behind } if rules.ordered => {
                let found = format!("{name} behind record {behind}");
                self.violate(Kind::Reordered, index, Some(offset), "the order of sending".to_owned(), found);
            }
            Seen::Late { .. } => self.tally.out_of_order += 1,
            Seen::Again { copies } => {
                let sends = stream.sends(sequence);
                if !rules.idempotent && copies <= sends {
                    self.tally.repeated += 1;
                    return;
                }
                let allowed = if rules.idempotent { "once".to_owned() } else { format!("{sends} times, as sent") };
                let found = format!("{name} for the {copies}th time");
                self.violate(Kind::Duplicate, index, Some(offset), format!("each record at most {allowed}"), found);
            }
        }
    }

    fn seen_again(&mut self, index: i32, offset: i64, before: Content, record: Result<RecordId, Unreadable>) {
        self.tally.seen_again += 1;
        let content = match &record {
            Ok(name) if name.partition == index => Content::Record { producer: name.producer, sequence: name.sequence },
            _ => Content::Bad,
        };
        if content == before {
            return;
        }
        let Some(partition) = self.partition(index) else { return };
        partition.history.change(offset, content);
        if let Content::Record { producer, sequence } = content
            && let Some(stream) = partition.stream(producer)
            && !stream.was_seen(sequence)
        {
            // The record counts as seen. Its position is already a violation.
            stream.see(sequence);
        }
        let found = match record {
            Ok(name) => name.to_string(),
            Err(unreadable) => unreadable.to_string(),
        };
        let expected = format!("{}, as read before", before.description(index));
        self.violate(Kind::Changed, index, Some(offset), expected, found);
    }

    /// Handles a read that jumped from `from` to `to`.
    fn skipped(&mut self, index: i32, from: i64, to: i64) {
        let Some(partition) = self.partition(index) else { return };
        let end = partition.history.end();
        let mut gone = Vec::new();
        for offset in (from..to.min(end)).take(SKIPPED_MAX) {
            let before = partition.history.at(offset).unwrap_or(Content::Nothing);
            if before != Content::Nothing {
                partition.history.change(offset, Content::Nothing);
                gone.push((offset, before));
            }
        }
        if to > end {
            let (first, count) = (end.max(from), u64::try_from(to.saturating_sub(end)).unwrap_or(0));
            partition.history.append_many(Content::Nothing, count);
            self.violations.add(Violation {
                kind: Kind::Gap,
                partition: index,
                offset: Some(first),
                count,
                expected: format!("offset {first}"),
                found: format!("offset {to} next"),
            });
        }
        for (offset, before) in gone {
            let expected = format!("{}, as read before", before.description(index));
            self.violate(Kind::Gone, index, Some(offset), expected, format!("offset {to} next"));
        }
    }

    /// The record acknowledged at an offset.
    fn acknowledged_at(&self, index: i32, offset: i64) -> Option<RecordId> {
        let partition = usize::try_from(index).ok().and_then(|index| self.partitions.get(index))?;
        let (base, acked) = partition.ledger.below(offset)?;
        let by = u64::try_from(offset - base).ok().filter(|by| *by < acked.count)?;
        Some(RecordId { producer: acked.producer, partition: index, sequence: acked.first + by })
    }

    fn violate(&mut self, kind: Kind, partition: i32, offset: Option<i64>, expected: String, found: String) {
        self.violations.add(Violation { kind, partition, offset, count: 1, expected, found });
    }

    fn partition(&mut self, index: i32) -> Option<&mut Partition> {
        usize::try_from(index).ok().and_then(|index| self.partitions.get_mut(index))
    }
}

/// The most skipped offsets that are checked one by one.
const SKIPPED_MAX: usize = 100_000;

impl Partition {
    fn stream(&mut self, producer: u32) -> Option<&mut Stream> {
        self.streams.get_mut(producer as usize)
    }
}

fn records(partition: i32, acked: AckedRange) -> String {
    let last = acked.first + acked.count.saturating_sub(1);
    format!("records {} to {last} of producer {} in partition {partition}", acked.first, acked.producer)
}
