//! The receiving side of a segment transfer. Files are written to the directory of the log that they will replace.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use bytes::{BufMut as _, Bytes};
use thalweg_protocol::KafkaOffset;

use super::contents::{TransferFile, decode_contents};
use super::resume::remove_file;
use crate::codec::CodecError;
use crate::error::StorageError;
use crate::io::{DiskFile, OpenMode};
use crate::log::flush::tidy_directory;
use crate::log::scrub::{Verdict, begin_survey, examine, run};
use crate::log::segment::Rewritten;
use crate::log::segment::block_tail::BlockTail;
use crate::log::transactions::rebuild::{Locking, check_transaction_index};
use crate::log::{CoreShared, FileKind, LogDescriptor, LogPoint, LogRef, Members, PartitionLog, cleaned_path};
use crate::rope::Rope;
use crate::types::{HardState, RaftIndex};

/// A log that is being received.
pub struct Delivery {
    old: LogRef,
    shared: Rc<CoreShared>,
    dir: PathBuf,
    generation: u32,
    files: Vec<TransferFile>,
    /// Nothing else refers to it between calls.
    fresh: LogRef,
    /// The segments whose checksums came with the transfer.
    with_sums: BTreeSet<KafkaOffset>,
    /// The segments whose `.log` files were verified after an earlier attempt had received them.
    kept: RefCell<BTreeSet<KafkaOffset>>,
    _hold: Rc<()>,
}

/// A delivered file that is being written.
pub struct FileReceiver {
    path: PathBuf,
    file: Rc<dyn DiskFile>,
    tail: BlockTail,
    size_bytes: u64,
}

