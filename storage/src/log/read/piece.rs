//! Reads a segment's bytes from its file and, past the written blocks, from its fragment.

use std::io;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;
use thalweg_raft_types::Limit;

use super::rules::{Cursor, Rules, check_crc};
use crate::error::StorageError;
use crate::io::{DiskFile, Priority};
use crate::log::PartitionLog;
use crate::log::segment::sums::{Sums, header_sum};
use crate::log::segment::{FileKind, FilePlace, Identity, Segment};
use crate::log::shared::CoreShared;

/// A point-in-time view of a segment. It stays valid because segments only grow. After compaction replaces the segment,
/// every read fails with [`StorageError::SegmentReplaced`].
#[derive(Clone)]
pub(in crate::log) struct SegmentView {
    pub(in crate::log) base_offset: KafkaOffset,
    pub(in crate::log) place: FilePlace,
    identity: Identity,
    pub(in crate::log) size_bytes: u64,
    /// The first offset after the segment, even if compaction removed its last batches.
    pub(in crate::log) next_offset: KafkaOffset,
    pub(in crate::log) may_have_gaps: bool,
    pub(in crate::log) sums: Option<Sums>,
    pub(in crate::log) rules: Rules,
    /// The bytes in the file. The fragment holds the rest.
    pub(in crate::log) written: u64,
    fragment: Bytes,
    shared: Rc<CoreShared>,
    priority: Priority,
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
            may_have_gaps: segment.may_have_gaps(),
            sums: segment.content.sums,
            rules: self.rules(segment),
            written: segment.file_bytes(),
            fragment: fragment.unwrap_or_default(),
            shared: Rc::clone(&self.shared),
            priority: Priority::Urgent,
        }
    }
}

impl SegmentView {
    /// A copy for work that no client waits for.
    pub(in crate::log) fn in_background(&self) -> Self {
        Self { priority: Priority::Background, ..self.clone() }
    }

    /// Reads `len` bytes at `position`, or fewer at the segment's end.
    pub(in crate::log) async fn read(&self, position: u64, len: usize) -> Result<Bytes, StorageError> {
        let end = (position + len as u64).min(self.size_bytes);
        let position = position.min(end);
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
        let file = self.open().await?;
        let read = match self.priority {
            Priority::Urgent => file.read_at(from, len),
            Priority::Background => file.read_in_background(from, len),
        };
        read.await.map_err(StorageError::io("read", &self.place.path))
    }

    pub(in crate::log) async fn open(&self) -> Result<Rc<dyn DiskFile>, StorageError> {
        let open = |path| self.shared.files.open_while(self.shared.disk.as_ref(), path, || !self.is_replaced());
        if let Some(path) = &self.place.cleaned {
            match open(path).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                opened => return opened.map_err(StorageError::io("open", path)),
            }
        }
        open(&self.place.path).await.map_err(StorageError::io("open", &self.place.path))
    }

    /// Makes the next read open the file by its name, because a cached handle may refer to a deleted file.
    pub(in crate::log) fn close(&self) {
        self.place.candidates().for_each(|path| self.shared.files.close(path));
    }

    /// The boundary before the first batch.
    pub(in crate::log) fn start(&self) -> Cursor {
        Cursor::at(0, self.base_offset)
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
        check_crc(batch, header).map_err(|problem| self.damaged(position, problem))
    }

    /// Parses and checks the header at the start of `bytes`. Returns `None` if it is incomplete.
    pub(in crate::log) fn header(&self, bytes: &[u8], cursor: Cursor) -> Result<Option<BatchHeader>, StorageError> {
        self.rules.header(bytes, cursor).map_err(|problem| self.damaged(cursor.position, problem))
    }

    /// Checks a walk that has reached the segment's end. `headers` is the sum of the headers, if it saw them all.
    pub(in crate::log) fn check_end(&self, cursor: Cursor, headers: Option<u32>) -> Result<(), StorageError> {
        if !self.may_have_gaps && cursor.next_offset != self.next_offset {
            return Err(self.damaged(self.size_bytes, format!("offset {} is missing", cursor.next_offset)));
        }
        if self.sums.zip(headers).is_some_and(|(sums, headers)| sums.headers != headers) {
            return Err(self.damaged(0, "the batch headers do not match their checksum".to_owned()));
        }
        Ok(())
    }
}

