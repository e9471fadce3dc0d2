//! The idempotent producers of one partition: detects duplicates and rejects sequence gaps.
//!
//! The rules follow Kafka 4's `ProducerStateManager`, `ProducerStateEntry` and `ProducerAppendInfo`. In addition, every
//! change can be undone, because Raft may replace an uncommitted entry.

use std::collections::VecDeque;
use std::rc::Rc;

use imbl::GenericOrdMap;
use imbl::shared_ptr::RcK;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};

use super::transactions::Control;
use crate::Stride;

mod abort;
mod before;
mod check;
mod expiry;
mod saved;
mod snapshot;

pub use self::abort::{Aborts, Superseded};
pub use self::check::{Claim, SequenceCheck};
pub use self::expiry::expire_producers;
use self::saved::Saved;
pub(crate) use self::saved::save_producers;

/// Batches remembered per producer: as many as a client may have in flight
/// (`ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub const BATCHES_RETAINED: usize = 5;

/// The coordinator epoch of a producer whose last batch was mirrored. Its id is from another cluster, and a producer of
/// this one may have the same.
pub const MIRRORED: i32 = -2;

/// A walk over the producers yields after so many.
const PRODUCERS_PER_STEP: usize = 1024;

/// A batch that a producer wrote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerBatch {
    pub last_sequence: i32,
    pub last_offset: KafkaOffset,
    pub offset_delta: i32,
    pub timestamp: TimestampMs,
}

impl ProducerBatch {
    pub fn first_sequence(&self) -> i32 {
        decrement_sequence(self.last_sequence, self.offset_delta)
    }

    pub fn base_offset(&self) -> KafkaOffset {
        KafkaOffset(self.last_offset.0 - i64::from(self.offset_delta))
    }
}

/// The state of one producer id. It is identical on all replicas, except for `written_at` and `aborts`.
#[derive(Clone, Debug)]
pub struct ProducerEntry {
    pub epoch: ProducerEpoch,
    /// Oldest first, at most [`BATCHES_RETAINED`], all of `epoch`.
    pub batches: VecDeque<ProducerBatch>,
    /// The time of the producer's last append on this node. Expiry uses it because record timestamps can be arbitrary.
    pub written_at: TimestampMs,
    pub coordinator_epoch: i32,
    /// First offset of the open transaction.
    pub transaction_first_offset: Option<KafkaOffset>,
    /// Set once this node has seen an abort in `epoch`.
    pub aborts: Option<Rc<Aborts>>,
}

/// The state needed to undo a recorded batch.
#[derive(Clone, Debug)]
pub struct ProducerUndo {
    id: ProducerId,
    previous: Option<Version>,
}

/// An entry that copies of a state share. It equals only itself, so a comparison reads no entry and misses no date.
#[derive(Clone, Debug)]
struct Version(Rc<ProducerEntry>);

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

type Entries = GenericOrdMap<ProducerId, Version, RcK>;

/// All producers of one partition. A clone takes constant time, and shares their memory.
/// A walk that yields in between can therefore go over a clone.
#[derive(Clone, Debug, Default)]
pub struct ProducerState {
    entries: Entries,
    saved: Option<Box<Saved>>,
}

impl PartialEq for ProducerState {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for ProducerState {}

impl ProducerState {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn get(&self, id: ProducerId) -> Option<&ProducerEntry> {
        self.entries.get(&id).map(|version| &*version.0)
    }

    fn get_mut(&mut self, id: ProducerId) -> Option<&mut ProducerEntry> {
        self.entries.get_mut(&id).map(|version| Rc::make_mut(&mut version.0))
    }

    /// Producers in order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        self.entries.iter().map(|(id, version)| (*id, &*version.0))
    }

    /// Records an appended batch. Returns `None` if the batch does not affect producer state.
    ///
    /// The header must be stamped with its final offsets. `control` is the content of a control batch.
    pub fn record(&mut self, header: &BatchHeader, control: Option<Control>, now: TimestampMs) -> Option<ProducerUndo> {
        if !counts(header, control) {
            return None;
        }
        let mut entry = self.get(header.producer_id).cloned().unwrap_or_else(|| ProducerEntry::new(header));
        entry.note(header, control, now);
        let previous = self.insert(header.producer_id, entry);
        Some(ProducerUndo { id: header.producer_id, previous })
    }

