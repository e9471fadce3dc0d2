//! Recovery of direct appends. Replay needs only a batch's header. The entries that survive replay are then read from
//! their segments.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, BatchView};
use thalweg_raft_types::Limit;

use super::{Ahead, whole_blocks};
use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, DiskFile, PlantedBug, Priority};
use crate::log::{FileKind, LogRef, PartitionLog, file_path};
use crate::types::{EntryKind, LogEntry, RaftIndex, Term, WalSequence};
use crate::wal::BatchReference;

const READS_IN_FLIGHT_MAX: usize = 8;
/// Adjacent batches that start in the same stretch of this size share a read.
const SPAN_BYTES: u64 = 1 << 20;

/// Reads the referenced batches and returns their total size. The log ends before the first torn batch. Any other
/// missing or corrupt batch stays unread, and marks the log as damaged.
///
/// # Errors
/// When an I/O error does not indicate damage to this log.
pub(crate) async fn load_referenced(log: &LogRef) -> Result<u64, StorageError> {
    let last = log.borrow().last_index();
    load_up_to(log, last).await?;

    let direct = &mut log.borrow_mut().direct;
    direct.unconfirmed = None;
    direct.foreseen = None;
    Ok(direct.loaded_bytes)
}

/// Like [`load_referenced`], for the committed entries of a log whose replay goes on.
///
/// # Errors
/// As [`load_referenced`].
pub(in crate::log) async fn load_committed(log: &LogRef) -> Result<(), StorageError> {
    let commit = log.borrow().commit;
    load_up_to(log, commit).await
}

async fn load_up_to(log: &LogRef, last: RaftIndex) -> Result<(), StorageError> {
    let references = log.borrow_mut().take_unloaded(last);
    let first_unconfirmed = log.borrow().direct.unconfirmed.unwrap_or(RaftIndex(u64::MAX));
    let (confirmed, unconfirmed) = references.split_at(references.partition_point(|it| it.index < first_unconfirmed));
    for references in unconfirmed.chunk_by(|one, next| one.segment == next.segment) {
        // The reads report a file that cannot be opened.
        if let Ok((file, path)) = open(log, references).await {
            file.await_earlier_writes().await.map_err(StorageError::io("take over", &path))?;
        }
    }
    let reads_max = Limit::RecoveryReads.of(READS_IN_FLIGHT_MAX);
    Limit::RecoveryReads.count_if(|| spans(&references).count() > reads_max);
    let mut reads = stream::iter(spans(&references)).map(|span| read_span(log, span)).buffered(reads_max);
    let mut is_file_missing = false;
    'reads: while let Some(batches) = reads.next().await {
        let mut log = log.borrow_mut();
        for (reference, read) in batches {
            let is_confirmed = reference.index < first_unconfirmed;
            // Every later checkpoint covers the replayed records.
            log.direct.referenced.insert(reference.segment, WalSequence::ZERO);
            match read {
                Ok(batch) => log.fill_in(reference.index, batch),
                Err(error) if !is_confirmed && log.is_torn(reference, &error) => {
                    tracing::info!(group = %log.group, index = %reference.index, "dropping a torn direct append");
                    log.direct.last_torn = log.last_index();
                    log.truncate(reference.index);
                    break 'reads;
                }
                Err(error) if error.is_damage() => {
                    is_file_missing |=
                        matches!(&error, StorageError::Io { source, .. } if source.kind() == ErrorKind::NotFound);
                    log.direct.last_placeholder = reference.index;
                    log.note_damage(&error);
                }
                Err(error) => return Err(error),
            }
            log.note_ahead(reference, is_confirmed);
        }
    }
    if is_file_missing {
        // The batches between the referenced ones were in that file, too.
        log.borrow_mut().direct.distrust_files();
    }
    let is_intact =
        |it: &&BatchReference| it.index <= log.borrow().last_index() && log.borrow().unread(it.index).is_none();
    let intact: Vec<_> = unconfirmed.iter().filter(is_intact).cloned().collect();
    for span in spans(&intact) {
        write_back(log, span).await?;
    }
    let sizes = confirmed.iter().chain(&intact).map(|reference| reference.size_bytes() as u64);
    log.borrow_mut().direct.loaded_bytes += sizes.sum::<u64>();
    Ok(())
}

