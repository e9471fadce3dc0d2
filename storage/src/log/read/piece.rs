//! Reads a segment's bytes from its file and, past the written blocks, from its fragment.

use std::io;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, RecordError, compute_crc};

use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::log::segment::{FileKind, FilePlace, Identity, Segment};
use crate::log::shared::CoreShared;

/// A point-in-time view of a segment. It stays valid because segments only grow. After compaction replaces the segment,
/// every read fails with [`StorageError::SegmentReplaced`].
#[derive(Clone)]
pub(in crate::log) struct SegmentView {
    pub(in crate::log) base_offset: KafkaOffset,
    place: FilePlace,
    identity: Identity,
    pub(in crate::log) size_bytes: u64,
    /// The first offset after the segment, even if compaction removed its last batches.
    pub(in crate::log) next_offset: KafkaOffset,
    /// The segment was compacted, so its offsets may have gaps.
    pub(in crate::log) is_rewritten: bool,
    written: u64,
    fragment: Bytes,
    shared: Rc<CoreShared>,
}

impl PartitionLog {
    pub(in crate::log) fn view(&self, segment: &Segment) -> SegmentView {
        let fragment = segment.active.as_ref().map(|active| active.file(FileKind::Log).fragment.clone());
        SegmentView {
            base_offset: segment.base_offset,
            place: segment.place(&self.descriptor.dir, FileKind::Log),
            identity: segment.identity.clone(),
            next_offset: segment.content.next_offset,
            size_bytes: segment.content.size_bytes,
            is_rewritten: segment.rewritten.generation > 0,
            written: segment.file_bytes(),
            fragment: fragment.unwrap_or_default(),
            shared: Rc::clone(&self.shared),
        }
    }
}

impl SegmentView {
    /// Reads `len` bytes at `position`, or fewer at the segment's end.
    pub(in crate::log) async fn read(&self, position: u64, len: usize) -> Result<Bytes, StorageError> {
        let end = (position + len as u64).min(self.size_bytes);
        let from_file = self.read_file(position, end.min(self.written)).await?;
        if end <= self.written {
            return Ok(from_file);
        }
        let skip = position.saturating_sub(self.written) as usize;
        let take = (end - self.written) as usize;
        let fragment = self.fragment.slice(skip.min(self.fragment.len())..take.min(self.fragment.len()));
        if from_file.is_empty() {
            return Ok(fragment);
        }
        let mut joined = BytesMut::with_capacity(from_file.len() + fragment.len());
        joined.extend_from_slice(&from_file);
        joined.extend_from_slice(&fragment);
        Ok(joined.freeze())
    }

    async fn read_file(&self, from: u64, to: u64) -> Result<Bytes, StorageError> {
        let Some(len) = to.checked_sub(from).filter(|len| *len > 0) else { return Ok(Bytes::new()) };
        let read = self.read_at(from, len as usize).await;
        self.check()?;
        let bytes = read?;
        if (bytes.len() as u64) < len {
            return Err(
                self.damaged(from + bytes.len() as u64, format!("the file is truncated: expected at least {to} bytes"))
            );
        }
        Ok(bytes)
    }