    /// Like [`Self::record`], for a batch that a link has copied. Old records leave no producers behind for long.
    pub fn record_mirrored(
        &mut self,
        header: &BatchHeader,
        control: Option<Control>,
        now: TimestampMs,
    ) -> Option<ProducerUndo> {
        let undo = self.record(header, control, now.min(header.max_timestamp))?;
        self.get_mut(header.producer_id)?.coordinator_epoch = MIRRORED;
        Some(undo)
    }

    /// Forgets the batches from `offset` on. `open` has the transactions that are open there, ordered by producer id.
    pub(super) fn rewind(&mut self, offset: KafkaOffset, open: &[(ProducerId, KafkaOffset)]) {
        for (id, entry) in std::mem::take(self).iter() {
            let mut entry = ProducerEntry { transaction_first_offset: first_offset_in(open, id), ..entry.clone() };
            entry.batches.retain(|batch| batch.last_offset < offset);
            if entry.transaction_first_offset.is_some() {
                entry.coordinator_epoch = MIRRORED;
            }
            if !entry.batches.is_empty() || entry.transaction_first_offset.is_some() {
                self.insert(id, entry);
            }
        }

        for (id, first) in open.iter().copied() {
            // The producer has expired after its transaction's end.
            if self.get(id).is_none() {
                let entry = ProducerEntry {
                    epoch: ProducerEpoch(0),
                    batches: VecDeque::new(),
                    written_at: TimestampMs::NONE,
                    coordinator_epoch: MIRRORED,
                    transaction_first_offset: Some(first),
                    aborts: None,
                };
                self.insert(id, entry);
            }
        }
    }

    /// Records a batch that is never undone, and keeps only the producer's newest batch.
    pub(super) fn record_final(&mut self, header: &BatchHeader, control: Option<Control>, now: TimestampMs) {
        if !counts(header, control) {
            return;
        }
        let first = || Version(Rc::new(ProducerEntry::new(header)));
        let entry = Rc::make_mut(&mut self.entries.entry(header.producer_id).or_insert_with(first).0);
        entry.note(header, control, now);
        while entry.batches.len() > 1 {
            entry.batches.pop_front();
        }
    }

    /// The producer and first offset of each open transaction, ordered by producer id.
    pub(crate) fn open_transactions(&self) -> Vec<(ProducerId, KafkaOffset)> {
        self.iter().filter_map(|(id, entry)| Some((id, entry.transaction_first_offset?))).collect()
    }

    /// Approximates the state at log end offset `offset` from the retained batches, keeping each producer's newest one.
    /// `open` lists the transactions open at that offset, ordered by producer id.
    pub(super) async fn newest_before(&self, offset: KafkaOffset, open: &[(ProducerId, KafkaOffset)]) -> Self {
        let mut before = self.without(&[]);
        let mut stride = Stride::of(PRODUCERS_PER_STEP);
        for (id, entry) in self.iter() {
            stride.advance().await;
            before.keep_newest(id, entry, offset, open);
        }
        before
    }

    /// An entry that needs no change stays shared.
    fn keep_newest(
        &mut self,
        id: ProducerId,
        entry: &ProducerEntry,
        offset: KafkaOffset,
        open: &[(ProducerId, KafkaOffset)],
    ) {
        let newest = entry.batches.iter().rev().find(|batch| batch.last_offset < offset).copied();
        let transaction_first_offset = first_offset_in(open, id);
        let loses_batches = entry.batches.len() > usize::from(newest.is_some());

        if loses_batches && newest.is_none() && transaction_first_offset.is_none() {
            self.entries.remove(&id);
        } else if loses_batches || transaction_first_offset != entry.transaction_first_offset {
            self.insert(
                id,
                ProducerEntry {
                    batches: newest.into_iter().collect(),
                    transaction_first_offset,
                    aborts: None,
                    ..*entry
                },
            );
        }
    }

