//! Reads before the local start: batches, aborted transactions and timestamps.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::RemoteSegment;

use crate::error::StorageError;
use crate::log::read::cache::Window;
use crate::log::read::timestamp::{TimestampedOffset, first_record, newest_from};
use crate::log::{AbortedTransaction, LogRef, PartitionLog};
use crate::types::GroupId;

/// Stands for the base offset of a local segment in the windows of remote ones.
pub(in crate::log) const NO_SEGMENT: KafkaOffset = KafkaOffset(-1);
/// The most segments that a read-ahead reaches into.
const FOLLOWING_MAX: usize = 16;
/// The most offsets of one log that are warmed up at once.
const WARMING_MAX: usize = 128;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The node's reader of the remote store.
pub trait RemoteReader {
    /// The batches of the wanted block, which may include unwanted ones. `None` if the segment has no such block.
    fn block(&self, wanted: WantedBlock) -> LocalBoxFuture<'static, Result<Option<Bytes>, RemoteError>>;
    fn aborted(&self, segment: RemoteSegment) -> LocalBoxFuture<'static, Result<Vec<AbortedTransaction>, RemoteError>>;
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
    fn remote_reader(&self) -> Result<Rc<dyn RemoteReader>, StorageError> {
        let none = || RemoteError::Unavailable("this node has no thalweg.remote.url".to_owned()).into();
        self.shared.remote.borrow().clone().ok_or_else(none)
    }

    /// Fails if the list no longer has this segment, so that the reader starts over.
    fn check_listed(&self, segment: &RemoteSegment) -> Result<(), StorageError> {
        if self.disk_state.removed {
            return Err(StorageError::LogReplaced { dir: self.descriptor.dir.clone() });
        }
        let listed = self.remote.from(segment.base_offset).next();
        match listed.is_some_and(|it| it.object == segment.object && it.next_offset >= segment.next_offset) {
            true => Ok(()),
            false => Err(replaced(segment)),
        }
    }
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
    let reading = {
        let log = log.borrow();
        let local = log.first_local_offset();
        let following = log.remote.from(segment.next_offset).take_while(|it| it.base_offset < local);
        let following =
            following.enumerate().take_while(|(taken, _)| !Limit::SegmentsAhead.is_reached(*taken, FOLLOWING_MAX));
        let following = is_sequential.then(|| following.map(|(_, segment)| *segment).collect());
        log.remote_reader()?.block(WantedBlock { group: log.group, segment, from, at, following })
    };
    let read = reading.await;
    log.borrow().check_listed(&segment)?;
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
    let (mut with_aborts, mut is_complete) = (Vec::new(), false);
    for segment in log.borrow().remote.from(from) {
        with_aborts.extend((segment.aborts_from < up_to.min(segment.next_offset)).then_some(*segment));
        is_complete = segment.stable_offset >= up_to;
        if is_complete {
            break;
        }
    }
    let mut found = Vec::new();
    for segment in with_aborts {
        let reading = log.borrow().remote_reader()?.aborted(segment);
        let (markers, all) = (segment.base_offset.max(from)..segment.next_offset, reading.await);
        log.borrow().check_listed(&segment)?;
        found.extend(all?.into_iter().filter(|it| markers.contains(&it.last_offset) && it.first_offset < up_to));
    }
    Ok((found, is_complete))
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
        let next = log.borrow().remote_only().find(|it| it.next_offset > from && it.max_timestamp >= at);
        let Some(segment) = next else { return Ok(None) };
        let Some((bytes, next)) = block(log, segment, from, at, false).await? else {
            from = segment.next_offset;
            continue;
        };
        for batch in batches(&bytes).map_while(Result::ok).filter(|batch| batch.header.max_timestamp >= at) {
            let found = first_record(&batch.header, &bytes.slice_ref(batch.bytes), from, |time| time >= at);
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
    let mut segments: Vec<_> = log.borrow().remote_only().filter(|it| it.max_timestamp > newest).collect();
    segments.sort_by_key(|segment| std::cmp::Reverse(segment.max_timestamp));
    for segment in segments {
        let mut from = log_start;
        while segment.max_timestamp > newest
            && let Some((bytes, next)) = block(log, segment, from, TimestampMs(newest.0 + 1), false).await?
        {
            for batch in batches(&bytes).map_while(Result::ok).filter(|batch| batch.header.records_count > 0) {
                let found = newest_from(&batch.header, &bytes.slice_ref(batch.bytes), log_start);
                newest = newest.max(found.map_err(unreadable(&segment))?);
            }
            from = next;
        }
    }
    Ok(newest)
}