fn spans(references: &[BatchReference]) -> impl Iterator<Item = &[BatchReference]> {
    references.chunk_by(|one, next| {
        let is_adjacent = one.segment == next.segment && one.in_file().end == next.position;
        is_adjacent && one.position / SPAN_BYTES == next.position / SPAN_BYTES
    })
}

fn bytes_of(span: &[BatchReference]) -> Range<u64> {
    span.first().map_or(0, |first| first.position)..span.last().map_or(0, |last| last.in_file().end)
}

async fn open(log: &LogRef, span: &[BatchReference]) -> Result<(Rc<dyn DiskFile>, PathBuf), StorageError> {
    log.borrow().check_drive()?;
    let (shared, segment) = (Rc::clone(&log.borrow().shared), span.first().map(|first| first.segment));
    let path = file_path(&log.borrow().descriptor.dir, segment.unwrap_or_default(), FileKind::Log);
    let file = shared.files.open(shared.disk.as_ref(), &path).await.map_err(StorageError::io("open", &path))?;
    Ok((file, path))
}

async fn read(log: &LogRef, span: &[BatchReference]) -> Result<(Bytes, PathBuf), StorageError> {
    let ((file, path), range) = (open(log, span).await?, bytes_of(span));
    let found = file.read_at(range.start, (range.end - range.start) as usize).await;
    Ok((found.map_err(StorageError::io("read", &path))?, path))
}

/// After an I/O error the batches are read one by one, because the drive may fail only some of them.
async fn read_span<'a>(
    log: &LogRef,
    span: &'a [BatchReference],
) -> Vec<(&'a BatchReference, Result<Bytes, StorageError>)> {
    let join = |reference: &BatchReference, found: &[u8], file: &PathBuf| {
        let found = found.get(..(reference.in_file().end - reference.position) as usize).unwrap_or(found);
        reference.join(found).map_err(|error| StorageError::SegmentDamaged {
            file: file.clone(),
            position: reference.position,
            problem: error.to_string(),
        })
    };
    let (whole, start, mut batches) = (read(log, span).await, bytes_of(span).start, Vec::new());
    for reference in span {
        let batch = match &whole {
            Ok((found, path)) => {
                join(reference, found.get((reference.position - start) as usize..).unwrap_or_default(), path)
            }
            Err(_) => read(log, std::slice::from_ref(reference))
                .await
                .and_then(|(found, path)| join(reference, &found, &path)),
        };
        batches.push((reference, batch));
    }
    batches
}

/// Makes intact but unconfirmed batches durable, because the replica will acknowledge them. They may be only in the
/// drive's cache. A sync is not enough, because Linux reports its failure only once.
async fn write_back(log: &LogRef, span: &[BatchReference]) -> Result<(), StorageError> {
    let ((file, path), range) = (open(log, span).await?, bytes_of(span));
    let position = whole_blocks(range.start);
    let len = ((range.end - position) as usize).next_multiple_of(BLOCK_SIZE_BYTES);
    let found = file.read_at(position, len).await.map_err(StorageError::io("read", &path))?;
    file.write_parts(position, vec![found], Priority::Urgent).await.map_err(StorageError::io("write", &path))?;
    file.fdatasync().await.map_err(StorageError::sync(&path))
}

impl PartitionLog {
    /// The entry was appended as [`BatchReference::placeholder`].
    pub(crate) fn note_unread(&mut self, reference: BatchReference) {
        self.direct.unread.insert(reference.index, reference);
    }

    /// Like [`Self::note_unread`], for a batch whose write may not have finished.
    pub(crate) fn note_unconfirmed(&mut self, reference: BatchReference) {
        if !self.shared.disk.has_planted(PlantedBug::ConfirmedReferences) {
            self.direct.unconfirmed.get_or_insert(reference.index);
        }
        self.note_unread(reference);
    }

    /// The references up to `last` that no earlier call has returned.
    fn take_unloaded(&mut self, last: RaftIndex) -> Vec<BatchReference> {
        let first = std::mem::replace(&mut self.direct.loaded_up_to, last).next();
        let unloaded = self.direct.unread.range(first..).map(|(_, reference)| reference);
        unloaded.take_while(|reference| reference.index <= last).cloned().collect()
    }

    pub(in crate::log) fn has_committed_placeholder(&self) -> bool {
        self.direct.unread.range(..=self.commit).next().is_some()
    }

