//! Copies a live log's files to another directory, then switches the log to the copy.
//!
//! Segments are append-only, so each pass copies the bytes added after the previous pass. Passes repeat until little is
//! left, and the last one runs with writes paused. Fragments stay in memory and need no copy.

mod file;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;

use self::file::FileCopy;
use super::read::piece::SegmentView;
use super::read::stream::StreamCheck;
use super::scrub::{Verdict, scrub_segment, scrub_with_gate};
use super::segment::file_names::parse_snapshot_name;
use super::segment::{FilePlace, Files};
use super::{FileKind, LogRef, PartitionLog, Segment, file_path};
use crate::error::StorageError;
use crate::io::Disk;

/// The files that can be rebuilt from a segment's `.log` file.
const INDEXES: [FileKind; 3] = [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];

/// The progress of a move to another directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Moving {
    /// The destination.
    pub dir: PathBuf,
    /// Segment bytes copied so far.
    pub copied_bytes: u64,
    /// All records before this offset are copied.
    pub copied_offset: KafkaOffset,
    /// Distinguishes this move from later ones.
    pub(crate) token: u64,
}

/// A copy in progress.
pub(crate) struct LogCopy {
    log: LogRef,
    disk: Rc<dyn Disk>,
    dir: PathBuf,
    token: u64,
    copied: BTreeMap<KafkaOffset, Copied>,
    /// The verification of each segment that is partly copied and has shown no damage.
    checks: BTreeMap<KafkaOffset, StreamCheck>,
    /// The log's count of repairs when the copied bytes were read.
    repairs: u64,
    /// Disables the throttle for the last pass, which blocks writes.
    hurries: bool,
}

/// The copy progress of one segment.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Copied {
    generation: u32,
    log_bytes: u64,
    /// The segment is sealed and all its files are copied.
    sealed: bool,
}

/// A segment's state at the start of a pass.
struct SourceSegment {
    base: KafkaOffset,
    next_offset: KafkaOffset,
    generation: u32,
    sealed: bool,
    log_bytes: u64,
    index_bytes: [u64; 3],
    /// Only a segment with aborted transactions has a transaction index.
    has_aborted: bool,
    places: [FilePlace; 4],
    view: SegmentView,
}

impl LogCopy {
    /// Starts a copy in `dir`, which must be empty or absent.
    pub(crate) async fn begin(log: LogRef, dir: PathBuf, token: u64) -> Result<Self, StorageError> {
        let disk = Rc::clone(&log.borrow().shared.disk);
        disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
        let repairs = log.borrow().damage.repairs;
        Ok(Self { log, disk, dir, token, copied: BTreeMap::new(), checks: BTreeMap::new(), repairs, hurries: false })
    }

    /// Whether the replica was removed, or the move was cancelled or superseded.
    pub(crate) fn is_cancelled(&self) -> bool {
        let log = self.log.borrow();
        log.disk_state.removed || log.disk_state.moving.as_ref().is_none_or(|moving| moving.token != self.token)
    }

    /// Copies the data added after the previous pass, and returns its size in bytes.
    pub(crate) async fn pass(&mut self) -> Result<u64, StorageError> {
        let (sources, repairs) = (self.log.borrow().sources(), self.log.borrow().damage.repairs);
        if std::mem::replace(&mut self.repairs, repairs) != repairs {
            // A repair has written to files that may be copied already. No segment has this generation.
            self.copied.values_mut().for_each(|copied| copied.generation = u32::MAX);
        }
        let mut bytes = 0;
        for source in &sources {
            if self.is_cancelled() {
                break;
            }
            bytes += self.copy_segment(source).await?;
        }
        Ok(bytes)
    }