    async fn read_at(&self, from: u64, len: usize) -> Result<Bytes, StorageError> {
        let disk = self.shared.disk.as_ref();
        let mut missing = None;
        for path in self.place.candidates() {
            match self.shared.files.open_while(disk, path, || !self.is_replaced()).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    missing = Some(StorageError::io("open", path)(error));
                }
                opened => {
                    let file = opened.map_err(StorageError::io("open", path))?;
                    return file.read_at(from, len).await.map_err(StorageError::io("read", path));
                }
            }
        }
        missing.map_or_else(|| Ok(Bytes::new()), Err)
    }

    /// Whether the segment's files were replaced after this view was created.
    pub(in crate::log) fn is_replaced(&self) -> bool {
        self.identity.is_retired()
    }

    /// # Errors
    /// When the segment's files were replaced after this view was created.
    pub(in crate::log) fn check(&self) -> Result<(), StorageError> {
        self.identity.check(&self.place.path)
    }

    pub(in crate::log) fn damaged(&self, position: u64, problem: String) -> StorageError {
        StorageError::SegmentDamaged { file: self.place.path.clone(), position, problem }
    }

    /// # Errors
    /// When the batch at `position` fails its CRC check.
    pub(in crate::log) fn check_crc(
        &self,
        batch: &[u8],
        header: &BatchHeader,
        position: u64,
    ) -> Result<(), StorageError> {
        if compute_crc(batch) == header.crc {
            return Ok(());
        }
        let problem = format!("the batch with offset {} fails its CRC check", header.base_offset);
        Err(self.damaged(position, problem))
    }

    /// Parses the batch header at index `at` of `bytes`, which is `position` in the segment. Returns `None` if the
    /// header is incomplete.
    pub(in crate::log) fn header(
        &self,
        bytes: &[u8],
        at: usize,
        position: u64,
    ) -> Result<Option<BatchHeader>, StorageError> {
        match BatchHeader::parse(bytes.get(at..).unwrap_or_default()) {
            Ok(header) if position + header.size_bytes() as u64 > self.size_bytes => Err(self.damaged(
                position,
                format!("a batch of {} bytes extends past the end of the segment", header.size_bytes()),
            )),
            Ok(header) => Ok(Some(header)),
            Err(RecordError::Truncated { .. }) => Ok(None),
            Err(error) => Err(self.damaged(position, error.to_string())),
        }
    }
}

/// Walks the batch headers of a segment in large reads.
pub(in crate::log) struct Scan {
    view: SegmentView,
    position: u64,
    chunk: Bytes,
    /// The position of the chunk's first byte.
    chunk_at: u64,
    chunk_size: usize,
}

impl Scan {
    pub(in crate::log) fn new(view: SegmentView, position: u64, chunk_size: usize) -> Self {
        Self { view, position, chunk: Bytes::new(), chunk_at: position, chunk_size: chunk_size.max(BatchHeader::LEN) }
    }

    pub(in crate::log) fn damaged(&self, position: u64, problem: String) -> StorageError {
        self.view.damaged(position, problem)
    }

    /// As [`SegmentView::check_crc`].
    pub(in crate::log) fn check_crc(
        &self,
        batch: &[u8],
        header: &BatchHeader,
        position: u64,
    ) -> Result<(), StorageError> {
        self.view.check_crc(batch, header, position)
    }

    /// The next batch's header and position.
    pub(in crate::log) async fn next(&mut self) -> Result<Option<(BatchHeader, u64)>, StorageError> {
        if self.position >= self.view.size_bytes {
            return Ok(None);
        }
        let at = self.position;
        let header = match self.in_chunk()? {
            Some(header) => header,
            None => self.read_on(self.chunk_size).await?,
        };
        self.position += header.size_bytes() as u64;
        Ok(Some((header, at)))
    }

    fn in_chunk(&self) -> Result<Option<BatchHeader>, StorageError> {
        let at = (self.position - self.chunk_at) as usize;
        if at >= self.chunk.len() {
            return Ok(None);
        }
        self.view.header(&self.chunk, at, self.position)
    }

    async fn read_on(&mut self, len: usize) -> Result<BatchHeader, StorageError> {
        self.chunk = self.view.read(self.position, len).await?;
        self.chunk_at = self.position;
        let problem = || self.view.damaged(self.position, "the segment ends within a batch header".into());
        self.in_chunk()?.ok_or_else(problem)
    }

    /// Reads the whole batch whose header and position were returned last.
    pub(in crate::log) async fn batch(&self, header: &BatchHeader, position: u64) -> Result<Bytes, StorageError> {
        let start = position.checked_sub(self.chunk_at).map(|at| at as usize);
        if let Some(start) = start
            && start + header.size_bytes() <= self.chunk.len()
        {
            return Ok(self.chunk.slice(start..start + header.size_bytes()));
        }
        self.view.read(position, header.size_bytes()).await
    }
}
