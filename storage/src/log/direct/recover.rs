//! Recovery of direct appends. Replay needs only a batch's header. The entries that survive replay are then read from
//! their segments.

use std::rc::Rc;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use thalweg_protocol::KafkaOffset;

use crate::error::StorageError;
use crate::log::{FileKind, LogRef, PartitionLog, file_path};
use crate::types::{RaftIndex, Term, WalSequence};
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
    while let Some((reference, read)) = reads.next().await {
        let mut log = log.borrow_mut();
        // Every later checkpoint covers the replayed records.
        log.direct.note(reference, WalSequence::ZERO);
        match read {
            Ok(batch) => log.fill_in(reference.index, batch),
            Err(error) if error.is_damage() => log.note_damage(&error),
            Err(error) => return Err(error),
        }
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