impl Delivery {
    /// Prepares to receive the files listed in `contents`, which comes from a peer and is validated.
    pub(crate) async fn begin(old: LogRef, contents: Bytes) -> Result<Self, StorageError> {
        let hold = Rc::clone(&old.borrow().delivered.hold);
        {
            let gate = old.borrow().writing.clone();
            let _guard = gate.pass().await;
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
        let generation = old.borrow().delivery_generation();
        for segment in &mut fresh.segments {
            segment.rewritten = Rewritten { generation, in_place: false, ..segment.rewritten };
        }
        let with_sums = fresh.segments.iter().filter(|it| it.content.sums.is_some()).map(|it| it.base_offset).collect();
        let fresh = Rc::new(RefCell::new(fresh));
        let delivery =
            Self { old, shared, dir, generation, files, fresh, with_sums, kept: RefCell::default(), _hold: hold };
        delivery.make_room().await?;
        Ok(delivery)
    }

    /// Deletes the files of an earlier attempt that this transfer lacks, and checks the space for the others.
    async fn make_room(&self) -> Result<(), StorageError> {
        let (disk, dir) = (self.shared.disk.as_ref(), &self.dir);
        let names = disk.read_dir(dir).await.map_err(StorageError::io("list", dir))?;
        let mut earlier: BTreeSet<PathBuf> =
            self.old.borrow().delivered_files(&names).into_iter().map(|name| dir.join(name)).collect();
        let absent = self.files.iter().filter(|file| !earlier.remove(&self.path(file)));
        let needed_bytes = absent.fold(0_u64, |sum, file| sum.saturating_add(file.size_bytes));
        for path in earlier {
            remove_file(&self.shared, &path).await?;
        }
        if disk.space(dir).await.map_err(StorageError::io("inspect", dir))?.free_bytes < needed_bytes {
            return Err(StorageError::io("receive shipped segments in", dir)(io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    /// The files to request, in order.
    pub fn files(&self) -> &[TransferFile] {
        &self.files
    }

    /// The last entry that the log will have.
    pub fn end(&self) -> LogPoint {
        self.fresh.borrow().flushed
    }

    /// Whether the old log still exists, is in the same directory, and has committed less than the transfer holds.
    pub fn is_wanted(&self) -> bool {
        let old = self.old.borrow();
        !old.disk_state.removed && old.descriptor.dir == self.dir && old.commit < self.end().index
    }

    fn path(&self, file: &TransferFile) -> PathBuf {
        cleaned_path(&self.dir, file.base_offset, file.kind, self.generation)
    }

    /// Whether an earlier attempt has left this file complete, so that it need not be requested. The file is read and
    /// compared with the transfer's checksums. Indexes are always requested.
    pub async fn has(&self, file: &TransferFile) -> bool {
        let is_kept = self.may_keep(file) && self.verify_kept(file).await.unwrap_or(false);
        if is_kept {
            self.kept.borrow_mut().insert(file.base_offset);
        }
        is_kept
    }

    /// Only a checksum shows that a file from another transfer has the same batches.
    fn may_keep(&self, file: &TransferFile) -> bool {
        file.kind == FileKind::Log && self.with_sums.contains(&file.base_offset)
    }

    async fn verify_kept(&self, file: &TransferFile) -> Result<bool, StorageError> {
        let path = self.path(file);
        let opened = self.shared.disk.open(&path, OpenMode { write: true, ..OpenMode::default() }).await;
        let opened = opened.map_err(StorageError::io("open", &path))?;
        opened.await_earlier_writes().await.map_err(StorageError::io("take over", &path))?;
        if opened.len().await.map_err(StorageError::io("inspect", &path))? != file.size_bytes {
            return Ok(false);
        }
        // The earlier process may have ended before its sync.
        opened.fdatasync().await.map_err(StorageError::sync(&path))?;
        let Some(mut survey) = begin_survey(&self.fresh, file.base_offset).await? else { return Ok(false) };
        run(&mut survey, None).await?;
        Ok(survey.finish(self.shared.instant()).is_ok())
    }

    /// Starts writing a file.
    ///
    /// # Errors
    /// When the file cannot be created.
    pub async fn receive_file(&self, file: &TransferFile) -> Result<FileReceiver, StorageError> {
        let path = self.path(file);
        if file.kind == FileKind::Log {
            self.kept.borrow_mut().remove(&file.base_offset);
        }
        // An interrupted delivery may have left this file.
        remove_file(&self.shared, &path).await?;
        let mode = OpenMode { write: true, create_new: true, durable_writes: false };
        let opened = self.shared.disk.open(&path, mode).await.map_err(StorageError::io("create", &path))?;
        Ok(FileReceiver { path, file: opened, tail: BlockTail::default(), size_bytes: file.size_bytes })
    }

    /// Verifies the segments, rebuilds damaged indexes and syncs the directory, after all files have arrived.
    ///
    /// # Errors
    /// When the disk fails or a segment holds invalid batches.
    pub async fn finish(&self) -> Result<(), StorageError> {
        let bases: Vec<KafkaOffset> = self.fresh.borrow().segment_sizes().map(|(base, _)| base).collect();
        for base in bases {
            // Corruption on the sender's drive must not spread to this replica.
            if !self.is_verified(base).await?
                && let Verdict::Damaged(findings) = examine(&self.fresh, base, None, Locking::TakeGate).await?
            {
                findings.extents.into_iter().try_for_each(|extent| Err(extent.error))?;
            }
            check_transaction_index(&self.fresh, base, Locking::TakeGate).await?;
        }
        self.shared.disk.sync_dir(&self.dir).await.map_err(StorageError::sync(&self.dir))
    }

    /// Whether the segment's `.log` file was kept, and its received indexes match their checksums.
    async fn is_verified(&self, base: KafkaOffset) -> Result<bool, StorageError> {
        if !self.kept.borrow().contains(&base) {
            return Ok(false);
        }
        for kind in [FileKind::OffsetIndex, FileKind::TimeIndex] {
            let Some(index) = self.fresh.borrow().wanted_index(base, kind) else { return Ok(false) };
            if index.read().await?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Ends the delivery and keeps the old log. If the transfer is still needed and the disk has room, the `.log` files
    /// stay for the next attempt.
    ///
    /// # Errors
    /// When the received files cannot be removed.
    pub async fn abandon(self) -> Result<(), StorageError> {
        let may_resume = self.is_wanted() && !self.shared.is_disk_full();
        self.old.borrow_mut().delivered.kept_since = Some(self.shared.instant());
        for file in self.files.iter().filter(|file| !(may_resume && self.may_keep(file))) {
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
        let Some(fresh) = Rc::into_inner(self.fresh) else { unreachable!("only the delivery refers to its log") };
        let (mut old, mut fresh) = (self.old.borrow_mut(), fresh.into_inner());
        let end = fresh.flushed;
        // The topic's settings may have changed during the transfer.
        fresh.config = Rc::clone(&old.config);
        fresh.members = Members::default();
        fresh.note_members(end.index, members);
        fresh.hard_state = HardState { commit: old.hard_state.commit.max(end.index), ..old.hard_state };
        // Until it has its remote segments, a restored log starts at its end.
        if old.remote.is_restored || !fresh.remote.is_restored {
            fresh.log_start = fresh.log_start.max(old.log_start.min(end.next_offset));
        }
        old.pass_directory_to(&mut fresh);
        fresh
    }
}

impl FileReceiver {
    /// Appends bytes to the file.
    ///
    /// # Errors
    /// When the write fails or exceeds the file's declared size.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), StorageError> {
        if self.tail.len() + bytes.len() as u64 > self.size_bytes {
            return Err(self.damaged("received more bytes than the file's declared size"));
        }
        let mut staged = self.tail.stage(&[bytes]);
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
        let mut staged = self.tail.stage_fragment();
        staged.write(&self.file).await.map_err(StorageError::io("write", &self.path))?;
        self.file.fdatasync().await.map_err(StorageError::sync(&self.path))
    }

    fn damaged(&self, problem: &str) -> StorageError {
        let (file, problem) = (self.path.clone(), problem.to_owned());
        StorageError::SegmentDamaged { file, position: self.tail.len(), problem }
    }
}

/// Decodes the leader's log state and adapts it to this replica.
fn decode(old: &LogRef, state: Bytes) -> Result<PartitionLog, CodecError> {
    let old = old.borrow();
    let mut fresh = PartitionLog::decode_versioned(state, &old.config, &old.shared)?;
    if fresh.group != old.group {
        return Err(CodecError::BadValue { what: "group", found: fresh.group.0 });
    }
    // The Raft log starts after the transfer, because transferred batches cannot be mapped back to entries.
    fresh.descriptor = Rc::new(LogDescriptor { start: fresh.flushed, ..old.descriptor.as_ref().clone() });
    fresh.compacted = fresh.flushed;
    // Suspicions concern the sender's drive.
    fresh.damage.suspects.take();
    fresh.offset_map.compact(fresh.flushed.index.next(), fresh.flushed.index);
    Ok(fresh)
}

/// Checks that the segments are sealed and ordered, and that `files` lists exactly their files. With an index missing,
/// lookups would fall back to the old log's file.
fn check(fresh: &PartitionLog, files: &[TransferFile]) -> Result<(), CodecError> {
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
            let is_it = |file: &&TransferFile| {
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
    let mut out = Rope::new();
    out.end().put_u16_le(log.state_version());
    log.encode_state(&mut out);
    out.into_bytes()
}
