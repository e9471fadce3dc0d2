//! Decides which records of a batch compaction keeps. It does no I/O.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use thalweg_protocol::records::{
    BatchHeader, BatchView, RecordError, RecordOutline, RecordStream, Selection, emptied_batch, retained_batch,
};
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};

use super::RECORDS_PER_TURN;
use super::key_map::{KeyHash, KeyMap};
use super::transactions::{Decisions, MarkerWalk};
use crate::Stride;
use crate::io::yield_now;
use crate::log::ProducerState;
use crate::log::read::records::with_records;
use crate::log::transactions::Control;

/// The part of a batch that is kept.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Kept {
    Whole,
    Changed(Bytes),
    Nothing,
}

/// Each producer's batch that must be kept: its last data batch or, if it has none, the markers of its epoch
/// (`UnifiedLog.lastRecordsOfActiveProducers`).
pub(super) struct LastBatches {
    of: HashMap<ProducerId, (Option<KafkaOffset>, ProducerEpoch)>,
}

impl LastBatches {
    pub(super) fn of(producers: &ProducerState) -> Self {
        let last = producers.iter().map(|(id, entry)| {
            let last_offset = entry.batches.back().map(|batch| batch.last_offset);
            (id, (last_offset, entry.epoch))
        });
        Self { of: last.collect() }
    }

    fn has(&self, header: &BatchHeader) -> bool {
        header.has_producer_id()
            && self.of.get(&header.producer_id).is_some_and(|(last_offset, epoch)| match last_offset {
                Some(last_offset) => header.last_offset() == *last_offset,
                None => header.attributes.is_control() && header.producer_epoch == *epoch,
            })
    }
}

/// One pass over a log, batch by batch in order.
pub(super) struct Filter<'a> {
    pub(super) keys: &'a Arc<KeyMap>,
    pub(super) decisions: &'a Decisions,
    pub(super) last_batches: &'a LastBatches,
    pub(super) markers: MarkerWalk,
    /// Without it, no delete horizon begins or ends.
    pub(super) agreed_date: Option<TimestampMs>,
    pub(super) delete_retention_ms: i64,
    /// See [`crate::log::segment::Rewritten::purged_up_to`].
    pub(super) purged_up_to: KafkaOffset,
}

impl Filter<'_> {
    /// `Cleaner.cleanInto` and `MemoryRecords.filterTo` for one batch.
    pub(super) async fn apply(&mut self, header: &BatchHeader, batch: &Bytes) -> Result<Kept, RecordError> {
        let (is_control, mut ends_nothing) = (header.attributes.is_control(), false);
        let discarded = if is_control {
            ends_nothing = self.markers.ends_nothing(header, Control::parse(batch)?);
            ends_nothing && self.is_past_horizon(header)
        } else {
            self.markers.data(header);
            self.decisions.is_aborted(header)
        };
        if is_control && discarded {
            // The transaction's records may have been replaced by any record that the key map covers.
            self.purged_up_to = self.purged_up_to.max(self.keys.up_to());
        }
        if discarded {
            return self.empty(header);
        }

        let sieve = Sieve { keys: Arc::clone(self.keys), is_past_horizon: self.is_past_horizon(header) };
        let sifted = with_records(batch, async move |batch: BatchView<'_>| sieve.sift(batch).await).await?;
        let Sifted { selection, has_tombstones, purged_up_to } = sifted;
        self.purged_up_to = self.purged_up_to.max(purged_up_to);
        if selection.kept() == 0 {
            return self.empty(header);
        }

        let lacks_horizon = (has_tombstones || ends_nothing) && header.delete_horizon().is_none();
        let horizon_from = if lacks_horizon { self.agreed_date } else { None };
        if selection.kept() == header.records_count && horizon_from.is_none() {
            return Ok(Kept::Whole);
        }
        let begun = horizon_from.map(|date| TimestampMs(date.0.saturating_add(self.delete_retention_ms)));
        let horizon = header.delete_horizon().or(begun);
        let retain = async move |batch: BatchView<'_>| retained_batch(&batch, &selection, horizon, yield_now).await;
        with_records(batch, retain).await.map(Kept::Changed)
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        header.delete_horizon().zip(self.agreed_date).is_some_and(|(horizon, date)| horizon <= date)
    }

    /// Keeps the header of a producer's last batch, and of the last batch of the pass.
    fn empty(&self, header: &BatchHeader) -> Result<Kept, RecordError> {
        if !self.last_batches.has(header) && header.next_offset() != self.keys.up_to() {
            return Ok(Kept::Nothing);
        }
        if header.records_count == 0 { Ok(Kept::Whole) } else { emptied_batch(header).map(Kept::Changed) }
    }
}

/// Decides on each record of one batch.
struct Sieve {
    keys: Arc<KeyMap>,
    is_past_horizon: bool,
}

#[derive(Default)]
struct Sifted {
    selection: Selection,
    /// Whether a tombstone stays.
    has_tombstones: bool,
    /// The offset after the last expired tombstone.
    purged_up_to: KafkaOffset,
}

impl Sieve {
    async fn sift(&self, batch: BatchView<'_>) -> Result<Sifted, RecordError> {
        let is_control = batch.header.attributes.is_control();
        let mut sifted = Sifted::default();
        let mut records = RecordStream::new(&batch)?;
        let mut stride = Stride::of(RECORDS_PER_TURN);
        while let Some((record, key)) = self.keys.read(&mut records)? {
            stride.advance().await;
            let stays = is_control || self.stays(&record, key);
            sifted.selection.note(&record, stays);

            let is_tombstone = !is_control && !record.has_value;
            sifted.has_tombstones |= is_tombstone && stays;
            if is_tombstone && !stays && self.is_past_horizon {
                sifted.purged_up_to = sifted.purged_up_to.max(record.offset.plus(1));
            }
        }
        Ok(sifted)
    }

    /// A record is removed if its key has a newer record, or if it is an expired tombstone. A record without a key
    /// predates the topic's compaction, and is removed too.
    fn stays(&self, record: &RecordOutline, key: Option<KeyHash>) -> bool {
        if record.offset >= self.keys.up_to() {
            return true;
        }
        let Some(key) = key else { return false };
        let is_newest = self.keys.get(key).is_none_or(|newest| record.offset >= newest);
        is_newest && (record.has_value || !self.is_past_horizon)
    }
}
