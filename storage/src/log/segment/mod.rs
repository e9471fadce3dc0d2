//! A segment's metadata: its position in the log, size, timestamps and, while it is active, write progress.
//!
//! A compacted segment has gaps in its offsets, also at its end. Its end is therefore its `next_offset`, and does not
//! follow from its last batch.

pub(super) mod block_tail;
pub(super) mod file_names;
pub(super) mod files;
pub(super) mod sums;

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use self::block_tail::BlockTail;
pub(crate) use self::file_names::{
    FileKind, SNAPSHOT_SUFFIX, cleaned_path, file_name, file_path, parse_cleaned_name, parse_file_name,
    parse_snapshot_name,
};
use self::sums::{Sums, header_sum};
use super::config::LogConfig;
use super::index::{offset_entry, time_entry};
use super::transactions::AbortedTransaction;
use crate::error::StorageError;
use crate::types::RaftIndex;

/// A summary of a segment's batches, updated on each append.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Content {
    pub(crate) next_offset: KafkaOffset,
    pub(crate) size_bytes: u64,
    /// The first batch's timestamp, from which `segment.ms` counts.
    pub(crate) first_timestamp: TimestampMs,
    pub(crate) max_timestamp: TimestampMs,
    /// Last offset of the first batch with `max_timestamp`, as Kafka's time index has it.
    pub(crate) max_timestamp_offset: KafkaOffset,
    /// Bytes since the last index entry.
    pub(crate) unindexed_bytes: u64,
    /// Timestamp of the time index's last entry.
    pub(crate) indexed_timestamp: TimestampMs,
    /// The number of entries in the transaction index.
    pub(crate) aborted: u32,
    /// `None` for a segment from a state without checksums, until it is scrubbed.
    pub(crate) sums: Option<Sums>,
    /// CRC32C of the transaction index. `None` for an index from a state without checksums, until its first use.
    pub(crate) aborted_sum: Option<u32>,
}

/// A segment of one log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Segment {
    pub(crate) base_offset: KafkaOffset,
    /// Raft index of its first batch.
    pub(crate) base_index: RaftIndex,
    pub(crate) created: TimestampMs,
    pub(crate) content: Content,
    /// `None` for a sealed segment, whose files have their final length.
    pub(crate) active: Option<Box<Active>>,
    pub(crate) rewritten: Rewritten,
    pub(crate) identity: Identity,
}

/// A segment's compaction state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Rewritten {
    /// Increases with each rewrite; 0 if the segment was never rewritten.
    pub(crate) generation: u32,
    /// The log up to this segment's end holds only the newest record of each key.
    pub(crate) cleaned: bool,
    /// The rewritten files have replaced the originals. Not persisted, so always false after a restart.
    pub(crate) in_place: bool,
    /// Tombstones or markers were removed from this segment, which is safe only if the log before it is compacted up
    /// to this offset. Zero if none were removed.
    pub(crate) purged_up_to: KafkaOffset,
}

impl Rewritten {
    /// The generation whose files have yet to replace the originals.
    pub(crate) fn waiting(self) -> Option<u32> {
        (self.generation > 0 && !self.in_place).then_some(self.generation)
    }
}

/// Lets a reader detect that a segment's files were replaced, for example by compaction.
#[derive(Clone, Debug, Default)]
pub(crate) struct Identity {
    files: Rc<Cell<Files>>,
}

/// The state of the files that a reader is using.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Files {
    #[default]
    Same,
    /// The segment's files were replaced or deleted. The reader should retry.
    Replaced,
    /// The whole log was replaced.
    Over,
}

impl Identity {
    /// Invalidates all earlier lookups in these files.
    pub(crate) fn retire(&self, became: Files) {
        self.files.set(became);
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.files.get() != Files::Same
    }

