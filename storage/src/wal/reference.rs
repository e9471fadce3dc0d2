//! A batch whose whole blocks are in its segment's file, as the write-ahead log records it. Format:
//! `docs/formats/wal.md`.

use std::ops::Range;

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, BatchView, RecordError};

use super::RECORD_LEN_MAX;
use crate::codec::{CodecError, Reader};
use crate::io::BLOCK_SIZE_BYTES;
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

/// A batch's header, its last partial block, and the position of the rest. The CRC in the header covers all three.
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
    /// Returns `None` if no block ends within the batch's records, and for a control batch, whose records replay needs.
    pub(crate) fn to(entry: &LogEntry, segment: KafkaOffset, position: u64) -> Option<Self> {
        let header = BatchHeader::parse(&entry.data).ok()?;
        let fragment = entry.data.slice(header.size_bytes() - fragment_len(&header, position)?..);
        let head = *entry.data.first_chunk()?;
        Some(Self { index: entry.index, term: entry.term, segment, position, header, head, fragment })
    }

    /// The size of the whole batch.
    pub fn size_bytes(&self) -> usize {
        self.header.size_bytes()
    }

    /// The referenced range of the segment's file. It ends at a block boundary.
    pub(crate) fn in_file(&self) -> Range<u64> {
        self.position..self.position + (self.size_bytes() - self.fragment.len()) as u64
    }

    /// The entry, with zeros for the records that are in the file.
    pub(crate) fn placeholder(&self) -> LogEntry {
        let mut data = BytesMut::with_capacity(self.size_bytes());
        data.put_slice(&self.head);
        data.resize(self.size_bytes() - self.fragment.len(), 0);
        data.put_slice(&self.fragment);
        LogEntry { index: self.index, term: self.term, kind: EntryKind::Batch, data: data.freeze() }
    }

    /// Rebuilds the batch from the bytes at [`Self::in_file`], and checks its CRC.
    pub(crate) fn join(&self, found: &[u8]) -> Result<Bytes, RecordError> {
        let batch = [&self.head, found.get(BatchHeader::LEN..).unwrap_or_default(), &self.fragment].concat();
        BatchView::first(&batch)?.check_crc()?;
        Ok(batch.into())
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
        let header = BatchHeader::parse(&head).ok().filter(|it| fragment_len(it, position) == Some(fragment.len()));
        let header = header.ok_or(CodecError::BadValue { what: "batch at position", found: position })?;
        Ok(Self { index, term, segment, position, header, head, fragment })
    }
}

/// The number of bytes after the last block boundary, or `None` if the batch cannot have a reference.
fn fragment_len(header: &BatchHeader, position: u64) -> Option<usize> {
    let size_bytes = header.size_bytes();
    let len = (position.checked_add(size_bytes as u64)? % BLOCK_SIZE_BYTES as u64) as usize;
    let fits = BatchHeader::LEN + len < size_bytes && size_bytes <= RECORD_LEN_MAX;
    (fits && !header.attributes.is_control()).then_some(len)
}
