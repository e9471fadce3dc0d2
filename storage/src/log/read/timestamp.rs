//! Offset lookups by timestamp, for ListOffsets. They cover the records below the high watermark, as a fetch does.

use bytes::Bytes;
use thalweg_protocol::records::{BatchHeader, BatchView, RecordError, RecordStream};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs};

use super::piece::{Scan, SegmentView};
use super::records::with_records;
use crate::error::StorageError;
use crate::log::index::lookup::{offset_before, seek};
use crate::log::scrub::survey_after_failure;
use crate::log::tail::TailEntry;
use crate::log::{FileKind, LogRef, PartitionLog, file_path, remote};

const SCAN_CHUNK_BYTES: usize = 64 << 10;
/// The unflushed batches that a lookup tries. The first has the record, unless the log starts within it.
const MEMORY_CANDIDATES_MAX: usize = 16;

/// A record's timestamp, offset and leader epoch.
pub type TimestampedOffset = (TimestampMs, KafkaOffset, LeaderEpoch);

/// The first record with a timestamp at or after `at` (`UnifiedLog.fetchOffsetByTimestamp`).
///
/// # Errors
/// When the disk fails or a segment is damaged.
pub async fn lookup_timestamp(log: &LogRef, at: TimestampMs) -> Result<Option<TimestampedOffset>, StorageError> {
    loop {
        let local_start = log.borrow().local_start_offset();
        match remote::read::lookup_timestamp(log, at).await {
            Err(StorageError::SegmentReplaced { .. }) => continue,
            Ok(None) => {}
            found => return found,
        }
        let found = lookup_locally(log, at).await;
        // Local retention may have deleted the segment with the record meanwhile.
        if log.borrow().local_start_offset() == local_start || log.borrow().remote().is_empty() {
            return found;
        }
    }
}

async fn lookup_locally(log: &LogRef, at: TimestampMs) -> Result<Option<TimestampedOffset>, StorageError> {
    loop {
        let (segment, log_start) = {
            let log = log.borrow();
            (log.first_segment_as_new_as(at), log.log_start)
        };
        let Some(base) = segment else { return lookup_in_memory(log, at).await };
        match search_segment(log, base, log_start, at).await {
            // Compaction or retention removed the segment during the search.
            Err(StorageError::SegmentReplaced { .. }) => {}
            Err(_) if log.borrow().segment_at(base).is_none() => {}
            Ok(None) if log.borrow().segment_at(base).is_none() => {}
            // The segment's matching records are before the log's start. Search later segments and memory.
            Ok(None) => match search_after(log, base, log_start, at).await {
                Err(StorageError::SegmentReplaced { .. }) => {}
                found => return found,
            },
            found => return found,
        }
    }
}

async fn search_after(
    log: &LogRef,
    base: KafkaOffset,
    log_start: KafkaOffset,
    at: TimestampMs,
) -> Result<Option<TimestampedOffset>, StorageError> {
    let later: Vec<KafkaOffset> = {
        let log = log.borrow();
        let later = log.segments.iter().filter(|segment| segment.base_offset > base);
        later.filter(|segment| segment.content.max_timestamp >= at).map(|segment| segment.base_offset).collect()
    };
    for base in later {
        if let Some(found) = search_segment(log, base, log_start, at).await? {
            return Ok(Some(found));
        }
    }
    lookup_in_memory(log, at).await
}

