//! Index lookups in a segment. An index is verified when it is loaded, and rebuilt if it is missing or damaged.
//!
//! An index without a checksum is compared with the batches before its first use. The offset index of a segment without
//! gaps is the exception: the batch that an entry points to verifies that entry.

use std::io;
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::cache::IndexKey;
use super::{OffsetIndex, TimeIndex};
use crate::error::StorageError;
use crate::io::PlantedBug;
use crate::log::read::piece::SegmentView;
use crate::log::read::rules::{Cursor, Gaps};
use crate::log::scrub::{Verdict, scrub_segment};
use crate::log::segment::{Content, FileKind, FilePlace, Identity, Segment};
use crate::log::shared::CoreShared;
use crate::log::transactions::aborted::TransactionIndex;
use crate::log::transactions::rebuild::{Locking, rebuild_transaction_index};
use crate::log::{LogRef, PartitionLog};

/// The position in segment `base` from which to scan for the batch that contains `offset`.
pub async fn position_before(log: &LogRef, base: KafkaOffset, offset: KafkaOffset) -> Result<u64, StorageError> {
    let bytes = load_index(log, base, FileKind::OffsetIndex).await?.unwrap_or_default();
    Ok(OffsetIndex { base, bytes }.cursor_before(offset).position)
}

/// The offset in segment `base` from which to scan for timestamps at or after `at`.
pub async fn offset_before(log: &LogRef, base: KafkaOffset, at: TimestampMs) -> Result<KafkaOffset, StorageError> {
    let bytes = load_index(log, base, FileKind::TimeIndex).await?.unwrap_or_default();
    Ok(TimeIndex { base, bytes }.offset_before(at))
}

/// The boundary from which to scan for the batch that contains `offset`, past any known damage before it. Also gives
/// the view the index that verifies offsets after gaps.
///
/// # Errors
/// When the disk fails, the segment was replaced, or `offset` is known to be damaged.
pub(in crate::log) async fn seek(
    log: &LogRef,
    view: &mut SegmentView,
    offset: KafkaOffset,
) -> Result<Cursor, StorageError> {
    let base = view.base_offset;
    let index = load_index(log, base, FileKind::OffsetIndex).await?.map(|bytes| OffsetIndex { base, bytes });
    // The index may belong to other files.
    view.check()?;
    let indexed = index.as_ref().map_or_else(|| view.start(), |index| index.cursor_before(offset));
    let log = log.borrow();
    let sums = log.segment_at(base).and_then(|segment| segment.content.sums);
    if let Some((index, sums)) = index.zip(sums).filter(|_| view.may_have_gaps) {
        view.rules.gaps = Gaps::Indexed { first_offset: sums.first_offset, index };
    }
    log.past_damage(base, offset, indexed)
}

/// Returns `None` if the segment is gone, or if its damaged batches prevent a rebuild of its offset or time index.
pub(in crate::log) async fn load_index(
    log: &LogRef,
    base: KafkaOffset,
    kind: FileKind,
) -> Result<Option<Bytes>, StorageError> {
    loop {
        let Some(wanted) = log.borrow().wanted_index(base, kind) else { return Ok(None) };
        // The checkpoint's checksum covers the fragment.
        if wanted.file_len == Some(0) && wanted.is_trusted {
            return Ok(Some(wanted.fragment));
        }
        if let Some(bytes) = wanted.shared.indexes.get(wanted.key, wanted.len()) {
            return Ok(Some(bytes));
        }
        let loaded = load_uncached(log, &wanted).await;
        if wanted.is_replaced()? {
            continue;
        }
        // If the segment was sealed during the read, these bytes are incomplete and must not be cached.
        let is_whole = |segment: &Segment| segment.active.is_none() == wanted.file_len.is_none();
        if let Ok(Some(bytes)) = &loaded
            && log.borrow().segment_at(base).is_some_and(is_whole)
        {
            wanted.shared.indexes.put(wanted.key, bytes.clone());
        }
        return loaded;
    }
}

