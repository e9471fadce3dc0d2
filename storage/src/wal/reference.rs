//! A batch that is in its segment's file, as the write-ahead log records it. Format:
//! `docs/internals/formats/wal.md`.

use std::ops::Range;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, BatchView, RecordError};

use super::RECORD_LEN_MAX;
use crate::codec::{CodecError, Reader};
use crate::io::BLOCK_SIZE_BYTES;
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

/// A batch's header, the position of its bytes in the file, and the fragment that the file lacks. The CRC in the header covers all three.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchReference {
    pub index: RaftIndex,
    pub term: Term,
    /// Base offset of the segment.
    pub segment: KafkaOffset,
    /// The position of the batch's first byte in the segment's file.
    pub position: u64,
    pub(crate) header: BatchHeader,
    head: [u8; BatchHeader::LEN],
    fragment: Bytes,
}

impl BatchReference {
    /// Refers to a batch in a file whose whole blocks end at `file_bytes`. Returns `None` if the batch starts after
    /// them, and for a control batch, whose records replay needs.
    pub(crate) fn to(entry: &LogEntry, segment: KafkaOffset, position: u64, file_bytes: u64) -> Option<Self> {
        let header = BatchHeader::parse(&entry.data).ok()?;
        let in_file = file_bytes.saturating_sub(position).min(entry.data.len() as u64);
        let (head, fragment) = (*entry.data.first_chunk()?, entry.data.slice(in_file as usize..));
        Some(Self { index: entry.index, term: entry.term, segment, position, header, head, fragment })
            .filter(Self::is_valid)
    }

    fn is_valid(&self) -> bool {
        let size_bytes = self.size_bytes();
        let fits = self.fragment.len() < size_bytes && size_bytes <= RECORD_LEN_MAX && self.position < u64::MAX / 2;
        fits && (self.fragment.is_empty() || self.ends_at_block()) && !self.header.attributes.is_control()
    }

    fn ends_at_block(&self) -> bool {
        self.in_file().end.is_multiple_of(BLOCK_SIZE_BYTES as u64)
    }

    /// Refuses a reference whose last block also holds the next batch.
    pub(crate) fn ending_at_block(self) -> Result<Self, CodecError> {
        let found = self.position;
        Some(self).filter(Self::ends_at_block).ok_or(CodecError::BadValue { what: "batch at position", found })
    }

    /// The size of the whole batch.
    pub fn size_bytes(&self) -> usize {
        self.header.size_bytes()
    }

    /// The referenced range of the segment's file.
    pub(crate) fn in_file(&self) -> Range<u64> {
        self.position..self.position + (self.size_bytes() - self.fragment.len()) as u64
    }

    /// The entry, with zeros for the records that are in the file.
    pub(crate) fn placeholder(&self) -> LogEntry {
        let mut data = Vec::with_capacity(self.size_bytes());
        data.resize(self.size_bytes() - self.fragment.len(), 0);
        data.extend_from_slice(&self.fragment);
        LogEntry { index: self.index, term: self.term, kind: EntryKind::Batch, data: self.with_head(data) }
    }

    /// Rebuilds the batch from the bytes at [`Self::in_file`], and checks its CRC.
    pub(crate) fn join(&self, found: &[u8]) -> Result<Bytes, RecordError> {
        let batch = self.with_head([found, &self.fragment].concat());
        BatchView::first(&batch)?.check_crc()?;
        Ok(batch)
    }

    fn with_head(&self, mut batch: Vec<u8>) -> Bytes {
        if let Some(head) = batch.first_chunk_mut() {
            *head = self.head;
        }
        batch.into()
    }

    /// Encodes all fields except the index and the term, which the record has.
    pub(crate) fn encode(&self) -> Bytes {
        let (segment, position) = (self.segment.0.to_le_bytes(), self.position.to_le_bytes());
        [segment.as_slice(), &position, &self.head, &self.fragment].concat().into()
    }

    pub(crate) fn decode(index: RaftIndex, term: Term, bytes: Bytes) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let (segment, position) = (KafkaOffset(reader.i64("segment")?), reader.u64("position")?);
        let (head, fragment) = (reader.array("batch header")?, reader.rest());
        let header = BatchHeader::parse(&head).ok();
        let reference = header.map(|header| Self { index, term, segment, position, header, head, fragment });
        reference.filter(Self::is_valid).ok_or(CodecError::BadValue { what: "batch at position", found: position })
    }
}
