//! The idempotent producers of one partition: detects duplicates and rejects sequence gaps.
//!
//! The rules follow Kafka 4's `ProducerStateManager`, `ProducerStateEntry` and `ProducerAppendInfo`. In addition, every
//! change can be undone, because Raft may replace an uncommitted entry.

use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};

use super::transactions::Control;

mod before;
mod check;
mod saved;
mod snapshot;

pub use self::check::{Claim, SequenceCheck};
use self::saved::Saved;

/// Batches remembered per producer: as many as a client may have in flight
/// (`ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub const BATCHES_RETAINED: usize = 5;

/// The coordinator epoch of a producer whose last batch was mirrored. Its id is from another cluster, and a producer of
/// this one may have the same.
pub const MIRRORED: i32 = -2;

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

/// The state of one producer id. It is identical on all replicas, except for `written_at`.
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
}

/// The state needed to undo a recorded batch.
#[derive(Clone, Debug)]
pub struct ProducerUndo {
    id: ProducerId,
    previous: Option<Rc<ProducerEntry>>,
}

/// All producers of one partition.
#[derive(Clone, Debug, Default)]
pub struct ProducerState {
    entries: HashMap<ProducerId, Rc<ProducerEntry>>,
    saved: Option<Box<Saved>>,
}

impl PartialEq for ProducerState {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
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
        self.entries.get(&id).map(Rc::as_ref)
    }

    /// Producers in order of their ids.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &ProducerEntry)> {
        let mut ids: Vec<_> = self.entries.iter().map(|(id, entry)| (*id, entry.as_ref())).collect();
        ids.sort_by_key(|(id, _)| id.0);
        ids.into_iter()
    }

    /// Records an appended batch. Returns `None` if the batch does not affect producer state.
    ///
    /// The header must be stamped with its final offsets. `control` is the content of a control batch.
    pub fn record(&mut self, header: &BatchHeader, control: Option<Control>, now: TimestampMs) -> Option<ProducerUndo> {
        if !counts(header, control) {
            return None;
        }
        let previous = self.entries.get(&header.producer_id).cloned();
        let mut entry = previous.as_deref().cloned().unwrap_or_else(|| ProducerEntry::new(header));
        entry.note(header, control, now);
        self.insert(header.producer_id, entry);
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
        Rc::make_mut(self.entries.get_mut(&header.producer_id)?).coordinator_epoch = MIRRORED;
        Some(undo)
    }

    /// Forgets the batches from `offset` on. `open` has the transactions that are open there.
    pub(super) fn rewind(&mut self, offset: KafkaOffset, open: &[(ProducerId, KafkaOffset)]) {
        self.saved = None;
        let open: HashMap<_, _> = open.iter().copied().collect();
        self.entries.retain(|id, entry| {
            let entry = Rc::make_mut(entry);
            entry.batches.retain(|batch| batch.last_offset < offset);
            entry.transaction_first_offset = open.get(id).copied();
            if entry.transaction_first_offset.is_some() {
                entry.coordinator_epoch = MIRRORED;
            }
            !entry.batches.is_empty() || entry.transaction_first_offset.is_some()
        });
        for (id, first) in open {
            // The producer has expired after its transaction's end.
            self.entries.entry(id).or_insert_with(|| {
                Rc::new(ProducerEntry {
                    epoch: ProducerEpoch(0),
                    batches: VecDeque::new(),
                    written_at: TimestampMs::NONE,
                    coordinator_epoch: MIRRORED,
                    transaction_first_offset: Some(first),
                })
            });
        }
    }

    /// Records a batch that is never undone, and keeps only the producer's newest batch.
    pub(super) fn record_final(&mut self, header: &BatchHeader, control: Option<Control>, now: TimestampMs) {
        if !counts(header, control) {
            return;
        }
        self.note_changed(header.producer_id);
        let entry = self.entries.entry(header.producer_id).or_insert_with(|| Rc::new(ProducerEntry::new(header)));
        let entry = Rc::make_mut(entry);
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
    pub(super) fn newest_before(&self, offset: KafkaOffset, open: &[(ProducerId, KafkaOffset)]) -> Self {
        let entries = self.entries.iter().filter_map(|(id, entry)| {
            let mut before = entry.as_ref().clone();
            let last = before.batches.iter().rev().find(|batch| batch.last_offset < offset).copied();
            let had_batches = !before.batches.is_empty();
            before.batches = last.into_iter().collect();
            before.transaction_first_offset = {
                let at = open.binary_search_by_key(&id.0, |(owner, _)| owner.0).ok();
                at.and_then(|at| open.get(at)).map(|(_, first)| *first)
            };
            let is_open = before.transaction_first_offset.is_some();
            (last.is_some() || !had_batches || is_open).then(|| (*id, Rc::new(before)))
        });
        Self { entries: entries.collect(), saved: None }
    }

    /// Reverts [`Self::record`]. Batches must be undone newest first.
    pub fn undo(&mut self, undo: ProducerUndo) {
        self.note_changed(undo.id);
        match undo.previous {
            Some(previous) => self.entries.insert(undo.id, previous),
            None => self.entries.remove(&undo.id),
        };
    }

    /// Forgets producers without an open transaction that wrote nothing for `expiration_ms`
    /// (`producer.id.expiration.ms`; `ProducerStateManager.removeExpiredProducers`).
    pub fn expire(&mut self, now: TimestampMs, expiration_ms: i64) {
        self.entries.retain(|_, entry| {
            // A date from a clock that was ahead must not keep the producer.
            if entry.written_at > now {
                Rc::make_mut(entry).written_at = now;
                self.saved = None;
            }
            let stays =
                entry.transaction_first_offset.is_some() || now.0.saturating_sub(entry.written_at.0) < expiration_ms;
            if !stays {
                self.saved = None;
            }
            stays
        });
        if self.entries.is_empty() {
            self.entries = HashMap::new();
        }
    }

    /// Adds `step_ms` to the dates of writes up to `last`.
    pub(super) fn correct_dates(&mut self, last: TimestampMs, step_ms: i64) {
        self.saved = None;
        for entry in self.entries.values_mut().filter(|entry| entry.written_at <= last) {
            let corrected = TimestampMs(entry.written_at.0.saturating_add(step_ms));
            Rc::make_mut(entry).written_at = corrected;
        }
    }

    pub(super) fn insert(&mut self, id: ProducerId, entry: ProducerEntry) {
        self.note_changed(id);
        self.entries.insert(id, Rc::new(entry));
    }

    fn note_changed(&mut self, id: ProducerId) {
        if let Some(saved) = &mut self.saved {
            saved.changed.insert(id);
        }
    }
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

    /// The state before the producer's first batch.
    fn new(header: &BatchHeader) -> Self {
        Self {
            epoch: header.producer_epoch,
            batches: VecDeque::new(),
            written_at: TimestampMs::NONE,
            coordinator_epoch: -1,
            transaction_first_offset: None,
        }
    }

    fn note(&mut self, header: &BatchHeader, control: Option<Control>, now: TimestampMs) {
        // Another producer with a mirrored one's id begins at sequence 0.
        if self.epoch != header.producer_epoch || self.is_mirrored() && header.base_sequence == 0 {
            self.epoch = header.producer_epoch;
            self.batches.clear();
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
