//! Reads batches from memory or from a segment, with read-ahead for sequential readers.
//!
//! A read returns whole batches, starting with the one that contains the requested offset. The first batch is returned
//! regardless of its size (`LogSegment.read`, KIP-74). Batches from a segment form one contiguous slice.

pub(super) mod cache;
pub(super) mod entries;
pub(super) mod piece;
pub(super) mod timestamp;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;

use self::cache::Window;
use self::piece::SegmentView;
use super::index::lookup::position_before;
use super::{LogRef, PartitionLog};
use crate::error::StorageError;
use crate::types::GroupId;

/// The minimum size of a segment read.
const READ_SIZE_MIN_BYTES: usize = 64 << 10;

/// The result of a read from memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MemoryRead {
    /// Whole batches; none at the high watermark.
    Hit(Vec<Bytes>),
    /// The batches are in a segment: use [`read`].
    Miss,
    /// The offset is before the log's start or past its end.
    OutOfRange,
}

/// The result of [`read`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReadResult {
    /// Whole batches, possibly several in one slice.
    pub batches: Vec<Bytes>,
    /// The offset is before the log's start or past its end. The bounds may have moved after the caller checked them.
    pub out_of_range: bool,
}

impl ReadResult {
    pub fn size_bytes(&self) -> usize {
        self.batches.iter().map(Bytes::len).sum()
    }
}

impl PartitionLog {
    /// Reads in-memory batches, starting with the one that contains `from` and stopping before `up_to`.
    pub fn read_from_memory(&self, from: KafkaOffset, up_to: KafkaOffset, size_max_bytes: usize) -> MemoryRead {
        if from < self.log_start || from > self.next_offset() {
            return MemoryRead::OutOfRange;
        }
        if from >= up_to {
            return MemoryRead::Hit(Vec::new());
        }
        let up_to = self.next_unread(from).map_or(up_to, |unread| unread.header.base_offset.min(up_to));
        if from < up_to && self.tail.covers(from) {
            return MemoryRead::Hit(self.tail.read(from, up_to, size_max_bytes));
        }
        if from >= self.next_offset() { MemoryRead::Hit(Vec::new()) } else { MemoryRead::Miss }
    }

    /// The segment that holds `offset`, or the first one after it.
    fn segment_for(&self, offset: KafkaOffset) -> Option<SegmentView> {
        let at = self.segments.partition_point(|segment| segment.content.next_offset <= offset);
        self.segments.get(at).map(|segment| self.view(segment))
    }
}

/// The parameters of a read.
#[derive(Clone, Copy)]
struct Wanted {
    group: GroupId,
    from: KafkaOffset,
    up_to: KafkaOffset,
    size_max_bytes: usize,
}

/// Like [`PartitionLog::read_from_memory`], but reads from disk on a miss.
///
/// # Errors
/// When the disk fails or a segment is damaged.
pub async fn read(
    log: &LogRef,
    mut from: KafkaOffset,
    up_to: KafkaOffset,
    size_max_bytes: usize,
) -> Result<ReadResult, StorageError> {
    loop {
        let (memory, segment, wanted) = {
            let log = log.borrow();
            let wanted = Wanted { group: log.group, from, up_to, size_max_bytes };
            (log.read_from_memory(from, up_to, size_max_bytes), log.segment_for(from), wanted)
        };
        if memory == MemoryRead::Miss {
            log.borrow().check_read(from)?;
        }
        match (memory, segment) {
            (MemoryRead::Hit(batches), _) => return Ok(ReadResult { batches, out_of_range: false }),
            (MemoryRead::OutOfRange, _) | (MemoryRead::Miss, None) => {
                return Ok(ReadResult { batches: Vec::new(), out_of_range: true });
            }
            (MemoryRead::Miss, Some(segment)) => match read_segment(log, &segment, wanted).await {
                Ok(Some(batches)) => {
                    let batches = if batches.is_empty() { Vec::new() } else { vec![batches] };
                    return Ok(ReadResult { batches, out_of_range: false });
                }
                // Compaction removed the rest of this segment. Continue with the next one.
                Ok(None) => from = from.max(segment.next_offset),
                // Retention or compaction removed the segment during the read. Retry.
                Err(StorageError::SegmentReplaced { .. }) => {}
                Err(_) if log.borrow().segment_at(segment.base_offset).is_none() => {}
                Err(error) => {
                    log.borrow().note_damage(&error);
                    return Err(error);
                }
            },
        }
    }
}

