//! Finds all damaged extents of a segment. After a damaged batch the survey searches for the next intact one.
//!
//! A record's value can itself contain a valid batch. A batch that the search finds is therefore unconfirmed until the
//! damaged header, an index entry or the segment's end agrees with it. Without an index, the batch after it suffices.
//!
//! Gaps make a wrong base offset look plausible. In a compacted segment the search therefore skips a batch unless the
//! damaged header or the batch's own index entry confirms its offset.

use std::time::Instant;

use bytes::Bytes;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, yield_now};
use crate::log::Segment;
use crate::log::damage::{Extent, Findings};
use crate::log::index::OffsetIndex;
use crate::log::read::piece::SegmentView;
use crate::log::read::rules::{Cursor, Gaps, check_crc};
use crate::log::segment::sums::header_sum;
use crate::log::segment::{Content, IndexEntries};
use crate::types::RaftIndex;

const CHUNK_BYTES: u64 = 1 << 20;
const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;
/// The position and value of a header's magic byte.
const MAGIC: (usize, u8) = (16, 2);

/// A walk over all bytes of a segment.
pub(in crate::log) struct Survey {
    chunks: ChunkReader,
    /// The offset index, if it matches its checksum or has none.
    index: Option<OffsetIndex>,
    at: Progress,
    /// The state before the previous batch, if nothing verified that batch's base offset.
    unverified: Option<Progress>,
    /// The state at the start of the last extent, while the batches after it are unconfirmed.
    unconfirmed: Option<Progress>,
    extents: Vec<Extent>,
    /// Derived from the batches, and valid only without extents.
    content: Content,
    entries: IndexEntries,
    index_interval_bytes: u64,
}

#[derive(Clone, Copy)]
struct Progress {
    cursor: Cursor,
    /// The sum of the intact headers before the cursor.
    headers: u32,
}

impl Survey {
    pub(in crate::log) fn new(mut view: SegmentView, index: Option<OffsetIndex>, index_interval_bytes: u64) -> Self {
        if let Some((index, sums)) = index.clone().zip(view.sums).filter(|_| view.may_have_gaps) {
            view.rules.gaps = Gaps::Indexed { first_offset: sums.first_offset, index };
        }
        Self {
            at: Progress { cursor: view.start(), headers: 0 },
            content: Segment::new(view.base_offset, RaftIndex::ZERO, TimestampMs::NONE).content,
            chunks: ChunkReader { view, chunk: Bytes::new(), chunk_at: 0, failed_up_to: 0 },
            index,
            unverified: None,
            unconfirmed: None,
            extents: Vec::new(),
            entries: IndexEntries::default(),
            index_interval_bytes,
        }
    }

    pub(in crate::log) fn view(&self) -> &SegmentView {
        &self.chunks.view
    }

    /// Continues in a later view of the same files.
    pub(in crate::log) fn extend(&mut self, view: SegmentView) {
        self.chunks.view = view;
    }

    /// Passes one batch or one extent, and returns its size. Returns `None` at the end of the view.
    pub(in crate::log) async fn step(&mut self) -> Result<Option<usize>, StorageError> {
        let cursor = self.at.cursor;
        if cursor.position >= self.view().size_bytes {
            return Ok(None);
        }
        match self.intact_at(cursor).await {
            Ok(header) => {
                self.unconfirmed = self.unconfirmed.filter(|_| self.index.is_some());
                self.accept(&header);
            }
            Err(error) if error.is_damage() => self.skip_damage(error).await?,
            Err(error) => return Err(error),
        }
        Ok(Some((self.at.cursor.position - cursor.position) as usize))
    }

    /// Returns the content and the index entries of an intact segment, or else the findings.
    pub(in crate::log) fn finish(mut self, now: Instant) -> Result<(Content, IndexEntries), Findings> {
        let view = self.chunks.view;
        let headers = self.extents.is_empty().then_some(self.at.headers);
        if let Err(error) = view.check_end(self.at.cursor, headers) {
            let start = self.unconfirmed.unwrap_or(Progress { cursor: view.start(), headers: 0 });
            self.extents.retain(|extent| extent.bytes.start < start.cursor.position);
            let (bytes, offsets) = (start.cursor.position..view.size_bytes, start.cursor.next_offset..view.next_offset);
            self.extents.push(Extent { bytes, offsets, error });
            self.at = start;
        }
        if self.extents.is_empty() {
            return Ok((self.content, self.entries));
        }
        let missing_sum = view.sums.map(|sums| sums.headers.wrapping_sub(self.at.headers));
        Err(Findings { extents: self.extents, missing_sum, surveyed_at: now })
    }

