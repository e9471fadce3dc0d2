//! Offset lookups by timestamp, for ListOffsets. They cover the records below the high watermark, as a fetch does.

use bytes::Bytes;
use thalweg_protocol::records::{BatchHeader, BatchView, DECOMPRESSED_SIZE_MAX_BYTES, Record};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs};

use super::piece::{Scan, SegmentView};
use crate::error::StorageError;
use crate::log::index::lookup::{offset_before, seek};
use crate::log::scrub::survey_after_failure;
use crate::log::tail::TailEntry;
use crate::log::{FileKind, LogRef, PartitionLog, file_path, remote};

const SCAN_CHUNK_BYTES: usize = 64 << 10;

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
        let Some(base) = segment else { return log.borrow().lookup_in_memory(at) };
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
    log.borrow().lookup_in_memory(at)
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
        let found = first_record(&header, &batch, log_start, |timestamp| timestamp >= at);
        if let Some(found) = found.map_err(|problem| scan.damaged(position, problem))? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// The first record at or after `from` whose timestamp satisfies `wanted`.
pub(in crate::log) fn first_record(
    header: &BatchHeader,
    batch: &Bytes,
    from: KafkaOffset,
    wanted: impl Fn(TimestampMs) -> bool,
) -> Result<Option<TimestampedOffset>, String> {
    let view = BatchView::first(batch).map_err(|error| error.to_string())?;
    for record in view.records(DECOMPRESSED_SIZE_MAX_BYTES).map_err(|error| error.to_string())? {
        let (timestamp, offset) = place_of(&record.map_err(|error| error.to_string())?, header);
        if offset >= from && wanted(timestamp) {
            return Ok(Some((timestamp, offset, header.leader_epoch)));
        }
    }
    Ok(None)
}

fn place_of(record: &Record, header: &BatchHeader) -> (TimestampMs, KafkaOffset) {
    (record.timestamp, header.base_offset.plus(i64::from(record.offset_delta)))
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
    let (first, newest) = {
        let log = log.borrow();
        let mut readable = log.segments.iter().filter(|segment| segment.content.next_offset > log_start);
        let first = readable.next().map(|segment| log.view(segment));
        let of_others = readable.map(|segment| segment.content.max_timestamp);
        let in_memory = log.served_batches().map(|(header, batch)| newest_from(&header, batch, log_start));
        (first, of_others.chain(in_memory.filter_map(Result::ok)).max().unwrap_or(TimestampMs::NONE))
    };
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
            newest = newest.max(newest_from(&header, &batch, from).map_err(|problem| scan.damaged(position, problem))?);
        }
    }
    Ok(newest)
}

/// The newest timestamp of a batch's records at or after `from`, or -1 if there are none.
pub(in crate::log) fn newest_from(
    header: &BatchHeader,
    batch: &Bytes,
    from: KafkaOffset,
) -> Result<TimestampMs, String> {
    if header.base_offset >= from {
        return Ok(header.max_timestamp);
    }
    let mut newest = TimestampMs::NONE;
    if header.next_offset() > from {
        let view = BatchView::first(batch).map_err(|error| error.to_string())?;
        for record in view.records(DECOMPRESSED_SIZE_MAX_BYTES).map_err(|error| error.to_string())? {
            let (timestamp, offset) = place_of(&record.map_err(|error| error.to_string())?, header);
            newest = newest.max(if offset >= from { timestamp } else { TimestampMs::NONE });
        }
    }
    Ok(newest)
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

    fn lookup_in_memory(&self, at: TimestampMs) -> Result<Option<TimestampedOffset>, StorageError> {
        for (header, batch) in self.served_batches().filter(|(header, _)| header.max_timestamp >= at) {
            self.check_read(header.base_offset)?;
            // Batches that pass `check_read` were validated before they were appended.
            if let Ok(Some(found)) = first_record(&header, batch, self.log_start, |time| time >= at) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}
