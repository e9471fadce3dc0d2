//! Builds an object in memory.

use std::mem::{replace, take};
use std::ops::Range;

use bytes::Bytes;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, PartitionIndex, TimestampMs};
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{ObjectId, PageRef, RemoteSegment, SegmentList, Span};

use super::{BLOCK_BYTES, Block, Cipher, Index, Keys, Trailer};
use crate::log::AbortedTransaction;

/// Room for the cipher's tag, so that sealing a full block copies nothing.
const TAG_BYTES: usize = 16;

/// The facts about a part that its batches do not tell.
pub struct Part {
    pub topic_id: [u8; 16],
    pub partition: PartitionIndex,
    pub offsets: Range<KafkaOffset>,
    /// Those whose markers are in `offsets`.
    pub aborted: Vec<AbortedTransaction>,
    /// See [`RemoteSegment::stable_offset`].
    pub stable_offset: KafkaOffset,
    pub created: TimestampMs,
}

pub struct ObjectWriter {
    id: ObjectId,
    cipher: Cipher,
    sealed: Vec<Bytes>,
    sealed_bytes: u32,
    indexes: Vec<Span>,
    /// Of the part in progress.
    blocks: Vec<Block>,
    part_bytes: usize,
    /// Of the block in progress.
    batches: Vec<u8>,
    next_offset: KafkaOffset,
    max_timestamp: TimestampMs,
}

impl ObjectWriter {
    pub fn new(id: ObjectId, keys: &Keys) -> Self {
        Self {
            id,
            cipher: keys.for_writing(id),
            sealed: Vec::new(),
            sealed_bytes: 0,
            indexes: Vec::new(),
            blocks: Vec::new(),
            part_bytes: 0,
            batches: Vec::new(),
            next_offset: KafkaOffset::ZERO,
            max_timestamp: TimestampMs::NONE,
        }
    }

    pub const fn id(&self) -> ObjectId {
        self.id
    }

    pub fn size_bytes(&self) -> usize {
        self.sealed_bytes as usize + self.batches.len()
    }

    /// The size of the batches in the part in progress.
    pub const fn part_bytes(&self) -> usize {
        self.part_bytes
    }

    pub fn push(&mut self, header: &BatchHeader, batch: &[u8]) {
        let joined_bytes = self.batches.len() + batch.len();
        let block_bytes = Limit::ObjectBlockBytes.for_demand(joined_bytes, BLOCK_BYTES);
        if joined_bytes > block_bytes && !self.batches.is_empty() {
            self.end_block();
            self.batches.reserve_exact(block_bytes.max(batch.len()) + TAG_BYTES);
        }
        self.batches.extend_from_slice(batch);
        (self.part_bytes, self.next_offset) = (self.part_bytes + batch.len(), header.next_offset());
        // A batch that compaction has emptied keeps the timestamp of its records.
        if header.records_count > 0 {
            self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        }
    }

    fn seal(&mut self, bytes: Vec<u8>) -> Span {
        let (span, stored) = self.cipher.seal(bytes, self.sealed_bytes);
        self.sealed_bytes += span.len;
        self.sealed.push(stored);
        span
    }

    fn end_block(&mut self) {
        if !self.batches.is_empty() {
            let (batches, max_timestamp) =
                (take(&mut self.batches), replace(&mut self.max_timestamp, TimestampMs::NONE));
            let span = self.seal(batches);
            self.blocks.push(Block { next_offset: self.next_offset, max_timestamp, span });
        }
    }

    /// Makes a segment of the batches since the last one.
    pub fn end_part(&mut self, part: Part) -> RemoteSegment {
        let Part { topic_id, partition, offsets, aborted, stable_offset, created } = part;
        self.end_block();
        let index = Index { topic_id, partition, blocks: take(&mut self.blocks), aborted };
        let span = self.seal(index.encode());
        self.indexes.push(span);
        RemoteSegment {
            object: self.id,
            base_offset: offsets.start,
            next_offset: offsets.end,
            max_timestamp: index.blocks.iter().map(|block| block.max_timestamp).max().unwrap_or(TimestampMs::NONE),
            created,
            aborts_from: index.aborted.iter().map(|aborted| aborted.first_offset).min().unwrap_or(offsets.end),
            stable_offset,
            size_bytes: take(&mut self.part_bytes) as u32,
            index: span,
            key: self.cipher.fingerprint(),
        }
    }

    /// Makes the object a page with these extents.
    pub fn write_page(&mut self, extents: &SegmentList) -> PageRef {
        assert_eq!(self.size_bytes(), 0, "a page is an object of its own");
        let span = self.seal(PageRef::encode_content(extents));
        PageRef::new(self.id, span, self.cipher.fingerprint(), extents)
    }

    /// The object's bytes. The last piece is its trailer.
    pub fn finish(mut self) -> Vec<Bytes> {
        self.sealed.push(Trailer { id: self.id, key: self.cipher.fingerprint(), indexes: self.indexes }.encode());
        self.sealed
    }
}
