//! The committed batches of one history, as Raft delivered them, and the checks of reads against them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use thalweg_protocol::records::{BatchHeader, BatchView, ControlRecord, Marker, is_filler};
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_raft_types::RaftIndex;
use thalweg_storage::log::AbortedTransaction;

/// A producer with its epoch, and the first sequence of its batch.
pub(crate) type BatchName = (i64, i32);

pub(crate) fn name(id: ProducerId, epoch: ProducerEpoch, sequence: i32) -> BatchName {
    (id.0 << 16 | i64::from(epoch.0), sequence)
}

pub(super) fn name_of(batch: &[u8]) -> BatchName {
    let header = header(batch);
    name(header.producer_id, header.producer_epoch, header.base_sequence)
}

/// The response to a fetch.
#[derive(Default)]
pub(crate) struct Read {
    pub(crate) from: i64,
    pub(crate) batches: Vec<Bytes>,
    /// The aborted transactions before `last_stable_offset`.
    pub(crate) aborted: Vec<AbortedTransaction>,
    pub(crate) last_stable_offset: i64,
    /// The replica's commit index when the read began.
    pub(crate) commit: RaftIndex,
}

/// A record's offset, key and value.
type Record = (i64, Option<Vec<u8>>, Option<Vec<u8>>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct CommittedRecord {
    pub(crate) offset: i64,
    pub(crate) value: String,
    pub(crate) is_transactional: bool,
}

const RECORDS_SIZE_MAX: usize = 1 << 20;

#[derive(Clone, Default)]
pub(crate) struct Records {
    /// By base offset.
    batches: BTreeMap<i64, Bytes>,
    /// The base offsets of committed batches whose markers a recovery from the remote store has lost.
    unmarked_commits: BTreeSet<i64>,
    /// The same for aborted batches, which that recovery's own markers must not commit.
    unmarked_aborts: BTreeSet<i64>,
}

impl Records {
    /// Only this key's tombstone is in a topic whose `delete.retention.ms` is shorter than a run.
    pub(crate) const EXPIRING_KEY: &str = "erased";

    /// Whether the offset lies in a gap of a mirrored log.
    pub(crate) fn has_filler_at(&self, offset: i64) -> bool {
        self.batches().any(|batch| offsets(batch).contains(&offset) && is_filler(&header(batch)))
    }

    pub(crate) fn of(batches: &[Bytes]) -> Self {
        let batches = batches.iter().map(|batch| (offsets(batch).start, batch.clone())).collect();
        Self { batches, ..Self::default() }
    }

    pub(super) fn insert(&mut self, batch: Bytes) {
        self.batches.insert(offsets(&batch).start, batch);
    }

    pub(crate) fn batches(&self) -> impl Iterator<Item = &Bytes> {
        self.batches.values()
    }

    pub(crate) fn batch_at(&self, offset: i64) -> Option<&Bytes> {
        self.batches().find(|batch| offsets(batch).contains(&offset))
    }

    /// Whether this batch is here, and no marker of its producer follows it.
    pub(crate) fn has_undecided(&self, batch: &[u8]) -> bool {
        let header = header(batch);
        self.contains(batch) && self.marker_after(header.producer_id, header.base_offset.0).is_none()
    }

    pub(crate) fn end(&self) -> i64 {
        self.batches.last_key_value().map_or(0, |(_, batch)| offsets(batch).end)
    }

    /// Checks that the batches from `from` on are the source's, but for fillers and for what compaction has removed.
    pub(crate) fn mirrors(&self, source: &Self, from: i64, is_compacted: bool) -> Result<(), String> {
        let mut batches = Vec::new();
        for (_, batch) in self.batches.range(from..) {
            if !is_filler(&header(batch)) {
                batches.push(batch.clone());
            }
        }

        source.check(&Read { from, batches, ..Read::default() }, is_compacted).map(drop)
    }

    /// The records that a `read_committed` consumer gets.
    pub(crate) fn committed(&self) -> Vec<CommittedRecord> {
        let mut all = Vec::new();
        for (offset, batch) in self.batches.iter().filter(|(_, batch)| !header(batch).attributes.is_control()) {
            let is_transactional = header(batch).attributes.is_transactional();
            let producer = header(batch).producer_id;
            if !is_transactional || self.marker_after(producer, *offset) == Some(Marker::Commit) {
                let text = |value: Option<Vec<u8>>| String::from_utf8(value.unwrap_or_default()).unwrap();
                for (offset, _, value) in records(batch) {
                    all.push(CommittedRecord { offset, value: text(value), is_transactional });
                }
            }
        }
        all
    }

    pub(crate) fn before(&self, end: i64) -> Self {
        self.continued(end, &Self::default())
    }

    /// The records of a recovery that continues from the remote store, which ends at `end`.
    pub(super) fn stored_before(&self, end: i64) -> Self {
        let mut stored = self.before(end);
        for (offset, batch) in self.batches.range(..end) {
            match self.marker_after(header(batch).producer_id, *offset).filter(|_| stored.has_undecided(batch)) {
                Some(Marker::Commit) => drop(stored.unmarked_commits.insert(*offset)),
                Some(Marker::Abort) => drop(stored.unmarked_aborts.insert(*offset)),
                None => {}
            }
        }
        stored
    }

    /// These records without the last batches for which `is_dropped` holds.
    pub(crate) fn without_tail(&self, is_dropped: impl Fn(&Bytes) -> bool) -> Self {
        let tail = self.batches.iter().rev().take_while(|(_, batch)| is_dropped(batch));
        self.before(tail.last().map_or(i64::MAX, |(offset, _)| *offset))
    }

    /// These records before `end`, and the other's from there on.
    pub(crate) fn continued(&self, end: i64, other: &Self) -> Self {
        let batches = self.batches.range(..end).chain(other.batches.range(end..));
        let batches: BTreeMap<_, _> = batches.map(|(offset, batch)| (*offset, batch.clone())).collect();

        let mut unmarked_commits = self.unmarked_commits.clone();
        unmarked_commits.retain(|offset| batches.contains_key(offset));
        Self { batches, unmarked_commits, ..Self::default() }
    }

    pub(super) fn contains(&self, batch: &[u8]) -> bool {
        let header = BatchHeader::parse(batch);
        header.is_ok_and(|header| self.batches.get(&header.base_offset.0).is_some_and(|committed| committed == batch))
    }

    /// Whether this batch is committed, with all of its records or with those that compaction has left.
    pub(super) fn has_remains_of(&self, batch: &[u8]) -> bool {
        let Some(committed) = self.batches.get(&offsets(batch).start) else { return false };
        let identity = |batch: &[u8]| (offsets(batch), header(batch).leader_epoch, name_of(batch));
        let original = records(batch);

        identity(committed) == identity(batch) && records(committed).iter().all(|record| original.contains(record))
    }

    /// The batches that overlap a range.
    fn within(&self, range: Range<i64>) -> impl Iterator<Item = &Bytes> {
        let first = self.batches.range(..=range.start).next_back().map_or(range.start, |(offset, _)| *offset);
        self.batches.range(first..).take_while(move |(offset, _)| **offset < range.end).map(|(_, batch)| batch)
    }

    pub(super) fn marker_after(&self, producer: ProducerId, offset: i64) -> Option<Marker> {
        let ends = |batch: &&Bytes| header(batch).producer_id == producer && header(batch).attributes.is_control();
        let view = BatchView::first(self.batches.range(offset..).map(|(_, batch)| batch).find(ends)?).unwrap();
        match ControlRecord::parse(&view.records(RECORDS_SIZE_MAX).unwrap().next()?.unwrap()).unwrap() {
            ControlRecord::TransactionEnd { marker, .. } => Some(marker),
            _ => None,
        }
    }

    /// Returns whether compaction has removed records from the read.
    pub(crate) fn check(&self, read: &Read, is_compacted: bool) -> Result<bool, String> {
        let (mut next, mut has_skipped) = (read.from, false);
        for batch in &read.batches {
            let range = offsets(batch);
            if !self.contains(batch) || !range.contains(&next) {
                if !is_compacted || range.end <= next {
                    return Err(format!("a wrong batch with offsets {range:?} for offset {next}"));
                }
                self.check_compacted(next..range.end, batch)?;
                has_skipped = true;
            }
            self.check_outcome(read, batch)?;
            next = range.end;
        }
        Ok(has_skipped)
    }

    /// Every record in `range` is in `batch`, or else is obsolete.
    fn check_compacted(&self, range: Range<i64>, batch: &[u8]) -> Result<(), String> {
        let mut found = records(batch);
        found.retain(|(offset, ..)| range.contains(offset));
        for original in self.within(range.clone()) {
            for record in records(original).into_iter().filter(|(offset, ..)| range.contains(offset)) {
                match found.iter().position(|kept| *kept == record) {
                    Some(at) => drop(found.remove(at)),
                    None if self.is_obsolete(original, &record) => {}
                    None => return Err(format!("a compacted log without the last record of a key, at {}", record.0)),
                }
            }
        }
        found.first().map_or(Ok(()), |(offset, ..)| Err(format!("a wrong record at {offset}")))
    }

    fn is_obsolete(&self, batch: &[u8], (offset, key, value): &Record) -> bool {
        let outcome = |batch: &[u8]| match header(batch) {
            header if header.attributes.is_control() => Some(Marker::Abort),
            header if header.attributes.is_transactional() => {
                self.marker_after(header.producer_id, header.base_offset.0)
            }
            _ => Some(Marker::Commit),
        };
        let replaces = |later: &Bytes| {
            records(later).iter().any(|(at, other, _)| at > offset && other == key)
                && outcome(later) == Some(Marker::Commit)
        };
        let may_expire = value.is_none() && key.as_deref() == Some(Self::EXPIRING_KEY.as_bytes());
        may_expire || outcome(batch) == Some(Marker::Abort) || self.within(*offset..i64::MAX).any(replaces)
    }

    /// A stable transactional batch has a marker, and is listed as aborted if that marker says so.
    fn check_outcome(&self, read: &Read, batch: &[u8]) -> Result<(), String> {
        let header = header(batch);
        let (producer, offset) = (header.producer_id, header.base_offset.0.max(read.from));
        let is_data = header.attributes.is_transactional() && !header.attributes.is_control();
        if !is_data || offset >= read.last_stable_offset || records(batch).is_empty() {
            return Ok(());
        }
        let covers = |it: &AbortedTransaction| {
            it.producer == producer && (it.first_offset.0..=it.last_offset.0).contains(&offset)
        };
        let served = if read.aborted.iter().any(covers) { Marker::Abort } else { Marker::Commit };
        if served == Marker::Commit && self.unmarked_commits.contains(&header.base_offset.0) {
            return Ok(());
        }
        if served == Marker::Commit && self.unmarked_aborts.contains(&header.base_offset.0) {
            return Err(format!("offset {offset} as Commit, although it was aborted before the recovery"));
        }
        match self.marker_after(producer, offset) {
            Some(marker) if marker == served => Ok(()),
            marker => Err(format!("offset {offset} as {served:?}, although its marker is {marker:?}")),
        }
    }

    /// Each producer's batches are in order, and each acknowledged one is at its offset.
    pub(super) fn holds(&self, acknowledged: &BTreeMap<BatchName, i64>) -> Result<(), String> {
        let (mut last, mut found) = (BTreeMap::new(), BTreeMap::new());
        for header in self
            .batches
            .values()
            .map(|batch| header(batch))
            .filter(|header| header.has_producer_id() && header.base_sequence >= 0)
        {
            let (producer, sequence) = name(header.producer_id, header.producer_epoch, header.base_sequence);
            if last.insert(producer, sequence).is_some_and(|before| before >= sequence) {
                return Err(format!("sequence {sequence} of producer {producer} twice, or too late"));
            }
            found.insert((producer, sequence), header.base_offset.0);
        }
        match acknowledged.iter().find(|(batch, offset)| found.get(batch) != Some(offset)) {
            Some((batch, offset)) => Err(format!("{batch:?} at {:?}, not at {offset}", found.get(batch))),
            None => Ok(()),
        }
    }
}

fn header(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).unwrap()
}

pub(super) fn offsets(batch: &[u8]) -> Range<i64> {
    let header = header(batch);
    header.base_offset.0..header.base_offset.0 + i64::from(header.last_offset_delta) + 1
}

fn records(batch: &[u8]) -> Vec<Record> {
    let view = BatchView::first(batch).unwrap();
    let (base, mut all) = (view.header.base_offset.0, Vec::new());
    for record in view.records(RECORDS_SIZE_MAX).unwrap() {
        let record = record.unwrap();
        all.push((
            base + i64::from(record.offset_delta),
            record.key.map(|bytes| bytes.to_vec()),
            record.value.map(|bytes| bytes.to_vec()),
        ));
    }
    all
}