    async fn copy_segment(&mut self, source: &SourceSegment) -> Result<u64, StorageError> {
        let known = self.copied.get(&source.base).copied().filter(|known| known.generation == source.generation);
        if known.is_some_and(|known| known.sealed || (!source.sealed && known.log_bytes == source.log_bytes)) {
            return Ok(0);
        }
        if known.is_none() {
            self.remove_segment(source.base).await?;
            self.checks.insert(source.base, StreamCheck::new(source.view.clone()));
        }
        let from = known.map_or(0, |known| known.log_bytes);
        let [log, indexes @ ..] = &source.places;
        let path = file_path(&self.dir, source.base, FileKind::Log);
        let mut check = self.checks.remove(&source.base).map(Ok);
        check.iter_mut().flatten().for_each(|check| check.extend(source.view.clone()));
        let feed = |position, bytes| {
            check = check.take().map(|check| check.and_then(|mut check| check.feed(position, bytes).map(|()| check)));
        };
        let copied = self.copy_file(log, &path, from..source.log_bytes, feed).await;
        if matches!(copied.inspect_err(|error| self.note_source_error(error))?, FileCopy::Changed) {
            return self.changed(source).map(|()| 0);
        }
        match check {
            Some(Err(error)) if !self.is_source_damaged(source).await? => {
                return if source.view.is_replaced() { self.changed(source).map(|()| 0) } else { Err(error) };
            }
            Some(Ok(check)) if !source.sealed => _ = self.checks.insert(source.base, check),
            _ => {}
        }
        if source.sealed {
            for (place, kind) in indexes.iter().zip(INDEXES) {
                if kind != FileKind::TransactionIndex || source.has_aborted {
                    self.copy_index(place, &file_path(&self.dir, source.base, kind)).await?;
                }
            }
            self.sync(source.base).await?;
        }
        let now = Copied { generation: source.generation, log_bytes: source.log_bytes, sealed: source.sealed };
        self.copied.insert(source.base, now);
        self.note_progress(source.next_offset);
        Ok(source.log_bytes - from)
    }

    /// Surveys a segment whose copied bytes failed their check. A damaged segment is moved as it is, and repaired in
    /// either place. An intact one must not be replaced by a damaged copy.
    async fn is_source_damaged(&self, source: &SourceSegment) -> Result<bool, StorageError> {
        let verdict = match self.hurries {
            true => scrub_with_gate(&self.log, source.base).await?,
            false => scrub_segment(&self.log, source.base, None).await?,
        };
        Ok(matches!(verdict, Verdict::Damaged(_)))
    }

    /// Notes an error as damage unless it concerns the destination.
    fn note_source_error(&self, error: &StorageError) {
        if error.path().is_none_or(|path| !path.starts_with(&self.dir)) {
            self.log.borrow().note_damage(error);
        }
    }

    /// Handles a missing or short source file. This is damage unless the segment was deleted or replaced.
    fn changed(&mut self, source: &SourceSegment) -> Result<(), StorageError> {
        self.copied.remove(&source.base);
        if self.is_cancelled() {
            return Ok(());
        }
        let log = self.log.borrow();
        let same = |segment: &Segment| segment.rewritten.generation == source.generation;
        if !log.segment_at(source.base).is_some_and(same) {
            return Ok(());
        }
        let problem = "cannot copy the file: it is missing or truncated".to_owned();
        Err(source.view.damaged(source.log_bytes, problem)).inspect_err(|error| log.note_damage(error))
    }

    fn note_progress(&self, next_offset: KafkaOffset) {
        let bytes = self.copied.values().map(|copied| copied.log_bytes).sum();
        if let Some(moving) = &mut self.log.borrow_mut().disk_state.moving
            && moving.token == self.token
        {
            moving.copied_bytes = bytes;
            moving.copied_offset = next_offset;
        }
    }

    /// Copies the remainder and switches the log to `to`. Returns false if the move was cancelled. The caller holds the
    /// gates for writes, compaction and checkpoints.
    pub(crate) async fn finish(mut self, to: &Path) -> Result<bool, StorageError> {
        self.hurries = true;
        self.pass().await?;
        self.copy_active_indexes().await?;
        self.remove_strays().await?;
        self.copy_auxiliary_files().await?;
        for (base, copied) in self.copied.clone() {
            if !copied.sealed {
                self.sync(base).await?;
            }
        }
        if self.is_cancelled() {
            self.abandon().await?;
            return Ok(false);
        }
        self.disk.sync_dir(&self.dir).await.map_err(StorageError::sync(&self.dir))?;
        self.disk.rename(&self.dir, to).await.map_err(StorageError::io("rename", &self.dir))?;
        let parent = to.parent().unwrap_or(to);
        self.disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
        self.log.borrow_mut().change_directory(to);
        Ok(true)
    }

    /// Discards the copy and leaves the log unchanged.
    pub(crate) async fn abandon(self) -> Result<(), StorageError> {
        self.forget();
        remove_dir(self.disk.as_ref(), &self.dir).await
    }

    fn forget(&self) {
        let mut log = self.log.borrow_mut();
        if log.disk_state.moving.as_ref().is_some_and(|moving| moving.token == self.token) {
            log.disk_state.moving = None;
        }
    }

