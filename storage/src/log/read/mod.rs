//! Reads batches from memory or from a segment, with read-ahead for sequential readers.
//!
//! A read returns whole batches, starting with the one that contains the requested offset. The first batch is returned
//! regardless of its size (`LogSegment.read`, KIP-74). Batches from a segment form one contiguous slice.

pub(super) mod ahead;
pub(super) mod bookmarks;
pub(super) mod cache;
pub(super) mod entries;
pub(super) mod extent;
pub(super) mod flushes;
mod loads;
pub(super) mod long;
pub(super) mod piece;
pub(super) mod records;
pub(super) mod rules;
pub(super) mod stream;
pub(super) mod timestamp;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;
use thalweg_raft_types::Limit;

use self::cache::{Window, read_memory_bytes};
use self::piece::SegmentView;
use self::rules::{Cursor, Gaps};
use super::index::lookup::seek;
use super::scrub::survey_after_failure;
use super::{CoreLimits, LogRef, PartitionLog, Segment};
use crate::error::StorageError;
use crate::io::BLOCK_SIZE_BYTES;
use crate::types::GroupId;

/// The minimum size of a segment read.
const READ_SIZE_MIN_BYTES: usize = 64 << 10;
/// A sequential reader of a compacted segment loads its index once per this many windows.
const WINDOWS_PER_EXCERPT: u64 = 32;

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
    /// The memory that the batches keep allocated. A slice keeps its whole window.
    pub held_bytes: usize,
    /// The size of a first batch that [`read_within`] left unread.
    pub oversized_bytes: Option<usize>,
    /// The start of the next window, if the reader is about to need it: see [`ahead::read_ahead`].
    pub ahead: Option<KafkaOffset>,
}

impl ReadResult {
    pub fn of_tail(batches: Vec<Bytes>) -> Self {
        Self { held_bytes: batches.iter().map(Bytes::len).sum(), batches, ..Self::default() }
    }

    fn of_window(window: &Window, wanted: Wanted) -> Self {
        let batches = carve(window, wanted);
        if batches.is_empty() {
            return Self::default();
        }
        let is_nearly_read = window.bytes.len() - batches.end <= batches.len();
        Self {
            batches: vec![window.bytes.slice(batches)],
            held_bytes: window.held_bytes,
            ahead: (is_nearly_read && window.up_to < wanted.up_to).then_some(window.up_to),
            ..Self::default()
        }
    }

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

    /// Whether a read from `from` needs a remote segment.
    fn is_remote_read(&self, from: KafkaOffset, up_to: KafkaOffset) -> bool {
        self.remote_segment_for(from).is_some() && (self.log_start..up_to).contains(&from) && !self.tail.covers(from)
    }

    /// The segment that holds `offset`, or the first one after it.
    pub(super) fn segment_for(&self, offset: KafkaOffset) -> Option<SegmentView> {
        self.segment_holding(offset).map(|segment| self.view(segment))
    }

    /// Like [`Self::segment_for`], without a view.
    pub(super) fn segment_holding(&self, offset: KafkaOffset) -> Option<&Segment> {
        self.segments.get(self.segments.partition_point(|segment| segment.content.next_offset <= offset))
    }
}

/// The parameters of a read.
#[derive(Clone, Copy)]
pub(super) struct Wanted {
    pub(super) group: GroupId,
    pub(super) from: KafkaOffset,
    pub(super) up_to: KafkaOffset,
    pub(super) size_max_bytes: usize,
}

/// The memory that a read from the drive may allocate.
#[derive(Clone, Copy)]
struct Allowance {
    memory_bytes: usize,
    is_ahead: bool,
}

impl Allowance {
    const ANY: Self = Self { memory_bytes: usize::MAX, is_ahead: false };
}

/// The result of looking for a batch in one segment.
enum Loaded {
    Window(Window),
    /// The batch has this size, which exceeds the allowance.
    Oversized(usize),
    /// No batch of the segment reaches the wanted offset.
    End,
}

