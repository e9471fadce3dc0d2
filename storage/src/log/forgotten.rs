//! A log whose core has forgotten its latest records. Its segments can hold later batches than its state knows of.

use std::path::Path;
use std::rc::Rc;

use bytes::{Buf as _, Bytes, BytesMut};
use thalweg_protocol::records::{BatchHeader, BatchView};
use thalweg_protocol::{KafkaOffset, parse_uuid};

use super::{FileKind, LogDescriptor, LogRef, PartitionLog, file_path, parse_file_name};
use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, Disk, OpenMode};
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

/// Ends the name of a file with records that no log could take.
pub(crate) const LOST_SUFFIX: &str = "lost";
const READ_BYTES: usize = 256 << 10;
/// A greater length counts as damage. Requests have at most 100 MiB by default.
const BATCH_MAX_BYTES: usize = 128 << 20;

pub(crate) fn is_lost(file: &Path) -> bool {
    file.extension().is_some_and(|suffix| suffix == LOST_SUFFIX)
}

impl LogDescriptor {
    /// The `votes_from` of a log that may lack any vote and any entry. No commit index reaches it.
    pub const NEVER_VOTES: RaftIndex = RaftIndex(u64::MAX);

    /// Whether the log only waits to be replaced, or to be chosen by a recovery.
    pub fn has_forgotten(&self) -> bool {
        self.votes_from == Self::NEVER_VOTES
    }
}

impl PartitionLog {
    pub(crate) fn set_votes_from(&mut self, votes_from: RaftIndex) {
        let descriptor = LogDescriptor { votes_from, lost_log_term: Term::ZERO, ..self.descriptor.as_ref().clone() };
        self.descriptor = Rc::new(descriptor);
    }

    /// Appends and commits a stored batch, if it is intact and continues the log. Its index may differ from the one that
    /// it had, because segments lack Raft's own entries.
    fn adopt_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        assert!(self.descriptor.has_forgotten(), "group {}: other replicas rely on its indexes", self.group);
        if BatchView::first(batch).and_then(|view| view.check_crc()).is_err() {
            return false;
        }

        let index = self.last_index().next();
        let term = self.last_term().max(Term::from(header.leader_epoch));
        let entry = LogEntry { index, term, kind: EntryKind::Batch, data: Bytes::copy_from_slice(batch) };
        if self.try_append(entry).is_err() {
            return false;
        }

        self.commit(index);
        self.adopt_last_term();
        self.hard_state.commit = index;
        true
    }
}

/// Whether `partition.metadata` names another topic than the log's.
pub(crate) async fn has_directory_of_other_topic(log: &LogRef) -> bool {
    let shared = Rc::clone(&log.borrow().shared);
    let descriptor = Rc::clone(&log.borrow().descriptor);
    if log.borrow().is_on_dead_drive() {
        return false;
    }

    topic_id_in(shared.disk.as_ref(), &descriptor.dir).await.is_some_and(|id| id != descriptor.topic_id)
}

/// The topic that `partition.metadata` names.
pub(crate) async fn topic_id_in(disk: &dyn Disk, dir: &Path) -> Option<[u8; 16]> {
    let content = disk.read_file(&dir.join("partition.metadata")).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&content);
    text.lines().find_map(|line| parse_uuid(line.strip_prefix("topic_id: ")?))
}

/// Appends the batches at `position` of a segment in another directory: at most `step_bytes`, or one larger batch.
/// Returns their size, which is zero if no intact batch there continues the log.
pub(crate) async fn read_step(
    log: &LogRef,
    path: &Path,
    position: u64,
    step_bytes: usize,
) -> Result<u64, StorageError> {
    let disk = Rc::clone(&log.borrow().shared.disk);
    let file = disk.open(path, OpenMode::default()).await.map_err(StorageError::io("open", path))?;
    let head = file.read_at(position, BLOCK_SIZE_BYTES).await.map_err(StorageError::io("read", path))?;
    let Ok(first) = BatchHeader::parse(&head) else { return Ok(0) };

    let granted_bytes = step_bytes.max(first.size_bytes().min(BATCH_MAX_BYTES));
    let mut left_bytes = granted_bytes;
    read_segment(disk.as_ref(), log, path, position, Term::ZERO, &mut left_bytes).await?;
    Ok((granted_bytes - left_bytes) as u64)
}

