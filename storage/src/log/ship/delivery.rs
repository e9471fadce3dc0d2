//! The receiving side of a shipment. Files are written to the directory of the log that they will replace.

use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchView;

use super::contents::{ShippedFile, decode_contents};
use crate::codec::CodecError;
use crate::error::StorageError;
use crate::io::{DiskFile, OpenMode, yield_now};
use crate::log::flush::tidy_directory;
use crate::log::read::piece::Scan;
use crate::log::segment::Rewritten;
use crate::log::segment::block_tail::BlockTail;
use crate::log::state::STATE_VERSION;
use crate::log::{CoreShared, FileKind, LogDescriptor, LogPoint, LogRef, Members, PartitionLog, Segment, cleaned_path};
use crate::types::{HardState, RaftIndex};

/// The generations reserved for compaction passes over the old log during the transfer.
const GENERATIONS_BETWEEN: u32 = 1 << 10;

const SCAN_CHUNK_BYTES: usize = 1 << 20;

/// A log that is being received.
pub struct Delivery {
    old: LogRef,
    shared: Rc<CoreShared>,
    dir: PathBuf,
    generation: u32,
    files: Vec<ShippedFile>,
    fresh: PartitionLog,
}

/// A delivered file that is being written.
pub struct Unloading {
    shared: Rc<CoreShared>,
    path: PathBuf,
    file: Rc<dyn DiskFile>,
    tail: BlockTail,
    size_bytes: u64,
}

impl Delivery {
    /// Prepares to receive the files listed in `contents`, which comes from a peer and is validated.
    pub(crate) async fn begin(old: LogRef, contents: Bytes) -> Result<Self, StorageError> {
        {
            let gate = old.borrow().writing.clone();
            let _passage = gate.pass().await;
            // Tidy first: a later run would delete the delivered files as leftovers.
            tidy_directory(&old).await?;
        }
        let (shared, dir) = {
            let old = old.borrow();
            (Rc::clone(&old.shared), old.descriptor.dir.clone())
        };
        let damaged = |error: CodecError| StorageError::FileDamaged {
            file: dir.clone(),
            problem: format!("invalid shipment from a peer: {error}"),
        };
        let (files, state) = decode_contents(contents).map_err(damaged)?;
        let mut fresh = decode(&old, state).map_err(damaged)?;
        check(&fresh, &files).map_err(damaged)?;
        let needed_bytes: u64 = files.iter().map(|file| file.size_bytes).sum();
        let space = shared.disk.space(&dir).await.map_err(StorageError::io("inspect", &dir))?;
        if space.free_bytes < needed_bytes {
            return Err(StorageError::io("receive shipped segments in", &dir)(io::ErrorKind::StorageFull.into()));
        }
        let taken = old.borrow().segments.iter().map(|segment| segment.rewritten.generation).max().unwrap_or(0);
        let generation = (taken / GENERATIONS_BETWEEN + 2) * GENERATIONS_BETWEEN;
        for segment in &mut fresh.segments {
            segment.rewritten = Rewritten { generation, cleaned: segment.rewritten.cleaned, in_place: false };
        }
        Ok(Self { old, shared, dir, generation, files, fresh })
    }

    /// The files to request, in order.
    pub fn files(&self) -> &[ShippedFile] {
        &self.files
    }

    /// The last entry that the log will have.
    pub fn end(&self) -> LogPoint {
        self.fresh.flushed
    }

    /// Whether the old log still exists, is in the same directory, and has committed less than the shipment holds.
    pub fn is_wanted(&self) -> bool {
        let old = self.old.borrow();
        !old.disk_state.removed && old.descriptor.dir == self.dir && old.commit < self.fresh.flushed.index
    }

    fn path(&self, file: &ShippedFile) -> PathBuf {
        cleaned_path(&self.dir, file.base_offset, file.kind, self.generation)
    }

    /// Starts writing a file.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub async fn unload(&self, file: &ShippedFile) -> Result<Unloading, StorageError> {
        let path = self.path(file);
        // An interrupted delivery may have left this file.
        remove_file(&self.shared, &path).await?;
        let mode = OpenMode { write: true, create_new: true, durable_writes: false };
        let opened = self.shared.disk.open(&path, mode).await.map_err(StorageError::io("create", &path))?;
        let shared = Rc::clone(&self.shared);
        Ok(Unloading { shared, path, file: opened, tail: BlockTail::default(), size_bytes: file.size_bytes })
    }

    /// Verifies the segments and syncs the directory, after all files have arrived.
    ///
    /// # Errors
    /// When the disk fails or a segment holds invalid batches.
    pub async fn finish(&self) -> Result<(), StorageError> {
        for segment in &self.fresh.segments {
            self.check_batches(segment).await?;
        }
        self.shared.disk.sync_dir(&self.dir).await.map_err(StorageError::sync(&self.dir))
    }

    /// Keeps corruption on the leader's drive from spreading to this replica.
    async fn check_batches(&self, segment: &Segment) -> Result<(), StorageError> {
        let mut scan = Scan::new(self.fresh.view(segment), 0, SCAN_CHUNK_BYTES);
        let mut next_offset = segment.base_offset;
        while let Some((header, position)) = scan.next().await? {
            let batch = scan.batch(&header, position).await?;
            let checked = BatchView::first(&batch).and_then(|view| view.check_crc());
            checked.map_err(|error| scan.damaged(position, error.to_string()))?;
            if header.base_offset < next_offset || header.next_offset() > segment.content.next_offset {
                return Err(scan.damaged(position, format!("offset {} is out of order", header.base_offset)));
            }
            next_offset = header.next_offset();
            yield_now().await;
        }
        Ok(())
    }

    /// Discards the delivery and keeps the old log.
    ///
    /// # Errors
    /// When the received files cannot be removed.
    pub async fn abandon(self) -> Result<(), StorageError> {
        for file in &self.files {
            remove_file(&self.shared, &self.path(file)).await?;
        }
        Ok(())
    }

    /// Returns the new log, with `members` as the membership at its last entry.
    ///
    /// # Panics
    /// When [`Self::is_wanted`] is false.
    pub(crate) fn install(self, members: Bytes) -> PartitionLog {
        assert!(self.is_wanted(), "{}: installing an obsolete delivery", self.dir.display());
        let (mut old, mut fresh) = (self.old.borrow_mut(), self.fresh);
        let end = fresh.flushed;
        // The topic's settings may have changed during the transfer.
        fresh.config = Rc::clone(&old.config);
        fresh.members = Members::default();
        fresh.note_members(end.index, members);
        fresh.hard_state = HardState { commit: old.hard_state.commit.max(end.index), ..old.hard_state };
        fresh.log_start = fresh.log_start.max(old.log_start.min(end.next_offset));
        old.give_way(&mut fresh);
        fresh
    }
}