/// Like [`PartitionLog::read_from_memory`], but reads from disk on a miss.
///
/// # Errors
/// When the disk fails or a segment is damaged.
pub async fn read(
    log: &LogRef,
    from: KafkaOffset,
    up_to: KafkaOffset,
    size_max_bytes: usize,
) -> Result<ReadResult, StorageError> {
    read_within(log, from, up_to, size_max_bytes, usize::MAX).await
}

/// Like [`read`], but allocates about `memory_bytes` at most. A larger first batch stays on the drive.
///
/// # Errors
/// As [`read`].
pub async fn read_within(
    log: &LogRef,
    mut from: KafkaOffset,
    up_to: KafkaOffset,
    size_max_bytes: usize,
    memory_bytes: usize,
) -> Result<ReadResult, StorageError> {
    let key = (log.borrow().group, from);
    loop {
        let wanted = Wanted { group: key.0, from, up_to, size_max_bytes };
        if log.borrow().is_remote_read(from, up_to) {
            // The box keeps the future of a local read small.
            match Box::pin(read_remote(log, wanted, memory_bytes)).await {
                Ok(RemoteRead::Found(found)) => return Ok(found),
                Ok(RemoteRead::ContinueAt(offset)) => from = offset,
                Err(StorageError::SegmentReplaced { .. }) => {}
                Err(error) => return Err(error),
            }
            continue;
        }
        let (segment, shared) = {
            let log = log.borrow();
            let segment = match log.read_from_memory(from, up_to, size_max_bytes) {
                MemoryRead::Hit(batches) => return Ok(ReadResult::of_tail(batches)),
                MemoryRead::OutOfRange => None,
                MemoryRead::Miss => log.check_read(from).map(|()| log.segment_for(from))?,
            };
            (segment, std::rc::Rc::clone(&log.shared))
        };
        let Some(mut segment) = segment else { return Ok(ReadResult { out_of_range: true, ..ReadResult::default() }) };
        if let Some(window) = shared.windows.covering(wanted.group, from) {
            return Ok(ReadResult::of_window(&window, wanted));
        }
        let loading = shared.windows.loads.begin((wanted.group, from));
        let _turn = loading.turn().await;
        match load_window(log, &mut segment, wanted, Allowance { memory_bytes, is_ahead: false }).await {
            Ok(Loaded::Window(window)) => return Ok(ReadResult::of_window(&window, wanted)),
            Ok(Loaded::Oversized(size_bytes)) => {
                shared.windows.note_large_batch(key, size_bytes);
                return Ok(ReadResult { oversized_bytes: Some(size_bytes), ..ReadResult::default() });
            }
            // Compaction removed the rest of this segment. Continue with the next one.
            Ok(Loaded::End) => from = from.max(segment.next_offset),
            // Retention or compaction removed the segment during the read. Retry.
            Err(StorageError::SegmentReplaced { .. }) => {}
            Err(_) if log.borrow().segment_at(segment.base_offset).is_none() => {}
            Err(error) => return Err(error),
        }
    }
}

enum RemoteRead {
    Found(ReadResult),
    /// The rest of the segment is a gap, or the log has changed.
    ContinueAt(KafkaOffset),
}

async fn read_remote(log: &LogRef, wanted: Wanted, memory_bytes: usize) -> Result<RemoteRead, StorageError> {
    let answer = |window: Window| {
        let first_bytes = carve(&window, Wanted { size_max_bytes: 0, ..wanted }).len();
        if first_bytes <= memory_bytes {
            return RemoteRead::Found(ReadResult::of_window(&window, wanted));
        }
        RemoteRead::Found(ReadResult { oversized_bytes: Some(first_bytes), ..ReadResult::default() })
    };

    log.borrow_mut().note_remote_read(wanted.from);
    if let Some(window) = log.borrow().shared.windows.covering(wanted.group, wanted.from) {
        return Ok(answer(window));
    }

    let segment = match super::find_remote_segment(log, wanted.from).await? {
        Some(segment) if log.borrow().is_remote_read(wanted.from, wanted.up_to) => segment,
        _ => return Ok(RemoteRead::ContinueAt(wanted.from)),
    };
    let window = super::remote::read::load_window(log, segment, wanted.from).await?;
    Ok(window.map_or(RemoteRead::ContinueAt(segment.next_offset), answer))
}

