//! Reads records in place, without allocating.

use super::header::{BatchHeader, RecordError};
use crate::types::{KafkaOffset, TimestampMs};
use crate::wire::{Reader, WireError};

/// One record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordRef<'a> {
    pub offset: KafkaOffset,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    timestamp_delta: i64,
    /// The encoded headers, with their count.
    headers: &'a [u8],
}

impl<'a> RecordRef<'a> {
    /// The producer's time, or the batch's with LogAppendTime.
    pub const fn timestamp(&self, batch: &BatchHeader) -> TimestampMs {
        batch.timestamp_at(self.timestamp_delta)
    }

    /// The producer's time, even with LogAppendTime.
    pub const fn producer_timestamp(&self, batch: &BatchHeader) -> TimestampMs {
        TimestampMs(batch.base_timestamp.0.wrapping_add(self.timestamp_delta))
    }

    /// The keys and values of the headers, up to the first malformed one.
    pub fn headers(&self) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone + use<'a> {
        let mut headers = Reader::new(self.headers);
        (0..headers.varint().unwrap_or(0))
            .map_while(move |_| Some((nullable(&mut headers).ok()??, nullable(&mut headers).ok()?)))
    }

    /// The value of the first header with this key. `None` if it is missing, null or malformed.
    pub fn header(&self, key: &[u8]) -> Option<&'a [u8]> {
        let mut headers = Reader::new(self.headers);
        for _ in 0..headers.varint().ok()? {
            let (found, value) = (nullable(&mut headers).ok()?, nullable(&mut headers).ok()?);
            if found == Some(key) {
                return value;
            }
        }
        None
    }

    #[inline]
    pub fn has_headers(&self) -> bool {
        !matches!(self.headers, [0])
    }

    /// Like [`Self::header`], for the last one.
    #[inline]
    pub fn last_header(&self, key: &[u8]) -> Option<&'a [u8]> {
        let (mut headers, mut last) = (Reader::new(self.headers), None);
        for _ in 0..headers.varint().ok()? {
            let (found, value) = (nullable(&mut headers).ok()?, nullable(&mut headers).ok()?);
            if found == Some(key) {
                last = value;
            }
        }
        last
    }
}

/// The records in a batch's decompressed body. Ends with an error if the body does not match the header. Record headers
/// are skipped unchecked.
#[derive(Clone, Debug)]
pub struct RecordRefs<'a> {
    base_offset: KafkaOffset,
    count: i32,
    index: i32,
    reader: Reader<'a>,
}

impl<'a> RecordRefs<'a> {
    pub const fn new(header: &BatchHeader, body: &'a [u8]) -> Self {
        Self { base_offset: header.base_offset, count: header.records_count, index: 0, reader: Reader::new(body) }
    }

    #[inline]
    fn read(&mut self) -> Result<RecordRef<'a>, WireError> {
        let size = self.reader.varint()?;
        let size = usize::try_from(size).map_err(|_| WireError::NegativeLength { length: i64::from(size) })?;
        let mut record = Reader::new(self.reader.take(size)?);
        record.u8()?;
        let timestamp_delta = record.varlong()?;
        let offset_delta = record.varint()?;
        let key = nullable(&mut record)?;
        let value = nullable(&mut record)?;
        let offset = KafkaOffset(self.base_offset.0.saturating_add(i64::from(offset_delta)));
        Ok(RecordRef { offset, key, value, timestamp_delta, headers: record.take(record.remaining())? })
    }
}

#[inline]
fn nullable<'a>(record: &mut Reader<'a>) -> Result<Option<&'a [u8]>, WireError> {
    usize::try_from(record.varint()?).ok().map(|size| record.take(size)).transpose()
}

impl<'a> Iterator for RecordRefs<'a> {
    type Item = Result<RecordRef<'a>, RecordError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let bad = |index, reason| Some(Err(RecordError::BadRecord { index, reason }));
        let index = self.index;
        if index >= self.count {
            let left = std::mem::replace(&mut self.reader, Reader::new(&[])).remaining();
            return if left > 0 { bad(index, "trailing bytes after the last record") } else { None };
        }
        self.index += 1;
        match self.read() {
            Ok(record) => Some(Ok(record)),
            Err(_) => {
                (self.index, self.reader) = (self.count, Reader::new(&[]));
                bad(index, "a field is truncated")
            }
        }
    }
}