    /// The state without these batches, which are in the order of the log.
    pub(super) fn without(&self, uncommitted: &[ProducerUndo]) -> Self {
        let mut producers = Self { entries: self.entries.clone(), saved: None };
        uncommitted.iter().rev().for_each(|undo| producers.undo(undo.clone()));
        producers
    }

    /// Reverts [`Self::record`]. Batches must be undone newest first.
    pub fn undo(&mut self, undo: ProducerUndo) {
        match undo.previous {
            Some(previous) => self.entries.insert(undo.id, previous),
            None => self.entries.remove(&undo.id),
        };
    }

    /// Returns the replaced entry.
    fn insert(&mut self, id: ProducerId, entry: ProducerEntry) -> Option<Version> {
        self.entries.insert(id, Version(Rc::new(entry)))
    }
}

/// The first offset of a producer's transaction. `open` is ordered by producer id.
fn first_offset_in(open: &[(ProducerId, KafkaOffset)], id: ProducerId) -> Option<KafkaOffset> {
    let at = open.binary_search_by_key(&id, |(owner, _)| *owner).ok()?;
    open.get(at).map(|(_, first)| *first)
}

/// Whether a batch affects producer state.
fn counts(header: &BatchHeader, control: Option<Control>) -> bool {
    header.has_producer_id() && matches!(control, None | Some(Control::End { .. }))
}

impl PartialEq for ProducerEntry {
    fn eq(&self, other: &Self) -> bool {
        let known = |entry: &Self| (entry.epoch, entry.coordinator_epoch, entry.transaction_first_offset);
        known(self) == known(other) && self.batches == other.batches
    }
}

impl Eq for ProducerEntry {}

impl ProducerEntry {
    /// The timestamp of the newest batch, or `written_at` if there is none.
    pub fn last_timestamp(&self) -> TimestampMs {
        self.batches.back().map_or(self.written_at, |batch| batch.timestamp)
    }

    pub fn is_mirrored(&self) -> bool {
        self.coordinator_epoch == MIRRORED
    }

    /// Whether the batch begins with a sequence that the producer has already stored. Sequences wrap.
    pub fn has_sequence_of(&self, header: &BatchHeader) -> bool {
        let last = self.batches.back().filter(|_| header.producer_epoch == self.epoch);
        last.is_some_and(|last| decrement_sequence(last.last_sequence, header.base_sequence.max(0)) < i32::MAX / 2)
    }

    /// The state before the producer's first batch.
    fn new(header: &BatchHeader) -> Self {
        Self {
            epoch: header.producer_epoch,
            batches: VecDeque::new(),
            written_at: TimestampMs::NONE,
            coordinator_epoch: -1,
            transaction_first_offset: None,
            aborts: None,
        }
    }

    fn note(&mut self, header: &BatchHeader, control: Option<Control>, now: TimestampMs) {
        // Another producer with a mirrored one's id begins at sequence 0.
        if self.epoch != header.producer_epoch || self.is_mirrored() && header.base_sequence == 0 {
            self.epoch = header.producer_epoch;
            self.batches.clear();
            self.aborts = None;
        }
        self.coordinator_epoch = self.coordinator_epoch.max(-1);
        self.written_at = now;
        if let Some(Control::End { coordinator_epoch, .. }) = control {
            self.coordinator_epoch = coordinator_epoch;
            self.transaction_first_offset = None;
            return;
        }
        if self.batches.len() == BATCHES_RETAINED {
            self.batches.pop_front();
        }
        self.batches.push_back(ProducerBatch {
            last_sequence: header.last_sequence(),
            last_offset: header.last_offset(),
            offset_delta: header.last_offset_delta,
            timestamp: header.max_timestamp,
        });
        if header.attributes.is_transactional() && self.transaction_first_offset.is_none() {
            self.transaction_first_offset = Some(header.base_offset);
        }
    }
}

/// `DefaultRecordBatch.decrementSequence`: sequences wrap from 0 back to `i32::MAX`.
fn decrement_sequence(sequence: i32, by: i32) -> i32 {
    if sequence < by { i32::MAX - (by - sequence) + 1 } else { sequence - by }
}

#[cfg(test)]
mod tests;