/// Returns `None` when no batch of the segment reaches the wanted offset.
pub(super) async fn read_segment(
    log: &LogRef,
    segment: &mut SegmentView,
    wanted: Wanted,
) -> Result<Option<Bytes>, StorageError> {
    let Loaded::Window(window) = load_window(log, segment, wanted, Allowance::ANY).await? else { return Ok(None) };
    Ok(Some(window.bytes.slice(carve(&window, wanted))))
}

/// After a failure the segment is surveyed and the read is repeated once. The cause may be a damaged index, or a
/// damaged batch near the wanted one.
async fn load_window(
    log: &LogRef,
    segment: &mut SegmentView,
    wanted: Wanted,
    allowance: Allowance,
) -> Result<Loaded, StorageError> {
    match try_load_window(log, segment, wanted, allowance).await {
        Err(error) if error.is_damage() => survey_after_failure(log, segment, Some(wanted.from), error).await?,
        read => return read,
    }
    try_load_window(log, segment, wanted, allowance).await.inspect_err(|error| log.borrow().note_damage(error))
}

/// The length of a read from the drive.
fn window_len(limits: &CoreLimits, size_max_bytes: usize, is_sequential: bool) -> usize {
    let most = limits.read_ahead_bytes;
    if is_sequential { most } else { size_max_bytes.clamp(READ_SIZE_MIN_BYTES.min(most), most) }
}

async fn try_load_window(
    log: &LogRef,
    segment: &mut SegmentView,
    wanted: Wanted,
    allowance: Allowance,
) -> Result<Loaded, StorageError> {
    let shared = std::rc::Rc::clone(&log.borrow().shared);
    if let Some(window) = shared.windows.covering(wanted.group, wanted.from) {
        return Ok(Loaded::Window(window));
    }
    let previous = shared.windows.ending_at(wanted.group, wanted.from);
    let previous = previous.filter(|window| window.segment == segment.base_offset);
    let read_ahead = shared.limits.read_ahead_bytes;
    Limit::ReadAheadBlocks.count_if(|| segment.size_bytes > read_ahead as u64);
    let len = window_len(&shared.limits, wanted.size_max_bytes, previous.is_some());
    let len = len.min(allowance.memory_bytes.saturating_sub(BLOCK_SIZE_BYTES).max(BLOCK_SIZE_BYTES));
    let (cursor, gaps_up_to) = match previous.filter(|window| window.next_position + len as u64 <= window.gaps_up_to) {
        Some(window) => {
            let cursor = Cursor::at(window.next_position, window.up_to);
            segment.rules.gaps = window.gaps;
            (log.borrow().past_damage(segment.base_offset, wanted.from, cursor)?, Some(window.gaps_up_to))
        }
        None => (seek(log, segment, wanted.from).await?, None),
    };
    let intact_up_to = log.borrow().next_damage(segment.base_offset, cursor.position);
    let loaded = read_window(segment, cursor, (len, intact_up_to), wanted, allowance).await?;
    segment.check()?;
    let Loaded::Window(mut window) = loaded else { return Ok(loaded) };
    (window.gaps, window.gaps_up_to) = match (&segment.rules.gaps, gaps_up_to) {
        (Gaps::Indexed { first_offset, index }, None) => {
            let positions = window.next_position..window.next_position + WINDOWS_PER_EXCERPT * read_ahead as u64;
            (Gaps::Indexed { first_offset: *first_offset, index: index.excerpt(positions.clone()) }, positions.end)
        }
        (gaps, up_to) => (gaps.clone(), up_to.unwrap_or(u64::MAX)),
    };
    shared.keep_window(Window { is_ahead: allowance.is_ahead, ..window.clone() });
    Ok(Loaded::Window(window))
}