async fn lookup_in_memory(log: &LogRef, at: TimestampMs) -> Result<Option<TimestampedOffset>, StorageError> {
    let log_start = log.borrow().log_start;
    let candidates = log.borrow().served_batches_as_new_as(at);
    for (header, batch) in candidates {
        log.borrow().check_read(header.base_offset)?;
        // Batches that pass `check_read` were validated before they were appended.
        if let Ok(Some(found)) = first_record(&batch, log_start, at).await {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Narrows the range with the time index, then scans batches and records (`LogSegment.findOffsetByTimestamp`).
async fn search_segment(
    log: &LogRef,
    base: KafkaOffset,
    log_start: KafkaOffset,
    at: TimestampMs,
) -> Result<Option<TimestampedOffset>, StorageError> {
    // Create the view first, to detect a compaction that invalidates the positions from the indexes.
    let view = {
        let log = log.borrow();
        let gone = || StorageError::SegmentReplaced { file: file_path(&log.descriptor.dir, base, FileKind::Log) };
        log.view(log.segment_at(base).ok_or_else(gone)?)
    };
    with_survey(log, &view, async || search_view(log, view.clone(), log_start, at).await).await
}

/// Runs a search. After a failure it surveys the segment and searches once more, because an index may be the cause.
async fn with_survey<T>(
    log: &LogRef,
    view: &SegmentView,
    search: impl AsyncFn() -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    match search().await {
        Err(error) if error.is_damage() => survey_after_failure(log, view, None, error).await?,
        found => return found,
    }
    search().await.inspect_err(|error| log.borrow().note_damage(error))
}

async fn search_view(
    log: &LogRef,
    mut view: SegmentView,
    log_start: KafkaOffset,
    at: TimestampMs,
) -> Result<Option<TimestampedOffset>, StorageError> {
    let from = offset_before(log, view.base_offset, at).await?.max(log_start);
    let cursor = seek(log, &mut view, from).await?;
    let mut scan = Scan::at(view, cursor, SCAN_CHUNK_BYTES);
    while let Some((header, position, batch)) = scan.next().await? {
        if header.max_timestamp < at || header.next_offset() <= log_start {
            continue;
        }
        log.borrow().check_findings(header.base_offset)?;
        let found = first_record(&batch, log_start, at).await;
        if let Some(found) = found.map_err(|problem| scan.damaged(position, problem))? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// The first record at or after `from` with a timestamp at or after `at`.
pub(in crate::log) async fn first_record(
    batch: &Bytes,
    from: KafkaOffset,
    at: TimestampMs,
) -> Result<Option<TimestampedOffset>, String> {
    let search = async move |batch: BatchView<'_>| -> Result<Option<TimestampedOffset>, RecordError> {
        let mut records = RecordStream::new(&batch)?;
        while let Some(record) = records.read(|_| ())? {
            if record.offset >= from && record.timestamp >= at {
                return Ok(Some((record.timestamp, record.offset, batch.header.leader_epoch)));
            }
        }
        Ok(None)
    };
    with_records(batch, search).await.map_err(|error| error.to_string())
}

/// The first record with the largest timestamp among the readable records
/// (`ListOffsetsRequest.MAX_TIMESTAMP`, KIP-734).
///
/// # Errors
/// When the disk fails or a segment is damaged.
pub async fn lookup_max_timestamp(log: &LogRef) -> Result<Option<TimestampedOffset>, StorageError> {
    loop {
        let (newest, log_start) = (log.borrow().max_timestamp(), log.borrow().log_start);
        if newest.0 < 0 {
            return Ok(None);
        }
        let mut found = lookup_timestamp(log, newest).await?;
        if found.is_none() {
            // The timestamp belongs to a deleted record in a partly deleted segment or batch.
            found = match newest_left(log, log_start).await {
                Err(StorageError::SegmentReplaced { .. }) => continue,
                newest => lookup_timestamp(log, newest?).await?,
            };
        }
        if found.is_some() || log.borrow().log_start == log_start {
            return Ok(found);
        }
    }
}

/// The newest timestamp at or after `log_start`. Scans the segment that contains `log_start`.
async fn newest_left(log: &LogRef, log_start: KafkaOffset) -> Result<TimestampMs, StorageError> {
    let (first, mut newest, partly_deleted) = {
        let log = log.borrow();
        let mut readable = log.segments.iter().filter(|segment| segment.content.next_offset > log_start);
        let first = readable.next().map(|segment| log.view(segment));
        let of_others = readable.map(|segment| segment.content.max_timestamp);

        let mut in_memory = log.served_batches().filter(|(header, _)| header.next_offset() > log_start).peekable();
        let partly_deleted = in_memory.next_if(|(header, _)| header.base_offset < log_start);
        let newest = of_others.chain(in_memory.map(|(header, _)| header.max_timestamp)).max();
        (first, newest.unwrap_or(TimestampMs::NONE), partly_deleted.map(|(header, batch)| (header, batch.clone())))
    };
    if let Some((header, batch)) = partly_deleted {
        newest = newest.max(newest_from(&header, &batch, log_start).await.unwrap_or(TimestampMs::NONE));
    }
    let newest = match first {
        Some(view) => with_survey(log, &view, async || newest_in(log, view.clone(), log_start, newest).await).await?,
        None => newest,
    };
    remote::read::newest(log, newest).await
}

/// The maximum of `newest` and the segment's timestamps at or after `from`.
async fn newest_in(
    log: &LogRef,
    mut view: SegmentView,
    from: KafkaOffset,
    mut newest: TimestampMs,
) -> Result<TimestampMs, StorageError> {
    let cursor = seek(log, &mut view, from).await?;
    let mut scan = Scan::at(view, cursor, SCAN_CHUNK_BYTES);
    while let Some((header, position, batch)) = scan.next().await? {
        if header.max_timestamp > newest && header.records_count > 0 {
            let found = newest_from(&header, &batch, from).await;
            newest = newest.max(found.map_err(|problem| scan.damaged(position, problem))?);
        }
    }
    Ok(newest)
}

/// The newest timestamp of a batch's records at or after `from`, or -1 if there are none.
pub(in crate::log) async fn newest_from(
    header: &BatchHeader,
    batch: &Bytes,
    from: KafkaOffset,
) -> Result<TimestampMs, String> {
    if header.base_offset >= from {
        return Ok(header.max_timestamp);
    }
    if header.next_offset() <= from {
        return Ok(TimestampMs::NONE);
    }

    let search = async move |batch: BatchView<'_>| -> Result<TimestampMs, RecordError> {
        let mut newest = TimestampMs::NONE;
        let mut records = RecordStream::new(&batch)?;
        while let Some(record) = records.read(|_| ())? {
            if record.offset >= from {
                newest = newest.max(record.timestamp);
            }
        }
        Ok(newest)
    };
    with_records(batch, search).await.map_err(|error| error.to_string())
}

impl PartitionLog {
    /// The newest timestamp, or -1. Includes the deleted records of a partly deleted segment or batch.
    fn max_timestamp(&self) -> TimestampMs {
        let readable = self.segments.iter().filter(|segment| segment.content.next_offset > self.log_start);
        let in_segments = readable.map(|segment| segment.content.max_timestamp).max();
        let in_memory = self.served_batches().filter(|(header, _)| header.next_offset() > self.log_start);
        let in_memory = in_memory.map(|(header, _)| header.max_timestamp).max();
        let in_store = self.remote_only().map(|extent| extent.max_timestamp()).max();
        in_segments.max(in_memory).max(in_store).unwrap_or(TimestampMs::NONE)
    }

    fn first_segment_as_new_as(&self, at: TimestampMs) -> Option<KafkaOffset> {
        let mut readable = self.segments.iter().filter(|segment| segment.content.next_offset > self.log_start);
        readable.find(|segment| segment.content.max_timestamp >= at).map(|segment| segment.base_offset)
    }

    /// Committed batches that no segment holds yet.
    pub(in crate::log) fn committed_batches(&self) -> impl Iterator<Item = (BatchHeader, &Bytes)> {
        self.unflushed_batches_while(|entry| entry.entry.index <= self.commit)
    }

    /// Like [`Self::committed_batches`], with the cached batches that consumers already see.
    fn served_batches(&self) -> impl Iterator<Item = (BatchHeader, &Bytes)> {
        self.unflushed_batches_while(|entry| entry.next_offset <= self.high_watermark())
    }

    fn unflushed_batches_while(
        &self,
        is_wanted: impl Fn(&TailEntry) -> bool,
    ) -> impl Iterator<Item = (BatchHeader, &Bytes)> {
        let unflushed = self.tail.from(self.flushed.index.next()).take_while(move |entry| is_wanted(entry));
        let batches = unflushed.filter(|entry| entry.is_batch());
        batches.filter_map(|entry| BatchHeader::parse(&entry.entry.data).ok().map(|header| (header, &entry.entry.data)))
    }

    fn served_batches_as_new_as(&self, at: TimestampMs) -> Vec<(BatchHeader, Bytes)> {
        let is_readable = |header: &BatchHeader| header.records_count > 0 && header.next_offset() > self.log_start;
        let batches = self.served_batches().filter(|(header, _)| header.max_timestamp >= at && is_readable(header));
        batches.take(MEMORY_CANDIDATES_MAX).map(|(header, batch)| (header, batch.clone())).collect()
    }
}
