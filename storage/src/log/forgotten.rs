//! A log whose core has forgotten its latest records. Its segments can hold later batches than its state knows of.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::records::{BatchHeader, BatchView};
use thalweg_protocol::{KafkaOffset, parse_uuid};

use super::{FileKind, LogDescriptor, LogRef, PartitionLog, file_path, parse_file_name};
use crate::error::StorageError;
use crate::io::Disk;
use crate::quarantine::segments::BatchReader;
use crate::quarantine::{self, Entry};
use crate::types::{EntryKind, LogEntry, RaftIndex, Term};

/// Ends the name of a write-ahead log's file with records that no log could take.
pub(crate) const LOST_SUFFIX: &str = "lost";
/// The rest of a segment goes to the quarantine in segments of about this size, each of which is in memory once.
const PIECE_BYTES: usize = 16 << 20;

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
    pub(crate) fn adopt_batch(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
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

/// Appends the batches that follow the log's end in its segments, within the budget. The others move into the
/// quarantine, because the next flush would delete them.
pub(crate) async fn read_on(log: &LogRef, budget_bytes: &mut usize) -> Result<(), StorageError> {
    if log.borrow().is_on_dead_drive() {
        return Ok(());
    }
    let disk = Rc::clone(&log.borrow().shared.disk);
    let mut rest = Rest { disk: disk.as_ref(), descriptor: Rc::clone(&log.borrow().descriptor), entry: None };
    let dir = rest.descriptor.dir.clone();

    let bases = segments_from_end(disk.as_ref(), log, &dir).await;
    for (at, base) in bases.iter().copied().enumerate() {
        let path = file_path(&dir, base, FileKind::Log);
        let known_bytes = log.borrow().segment_at(base).map(|segment| segment.content.size_bytes);
        if base <= log.borrow().next_offset() {
            let mut reader = BatchReader::open(disk.as_ref(), &path, known_bytes.unwrap_or(0)).await?;
            let mut first = adopt_from(log, &mut reader, Term::ZERO, budget_bytes).await?;

            let end = log.borrow().next_offset();
            let has_gap = bases.get(at + 1).is_some_and(|next| end < *next);
            if first.is_some() || has_gap || reader.next_from(end).await?.is_some() {
                // Something is left, and a forgotten compaction may have moved some of it before the known size.
                reader = BatchReader::open(disk.as_ref(), &path, 0).await?;
                first = reader.next_from(end).await?;
            }
            rest.copy(first, &mut reader, end).await?;
        } else {
            assert!(known_bytes.is_none(), "{} starts after the end of its log", path.display());
            quarantine::move_durably(disk.as_ref(), &path, &rest.path_of(base).await?).await?;
        }
    }
    Ok(())
}

/// The entry of the quarantine for the batches that a log does not take. It is created with its first segment.
struct Rest<'a> {
    disk: &'a dyn Disk,
    descriptor: Rc<LogDescriptor>,
    entry: Option<Entry>,
}

impl Rest<'_> {
    async fn path_of(&mut self, base: KafkaOffset) -> Result<PathBuf, StorageError> {
        let log_dir = self.descriptor.dir.parent().unwrap_or(&self.descriptor.dir);
        let entry = match self.entry.take() {
            Some(entry) => entry,
            None => quarantine::begin_entry(self.disk, log_dir, &self.descriptor).await?,
        };
        Ok(self.entry.insert(entry).segment_path(base))
    }

    /// Copies `first`, and the intact batches after it. `end` is the log's.
    async fn copy(
        &mut self,
        first: Option<(BatchHeader, Bytes)>,
        reader: &mut BatchReader,
        end: KafkaOffset,
    ) -> Result<(), StorageError> {
        let mut next = first;
        while let Some((header, _)) = next {
            let mut piece = Vec::new();
            let mut piece_bytes = 0;
            while let Some((_, batch)) = next.take_if(|_| piece_bytes < PIECE_BYTES) {
                piece_bytes += batch.len();
                piece.push(batch);
                next = reader.next_from(end).await?;
            }
            quarantine::write(self.disk, &self.path_of(header.base_offset).await?, piece).await?;
        }
        Ok(())
    }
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
        let mut reader = BatchReader::open(disk.as_ref(), &file_path(dir, base, FileKind::Log), 0).await?;
        adopt_from(log, &mut reader, term_min, budget_bytes).await?;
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

/// Appends the batches that continue the log. Returns the first intact one that it does not take.
async fn adopt_from(
    log: &LogRef,
    reader: &mut BatchReader,
    term_min: Term,
    budget_bytes: &mut usize,
) -> Result<Option<(BatchHeader, Bytes)>, StorageError> {
    while let Some((header, batch)) = reader.next().await? {
        if header.base_offset < log.borrow().next_offset() {
            continue;
        }
        let is_wanted = batch.len() <= *budget_bytes && Term::from(header.leader_epoch) >= term_min;
        if !is_wanted || !log.borrow_mut().adopt_batch(&header, &batch) {
            return Ok(Some((header, batch)));
        }
        *budget_bytes -= batch.len();
    }
    Ok(None)
}
