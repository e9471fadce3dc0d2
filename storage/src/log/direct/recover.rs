//! Recovery of direct appends. Replay needs only a batch's header. The entries that survive replay are then read from
//! their segments.

use std::io::ErrorKind;
use std::rc::Rc;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, BatchView};

use crate::error::StorageError;
use crate::log::{FileKind, LogRef, PartitionLog, file_path};
use crate::types::{EntryKind, LogEntry, RaftIndex, Term, WalSequence};
use crate::wal::BatchReference;

const READS_IN_FLIGHT_MAX: usize = 8;

/// Reads the referenced batches and returns their total size. A missing or corrupt batch stays unread and marks the log
/// as damaged.
///
/// # Errors
/// When an I/O error does not indicate damage to this log.
pub(crate) async fn load_referenced(log: &LogRef) -> Result<u64, StorageError> {
    let references: Vec<_> = log.borrow().direct.unread.values().cloned().collect();
    let reads = stream::iter(&references).map(async |reference| (reference, read(log, reference).await));
    let mut reads = reads.buffered(READS_IN_FLIGHT_MAX);
    let mut is_file_missing = false;
    while let Some((reference, read)) = reads.next().await {
        let mut log = log.borrow_mut();
        // Every later checkpoint covers the replayed records.
        log.direct.note(reference, WalSequence::ZERO);
        match read {
            Ok(batch) => log.fill_in(reference.index, batch),
            Err(error) if error.is_damage() => {
                is_file_missing |=
                    matches!(&error, StorageError::Io { source, .. } if source.kind() == ErrorKind::NotFound);
                log.direct.last_placeholder = reference.index;
                log.note_damage(&error);
            }
            Err(error) => return Err(error),
        }
    }
    if is_file_missing {
        // The batches between the referenced ones were in that file, too.
        log.borrow_mut().direct.distrust_files();
    }
    Ok(references.iter().map(|reference| reference.size_bytes() as u64).sum())
}

async fn read(log: &LogRef, reference: &BatchReference) -> Result<Bytes, StorageError> {
    log.borrow().check_drive()?;
    let shared = Rc::clone(&log.borrow().shared);
    let path = file_path(&log.borrow().descriptor.dir, reference.segment, FileKind::Log);
    let file = shared.files.open(shared.disk.as_ref(), &path).await.map_err(StorageError::io("open", &path))?;
    let range = reference.in_file();
    let found = file.read_at(range.start, (range.end - range.start) as usize).await;
    let batch = reference.join(&found.map_err(StorageError::io("read", &path))?);
    batch.map_err(|error| StorageError::SegmentDamaged {
        file: path,
        position: range.start,
        problem: error.to_string(),
    })
}

impl PartitionLog {
    /// The entry was appended as [`BatchReference::placeholder`].
    pub(crate) fn note_unread(&mut self, reference: BatchReference) {
        self.direct.unread.insert(reference.index, reference);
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