    /// Whether an unconfirmed batch failed to load because its write did not finish. A commit hint proves that it did.
    fn is_torn(&self, reference: &BatchReference, error: &StorageError) -> bool {
        matches!(error, StorageError::SegmentDamaged { .. }) && !self.disk_state.lost && reference.index > self.commit
    }

    /// Only a confirmed reference proves that the blocks before its batch are valid.
    fn note_ahead(&mut self, reference: &BatchReference, is_confirmed: bool) {
        let BatchReference { index, segment, .. } = *reference;
        let file_bytes =
            if is_confirmed { whole_blocks(reference.in_file().end) } else { self.direct.file_bytes(segment) };
        self.direct.ahead.push_back(Ahead { index, segment, file_bytes });
    }

    fn fill_in(&mut self, index: RaftIndex, batch: Bytes) {
        self.direct.unread.remove(&index);
        if let Some(held) = self.tail.get_mut(index) {
            held.entry.data = batch;
        }
    }

    /// Replaces the placeholder of an unflushed entry with a peer's batch that has the same header and a valid CRC. The
    /// caller holds the log's gate.
    pub(in crate::log) fn restore_unread(&mut self, header: &BatchHeader, batch: &Bytes) -> bool {
        let mut unflushed = self.direct.unread.range(self.flushed.index.next()..);
        let Some((&index, _)) = unflushed.find(|(_, reference)| reference.header == *header) else { return false };
        self.fill_in(index, Bytes::copy_from_slice(batch));
        self.direct.distrust_files();
        true
    }

    /// Turns the unread entries that a flush has passed into ordinary damage of their segments.
    pub(in crate::log) fn suspect_flushed_placeholders(&mut self) {
        let unflushed = self.direct.unread.split_off(&self.flushed.index.next());
        for (index, reference) in std::mem::replace(&mut self.direct.unread, unflushed) {
            self.evict_up_to(index);
            if let Some(segment) = self.segment_for(reference.header.base_offset) {
                self.suspect(segment.base_offset);
            }
        }
    }

    pub(in crate::log) fn unread_batches(&self) -> impl Iterator<Item = &BatchHeader> {
        self.direct.unread.values().map(|reference| &reference.header)
    }

    /// Returns Raft's copy of an entry as it may be sent to another replica. A placeholder is replaced by the repaired
    /// batch, and gives `None` if that is not in memory.
    ///
    /// Every entry that is sent must pass here, because Raft's copy of an unreadable direct append stays zeros.
    pub fn sendable(&self, entry: &LogEntry) -> Option<LogEntry> {
        let is_intact = |entry: &LogEntry| {
            entry.kind != EntryKind::Batch || BatchView::first(&entry.data).and_then(|batch| batch.check_crc()).is_ok()
        };
        if entry.index > self.direct.last_placeholder || is_intact(entry) {
            return Some(entry.clone());
        }
        self.entry_in_memory(entry.index).filter(|held| held.term == entry.term && is_intact(held)).cloned()
    }

    /// The reference of an entry whose batch could not be read back. Such an entry must not be sent to another replica.
    pub fn unread(&self, index: RaftIndex) -> Option<&BatchReference> {
        self.direct.unread.get(&index)
    }

    /// The last entry that recovery dropped with a torn direct append, or zero.
    pub fn last_torn(&self) -> RaftIndex {
        self.direct.last_torn
    }

    pub fn last_unread(&self) -> Option<(RaftIndex, Term)> {
        self.direct.unread.last_key_value().map(|(index, reference)| (*index, reference.term))
    }

    /// The first unread batch that ends after `from`.
    pub(in crate::log) fn next_unread(&self, from: KafkaOffset) -> Option<&BatchReference> {
        self.direct.unread.values().find(|reference| reference.header.next_offset() > from)
    }

    /// # Errors
    /// When `offset` is in an unread batch.
    pub(in crate::log) fn check_read(&self, offset: KafkaOffset) -> Result<(), StorageError> {
        let Some(unread) = self.next_unread(offset).filter(|next| next.header.base_offset <= offset) else {
            return Ok(());
        };
        Err(StorageError::SegmentDamaged {
            file: file_path(&self.descriptor.dir, unread.segment, FileKind::Log),
            position: unread.position,
            problem: "the batch could not be read when the broker started".to_owned(),
        })
    }
}
