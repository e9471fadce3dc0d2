//! The peer's side of a repair: reads the first intact batches of a requested range.

use std::ops::Range;

use bytes::{BufMut as _, Bytes};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_raft_types::Limit;

use super::message::{Origin, RepairAnswer, RepairRequest};
use crate::error::StorageError;
use crate::log::read::piece::SegmentView;
use crate::log::read::{Wanted, position_of, read_segment};
use crate::log::{LogRef, PartitionLog};
use crate::time::after;

/// An answer is larger only if its one batch is.
const ANSWER_SIZE_MAX_BYTES: usize = 1 << 20;
/// The time for which a partial answer from a rewritten segment holds back compaction. A pass between two pieces can
/// force the requester to start again.
const COMPACTION_HOLD_MS: i64 = 30_000;

/// See [`crate::store::Store::read_for_repair`].
pub(crate) async fn read_for_repair(
    log: &LogRef,
    request: RepairRequest,
    size_max_bytes: usize,
) -> Result<RepairAnswer, StorageError> {
    let size_max_bytes = size_max_bytes.min(Limit::RepairAnswerBytes.of(ANSWER_SIZE_MAX_BYTES));
    loop {
        let origin = log.borrow().origin();
        let mut answer = match first_intact(log, request, size_max_bytes).await {
            Err(StorageError::SegmentReplaced { .. }) => continue,
            Err(StorageError::LogReplaced { .. }) => return Ok(RepairAnswer::nothing(request)),
            found => found?,
        };
        Limit::RepairAnswerBytes.count_if(|| answer.batches.len() >= size_max_bytes);
        let first = BatchHeader::parse(&answer.batches).map(|header| header.base_offset);
        if let Some(first) = first.ok().filter(|first| *first > request.from) {
            answer.bytes_before = original_bytes(log, request.from..first).await;
            answer.bytes_to_end = original_bytes(log, first..request.up_to).await;
        }
        let log = log.borrow();
        if log.origin() == origin {
            return Ok(RepairAnswer { origin, first_damaged: log.first_damaged(), ..answer });
        }
    }
}

async fn first_intact(
    log: &LogRef,
    request: RepairRequest,
    size_max_bytes: usize,
) -> Result<RepairAnswer, StorageError> {
    let mut from = request.from;
    loop {
        let (mut segment, wanted) = {
            let log = log.borrow();
            let end = if request.accepts_uncommitted { log.next_offset() } else { log.high_watermark };
            let up_to = request.up_to.min(end);
            if from >= up_to {
                return Ok(RepairAnswer::nothing(request));
            }
            if let Some(unread) = log.next_unread(from).filter(|unread| unread.header.base_offset <= from) {
                from = unread.header.next_offset();
                continue;
            }
            if log.tail.covers(from) {
                let end = log.next_unread(from).map_or(end, |unread| unread.header.base_offset.min(end));
                let mut found = log.tail.read(from, end, size_max_bytes);
                found.retain(|batch| BatchHeader::parse(batch).is_ok_and(|header| header.base_offset < up_to));
                return Ok(answer(request, from..from, found.concat().into()));
            }
            let Some(segment) = log.segment_for(from).filter(|_| !log.disk_state.lost) else {
                let in_memory = log.tail.front().map(|entry| entry.base_offset).filter(|first| *first > from);
                from = in_memory.unwrap_or(up_to);
                continue;
            };
            // In a rewritten segment, records that were deleted below the log start look like a compaction gap.
            let first =
                if segment.may_have_gaps { log.log_start.max(segment.base_offset) } else { segment.base_offset };
            if from < first {
                from = first;
                continue;
            }
            (segment, Wanted { group: log.group, from, up_to, size_max_bytes })
        };
        match read_segment(log, &mut segment, wanted).await {
            Ok(found) => return Ok(answer_from_segment(log, request, &segment, wanted, found.unwrap_or_default())),
            Err(error) if error.is_damage() => {
                from = log.borrow().extent_at(from).map_or(segment.next_offset, |extent| extent.offsets.end);
            }
            Err(error) => return Err(error),
        }
    }
}

