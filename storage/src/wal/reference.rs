//! A batch whose whole blocks are in its segment's file, as the write-ahead log records it. Format: `docs/formats/wal.md`.

use std::ops::Range;

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, BatchView, RecordError};

use super::RECORD_LEN_MAX;
use crate::codec::{CodecError, Reader};
use crate::io::BLOCK_SIZE_BYTES;
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

/// The header and the last partial block of a batch, and where the rest is. The CRC in the header covers all three.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchReference {
    pub index: RaftIndex,
    pub term: Term,
    /// Base offset of the segment.
    pub segment: KafkaOffset,
    /// Of the batch's first byte in the segment's file.
    pub position: u64,
    pub(crate) header: BatchHeader,
    head: [u8; BatchHeader::LEN],
    fragment: Bytes,
}

impl BatchReference {
    /// `None` where no block ends within the batch's records, and for control batches, whose records replay reads.
    pub(crate) fn to(entry: &LogEntry, segment: KafkaOffset, position: u64) -> Option<Self> {
        let header = BatchHeader::parse(&entry.data).ok()?;
        let fragment = entry.data.slice(header.size_bytes() - fragment_len(&header, position)?..);
        let head = *entry.data.first_chunk()?;
        Some(Self { index: entry.index, term: entry.term, segment, position, header, head, fragment })
    }

    /// Of the whole batch.
    pub fn size_bytes(&self) -> usize {
        self.header.size_bytes()
    }

    /// The bytes of the segment's file that it relies on. They end with a block.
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

    /// The batch, from the bytes found [`Self::in_file`].
    pub(crate) fn join(&self, found: &[u8]) -> Result<Bytes, RecordError> {
        let batch = [&self.head, found.get(BatchHeader::LEN..).unwrap_or_default(), &self.fragment].concat();
        BatchView::first(&batch)?.check_crc()?;
        Ok(batch.into())
    }

    /// All but index and term, which are encoded as those of any entry.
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

/// Bytes after the last block boundary, of a batch that can have a reference.
fn fragment_len(header: &BatchHeader, position: u64) -> Option<usize> {
    let size_bytes = header.size_bytes();
    let len = (position.checked_add(size_bytes as u64)? % BLOCK_SIZE_BYTES as u64) as usize;
    let fits = BatchHeader::LEN + len < size_bytes && size_bytes <= RECORD_LEN_MAX;
    (fits && !header.attributes.is_control()).then_some(len)
}
