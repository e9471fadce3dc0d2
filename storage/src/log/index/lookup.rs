//! Index lookups in a segment. A missing or implausible index is rebuilt.

use std::io;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::cache::IndexKey;
use super::rebuild::{rebuild_active_indexes, rebuild_sealed_indexes};
use super::{OffsetIndex, TimeIndex};
use crate::error::StorageError;
use crate::log::segment::{FileKind, FilePlace, Identity, Segment};
use crate::log::shared::CoreShared;
use crate::log::transactions::aborted::TransactionIndex;
use crate::log::transactions::lookup::rebuild_transaction_index;
use crate::log::{LogRef, PartitionLog};

/// The position in segment `base` from which to scan for the batch that contains `offset`.
pub async fn position_before(log: &LogRef, base: KafkaOffset, offset: KafkaOffset) -> Result<u64, StorageError> {
    let bytes = load_index(log, base, FileKind::OffsetIndex).await?;
    Ok(OffsetIndex { base, bytes }.position_before(offset))
}

/// The offset in segment `base` from which to scan for timestamps at or after `at`.
pub async fn offset_before(log: &LogRef, base: KafkaOffset, at: TimestampMs) -> Result<KafkaOffset, StorageError> {
    let bytes = load_index(log, base, FileKind::TimeIndex).await?;
    Ok(TimeIndex { base, bytes }.offset_before(at))
}

pub(in crate::log) async fn load_index(log: &LogRef, base: KafkaOffset, kind: FileKind) -> Result<Bytes, StorageError> {
    loop {
        if let Some(bytes) = try_load_index(log, base, kind).await? {
            return Ok(bytes);
        }
    }
}

/// `None` when compaction replaced the segment meanwhile.
async fn try_load_index(log: &LogRef, base: KafkaOffset, kind: FileKind) -> Result<Option<Bytes>, StorageError> {
    let wanted = log.borrow().wanted_index(base, kind);
    // Retention deleted the segment. The reader detects that itself.
    let Some(wanted) = wanted else { return Ok(Some(Bytes::new())) };
    if wanted.file_len == Some(0) {
        return Ok(Some(wanted.fragment));
    }
    if let Some(bytes) = wanted.shared.indexes.get(wanted.key, wanted.len()) {
        return Ok(Some(bytes));
    }
    let read = wanted.read().await;
    if wanted.is_replaced()? {
        return Ok(None);
    }
    let bytes = match read? {
        Some(bytes) if log.borrow().is_plausible(&wanted.key, &bytes, wanted.file_len.is_none()) => bytes,
        _ => {
            tracing::warn!(group = %wanted.key.group, %base, ?kind, "rebuilding a missing or damaged index");
            rebuild(log, base, kind, wanted.file_len.is_some()).await?
        }
    };
    if wanted.is_replaced()? {
        return Ok(None);
    }
    // If the segment was sealed during the read, these bytes are incomplete and must not be cached.
    let is_whole = |segment: &Segment| segment.active.is_none() == wanted.file_len.is_none();
    if log.borrow().segment_at(base).is_some_and(is_whole) {
        wanted.shared.indexes.put(wanted.key, bytes.clone());
    }
    Ok(Some(bytes))
}

async fn rebuild(log: &LogRef, base: KafkaOffset, kind: FileKind, active: bool) -> Result<Bytes, StorageError> {
    let gate = log.borrow().writing.clone();
    let _passage = gate.pass().await;
    if kind == FileKind::TransactionIndex {
        return rebuild_transaction_index(log, base).await;
    }
    let still_active = active && log.borrow().segments.back().is_some_and(|segment| segment.active.is_some());
    let entries =
        if still_active { rebuild_active_indexes(log).await? } else { rebuild_sealed_indexes(log, base).await? };
    Ok(Bytes::from(if kind == FileKind::TimeIndex { entries.times } else { entries.offsets }))
}

/// The location and expected size of a segment's index.
struct WantedIndex {
    key: IndexKey,
    place: FilePlace,
    identity: Identity,
    /// The valid bytes in the file. `None` for a sealed segment, whose whole file is valid.
    file_len: Option<u64>,
    fragment: Bytes,
    shared: Rc<CoreShared>,
}

impl WantedIndex {
    fn len(&self) -> u64 {
        self.file_len.unwrap_or(0) + self.fragment.len() as u64
    }

    /// # Errors
    /// When the whole log was replaced.
    fn is_replaced(&self) -> Result<bool, StorageError> {
        match self.identity.check(&self.place.path) {
            Err(StorageError::SegmentReplaced { .. }) => Ok(true),
            other => other.map(|()| false),
        }
    }

    /// `None` when the file is missing or too short.
    async fn read(&self) -> Result<Option<Bytes>, StorageError> {
        let mut found = None;
        for path in self.place.candidates() {
            match self.shared.disk.read_file(path).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                read => {
                    found = Some(read.map_err(StorageError::io("read", path))?);
                    break;
                }
            }
        }
        let Some(file) = found else { return Ok(None) };
        let Some(len) = self.file_len else { return Ok(Some(file)) };
        let Some(written) = file.get(..len as usize) else { return Ok(None) };
        let mut whole = BytesMut::with_capacity(written.len() + self.fragment.len());
        whole.extend_from_slice(written);
        whole.extend_from_slice(&self.fragment);
        Ok(Some(whole.freeze()))
    }
}

impl PartitionLog {
    pub(in crate::log) fn segment_at(&self, base: KafkaOffset) -> Option<&Segment> {
        let at = self.segments.binary_search_by_key(&base, |segment| segment.base_offset).ok()?;
        self.segments.get(at)
    }

    fn wanted_index(&self, base: KafkaOffset, kind: FileKind) -> Option<WantedIndex> {
        let segment = self.segment_at(base)?;
        let tail = segment.active.as_ref().map(|active| active.file(kind));
        Some(WantedIndex {
            key: IndexKey { group: self.group, base, kind },
            place: segment.place(&self.descriptor.dir, kind),
            identity: segment.identity.clone(),
            file_len: tail.map(|tail| tail.written),
            fragment: tail.map(|tail| tail.fragment.clone()).unwrap_or_default(),
            shared: Rc::clone(&self.shared),
        })
    }

    /// `is_whole` is true if the segment was already sealed when the read started.
    fn is_plausible(&self, key: &IndexKey, bytes: &Bytes, is_whole: bool) -> bool {
        let IndexKey { base, kind, .. } = *key;
        let Some(segment) = self.segment_at(base) else { return true };
        let (content, bytes) = (&segment.content, bytes.clone());
        match kind {
            FileKind::TimeIndex => TimeIndex { base, bytes }.is_plausible(content.next_offset),
            FileKind::TransactionIndex => {
                let count = is_whole.then_some(content.aborted);
                TransactionIndex { base, bytes }.is_plausible(content.next_offset, count)
            }
            FileKind::Log | FileKind::OffsetIndex => {
                OffsetIndex { base, bytes }.is_plausible(content.next_offset, content.size_bytes)
            }
        }
    }
}