impl Unloading {
    /// Appends bytes to the file.
    ///
    /// # Errors
    /// When the write fails or exceeds the file's declared size.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), StorageError> {
        if self.tail.len() + bytes.len() as u64 > self.size_bytes {
            return Err(self.damaged("received more bytes than the file's declared size"));
        }
        let mut staged = self.tail.stage(self.shared.disk.as_ref(), &[bytes]);
        staged.write(&self.file).await.map_err(StorageError::io("write", &self.path))?;
        self.tail = staged.next;
        Ok(())
    }

    /// Makes the file durable.
    ///
    /// # Errors
    /// When the disk fails or the file is incomplete.
    pub async fn finish(self) -> Result<(), StorageError> {
        if self.tail.len() != self.size_bytes {
            return Err(self.damaged("the received file is incomplete"));
        }
        let mut staged = self.tail.stage_fragment(self.shared.disk.as_ref());
        staged.write(&self.file).await.map_err(StorageError::io("write", &self.path))?;
        self.file.fdatasync().await.map_err(StorageError::sync(&self.path))
    }

    fn damaged(&self, problem: &str) -> StorageError {
        let (file, problem) = (self.path.clone(), problem.to_owned());
        StorageError::SegmentDamaged { file, position: self.tail.len(), problem }
    }
}

async fn remove_file(shared: &CoreShared, path: &std::path::Path) -> Result<(), StorageError> {
    match shared.disk.remove_file(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StorageError::io("remove", path)),
    }
}

/// Decodes the leader's log state and adapts it to this replica.
fn decode(old: &LogRef, state: Bytes) -> Result<PartitionLog, CodecError> {
    let old = old.borrow();
    let mut fresh = PartitionLog::decode_versioned(state, &old.config, &old.shared)?;
    if fresh.group != old.group {
        return Err(CodecError::BadValue { what: "group", found: fresh.group.0 });
    }
    // The Raft log starts after the shipment, because shipped batches cannot be mapped back to entries.
    fresh.descriptor = Rc::new(LogDescriptor { start: fresh.flushed, ..old.descriptor.as_ref().clone() });
    fresh.compacted = fresh.flushed;
    fresh.offset_map.compact(fresh.flushed.index.next(), fresh.flushed.index);
    Ok(fresh)
}

/// Checks that the segments are sealed and ordered, and that `files` lists exactly their files. With an index missing,
/// lookups would fall back to the old log's file.
fn check(fresh: &PartitionLog, files: &[ShippedFile]) -> Result<(), CodecError> {
    let bad =
        |what: &'static str, found: KafkaOffset| Err(CodecError::BadValue { what, found: found.0.cast_unsigned() });
    let (mut offset, mut index) = (KafkaOffset::ZERO, RaftIndex::ZERO);
    let mut files = files.iter();
    for segment in &fresh.segments {
        let (base, content) = (segment.base_offset, &segment.content);
        if segment.active.is_some() || base < offset || content.next_offset <= base || segment.base_index <= index {
            return bad("segment at offset", base);
        }
        (offset, index) = (content.next_offset, segment.base_index);
        let kinds = FileKind::ALL.into_iter().filter(|kind| *kind != FileKind::TransactionIndex || content.aborted > 0);
        for kind in kinds {
            let is_it = |file: &&ShippedFile| {
                let is_whole = kind != FileKind::Log || file.size_bytes == content.size_bytes;
                (file.base_offset, file.kind) == (base, kind) && is_whole
            };
            if files.next().filter(is_it).is_none() {
                return bad("a file of the segment at offset", base);
            }
        }
    }
    if offset > fresh.flushed.next_offset || index > fresh.flushed.index {
        return bad("the log's end", fresh.flushed.next_offset);
    }
    files.next().map_or(Ok(()), |stray| bad("a file at offset", stray.base_offset))
}

/// The new log's state for the write-ahead log.
pub(crate) fn encode_installed(log: &PartitionLog) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u16_le(STATE_VERSION);
    log.encode_state(&mut out);
    out.freeze()
}
