//! Flushes a log while the write-ahead log is still being replayed. Its files are ahead of its state: they hold batches
//! that later records refer to, and lack segments that later records delete.

use std::collections::HashSet;
use std::path::PathBuf;
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;

use super::{FlushMode, flush};
use crate::error::StorageError;
use crate::log::direct::{ReferencedSegments, load_committed};
use crate::log::{FileKind, LogRef, PartitionLog, file_path};
use crate::types::RaftIndex;

/// The facts about a log that lie in records which replay has not reached.
pub(crate) struct EarlyFlush {
    /// No later record replaces an entry up to this one.
    pub(crate) last_lasting: RaftIndex,
    /// The log start at the end of the write-ahead log.
    pub(crate) log_start: KafkaOffset,
    pub(crate) referenced: ReferencedSegments,
}

/// Flushes and evicts the committed entries. A log in trouble keeps them in memory, where they may be the only intact
/// copy: the running store finds the same trouble, and handles it.
///
/// # Errors
/// As [`load_committed`].
pub(crate) async fn flush_early(log: &LogRef, early: EarlyFlush) -> Result<(), StorageError> {
    log.borrow_mut().commit_hinted(early.last_lasting);
    let has_begun = log.borrow().direct.foreseen.is_some();
    if !has_begun && !begin(log, early).await {
        return Ok(());
    }

    load_committed(log).await?;
    if log.borrow().has_committed_placeholder() {
        return Ok(());
    }

    if let Err(error) = flush(log, FlushMode::FullBlocks).await {
        tracing::warn!(group = %log.borrow().group, %error, "replayed records stay in memory");
    }
    log.borrow_mut().evict_all();
    Ok(())
}

/// Tells the log about its files. Returns false if they must not be written yet.
async fn begin(log: &LogRef, early: EarlyFlush) -> bool {
    if !log.borrow().may_begin_early_flushes() {
        return false;
    }
    log.borrow_mut().start_at_least_at(early.log_start);

    let mut referenced = early.referenced;
    referenced.retain(|_, last| *last > log.borrow().flushed.index);
    if !has_files(log, &referenced).await {
        return false;
    }
    log.borrow_mut().direct.foreseen = Some(referenced);
    true
}

/// A flush would create a missing file, and its lost batches would then look like torn writes.
async fn has_files(log: &LogRef, referenced: &ReferencedSegments) -> bool {
    let disk = Rc::clone(&log.borrow().shared.disk);
    let dir = log.borrow().descriptor.dir.clone();
    let names = disk.read_dir(&dir).await.unwrap_or_default();
    let present: HashSet<PathBuf> = names.iter().map(|name| dir.join(name)).collect();

    let log = log.borrow();
    let active = log.active_segment().filter(|active| active.file_bytes() > 0);
    let mut needed = referenced.keys().copied().chain(active.map(|active| active.base_offset));
    needed.all(|segment| present.contains(&file_path(&dir, segment, FileKind::Log)))
}

impl PartitionLog {
    /// An uncommitted log start may be from the checkpoint. Its commit decides whether the active segment is continued.
    fn may_begin_early_flushes(&self) -> bool {
        let awaits_start = self.tail.from(self.commit.next()).any(|held| held.entry.log_start().is_some());
        !self.disk_state.lost && self.flushable_bytes > 0 && !awaits_start
    }
}