    /// # Errors
    /// When the segment's files or the whole log were replaced.
    pub(crate) fn check(&self, file: &Path) -> Result<(), StorageError> {
        match self.files.get() {
            Files::Same => Ok(()),
            Files::Replaced => Err(StorageError::SegmentReplaced { file: file.to_path_buf() }),
            Files::Over => Err(StorageError::LogReplaced { dir: file.parent().unwrap_or(file).to_path_buf() }),
        }
    }
}

/// Segment comparisons ignore the identity.
impl PartialEq for Identity {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Identity {}

/// The candidate paths of a segment file. The first one that exists is used.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FilePlace {
    pub(crate) cleaned: Option<PathBuf>,
    pub(crate) path: PathBuf,
}

impl FilePlace {
    pub(crate) fn candidates(&self) -> impl Iterator<Item = &PathBuf> {
        self.cleaned.iter().chain([&self.path])
    }
}

/// The write progress of the active segment's files.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Active {
    pub(crate) files: [BlockTail; FileKind::ALL.len()],
    /// The files known to exist and to end at `written`. After a restart a file may be longer.
    pub(crate) prepared: [bool; FileKind::ALL.len()],
}

impl Active {
    pub(crate) fn file(&self, kind: FileKind) -> &BlockTail {
        kind.of(&self.files)
    }

    pub(crate) fn file_mut(&mut self, kind: FileKind) -> &mut BlockTail {
        kind.of_mut(&mut self.files)
    }

    pub(super) fn is_prepared(&self, kind: FileKind) -> bool {
        *kind.of(&self.prepared)
    }

    pub(super) fn set_prepared(&mut self, kind: FileKind) {
        *kind.of_mut(&mut self.prepared) = true;
    }
}

impl Segment {
    pub(super) fn new(base_offset: KafkaOffset, base_index: RaftIndex, created: TimestampMs) -> Self {
        let content = Content {
            next_offset: base_offset,
            size_bytes: 0,
            first_timestamp: TimestampMs::NONE,
            max_timestamp: TimestampMs::NONE,
            max_timestamp_offset: base_offset,
            unindexed_bytes: 0,
            indexed_timestamp: TimestampMs::NONE,
            aborted: 0,
            sums: Some(Sums::empty(base_offset)),
            aborted_sum: Some(0),
        };
        Self {
            base_offset,
            base_index,
            created,
            content,
            active: Some(Box::default()),
            rewritten: Rewritten::default(),
            identity: Identity::default(),
        }
    }

    pub(crate) fn place(&self, dir: &Path, kind: FileKind) -> FilePlace {
        let waiting = self.rewritten.waiting();
        let cleaned = waiting.map(|generation| cleaned_path(dir, self.base_offset, kind, generation));
        FilePlace { cleaned, path: file_path(dir, self.base_offset, kind) }
    }

    /// Whether offsets may be absent between the segment's batches.
    pub(crate) fn may_have_gaps(&self) -> bool {
        self.rewritten.generation > 0
    }

    /// `LogSegment.largestTimestamp`. Without timestamps it precedes the records, so expiry uses `newest_date`.
    pub(super) fn largest_timestamp(&self) -> TimestampMs {
        if self.content.max_timestamp.0 >= 0 { self.content.max_timestamp } else { self.created }
    }

    /// The bytes known to be in the file, excluding the fragment.
    pub(super) fn file_bytes(&self) -> u64 {
        self.active.as_ref().map_or(self.content.size_bytes, |active| active.file(FileKind::Log).written)
    }
}

/// The index entries created by appending batches.
#[derive(Clone, Debug, Default)]
pub(crate) struct IndexEntries {
    pub(crate) offsets: Vec<u8>,
    pub(crate) times: Vec<u8>,
    pub(crate) aborted: Vec<u8>,
}

