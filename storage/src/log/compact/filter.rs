//! Decides which records of a batch compaction keeps. It does no I/O.

use std::collections::HashMap;

use bytes::Bytes;
use thalweg_protocol::records::{
    BatchHeader, BatchView, DECOMPRESSED_SIZE_MAX_BYTES, Record, RecordError, emptied_batch, retained_batch,
};
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};

use super::RECORDS_PER_TURN;
use super::key_map::KeyMap;
use super::transactions::{Decisions, MarkerWalk};
use crate::Stride;
use crate::log::ProducerState;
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
    pub(super) keys: &'a KeyMap,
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
        let records = if discarded { Vec::new() } else { self.records(header, batch, is_control).await? };
        if records.is_empty() {
            return self.empty(header);
        }
        let has_tombstones = !is_control && records.iter().any(|record| record.value.is_none());
        let lacks_horizon = (has_tombstones || ends_nothing) && header.delete_horizon().is_none();
        let horizon_from = if lacks_horizon { self.agreed_date } else { None };
        if records.len() == usize::try_from(header.records_count).unwrap_or(0) && horizon_from.is_none() {
            return Ok(Kept::Whole);
        }
        let begun = horizon_from.map(|date| TimestampMs(date.0.saturating_add(self.delete_retention_ms)));
        let horizon = header.delete_horizon().or(begun);
        retained_batch(header, &records, horizon).map(Kept::Changed)
    }

    async fn records(
        &mut self,
        header: &BatchHeader,
        batch: &Bytes,
        is_control: bool,
    ) -> Result<Vec<Record>, RecordError> {
        let mut kept = Vec::new();
        let mut stride = Stride::of(RECORDS_PER_TURN);
        for record in BatchView::shared_records(batch, DECOMPRESSED_SIZE_MAX_BYTES)? {
            stride.advance().await;
            let record = record?;
            if is_control || self.stays(header, &record) {
                kept.push(record);
            } else if record.value.is_none() && self.is_past_horizon(header) {
                self.purged_up_to = self.purged_up_to.max(record.offset.plus(1));
            }
        }
        Ok(kept)
    }

    /// A record is removed if its key has a newer record, or if it is an expired tombstone. A record without a key
    /// predates the topic's compaction, and is removed too.
    fn stays(&self, header: &BatchHeader, record: &Record) -> bool {
        if record.offset >= self.keys.up_to() {
            return true;
        }
        let Some(key) = &record.key else { return false };
        let is_newest = self.keys.get(key).is_none_or(|newest| record.offset >= newest);
        is_newest && (record.value.is_some() || !self.is_past_horizon(header))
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