async fn load_uncached(log: &LogRef, wanted: &WantedIndex) -> Result<Option<Bytes>, StorageError> {
    if let Some(bytes) = wanted.read().await?.filter(|_| wanted.is_trusted) {
        return Ok(Some(bytes));
    }
    let IndexKey { base, kind, .. } = wanted.key;
    let gate = log.borrow().damage.surveying.clone();
    let _guard = gate.pass().await;
    // Another reader may have rebuilt the index meanwhile.
    let Some(wanted) = log.borrow().wanted_index(base, kind) else { return Ok(None) };
    let stored = wanted.read().await?;
    if stored.is_some() && wanted.is_trusted {
        return Ok(stored);
    }
    if kind == FileKind::TransactionIndex {
        return match rebuild_transaction_index(log, base, Locking::TakeGate).await {
            // A damaged batch prevents the comparison, and must not make the intact batches unreadable.
            Err(error) if error.is_damage() && stored.is_some() => {
                log.borrow().note_damage(&error);
                Ok(stored)
            }
            rebuilt => rebuilt.map(Some),
        };
    }
    if log.borrow().findings(base).is_some() {
        return Ok(None);
    }
    Ok(match scrub_segment(log, base, None).await? {
        Verdict::Intact { offsets, times } => Some(if kind == FileKind::TimeIndex { times } else { offsets }),
        Verdict::Damaged(_) | Verdict::Gone => None,
    })
}

/// The location and expected content of a segment's index, at one point in time.
pub(in crate::log) struct WantedIndex {
    key: IndexKey,
    place: FilePlace,
    identity: Identity,
    /// The valid bytes in the file. `None` for a sealed segment, whose whole file is valid.
    file_len: Option<u64>,
    fragment: Bytes,
    content: Content,
    /// Whether the result of [`Self::read`] can be used without a comparison with the batches.
    pub(in crate::log) is_trusted: bool,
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

    /// Reads the index from its file. Returns `None` if it is missing, unreadable or damaged.
    pub(in crate::log) async fn read(&self) -> Result<Option<Bytes>, StorageError> {
        if self.file_len == Some(0) {
            return Ok(Some(self.fragment.clone()).filter(|bytes| self.is_valid(bytes)));
        }
        for path in self.place.candidates() {
            match self.shared.disk.read_file(path).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if crate::is_drive_error(&error) => break,
                read => {
                    let file = read.map_err(StorageError::io("read", path))?;
                    return Ok(self.with_fragment(file).filter(|bytes| self.is_valid(bytes)));
                }
            }
        }
        Ok(None)
    }

    fn with_fragment(&self, file: Bytes) -> Option<Bytes> {
        let Some(len) = self.file_len else { return Some(file) };
        let written = file.get(..len as usize)?;
        let mut whole = BytesMut::with_capacity(written.len() + self.fragment.len());
        whole.extend_from_slice(written);
        whole.extend_from_slice(&self.fragment);
        Some(whole.freeze())
    }

    fn is_valid(&self, bytes: &Bytes) -> bool {
        let (IndexKey { base, kind, .. }, content, bytes) = (self.key, &self.content, bytes.clone());
        let matches_sum = content.index_sum(kind).is_none_or(|sum| sum == crc32c::crc32c(&bytes));
        (matches_sum || self.shared.disk.has_planted(PlantedBug::UncheckedIndexes))
            && match kind {
                FileKind::TimeIndex => TimeIndex { base, bytes }.is_plausible(content.next_offset),
                FileKind::TransactionIndex => {
                    TransactionIndex { base, bytes }.is_plausible(content.next_offset, Some(content.aborted))
                }
                FileKind::Log | FileKind::OffsetIndex => {
                    OffsetIndex { base, bytes }.is_plausible(content.next_offset, content.size_bytes)
                }
            }
    }
}

impl PartitionLog {
    pub(in crate::log) fn segment_at(&self, base: KafkaOffset) -> Option<&Segment> {
        let at = self.segments.binary_search_by_key(&base, |segment| segment.base_offset).ok()?;
        self.segments.get(at)
    }

    pub(in crate::log) fn segment_at_mut(&mut self, base: KafkaOffset) -> Option<&mut Segment> {
        let at = self.segments.binary_search_by_key(&base, |segment| segment.base_offset).ok()?;
        self.segments.get_mut(at)
    }

    pub(in crate::log) fn wanted_index(&self, base: KafkaOffset, kind: FileKind) -> Option<WantedIndex> {
        let segment = self.segment_at(base)?;
        let tail = segment.active.as_ref().map(|active| active.file(kind));
        let is_checked_on_use = kind == FileKind::OffsetIndex && !segment.may_have_gaps();
        let is_in_state = tail.is_some_and(|tail| tail.written == 0);
        Some(WantedIndex {
            key: IndexKey { group: self.group, base, kind },
            place: segment.place(&self.descriptor.dir, kind),
            identity: segment.identity.clone(),
            file_len: tail.map(|tail| tail.written),
            fragment: tail.map(|tail| tail.fragment.clone()).unwrap_or_default(),
            content: segment.content.clone(),
            is_trusted: segment.content.index_sum(kind).is_some() || is_checked_on_use || is_in_state,
            shared: Rc::clone(&self.shared),
        })
    }
}
