//! An orphan is a partition's directory whose log is lost. A partition that continues from this node gets a copy of its
//! batches, or of the quarantine's offered entry: a flush in place would truncate the batches that it has not reached.
//!
//! **Invariant:** the source of a copy is in the quarantine and never changes, so a crash only repeats the copy.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, filler};

use crate::error::StorageError;
use crate::io::Disk;
use crate::log::forgotten::topic_id_in;
use crate::log::{
    CacheShare, CoreLimits, CoreShared, FlushMode, LogDescriptor, LogPoint, LogRef, PartitionLog, flush, remove_dir,
};
use crate::quarantine::segments::{BatchReader, bases_in};
use crate::quarantine::{self, Entry, Span, span_of};
use crate::rope::Rope;
use crate::store::space::reserve_bytes;
use crate::store::{ParkedLog, Store};
use crate::types::{GroupId, RaftIndex, Term};

/// The entry that stands for the records before a copy's first segment.
const COPY_START_INDEX: RaftIndex = RaftIndex(1);
const STEP_MAX_BYTES: usize = 1 << 20;
const OPEN_FILES_MAX: usize = 8;

/// The meaning of offsets that a partition's segments lack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Gaps {
    /// Compaction has removed their records, and a copy goes on after them.
    Compacted,
    /// Their records are lost. A copy ends there, because it could otherwise miss a transaction's marker.
    Lost,
}

impl PartitionLog {
    /// Whether the log starts with the first segment that was left, and so may lack records that were never deleted.
    pub fn starts_with_copy(&self) -> bool {
        let first = self.descriptor().start;
        first.index == COPY_START_INDEX && first.next_offset == self.log_start_offset()
    }
}

impl Store {
    pub fn disk(&self) -> &dyn Disk {
        self.inner.shared.disk.as_ref()
    }

    /// The data directories whose drives work.
    pub fn log_dirs(&self) -> &[PathBuf] {
        &self.inner.config.log_dirs
    }

