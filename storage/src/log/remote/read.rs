//! Reads before the local start: batches, aborted transactions and timestamps.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::remote::{Extent, PageRef, RemoteSegment, SegmentList};

use super::find::{Search, find_remote_segment, following};
use crate::error::StorageError;
use crate::log::read::cache::Window;
use crate::log::read::timestamp::{TimestampedOffset, first_record, newest_from};
use crate::log::{AbortedTransaction, LogRef, PartitionLog};
use crate::types::GroupId;

/// Stands for the base offset of a local segment in the windows of remote ones.
pub(in crate::log) const NO_SEGMENT: KafkaOffset = KafkaOffset(-1);
/// The most offsets of one log that are warmed up at once.
const WARMING_MAX: usize = 128;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The node's reader of the remote store.
pub trait RemoteReader {
    /// The batches of the wanted block, which may include unwanted ones. `None` if the segment has no such block.
    fn block(&self, wanted: WantedBlock) -> LocalBoxFuture<'static, Result<Option<Bytes>, RemoteError>>;
    fn aborted(&self, segment: RemoteSegment) -> LocalBoxFuture<'static, Result<Vec<AbortedTransaction>, RemoteError>>;
    /// The extents that the reference names.
    fn page(&self, page: PageRef) -> LocalBoxFuture<'static, Result<Arc<SegmentList>, RemoteError>>;
}

