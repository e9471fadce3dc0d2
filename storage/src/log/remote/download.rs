//! Copies a compacted log's remote segments to the drive, newest first, so that compaction sees all of its records.
//!
//! Each becomes a rewritten segment before the local start, which a checkpoint makes final.

use std::rc::Rc;

use thalweg_protocol::records::batches;
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::remote::RemoteSegment;

use super::find_remote_segment;
use super::read::block;
use crate::error::StorageError;
use crate::log::compact::output::Output;
use crate::log::flush::tidy_directory;
use crate::log::segment::Rewritten;
use crate::log::{LogRef, PartitionLog, Segment};

const WRITE_BYTES: usize = 1 << 20;

/// A segment whose files are durable, and which the log does not have yet.
pub(crate) struct Download {
    segment: Segment,
    dir: std::path::PathBuf,
}

impl PartitionLog {
    /// Whether compaction would miss records.
    pub(crate) fn must_download(&self) -> bool {
        self.config.compact_enabled && self.remote_only().next().is_some()
    }

    /// Whether the log would take a downloaded segment that ends at `end`.
    fn takes_download(&self, end: KafkaOffset) -> bool {
        let is_free = self.swaps().merged.is_empty() && !self.is_rewinding() && !self.disk_state.removed;
        is_free && end == self.first_local_offset() && end <= self.remote.end() && self.must_download()
    }
}

/// The remote segment before the local start.
async fn next_download(log: &LogRef) -> Result<Option<RemoteSegment>, StorageError> {
    let end = log.borrow().first_local_offset();
    if !log.borrow().takes_download(end) {
        return Ok(None);
    }

    // A segment's index reaches no further.
    let from = KafkaOffset(end.0 - i64::from(i32::MAX));
    let last = find_remote_segment(log, KafkaOffset(end.0 - 1)).await?;
    Ok(last.and_then(|segment| segment.within(from, end)))
}

/// `None` if there is nothing to download now.
pub(crate) async fn download(log: &LogRef) -> Result<Option<Download>, StorageError> {
    let Some(source) = next_download(log).await? else { return Ok(None) };
    let gate = log.borrow().writing.clone();
    let guard = gate.pass().await;
    if !log.borrow().takes_download(source.next_offset) {
        return Ok(None);
    }
    tidy_directory(log).await?;
    drop(guard);
    let mut aborted = Vec::new();
    if source.aborts_from < source.next_offset {
        aborted = super::read::aborted(log, source.base_offset, source.next_offset).await?.0;
    }
    let mut read = block(log, source, source.base_offset, TimestampMs::NONE, true).await?;
    let first = read.as_ref().and_then(|(bytes, _)| batches(bytes).next()?.ok());
    let base = first.map_or(source.base_offset, |batch| batch.header.base_offset.min(source.base_offset));
    let (shared, dir, segment, interval) = {
        let log = log.borrow();
        // Its batches are no entries of this log. Segments only need rising indexes.
        let next_index = log.segments.front().map_or(log.compacted.index, |first| first.base_index.previous());
        let segment = Segment::new(base, next_index.min(log.compacted.index), source.created);
        let segment =
            Segment { active: None, rewritten: Rewritten { generation: 1, ..Rewritten::default() }, ..segment };
        (Rc::clone(&log.shared), log.descriptor.dir.clone(), segment, log.config.index_interval_bytes)
    };
    aborted.retain(|it| it.last_offset < source.next_offset);
    let mut output = Output::create(shared, dir.clone(), segment, interval, WRITE_BYTES, !aborted.is_empty()).await?;
    let mut aborted = aborted.into_iter().peekable();
    while let Some((bytes, next)) = read {
        for batch in batches(&bytes).map_while(Result::ok) {
            output.add(&batch.header, bytes.slice_ref(batch.bytes)).await?;
            aborted.next_if(|it| it.last_offset <= batch.header.last_offset()).inspect(|it| output.add_aborted(it));
        }
        read = block(log, source, next, TimestampMs::NONE, true).await?;
    }
    if log.borrow().disk_state.removed {
        return Ok(None);
    }
    let mut segment = output.finish().await?;
    segment.content.next_offset = source.next_offset;
    Ok(Some(Download { segment, dir }))
}

/// Returns false if the log has changed meanwhile. The caller keeps compaction and moves away.
pub(crate) async fn install_download(log: &LogRef, Download { segment, dir }: Download) -> bool {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    let mut log = log.borrow_mut();
    let is_next = log.takes_download(segment.content.next_offset);
    let fits = is_next && log.descriptor.dir == dir && log.disk_state.tidy;
    if fits {
        log.segments.push_front(segment);
        log.disk_state.incomplete = true;
    }
    fits
}