    async fn intact_at(&mut self, cursor: Cursor) -> Result<BatchHeader, StorageError> {
        let position = cursor.position;
        let head = self.chunks.read(position, BatchHeader::LEN).await?;
        let cut = || self.view().damaged(position, "the segment ends within a batch header".to_owned());
        let header = self.view().header(&head, cursor)?.ok_or_else(cut)?;
        let batch = self.chunks.read(position, header.size_bytes()).await?;
        self.view().check_crc(&batch, &header, position)?;
        // Without checksums, an index entry is the only evidence for an offset after a gap.
        let is_contradicted = self.indexed(position).is_some_and(|last_offset| last_offset != header.last_offset());
        if is_contradicted && self.is_unverified(&header, cursor) {
            let problem = format!("the batch with offset {} contradicts the offset index", header.base_offset);
            return Err(self.view().damaged(position, problem));
        }
        Ok(header)
    }

    fn indexed(&self, position: u64) -> Option<KafkaOffset> {
        self.index.as_ref()?.last_offset_at(position)
    }

    /// Whether a batch at `position` can follow an extent without the damaged header's confirmation.
    fn may_resume_at(&self, position: u64) -> bool {
        !matches!(self.view().rules.gaps, Gaps::Indexed { .. }) || self.indexed(position).is_some()
    }

    fn is_unverified(&self, header: &BatchHeader, cursor: Cursor) -> bool {
        matches!(self.view().rules.gaps, Gaps::Anywhere) && header.base_offset != cursor.next_offset
    }

    fn accept(&mut self, header: &BatchHeader) {
        let Progress { cursor, headers } = self.at;
        let is_indexed = self.indexed(cursor.position) == Some(header.last_offset());
        self.unconfirmed = self.unconfirmed.filter(|_| !is_indexed);
        self.unverified = (self.is_unverified(header, cursor) && !is_indexed).then_some(self.at);
        self.content.add(self.chunks.view.base_offset, header, self.index_interval_bytes, &mut self.entries);
        self.at = Progress { cursor: cursor.after(header), headers: headers.wrapping_add(header_sum(header)) };
    }

    /// Records the extent that includes the batch at the cursor, and passes the first intact batch after it.
    async fn skip_damage(&mut self, mut error: StorageError) -> Result<(), StorageError> {
        let failed = self.at.cursor;
        let claim = self.claim(failed).await?;
        let (mut start, mut from) = (self.at, failed.position + 1);
        if let Some(unconfirmed) = self.unconfirmed.take() {
            // The batches after the last extent may be false, and this one may be intact.
            (start, from) = (unconfirmed, failed.position);
            error = self.extents.pop().map_or(error, |extent| extent.error);
        } else if let Some(previous) = self.unverified.filter(|_| claim.is_some_and(|claim| claim.overlaps)) {
            // Either of two overlapping batches may have the wrong offset.
            start = previous;
        }
        let after = start.cursor.next_offset;
        let claimed = match claim {
            Some(claim) => self.candidate(claim.end, after).await?.map(|header| (claim.end, header)),
            None => None,
        };
        let is_claimed = |(_, header): &(u64, BatchHeader)| claim.is_some_and(|claim| claim.is_followed_by(header));
        let mut found = match claimed.filter(is_claimed) {
            None => self.search(from, after).await?,
            claimed => claimed,
        };
        while let Some((position, _)) = found.filter(|found| !is_claimed(found) && !self.may_resume_at(found.0)) {
            found = self.search(position + 1, after).await?;
        }
        let (size_bytes, next_offset) = (self.view().size_bytes, self.view().next_offset);
        let (position, offset) = found.map_or((size_bytes, next_offset), |(at, header)| (at, header.base_offset));
        self.extents.push(Extent { bytes: start.cursor.position..position, offsets: after..offset, error });
        self.at = Progress { cursor: Cursor::at(position, offset), headers: start.headers };
        self.unverified = None;
        if let Some(found) = found {
            self.unconfirmed = (!is_claimed(&found)).then_some(start);
            self.accept(&found.1);
        }
        Ok(())
    }

    /// Reads what the header of a damaged batch says, whatever its magic.
    async fn claim(&mut self, cursor: Cursor) -> Result<Option<Claim>, StorageError> {
        let Some(head) = unless_damaged(self.chunks.read(cursor.position, BatchHeader::LEN).await)? else {
            return Ok(None);
        };
        let mut head = head.to_vec();
        head.iter_mut().skip(MAGIC.0).take(1).for_each(|magic| *magic = MAGIC.1);
        let Ok(header) = BatchHeader::parse(&head) else { return Ok(None) };
        let mut overlaps = header.base_offset < cursor.next_offset && self.view().rules.fits(&header, cursor.position);
        if overlaps {
            let batch = unless_damaged(self.chunks.read(cursor.position, header.size_bytes()).await)?;
            overlaps = batch.is_some_and(|batch| check_crc(&batch, &header).is_ok());
        }
        let base_offset = match self.view().rules.gaps {
            Gaps::Indexed { first_offset, .. } if cursor.position == 0 => first_offset,
            _ => cursor.next_offset,
        };
        let in_sequence = BatchHeader { base_offset, ..header }.next_offset();
        let next_offsets =
            [header.next_offset(), self.indexed(cursor.position).map_or(in_sequence, |last| last.plus(1))];
        Ok(Some(Claim { end: cursor.after(&header).position, next_offsets, overlaps }))
    }