/// Reads a window that starts with the batch containing the requested offset, or with the next batch after a compaction
/// gap. A gap can extend to the segment's end. `cursor` is the start of that batch or an earlier one.
///
/// Reads are `len` bytes long, and stop at `intact_up_to`, where the drive might fail them.
async fn read_window(
    segment: &SegmentView,
    mut cursor: Cursor,
    (len, intact_up_to): (usize, u64),
    wanted: Wanted,
    allowance: Allowance,
) -> Result<Loaded, StorageError> {
    let read = |position: u64, least_bytes: usize| {
        let intact_bytes = usize::try_from(intact_up_to.saturating_sub(position)).unwrap_or(usize::MAX);
        segment.read(position, len.min(intact_bytes).max(least_bytes))
    };
    let (mut bytes, mut read_bytes) = (Bytes::new(), 0);
    while cursor.position < segment.size_bytes {
        if bytes.len() < BatchHeader::LEN {
            bytes = read(cursor.position, BatchHeader::LEN).await?;
            read_bytes = bytes.len();
        }
        let cut = || segment.damaged(cursor.position, "the segment ends within a batch header".to_owned());
        let header = segment.header(&bytes, cursor)?.ok_or_else(cut)?;
        let (is_wanted, size_bytes) = (header.next_offset() > wanted.from, header.size_bytes());
        if is_wanted && size_bytes > allowance.memory_bytes {
            return Ok(Loaded::Oversized(size_bytes));
        }
        // Without gaps, the next batch's offset verifies a skipped batch's length and last offset.
        if is_wanted || segment.may_have_gaps {
            if bytes.len() < size_bytes {
                bytes = read(cursor.position, size_bytes).await?;
                read_bytes = bytes.len();
            }
            segment.check_crc(bytes.get(..size_bytes).unwrap_or_default(), &header, cursor.position)?;
        }
        if is_wanted {
            let window = window(segment, &bytes, (cursor, header), wanted);
            return Ok(Loaded::Window(Window { held_bytes: read_memory_bytes(read_bytes), ..window }));
        }
        bytes = bytes.slice(size_bytes.min(bytes.len())..);
        cursor = cursor.after(&header);
    }
    segment.check_end(cursor, None).map(|()| Loaded::End)
}

/// Builds a window over the whole, intact batches in `bytes`. The first one is already verified.
fn window(segment: &SegmentView, bytes: &Bytes, (start, first): (Cursor, BatchHeader), wanted: Wanted) -> Window {
    let (mut cursor, mut at) = (start.after(&first), first.size_bytes());
    // A damaged batch must not leave the node. The read that starts with it reports it.
    while let Ok(Some(header)) = segment.rules.header(bytes.get(at..).unwrap_or_default(), cursor)
        && let Some(batch) = bytes.get(at..at + header.size_bytes())
        && rules::check_crc(batch, &header).is_ok()
    {
        (cursor, at) = (cursor.after(&header), at + header.size_bytes());
    }
    Window {
        group: wanted.group,
        segment: segment.base_offset,
        position: start.position,
        bytes: bytes.slice(..at),
        held_bytes: bytes.len(),
        is_ahead: false,
        from: wanted.from.min(first.base_offset),
        up_to: cursor.next_offset,
        next_position: cursor.position,
        gaps: Gaps::None,
        gaps_up_to: 0,
    }
}

/// The requested part of the window.
fn carve(window: &Window, wanted: Wanted) -> std::ops::Range<usize> {
    let (mut start, mut at) = (None, 0);
    while let Ok(header) = BatchHeader::parse(window.bytes.get(at..).unwrap_or_default()) {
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
    start.unwrap_or(at)..at
}

/// The position of the batch that starts at `offset`, in a segment without gaps.
pub(super) async fn position_of(log: &LogRef, segment: &mut SegmentView, offset: KafkaOffset) -> Option<u64> {
    let wanted = Wanted { group: log.borrow().group, from: offset, up_to: offset, size_max_bytes: 0 };
    let cursor = seek(log, segment, offset).await.ok()?;
    let loaded = read_window(segment, cursor, (BLOCK_SIZE_BYTES, u64::MAX), wanted, Allowance::ANY).await.ok()?;
    let Loaded::Window(window) = loaded else { return None };
    (window.from == offset).then_some(window.position)
}