/// Appends the batches that follow the log's end in its segments, within the budget. Segments that remain after the end
/// get another name, because the next flush would delete them.
pub(crate) async fn read_on(log: &LogRef, budget_bytes: &mut usize) -> Result<(), StorageError> {
    if log.borrow().is_on_dead_drive() {
        return Ok(());
    }
    let disk = Rc::clone(&log.borrow().shared.disk);
    let dir = log.borrow().descriptor.dir.clone();

    for base in segments_from_end(disk.as_ref(), log, &dir).await {
        let path = file_path(&dir, base, FileKind::Log);
        let known_bytes = log.borrow().segment_at(base).map(|segment| segment.content.size_bytes);
        if base <= log.borrow().next_offset() {
            read_segment(disk.as_ref(), log, &path, known_bytes.unwrap_or(0), Term::ZERO, budget_bytes).await?;
        } else {
            assert!(known_bytes.is_none(), "{} starts after the end of its log", path.display());
            let kept = path.with_extension(format!("log.{LOST_SUFFIX}"));
            tracing::warn!(file = %kept.display(), "these records do not continue their log, and are kept aside");
            disk.rename(&path, &kept).await.map_err(StorageError::io("rename", &path))?;
            disk.sync_dir(&dir).await.map_err(StorageError::sync(&dir))?;
        }
    }
    Ok(())
}

/// Like [`read_on`], in a directory on another drive to which a forgotten move may have taken the log. Changes no file.
pub(crate) async fn read_on_in(log: &LogRef, dir: &Path, budget_bytes: &mut usize) -> Result<(), StorageError> {
    let disk = Rc::clone(&log.borrow().shared.disk);
    // A directory that an earlier incarnation has left has other records at these offsets, of lower terms.
    let term_min = log.borrow().last_term();

    for base in segments_from_end(disk.as_ref(), log, dir).await {
        if base > log.borrow().next_offset() {
            break;
        }
        read_segment(disk.as_ref(), log, &file_path(dir, base, FileKind::Log), 0, term_min, budget_bytes).await?;
    }
    Ok(())
}

/// The base offsets of the segment in `dir` that has the log's end, and of the later ones.
async fn segments_from_end(disk: &dyn Disk, log: &LogRef, dir: &Path) -> Vec<KafkaOffset> {
    // The log reports a missing directory as damage when its store opens.
    let names = disk.read_dir(dir).await.unwrap_or_default();
    let files = names.iter().filter_map(|name| parse_file_name(name));
    let mut bases: Vec<KafkaOffset> = files.filter(|(_, kind)| *kind == FileKind::Log).map(|(base, _)| base).collect();

    let with_end = bases.partition_point(|base| *base <= log.borrow().next_offset()).saturating_sub(1);
    bases.split_off(with_end)
}

async fn read_segment(
    disk: &dyn Disk,
    log: &LogRef,
    path: &Path,
    mut position: u64,
    term_min: Term,
    budget_bytes: &mut usize,
) -> Result<(), StorageError> {
    let file = disk.open(path, OpenMode::default()).await.map_err(StorageError::io("open", path))?;
    let len = file.len().await.map_err(StorageError::io("measure", path))?;
    let mut unread = BytesMut::new();

    loop {
        let header = BatchHeader::parse(&unread).ok();
        match header.and_then(|header| Some((header, unread.get(..header.size_bytes())?))) {
            _ if header.is_some_and(|header| header.size_bytes() > *budget_bytes) => return Ok(()),
            Some((header, batch)) => {
                let mut log = log.borrow_mut();
                if header.base_offset >= log.next_offset() {
                    if Term::from(header.leader_epoch) < term_min || !log.adopt_batch(&header, batch) {
                        return Ok(());
                    }
                    *budget_bytes -= batch.len();
                }
                unread.advance(header.size_bytes());
            }
            None if position >= len || header.is_none() && unread.len() >= BLOCK_SIZE_BYTES => return Ok(()),
            None => {
                let more = file.read_at(position, READ_BYTES).await.map_err(StorageError::io("read", path))?;
                unread.extend_from_slice(&more);
                position += READ_BYTES as u64;
            }
        }
    }
}