    /// The header of an intact batch at `position` that starts later than offset `after`.
    async fn candidate(&mut self, position: u64, after: KafkaOffset) -> Result<Option<BatchHeader>, StorageError> {
        let head = unless_damaged(self.chunks.read(position, BatchHeader::LEN).await)?;
        let header = head.and_then(|head| BatchHeader::parse(&head).ok()).filter(|header| header.base_offset > after);
        let Some(header) = header else { return Ok(None) };
        unless_damaged(self.intact_at(Cursor::at(position, header.base_offset)).await)
    }

    /// The first intact batch at or after position `from` that starts later than offset `after`.
    async fn search(&mut self, from: u64, after: KafkaOffset) -> Result<Option<(u64, BatchHeader)>, StorageError> {
        let (size_bytes, written, next_offset) = (self.view().size_bytes, self.view().written, self.view().next_offset);
        let file_bytes = self.chunks.file_bytes().await?;
        // The position of the next byte that may be a header's magic.
        let mut at = from + MAGIC.0 as u64;
        while at < size_bytes {
            if (file_bytes..written).contains(&at) {
                at = written;
            }
            let limit = if at < written { file_bytes.min(written) } else { size_bytes };
            let end = (at + 1).next_multiple_of(BLOCK).min(limit);
            let block =
                unless_damaged(self.chunks.read(at, end.saturating_sub(at) as usize).await)?.unwrap_or_default();
            for (index, _) in block.iter().enumerate().filter(|(_, byte)| **byte == MAGIC.1) {
                let offset = index.checked_sub(MAGIC.0).and_then(|start| block.get(start..)?.first_chunk());
                let is_within = |offset: &[u8; 8]| (after.0..next_offset.0).contains(&i64::from_be_bytes(*offset));
                let position = at + index as u64 - MAGIC.0 as u64;
                if offset.is_none_or(is_within)
                    && let Some(header) = self.candidate(position, after).await?
                {
                    return Ok(Some((position, header)));
                }
            }
            at = end.max(at + 1);
            if at.is_multiple_of(64 * BLOCK) {
                yield_now().await;
            }
        }
        Ok(None)
    }
}

/// What a damaged header says about the next batch. Most damage leaves some of it true.
#[derive(Clone, Copy)]
struct Claim {
    end: u64,
    /// By the stored base offset, and by the index or else the end of the previous batch.
    next_offsets: [KafkaOffset; 2],
    /// The batch passes its CRC check, but starts before the end of the previous one.
    overlaps: bool,
}

impl Claim {
    fn is_followed_by(self, header: &BatchHeader) -> bool {
        self.next_offsets.contains(&header.base_offset)
    }
}

/// Reads in large chunks, and near an unreadable block only the blocks that are needed.
struct ChunkReader {
    view: SegmentView,
    chunk: Bytes,
    chunk_at: u64,
    /// The end of the last chunk that could not be read.
    failed_up_to: u64,
}

impl ChunkReader {
    /// Returns fewer than `len` bytes only at the segment's end.
    async fn read(&mut self, position: u64, len: usize) -> Result<Bytes, StorageError> {
        let end = (position + len as u64).min(self.view.size_bytes);
        if position >= end {
            return Ok(Bytes::new());
        }
        if position < self.chunk_at || end > self.chunk_at + self.chunk.len() as u64 {
            let start = position - position % BLOCK;
            let mut chunk = None;
            if position >= self.failed_up_to {
                let chunk_end = end.max(start + CHUNK_BYTES).next_multiple_of(BLOCK);
                chunk = unless_damaged(self.view.read(start, (chunk_end - start) as usize).await)?;
                self.failed_up_to = if chunk.is_some() { self.failed_up_to } else { chunk_end };
            }
            self.chunk = match chunk {
                Some(chunk) => chunk,
                None => self.read_blocks(start, end).await?,
            };
            self.chunk_at = start;
        }
        Ok(self.chunk.slice((position - self.chunk_at) as usize..(end - self.chunk_at) as usize))
    }

    /// Reads to the end of the last block, unless the file is truncated within it.
    async fn read_blocks(&self, start: u64, end: u64) -> Result<Bytes, StorageError> {
        match self.view.read(start, (end.next_multiple_of(BLOCK) - start) as usize).await {
            Err(StorageError::SegmentDamaged { .. }) => self.view.read(start, (end - start) as usize).await,
            read => read,
        }
    }

    /// The length of the file, or zero if it cannot be opened.
    async fn file_bytes(&self) -> Result<u64, StorageError> {
        let len =
            async { self.view.open().await?.len().await.map_err(StorageError::io("inspect", &self.view.place.path)) };
        Ok(unless_damaged(len.await)?.unwrap_or(0))
    }
}

fn unless_damaged<T>(result: Result<T, StorageError>) -> Result<Option<T>, StorageError> {
    match result {
        Err(error) if error.is_damage() => Ok(None),
        result => result.map(Some),
    }
}
