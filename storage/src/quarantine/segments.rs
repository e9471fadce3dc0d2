//! Reads segments that no log describes.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::{Buf as _, Bytes, BytesMut};
use thalweg_protocol::records::{BatchHeader, BatchView};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};

use super::{base_of_segment, names_in};
use crate::error::StorageError;
use crate::io::{Disk, DiskFile, OpenMode};
use crate::log::{FileKind, file_path};

const READ_BYTES: usize = 256 << 10;
/// A greater length counts as damage. Requests have at most 100 MiB by default.
const BATCH_MAX_BYTES: usize = 128 << 20;
/// A segment's index has relative offsets of 32 bits.
const OFFSETS_PER_SEGMENT_MAX: i64 = 1 << 32;
/// An entry of an offset index: a relative offset and a position.
const INDEX_ENTRY_BYTES: usize = 8;
/// The search for the last batch starts this many entries early, because an index may be ahead of its segment.
const INDEX_ENTRIES_BACK: usize = 4;

/// The offsets in a directory's segments.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    pub start: KafkaOffset,
    /// The offset after the last intact batch.
    pub end: KafkaOffset,
    /// The leader epoch of that batch.
    pub epoch: LeaderEpoch,
}

impl Span {
    /// Orders the copies of one partition, as Raft does. Each recovery raises the epoch.
    pub const fn rank(self) -> (LeaderEpoch, KafkaOffset) {
        (self.epoch, self.end)
    }

    /// Whether a recovery loses nothing by taking these segments instead of the others.
    pub fn covers(self, other: Self) -> bool {
        self.rank() >= other.rank() && self.start <= other.start
    }
}

/// `None` if the directory has no intact batch.
pub async fn span_of(disk: &dyn Disk, dir: &Path) -> Result<Option<Span>, StorageError> {
    let bases = bases_in(disk, dir).await?;
    let Some(start) = bases.first().copied() else { return Ok(None) };
    for base in bases.into_iter().rev() {
        if let Some(header) = last_batch(disk, dir, base).await? {
            return Ok(Some(Span { start, end: header.next_offset(), epoch: header.leader_epoch }));
        }
    }
    Ok(None)
}

/// The base offsets of a directory's segments, in order.
pub(crate) async fn bases_in(disk: &dyn Disk, dir: &Path) -> Result<Vec<KafkaOffset>, StorageError> {
    Ok(names_in(disk, dir).await?.iter().filter_map(|name| base_of_segment(name)).collect())
}

/// A segment's last intact batch.
async fn last_batch(disk: &dyn Disk, dir: &Path, base: KafkaOffset) -> Result<Option<BatchHeader>, StorageError> {
    let path = file_path(dir, base, FileKind::Log);
    let late = late_position(disk, dir, base).await;
    if late > 0
        && let Some(last) = last_batch_from(disk, &path, late).await?
    {
        return Ok(Some(last));
    }
    last_batch_from(disk, &path, 0).await
}

async fn last_batch_from(disk: &dyn Disk, path: &Path, position: u64) -> Result<Option<BatchHeader>, StorageError> {
    let mut reader = BatchReader::open(disk, path, position).await?;
    let mut last = None;
    while let Some((header, _)) = reader.next().await? {
        last = Some(header);
    }
    Ok(last)
}

/// The position of a batch near the segment's end, by its index. Zero without one.
async fn late_position(disk: &dyn Disk, dir: &Path, base: KafkaOffset) -> u64 {
    let index = disk.read_file(&file_path(dir, base, FileKind::OffsetIndex)).await.unwrap_or_default();
    let (entries, _) = index.as_chunks::<INDEX_ENTRY_BYTES>();
    let positions = entries.iter().rev().filter_map(|entry| entry.last_chunk::<4>().copied());
    let mut used = positions.map(u32::from_be_bytes).filter(|position| *position > 0);
    used.nth(INDEX_ENTRIES_BACK).map_or(0, u64::from)
}

/// Yields a segment's batches up to the first that is not intact.
pub(crate) struct BatchReader {
    file: Rc<dyn DiskFile>,
    path: PathBuf,
    file_bytes: u64,
    /// The position after `unread`.
    position: u64,
    unread: BytesMut,
}

impl BatchReader {
    pub(crate) async fn open(disk: &dyn Disk, path: &Path, position: u64) -> Result<Self, StorageError> {
        let file = disk.open(path, OpenMode::default()).await.map_err(StorageError::io("open", path))?;
        let file_bytes = file.len().await.map_err(StorageError::io("measure", path))?;
        Ok(Self { file, path: path.to_path_buf(), file_bytes, position, unread: BytesMut::new() })
    }

    pub(crate) async fn next(&mut self) -> Result<Option<(BatchHeader, Bytes)>, StorageError> {
        self.fill(BatchHeader::LEN).await?;
        let Ok(header) = BatchHeader::parse(&self.unread) else { return Ok(None) };
        if header.size_bytes() > BATCH_MAX_BYTES {
            return Ok(None);
        }

        self.fill(header.size_bytes()).await?;
        if BatchView::first(&self.unread).and_then(|view| view.check_crc()).is_err() {
            return Ok(None);
        }
        Ok(Some((header, self.unread.split_to(header.size_bytes()).freeze())))
    }

    /// Like [`Self::next`], but passes over damage, and over the batches before `from`.
    pub(crate) async fn next_from(&mut self, from: KafkaOffset) -> Result<Option<(BatchHeader, Bytes)>, StorageError> {
        // The bound spares most other bytes that look like a header their checksum.
        let offsets = from..from.plus(OFFSETS_PER_SEGMENT_MAX);
        let is_wanted = |bytes: &[u8]| BatchHeader::parse(bytes).is_ok_and(|it| offsets.contains(&it.base_offset));
        loop {
            self.fill(BatchHeader::LEN).await?;
            if self.unread.len() < BatchHeader::LEN {
                return Ok(None);
            }

            let Some(start) = self.unread.windows(BatchHeader::LEN).position(is_wanted) else {
                self.unread.advance(self.unread.len() + 1 - BatchHeader::LEN);
                continue;
            };
            self.unread.advance(start);
            match self.next().await? {
                Some(found) => return Ok(Some(found)),
                None => self.unread.advance(1),
            }
        }
    }

    /// Whether the file has nothing more, apart from zeros.
    pub(crate) fn is_at_end(&self) -> bool {
        self.position >= self.file_bytes && self.unread.iter().all(|byte| *byte == 0)
    }

    /// Like [`Self::is_at_end`], and reads the space that was allocated ahead.
    pub(crate) async fn has_only_zeros_left(mut self) -> Result<bool, StorageError> {
        while self.position < self.file_bytes && self.unread.iter().all(|byte| *byte == 0) {
            self.unread.clear();
            self.fill(1).await?;
        }
        Ok(self.is_at_end())
    }

    async fn fill(&mut self, wanted_bytes: usize) -> Result<(), StorageError> {
        while self.unread.len() < wanted_bytes && self.position < self.file_bytes {
            let read = self.file.read_in_background(self.position, READ_BYTES).await;
            self.unread.extend_from_slice(&read.map_err(StorageError::io("read", &self.path))?);
            self.position += READ_BYTES as u64;
        }
        Ok(())
    }
}