fn answer_from_segment(
    log: &LogRef,
    request: RepairRequest,
    segment: &SegmentView,
    wanted: Wanted,
    found: Bytes,
) -> RepairAnswer {
    let mut log = log.borrow_mut();
    let mut answer = answer(request, wanted.from..wanted.up_to.min(segment.next_offset), found);
    answer.purged_up_to = log.purged_in(segment.base_offset..segment.next_offset);
    if segment.may_have_gaps && answer.up_to < request.up_to {
        log.damage.served_until = Some(after(log.shared.instant(), COMPACTION_HOLD_MS));
    }
    answer
}

/// An answer that ends with its last batch. Without batches it covers the gap `offsets`.
fn answer(request: RepairRequest, offsets: Range<KafkaOffset>, found: Bytes) -> RepairAnswer {
    let last = batches(&found).filter_map(Result::ok).last();
    let up_to = last.map_or(offsets.end, |batch| batch.header.next_offset());
    RepairAnswer { from: offsets.start, up_to, batches: found, ..RepairAnswer::nothing(request) }
}

/// The size of the batches in `offsets` as they were appended. Returns `None` if some are compacted or deleted, or if a
/// bound lies within damage.
async fn original_bytes(log: &LogRef, offsets: Range<KafkaOffset>) -> Option<u64> {
    let (views, mut bytes) = {
        let log = log.borrow();
        let first = log.segments.front().map_or(log.flushed.next_offset, |segment| segment.base_offset);
        if offsets.start < first || offsets.end > log.high_watermark {
            return None;
        }
        let overlapping =
            log.segments.iter().filter(|it| it.base_offset < offsets.end && it.content.next_offset > offsets.start);
        let unflushed = log.committed_batches().filter(|(header, _)| offsets.contains(&header.base_offset));
        let views: Vec<_> = overlapping.map(|segment| log.view(segment)).collect();
        (views, unflushed.map(|(_, batch)| batch.len() as u64).sum::<u64>())
    };
    for mut view in views {
        if view.may_have_gaps {
            return None;
        }
        let start = boundary(log, &mut view, offsets.start).await?;
        bytes += boundary(log, &mut view, offsets.end).await?.checked_sub(start)?;
    }
    Some(bytes)
}

/// The position at which `offset` starts, limited to the segment.
async fn boundary(log: &LogRef, view: &mut SegmentView, offset: KafkaOffset) -> Option<u64> {
    if offset <= view.base_offset {
        return Some(0);
    }
    if offset >= view.next_offset {
        return Some(view.size_bytes);
    }
    let extent = log.borrow().extent_at(offset);
    match extent {
        Some(extent) => (extent.offsets.start == offset).then_some(extent.bytes.start),
        None => position_of(log, view, offset).await,
    }
}

impl PartitionLog {
    pub(super) fn origin(&self) -> Origin {
        let mut state = Vec::new();
        for segment in self.segments.iter().filter(|segment| segment.rewritten.generation > 0) {
            state.put_i64_le(segment.base_offset.0);
            state.put_i64_le(segment.created.0);
            state.put_u64_le(segment.content.size_bytes);
            state.put_u32_le(segment.rewritten.generation);
            state.put_u32_le(segment.content.sums.map_or(0, |sums| sums.headers));
        }
        Origin { fingerprint: crc32c::crc32c(&state), cleaned_up_to: self.cleaned_up_to() }
    }

    fn first_damaged(&self) -> KafkaOffset {
        if self.disk_state.lost {
            return KafkaOffset::ZERO;
        }
        let extents = self.extents().into_iter().map(|(_, extent)| extent.offsets);
        extents
            .filter(|offsets| offsets.end > self.log_start)
            .map(|it| it.start)
            .next()
            .unwrap_or(KafkaOffset(i64::MAX))
    }
}
