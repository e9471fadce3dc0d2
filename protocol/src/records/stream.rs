//! Reads the records of a stored batch one by one, in the memory of the codec's window.

use super::compression::{Decompressor, Terms};
use super::header::{BatchHeader, RecordError};
use super::scan::scan_record;
use super::view::BatchView;
use crate::types::{KafkaOffset, TimestampMs};

/// A log must be able to read whatever it has stored, including a mirror's batches, which no limit has checked.
pub(super) const STORED: Terms<'static> = Terms { is_lenient: true, ..Terms::up_to(usize::MAX) };

/// A record without its bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordOutline {
    pub offset: KafkaOffset,
    pub timestamp: TimestampMs,
    pub has_key: bool,
    pub has_value: bool,
}

/// The records that a batch's header announces.
pub struct RecordStream<'a> {
    header: BatchHeader,
    reader: Decompressor<'a>,
    index: i32,
}

impl<'a> RecordStream<'a> {
    /// Unless the batch [is light](BatchView::is_light), this can wait for the budget, and belongs on a worker.
    ///
    /// # Errors
    /// If the codec is unknown, or the body does not begin as it demands.
    pub fn new(batch: &BatchView<'a>) -> Result<Self, RecordError> {
        let reader = Decompressor::new(batch.header.attributes.compression()?, batch.body(), STORED)?;
        Ok(Self { header: batch.header, reader, index: 0 })
    }

    /// The next record. `on_key` gets its key, in pieces of any size.
    ///
    /// # Errors
    /// If the record is damaged.
    #[inline]
    pub fn read(&mut self, on_key: impl FnMut(&[u8])) -> Result<Option<RecordOutline>, RecordError> {
        if self.index >= self.header.records_count {
            return Ok(None);
        }
        let record = scan_record(&mut self.reader, on_key);
        let record = record.map_err(|error| error.at(self.index, self.reader.explain()))?;
        self.index += 1;

        Ok(Some(RecordOutline {
            offset: KafkaOffset(self.header.base_offset.0.saturating_add(i64::from(record.offset_delta))),
            timestamp: self.header.timestamp_at(record.timestamp_delta),
            has_key: record.has_key,
            has_value: record.has_value,
        }))
    }
}