/// The segment's first block that ends after `from`, and has a timestamp of `at` or later.
pub struct WantedBlock {
    pub group: GroupId,
    pub segment: RemoteSegment,
    pub from: KafkaOffset,
    pub at: TimestampMs,
    /// The next segments, if the reader is sequential.
    pub following: Option<Vec<RemoteSegment>>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RemoteError {
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The object is missing, damaged, or encrypted with an unknown key.
    #[error("{0}")]
    Unreadable(String),
}

impl PartitionLog {
    pub(super) fn remote_reader(&self) -> Result<Rc<dyn RemoteReader>, StorageError> {
        let none = || RemoteError::Unavailable("this node has no thalweg.remote.url".to_owned()).into();
        self.shared.remote.borrow().clone().ok_or_else(none)
    }
}

/// Fails if the list no longer has this segment, so that the reader starts over.
async fn check_listed(log: &LogRef, segment: &RemoteSegment) -> Result<(), StorageError> {
    log.borrow().check_not_replaced()?;
    match find_remote_segment(log, segment.base_offset).await? {
        Some(listed) if is_same_part(&listed, segment) && listed.next_offset >= segment.next_offset => Ok(()),
        _ => Err(replaced(segment)),
    }
}

fn is_same_part(one: &RemoteSegment, other: &RemoteSegment) -> bool {
    one.object == other.object && one.index == other.index
}

fn replaced(segment: &RemoteSegment) -> StorageError {
    StorageError::SegmentReplaced { file: segment.object.to_string().into() }
}

/// The batches of one block that lie within the segment and end after `from`, with the offset after them.
pub(in crate::log) async fn block(
    log: &LogRef,
    segment: RemoteSegment,
    from: KafkaOffset,
    at: TimestampMs,
    is_sequential: bool,
) -> Result<Option<(Bytes, KafkaOffset)>, StorageError> {
    let from = from.max(segment.base_offset);
    if from >= segment.next_offset {
        return Ok(None);
    }

    let group = log.borrow().group;
    let following = if is_sequential { Some(following(log, &segment).await?) } else { None };
    let reading = log.borrow().remote_reader()?.block(WantedBlock { group, segment, from, at, following });
    let read = reading.await;
    check_listed(log, &segment).await?;

    let Some(bytes) = read? else { return Ok(None) };
    let (mut start, mut end, mut next_offset) = (0, 0, from);
    while let Ok(header) = BatchHeader::parse(bytes.get(end..).unwrap_or_default())
        && header.base_offset < segment.next_offset
        && end + header.size_bytes() <= bytes.len()
    {
        (end, next_offset) = (end + header.size_bytes(), header.next_offset());
        start = if next_offset <= from { end } else { start };
    }
    Ok((start < end).then(|| (bytes.slice(start..end), next_offset)))
}

/// Loads and caches the window at `from`. `None` if the rest of the segment is a gap.
pub(in crate::log) async fn load_window(
    log: &LogRef,
    segment: RemoteSegment,
    from: KafkaOffset,
) -> Result<Option<Window>, StorageError> {
    let (group, shared) = (log.borrow().group, Rc::clone(&log.borrow().shared));
    let is_sequential = shared.windows.ending_at(group, from).is_some();
    let Some((bytes, up_to)) = block(log, segment, from, TimestampMs::NONE, is_sequential).await? else {
        return Ok(None);
    };
    // The drive may have these offsets by now, and compaction may have removed some of them.
    if log.borrow().remote_segment_for(from).is_none() {
        return Err(replaced(&segment));
    }
    // The slice keeps the start of its block allocated.
    let held_bytes = bytes.len().max((segment.size_bytes as usize).min(crate::object::BLOCK_BYTES));
    let window = Window { held_bytes, ..Window::packed(group, NO_SEGMENT, from..up_to, bytes) };
    shared.keep_window(window.clone());
    Ok(Some(window))
}

/// Whether a read would wait for the store.
pub enum Warmth<F> {
    Warm,
    /// Another reader's task is loading the records.
    Loading,
    /// The caller spawns this task, and looks again after its end.
    Cold(F),
}

/// Lets a fetch leave a partition out until its records are in memory. A slow store then delays no other partition, and
/// a read that outlasts one fetch serves the next.
pub fn warm_up(log: &LogRef, from: KafkaOffset) -> Warmth<impl Future<Output = ()> + use<>> {
    let mut held = log.borrow_mut();
    if held.remote_segment_for(from).is_none() || from < held.log_start {
        return Warmth::Warm;
    }
    let is_cached = held.tail.covers(from) || held.shared.windows.peek(held.group, from, |_| ()).is_some();
    if is_cached || held.transient.warmed.contains(&from) {
        return Warmth::Warm;
    }
    if held.transient.warming.len() >= WARMING_MAX || !held.transient.warming.insert(from) {
        return Warmth::Loading;
    }
    let (log, disk, up_to) = (Rc::clone(log), Rc::clone(&held.shared.disk), held.high_watermark());
    Warmth::Cold(async move {
        let read = crate::log::read(&log, from, up_to, 1).await;
        if read.is_err() {
            disk.sleep(RETRY_PAUSE).await;
        }
        let transient = &mut log.borrow_mut().transient;
        transient.warming.remove(&from);
        // The reader's own read reports damage.
        if !matches!(read, Err(StorageError::Remote(RemoteError::Unavailable(_)))) {
            transient.warmed.truncate(WARMING_MAX);
            transient.warmed.push_front(from);
        }
    })
}

impl PartitionLog {
    pub(in crate::log) fn note_remote_read(&mut self, from: KafkaOffset) {
        self.transient.warmed.retain(|offset| *offset != from);
    }
}

/// The aborted transactions in the store that overlap `from..up_to`, and whether no later marker can belong to one.
/// Only the indexes that have such a transaction are read.
pub(in crate::log) async fn aborted(
    log: &LogRef,
    from: KafkaOffset,
    up_to: KafkaOffset,
) -> Result<(Vec<AbortedTransaction>, bool), StorageError> {
    let has_aborts = |extent: &Extent| extent.aborts_from() < up_to.min(extent.next_offset());
    let is_last = |extent: &Extent| extent.stable_offset() >= up_to;
    let is_wanted = |extent: &Extent| has_aborts(extent) || is_last(extent);

    let mut found = Vec::new();
    let mut next = from;
    loop {
        let search = Search { from: next, is_wanted: &is_wanted, enters: &has_aborts };
        let Some(extent) = search.run(log).await? else { return Ok((found, false)) };

        if let Extent::Segment(segment) = &extent
            && has_aborts(&extent)
        {
            let reading = log.borrow().remote_reader()?.aborted(*segment);
            let all = reading.await;
            check_listed(log, segment).await?;

            let markers = segment.base_offset.max(next)..segment.next_offset;
            found.extend(all?.into_iter().filter(|it| markers.contains(&it.last_offset) && it.first_offset < up_to));
        }

        if is_last(&extent) {
            return Ok((found, true));
        }
        next = extent.next_offset();
    }
}

/// The first segment with readable offsets between `from` and the local start, and a timestamp of `at` or later.
async fn first_as_new_as(
    log: &LogRef,
    from: KafkaOffset,
    at: TimestampMs,
) -> Result<Option<RemoteSegment>, StorageError> {
    let from = from.max(log.borrow().log_start);
    let end = log.borrow().first_local_offset();
    if from >= end {
        return Ok(None);
    }

    let is_wanted = |extent: &Extent| extent.base_offset() < end && extent.max_timestamp() >= at;
    let found = Search { from, is_wanted: &is_wanted, enters: &|_| true }.run(log).await?;
    Ok(found.and_then(|extent| extent.as_segment()?.within(KafkaOffset::ZERO, end)))
}

fn unreadable(segment: &RemoteSegment) -> impl FnOnce(String) -> StorageError {
    move |problem| RemoteError::Unreadable(format!("the object {}: {problem}", segment.object)).into()
}

/// The first record before the local start with a timestamp of `at` or later.
pub(in crate::log) async fn lookup_timestamp(
    log: &LogRef,
    at: TimestampMs,
) -> Result<Option<TimestampedOffset>, StorageError> {
    let mut from = log.borrow().log_start;
    loop {
        let Some(segment) = first_as_new_as(log, from, at).await? else { return Ok(None) };
        let Some((bytes, next)) = block(log, segment, from, at, false).await? else {
            from = segment.next_offset;
            continue;
        };
        for batch in batches(&bytes).map_while(Result::ok).filter(|batch| batch.header.max_timestamp >= at) {
            let found = first_record(&bytes.slice_ref(batch.bytes), from, at).await;
            if let Some(found) = found.map_err(unreadable(&segment))? {
                return Ok(Some(found));
            }
        }
        from = next;
    }
}

/// The maximum of `newest` and the timestamps of the readable records before the local start.
pub(in crate::log) async fn newest(log: &LogRef, mut newest: TimestampMs) -> Result<TimestampMs, StorageError> {
    let log_start = log.borrow().log_start;
    let local_start = log.borrow().first_local_offset();
    let mut waiting: Vec<_> = log.borrow().remote_only().collect();
    waiting.sort_by_key(Extent::max_timestamp);

    while let Some(extent) = waiting.pop_if(|extent| extent.max_timestamp() > newest) {
        let segment = match extent {
            Extent::Segment(segment) => segment,
            Extent::Page(page) => {
                let reading = log.borrow().remote_reader()?.page(*page);
                waiting.extend(reading.await?.slice(log_start, local_start).walk());
                waiting.sort_by_key(Extent::max_timestamp);
                continue;
            }
        };

        let mut from = log_start;
        while segment.max_timestamp > newest
            && let Some((bytes, next)) = block(log, segment, from, TimestampMs(newest.0 + 1), false).await?
        {
            for batch in batches(&bytes).map_while(Result::ok).filter(|batch| batch.header.records_count > 0) {
                let found = newest_from(&batch.header, &bytes.slice_ref(batch.bytes), log_start).await;
                newest = newest.max(found.map_err(unreadable(&segment))?);
            }
            from = next;
        }
    }
    Ok(newest)
}