impl Content {
    /// Appends one batch like `LogSegment.append`. Adds an index entry once more than `index.interval.bytes` follow the
    /// previous one. A batch after a gap always gets an offset entry, which is the only check of its base offset.
    pub(crate) fn add(&mut self, base: KafkaOffset, header: &BatchHeader, interval: u64, indexes: &mut IndexEntries) {
        if self.size_bytes == 0 {
            self.first_timestamp = header.max_timestamp;
        }
        // A batch emptied by compaction keeps the timestamp of its removed records, which must not count.
        if header.max_timestamp > self.max_timestamp && header.records_count > 0 {
            self.max_timestamp = header.max_timestamp;
            self.max_timestamp_offset = header.last_offset();
        }
        let is_due = self.unindexed_bytes > interval;
        if is_due || self.size_bytes > 0 && header.base_offset != self.next_offset {
            let entry = offset_entry(base, header.last_offset(), self.size_bytes);
            self.sums.iter_mut().for_each(|sums| sums.offsets = crc32c::crc32c_append(sums.offsets, &entry));
            indexes.offsets.extend(entry);
        }
        if is_due {
            self.index_time(base, indexes);
            self.unindexed_bytes = 0;
        }
        if let Some(sums) = &mut self.sums {
            sums.headers = sums.headers.wrapping_add(header_sum(header));
            if self.size_bytes == 0 {
                sums.first_offset = header.base_offset;
            }
        }
        self.size_bytes += header.size_bytes() as u64;
        self.unindexed_bytes += header.size_bytes() as u64;
        self.next_offset = header.next_offset();
    }

    /// Indexes the newest timestamp if it has advanced. Also called on sealing (`TimeIndex.maybeAppend`).
    pub(crate) fn index_time(&mut self, base: KafkaOffset, indexes: &mut IndexEntries) {
        if self.max_timestamp > self.indexed_timestamp {
            let entry = time_entry(base, self.max_timestamp, self.max_timestamp_offset);
            self.sums.iter_mut().for_each(|sums| sums.times = crc32c::crc32c_append(sums.times, &entry));
            indexes.times.extend(entry);
            self.indexed_timestamp = self.max_timestamp;
        }
    }

    /// Indexes the transaction that the batch just added has aborted.
    pub(crate) fn add_aborted(&mut self, aborted: &AbortedTransaction, indexes: &mut IndexEntries) {
        let entry = aborted.encode();
        self.aborted_sum = self.aborted_sum.map(|sum| crc32c::crc32c_append(sum, &entry));
        indexes.aborted.extend(entry);
        self.aborted += 1;
    }

    /// The checksum of an index file, if it is known.
    pub(crate) fn index_sum(&self, kind: FileKind) -> Option<u32> {
        match kind {
            FileKind::Log => None,
            FileKind::OffsetIndex => self.sums.map(|sums| sums.offsets),
            FileKind::TimeIndex => self.sums.map(|sums| sums.times),
            FileKind::TransactionIndex => self.aborted_sum,
        }
    }

    /// Whether the batch must start a new segment (`LogSegment.shouldRoll`).
    pub(super) fn must_roll(
        &self,
        segment: (KafkaOffset, TimestampMs),
        header: &BatchHeader,
        index_lens: (u64, u64),
        config: &LogConfig,
        now: TimestampMs,
    ) -> bool {
        let (base_offset, created) = segment;
        if self.size_bytes == 0 {
            return false;
        }
        let too_large = self.size_bytes + header.size_bytes() as u64 > config.segment_bytes;
        let waited_ms = if self.first_timestamp.0 >= 0 {
            header.max_timestamp.0.saturating_sub(self.first_timestamp.0)
        } else {
            now.0.saturating_sub(created.0)
        };
        let too_old = waited_ms > config.segment_age_max_ms().saturating_sub(config.segment_jitter_ms);
        let index_full = index_lens.0 / 8 >= config.offset_index_entries_max()
            || index_lens.1 / 12 >= config.time_index_entries_max();
        let too_far = header.last_offset().since(base_offset) > i64::from(i32::MAX);
        too_large || too_old || index_full || too_far
    }
}