    /// Copies the written part of the active segment's indexes.
    async fn copy_active_indexes(&self) -> Result<(), StorageError> {
        let sources = self.log.borrow().sources();
        let Some(active) = sources.iter().find(|source| !source.sealed) else { return Ok(()) };
        let [_, indexes @ ..] = &active.places;
        for ((place, kind), bytes) in indexes.iter().zip(INDEXES).zip(active.index_bytes) {
            // A missing or short index is rebuilt on its next write.
            self.copy_file(place, &file_path(&self.dir, active.base, kind), 0..bytes, |_, _| {}).await?;
        }
        Ok(())
    }

    /// Removes the copies of segments that were deleted during the move.
    async fn remove_strays(&mut self) -> Result<(), StorageError> {
        let gone: Vec<KafkaOffset> = {
            let log = self.log.borrow();
            self.copied.keys().copied().filter(|base| log.segment_at(*base).is_none()).collect()
        };
        for base in gone {
            self.copied.remove(&base);
            self.remove_segment(base).await?;
        }
        Ok(())
    }

    async fn remove_segment(&self, base: KafkaOffset) -> Result<(), StorageError> {
        for kind in FileKind::ALL {
            self.remove_file(&file_path(&self.dir, base, kind)).await?;
        }
        Ok(())
    }

    async fn remove_file(&self, path: &Path) -> Result<(), StorageError> {
        match self.disk.remove_file(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(StorageError::io("remove", path)),
        }
    }

    /// Copies the auxiliary files for Kafka's tools, on a best-effort basis.
    async fn copy_auxiliary_files(&self) -> Result<(), StorageError> {
        let dir = self.log.borrow().descriptor.dir.clone();
        let names = self.disk.read_dir(&dir).await.map_err(StorageError::io("list", &dir))?;
        for name in names {
            let is_snapshot = parse_snapshot_name(&name).is_some();
            let is_text =
                [Path::new("leader-epoch-checkpoint"), Path::new("partition.metadata")].contains(&name.as_path());
            if !is_snapshot && !is_text {
                continue;
            }
            if let Ok(content) = self.disk.read_file(&dir.join(&name)).await
                && let Err(error) = self.disk.write_file(&self.dir.join(&name), content).await
            {
                tracing::warn!(name = %name.display(), %error, "cannot copy an auxiliary file; only Kafka's tools need it");
            }
        }
        Ok(())
    }
}

impl PartitionLog {
    /// The move in progress.
    pub fn moving(&self) -> Option<&Moving> {
        self.disk_state.moving.as_ref()
    }

    fn sources(&self) -> Vec<SourceSegment> {
        self.segments.iter().map(|segment| self.source(segment)).collect()
    }

    fn source(&self, segment: &Segment) -> SourceSegment {
        let written = |kind| segment.active.as_ref().map_or(0, |active| active.file(kind).written);
        SourceSegment {
            base: segment.base_offset,
            next_offset: segment.content.next_offset,
            generation: segment.rewritten.generation,
            sealed: segment.active.is_none(),
            log_bytes: segment.file_bytes(),
            index_bytes: INDEXES.map(written),
            has_aborted: segment.content.aborted > 0,
            places: FileKind::ALL.map(|kind| segment.place(&self.descriptor.dir, kind)),
            view: self.view(segment),
        }
    }

    /// Switches to `dir`, where all written segment bytes must be durable.
    pub(super) fn change_directory(&mut self, dir: &Path) {
        let old = self.descriptor.dir.clone();
        let mut descriptor = self.descriptor.as_ref().clone();
        descriptor.dir = dir.to_path_buf();
        self.descriptor = Rc::new(descriptor);
        for segment in &mut self.segments {
            // Readers of the old files retry and find the new ones.
            std::mem::take(&mut segment.identity).retire(Files::Replaced);
            segment.rewritten.in_place = segment.rewritten.generation > 0;
            if let Some(active) = &mut segment.active {
                active.prepared = [false; 4];
            }
        }
        self.shared.files.close_dir(&old);
        self.shared.windows.forget(self.group, |_| true);
        self.shared.indexes.forget(self.group, |_| true);
        self.forget_merged();
        self.direct.moved();
        // Files pending deletion are removed with the old directory.
        self.disk_state.doomed.clear();
        self.disk_state.take_unsynced();
        self.disk_state.tidy = false;
        self.disk_state.incomplete = true;
        self.disk_state.moving = None;
    }
}

pub(crate) async fn remove_dir(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    match disk.remove_dir_all(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(StorageError::io("remove", dir)),
    }
}