/// Walks and checks the batches of a segment, in large reads.
///
/// With [`super::rules::Gaps::Anywhere`], offsets are verified only when a scan from the start reaches the end.
pub(in crate::log) struct Scan {
    view: SegmentView,
    cursor: Cursor,
    /// The sum of the headers so far, for a scan from the segment's start.
    headers: Option<u32>,
    chunk: Bytes,
    /// The position of the chunk's first byte.
    chunk_at: u64,
    chunk_size: usize,
}

impl Scan {
    pub(in crate::log) fn new(view: SegmentView, chunk_size: usize) -> Self {
        let start = view.start();
        Self::at(view, start, chunk_size)
    }

    pub(in crate::log) fn at(view: SegmentView, cursor: Cursor, chunk_size: usize) -> Self {
        let chunk_size = Limit::ScanBytes.for_demand(view.size_bytes as usize, chunk_size);
        let (headers, chunk_size) = ((cursor.position == 0).then_some(0), chunk_size.max(BatchHeader::LEN));
        Self { view, cursor, headers, chunk: Bytes::new(), chunk_at: cursor.position, chunk_size }
    }

    /// The boundary before the next batch.
    pub(in crate::log) fn cursor(&self) -> Cursor {
        self.cursor
    }

    pub(in crate::log) fn segment(&self) -> Identity {
        self.view.identity.clone()
    }

    /// Continues in a later view of the same files.
    pub(in crate::log) fn extend(&mut self, view: SegmentView) {
        self.view = view;
    }

    pub(in crate::log) fn damaged(&self, position: u64, problem: String) -> StorageError {
        self.view.damaged(position, problem)
    }

    /// The next batch with its header and position.
    pub(in crate::log) async fn next(&mut self) -> Result<Option<(BatchHeader, u64, Bytes)>, StorageError> {
        let Some((header, position)) = self.next_header().await? else { return Ok(None) };
        Ok(Some((header, position, self.batch(&header, position).await?)))
    }

    /// The next batch's header and position. The fields that the CRC covers are unverified until [`Self::batch`].
    pub(in crate::log) async fn next_header(&mut self) -> Result<Option<(BatchHeader, u64)>, StorageError> {
        let position = self.cursor.position;
        if position >= self.view.size_bytes {
            return self.view.check_end(self.cursor, self.headers).map(|()| None);
        }
        let header = match self.in_chunk()? {
            Some(header) => header,
            None => self.read_on().await?,
        };
        self.cursor = self.cursor.after(&header);
        self.headers = self.headers.map(|sum| sum.wrapping_add(header_sum(&header)));
        Ok(Some((header, position)))
    }

    fn in_chunk(&self) -> Result<Option<BatchHeader>, StorageError> {
        let at = (self.cursor.position - self.chunk_at) as usize;
        self.view.header(self.chunk.get(at..).unwrap_or_default(), self.cursor)
    }

    async fn read_on(&mut self) -> Result<BatchHeader, StorageError> {
        let position = self.cursor.position;
        self.chunk = self.view.read(position, self.chunk_size).await?;
        self.chunk_at = position;
        let problem = || self.view.damaged(position, "the segment ends within a batch header".into());
        self.in_chunk()?.ok_or_else(problem)
    }

    /// Reads and verifies the batch whose header and position were returned last.
    pub(in crate::log) async fn batch(&self, header: &BatchHeader, position: u64) -> Result<Bytes, StorageError> {
        let start = position.checked_sub(self.chunk_at).map(|at| at as usize);
        let batch = match start.filter(|start| start + header.size_bytes() <= self.chunk.len()) {
            Some(start) => self.chunk.slice(start..start + header.size_bytes()),
            None => self.view.read(position, header.size_bytes()).await?,
        };
        self.view.check_crc(&batch, header, position)?;
        Ok(batch)
    }
}