    /// The segments from which the partition with this directory name can continue: the best orphan or offered entry.
    /// Beside a log, only an entry counts. Changes no file.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn spare_segments(
        &self,
        group: GroupId,
        name: &OsStr,
        topic_id: [u8; 16],
    ) -> Result<Option<Span>, StorageError> {
        let offered = self.offered_places(name).map(|entry| entry.dir).collect();
        let offer = self.best_of(offered, topic_id).await?.map(|(_, span)| span);
        if self.log(group).is_some() {
            return Ok(offer);
        }

        let orphans = self.log_dirs().iter().map(|log_dir| log_dir.join(name)).collect();
        let Some((_, orphan)) = self.best_of(orphans, topic_id).await? else { return Ok(offer) };
        Ok(Some(offer.filter(|offer| offer.covers(orphan)).unwrap_or(orphan)))
    }

    /// Moves the orphans with the descriptor's name into the quarantine, and copies the [`Self::spare_segments`].
    /// Returns whether the group now has a durable log. That log votes only in a later incarnation. It may be on another
    /// drive than the descriptor names.
    ///
    /// # Errors
    /// When the disk fails, or no drive has room for the copy. The call may be repeated.
    ///
    /// # Panics
    /// When the group exists.
    pub async fn reclaim_orphan(
        &self,
        group: GroupId,
        descriptor: &LogDescriptor,
        gaps: Gaps,
    ) -> Result<bool, StorageError> {
        assert!(self.log(group).is_none(), "group {group} has a log, so its directory is no orphan");
        let name = descriptor.dir.file_name().unwrap_or_default();
        self.finish_removals().await?;
        for orphan in self.log_dirs().iter().map(|log_dir| log_dir.join(name)) {
            if self.may_belong_to(&orphan, descriptor.topic_id).await {
                quarantine::admit_and_offer(self.disk(), &orphan).await?;
            } else {
                quarantine::admit(self.disk(), &orphan).await?;
            }
        }

        // A restored partition gets its remote segments only while its log is empty.
        if descriptor.start != LogPoint::default() {
            return Ok(false);
        }
        let offered = self.offered_places(name).map(|entry| entry.dir).collect();
        let Some((dir, _)) = self.best_of(offered, descriptor.topic_id).await? else { return Ok(false) };
        let source = Entry { dir };

        let dir = self.drive_for_copy(&source).await?.join(name);
        self.continue_from(group, &LogDescriptor { dir, ..descriptor.clone() }, &source, gaps).await?;
        self.withdraw_offers(name).await?;
        Ok(true)
    }

    /// Ends the offers of a partition that continues with another log.
    pub(in crate::store) async fn withdraw_offers(&self, name: &OsStr) -> Result<(), StorageError> {
        for log_dir in self.log_dirs() {
            quarantine::withdraw(self.disk(), log_dir, name).await?;
        }
        Ok(())
    }

    fn offered_places(&self, name: &OsStr) -> impl Iterator<Item = Entry> {
        self.log_dirs().iter().map(move |log_dir| quarantine::offered_in(log_dir, name))
    }

    /// The file with the topic's id is never synced, so a directory without one counts by its name.
    async fn may_belong_to(&self, dir: &Path, topic_id: [u8; 16]) -> bool {
        topic_id_in(self.disk(), dir).await.is_none_or(|found| found == topic_id)
    }

    async fn best_of(&self, dirs: Vec<PathBuf>, topic_id: [u8; 16]) -> Result<Option<(PathBuf, Span)>, StorageError> {
        let mut best: Option<(PathBuf, Span)> = None;
        for dir in dirs {
            let Some(span) = span_of(self.disk(), &dir).await? else { continue };
            let is_better = best.as_ref().is_none_or(|(_, other)| span.rank() > other.rank());
            let has_hole = Entry { dir: dir.clone() }.has_hole(self.disk()).await?;
            if is_better && !has_hole && self.may_belong_to(&dir, topic_id).await {
                best = Some((dir, span));
            }
        }
        Ok(best)
    }

    /// The source's own data directory, or else the first with room. A copy that filled its drive would stop the writes
    /// of all other partitions.
    async fn drive_for_copy<'a>(&'a self, source: &'a Entry) -> Result<&'a Path, StorageError> {
        let copy_bytes = source.size_bytes(self.disk()).await?;
        let all = self.log_dirs().iter().map(PathBuf::as_path);
        for log_dir in [source.log_dir()].into_iter().chain(all) {
            let space = self.disk().space(log_dir).await.map_err(StorageError::io("measure", log_dir))?;
            if copy_bytes + reserve_bytes(space) <= space.free_bytes {
                return Ok(log_dir);
            }
        }
        Err(no_room_for(source))
    }

    /// The log is built outside the store, and joins it as after a migration.
    async fn continue_from(
        &self,
        group: GroupId,
        descriptor: &LogDescriptor,
        source: &Entry,
        gaps: Gaps,
    ) -> Result<(), StorageError> {
        let disk = self.disk();
        let dir = descriptor.dir.as_path();
        let bases = source.segments(disk).await?;

        if !bases_in(disk, dir).await?.is_empty() {
            // No copy may overwrite an orphan.
            return Err(StorageError::io("create", dir)(io::Error::from(io::ErrorKind::AlreadyExists)));
        }
        disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
        let log = self.detached_log(group, descriptor, bases.first().copied().unwrap_or_default());
        if let Err(error) = self.copy(&log, source, &bases, gaps).await {
            assert!(self.log(group).is_none(), "only a copy that no log uses is deleted");
            remove_dir(disk, dir).await?;
            return Err(error);
        }

        let mut state = Rope::new();
        log.borrow().encode_state(&mut state);
        let parked = ParkedLog { encoded: state.into_bytes(), aborts: Vec::new(), installed_at: None };
        let taken = self.take_parked(group, parked).await;
        self.resume(group);
        if !matches!(taken, Ok(true)) {
            // A checkpoint may have the log all the same, so its removal needs a record.
            self.remove(group);
            return Err(taken.err().unwrap_or_else(|| no_room_for(source)));
        }

        let end_offset = log.borrow().next_offset();
        tracing::warn!(source = %source.dir.display(), %end_offset, "a partition continues with a copy of these records before that offset");
        Ok(())
    }

    fn detached_log(&self, group: GroupId, descriptor: &LogDescriptor, first_offset: KafkaOffset) -> LogRef {
        let limits = CoreLimits { open_files_max: OPEN_FILES_MAX, ..self.limits() };
        let shared = CoreShared::new(Rc::clone(&self.inner.shared.disk), limits, CacheShare::default());
        shared.writes_checksums.set(self.inner.shared.writes_checksums.get());
        shared.last_tick.set(self.inner.shared.last_tick.get());

        let mut descriptor = LogDescriptor { votes_from: LogDescriptor::NEVER_VOTES, ..descriptor.clone() };
        if first_offset > KafkaOffset::ZERO {
            // One entry stands for the deleted records, so that a later replica starts from a snapshot.
            descriptor.start = LogPoint { index: COPY_START_INDEX, term: Term(1), next_offset: first_offset };
        }
        let config = Rc::new(self.inner.config.log_config.clone());
        Rc::new(RefCell::new(PartitionLog::new(group, descriptor, config, shared)))
    }

    /// Copies the batches before the first loss or damage, and makes them durable.
    async fn copy(&self, log: &LogRef, source: &Entry, bases: &[KafkaOffset], gaps: Gaps) -> Result<(), StorageError> {
        for base in bases.iter().copied() {
            let reader = BatchReader::open(self.disk(), &source.segment_path(base), 0).await?;
            let is_whole = self.copy_segment(log, reader, gaps).await?;
            // The next batch's offset would not tell the rest of this segment from a compacted gap.
            if !is_whole && gaps == Gaps::Compacted {
                break;
            }
        }
        flush(log, FlushMode::ForCheckpoint).await
    }

    /// Returns whether the log has taken all of the segment.
    async fn copy_segment(&self, log: &LogRef, mut reader: BatchReader, gaps: Gaps) -> Result<bool, StorageError> {
        let step_bytes = self.limits().replay_bytes.min(STEP_MAX_BYTES);
        let mut unflushed_bytes = 0;

        while !self.inner.closing.get() {
            let (header, batch) = match reader.next().await {
                Ok(Some(next)) => next,
                Ok(None) => return Ok(reader.is_at_end()),
                Err(error) => {
                    tracing::error!(%error, "the rest of this segment is not copied, and stays in the quarantine");
                    return Ok(false);
                }
            };
            if !take_batch(&mut log.borrow_mut(), &header, &batch, gaps) {
                return Ok(false);
            }

            unflushed_bytes += batch.len();
            if unflushed_bytes >= step_bytes || reader.is_at_end() {
                flush(log, FlushMode::FullBlocks).await?;
                log.borrow_mut().evict_all();
                unflushed_bytes = 0;
            }
        }
        Err(StorageError::WalClosed)
    }
}

/// Returns false if the batch does not continue the log.
fn take_batch(log: &mut PartitionLog, header: &BatchHeader, batch: &[u8], gaps: Gaps) -> bool {
    // An interrupted compaction leaves segments that overlap.
    if header.next_offset() <= log.next_offset() {
        return true;
    }
    while gaps == Gaps::Compacted && log.next_offset() < header.base_offset {
        let filler = filler(log.next_offset(), header.base_offset, header.leader_epoch);
        if !BatchHeader::parse(&filler).is_ok_and(|header| log.adopt_batch(&header, &filler)) {
            return false;
        }
    }
    log.adopt_batch(header, batch)
}

fn no_room_for(source: &Entry) -> StorageError {
    StorageError::io("copy", &source.dir)(io::Error::from(io::ErrorKind::StorageFull))
}