/// `None` when no batch of the segment reaches the wanted offset.
async fn read_segment(log: &LogRef, segment: &SegmentView, wanted: Wanted) -> Result<Option<Bytes>, StorageError> {
    let shared = std::rc::Rc::clone(&log.borrow().shared);
    if let Some(window) = shared.windows.covering(wanted.group, wanted.from) {
        return carve(segment, &window, wanted).map(Some);
    }
    let reads_on = shared.windows.ending_at(wanted.group, wanted.from);
    let reads_on = reads_on.filter(|window| window.segment == segment.base_offset);
    let read_ahead = shared.limits.read_ahead_bytes;
    let (position, len) = match reads_on {
        Some(window) => (window.next_position, read_ahead.max(wanted.size_max_bytes.min(read_ahead))),
        None => {
            let position = position_before(log, segment.base_offset, wanted.from).await?;
            (position, wanted.size_max_bytes.clamp(READ_SIZE_MIN_BYTES.min(read_ahead), read_ahead))
        }
    };
    let window = read_window(segment, position, len, wanted).await?;
    // Check even after an empty read: the position may come from the index of other files.
    segment.check()?;
    let Some(window) = window else { return Ok(None) };
    shared.windows.put(window.clone());
    carve(segment, &window, wanted).map(Some)
}

/// Reads a window that starts with the batch containing the requested offset, or with the next batch after a compaction
/// gap. A gap can extend to the segment's end. `position` is the start of that batch or an earlier one.
async fn read_window(
    segment: &SegmentView,
    mut position: u64,
    len: usize,
    wanted: Wanted,
) -> Result<Option<Window>, StorageError> {
    let mut bytes = segment.read(position, len).await?;
    loop {
        match skip_to(segment, &bytes, position, wanted.from)? {
            Place::Found { at, size } if at + size <= bytes.len() => {
                return window(segment, bytes.slice(at..), position + at as u64, wanted).map(Some);
            }
            // The batch extends past the end of the window.
            Place::Found { at, size } => {
                position += at as u64;
                bytes = segment.read(position, size.max(len)).await?;
            }
            Place::Behind { at } => {
                if position + at as u64 >= segment.size_bytes {
                    return segment.nothing_from(wanted.from);
                }
                position += at as u64;
                bytes = segment.read(position, len.max(BatchHeader::LEN)).await?;
            }
        }
    }
}

impl SegmentView {
    /// Handles a segment that ends before `offset`. This is damage unless the segment was compacted.
    fn nothing_from(&self, offset: KafkaOffset) -> Result<Option<Window>, StorageError> {
        if self.is_rewritten {
            return Ok(None);
        }
        Err(self.damaged(self.size_bytes, format!("offset {offset} is missing")))
    }
}

enum Place {
    /// The batch with the offset begins here.
    Found { at: usize, size: usize },
    /// The batch is past these bytes. `at` is the start of the first unexamined batch.
    Behind { at: usize },
}

fn skip_to(segment: &SegmentView, bytes: &[u8], position: u64, offset: KafkaOffset) -> Result<Place, StorageError> {
    let mut at = 0;
    while let Some(header) = segment.header(bytes, at, position + at as u64)? {
        if header.next_offset() > offset {
            return Ok(Place::Found { at, size: header.size_bytes() });
        }
        at += header.size_bytes();
    }
    Ok(Place::Behind { at })
}

/// Builds a window over the whole batches in `bytes`. The first batch contains the requested offset, or follows it
/// after a compaction gap.
fn window(segment: &SegmentView, bytes: Bytes, position: u64, wanted: Wanted) -> Result<Window, StorageError> {
    let (mut at, mut from, mut up_to) = (0, wanted.from, wanted.from);
    while let Some(header) = segment.header(&bytes, at, position + at as u64)? {
        let Some(batch) = bytes.get(at..at + header.size_bytes()) else { break };
        // A corrupt batch must not leave the node. The batches before it stay readable.
        match segment.check_crc(batch, &header, position + at as u64) {
            Err(rotten) if at == 0 => return Err(rotten),
            Err(_) => break,
            Ok(()) => {}
        }
        from = from.min(header.base_offset);
        up_to = header.next_offset();
        at += header.size_bytes();
    }
    let next_position = position + at as u64;
    let group = wanted.group;
    Ok(Window { group, segment: segment.base_offset, position, bytes: bytes.slice(..at), from, up_to, next_position })
}

/// The requested slice of the window.
fn carve(segment: &SegmentView, window: &Window, wanted: Wanted) -> Result<Bytes, StorageError> {
    let (mut start, mut at) = (None, 0);
    while let Some(header) = segment.header(&window.bytes, at, window.position + at as u64)? {
        let end = at + header.size_bytes();
        if header.next_offset() > wanted.from {
            let begin = *start.get_or_insert(at);
            let too_much = at > begin && end - begin > wanted.size_max_bytes;
            if header.base_offset >= wanted.up_to || too_much {
                break;
            }
        }
        at = end;
    }
    let start = start.unwrap_or(at);
    Ok(window.bytes.slice(start..at))
}
