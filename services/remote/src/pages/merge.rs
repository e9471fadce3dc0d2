//! Copies adjacent small objects into one. Each segment stays a part of its own, so retention keeps its precision.

use thalweg_protocol::records::batches;
use thalweg_raft_types::remote::{Extent, RemoteSegment, SegmentList};
use thalweg_storage::object::{ObjectWriter, Part};

use crate::bucket::Bucket;
use crate::{Error, Result, Site};

/// An object is small if this many of its size fit a merged one.
const SMALL_PER_OBJECT: u64 = 8;
/// Fewer objects are not worth their copy.
const RUN_MIN: usize = 4;
/// An object stays until its last part expires, so its parts are no further apart than `segment.ms` allows by default.
const RUN_TIME_MAX_MS: u64 = 7 * 24 * 3_600_000;

/// The runs of segments from the position `from` on that each become one object. Sans-IO.
///
/// Another cluster's objects are left alone, because a copy would not free them.
pub(super) fn small_runs(list: &SegmentList, from: usize, owner: u64, object_bytes: u64) -> Vec<SegmentList> {
    let extents = list.extents();
    let mut runs = Vec::new();
    let mut run = SegmentList::default();

    for (position, extent) in extents.iter().enumerate().skip(from) {
        let shares_with = |other: usize| extents.get(other).map(Extent::object) == Some(extent.object());
        let is_merged = position.checked_sub(1).is_some_and(shares_with) || shares_with(position + 1);
        let is_small = extent.as_segment().is_some() && extent.size_bytes() <= object_bytes / SMALL_PER_OBJECT;
        if is_merged || !is_small || extent.object().owner != owner {
            continue;
        }

        let is_near =
            run.first().is_some_and(|first| first.created().0.abs_diff(extent.created().0) <= RUN_TIME_MAX_MS);
        let fits = run.size_bytes() + extent.size_bytes() <= object_bytes;
        if !is_near || !fits || run.end() != extent.base_offset() {
            runs.push(std::mem::take(&mut run));
        }
        run.push(extent.clone());
    }

    runs.push(run);
    runs.retain(|run| run.extents().len() >= RUN_MIN);
    runs
}

/// Adds a segment's batches to the object as one part. Returns the segment at that place, or `None` if its blocks
/// exceed `room_bytes`: a segment can be a small rest of a large part.
pub(super) async fn copy<S: Site>(
    bucket: &Bucket<S>,
    segment: &RemoteSegment,
    writer: &mut ObjectWriter,
    room_bytes: u64,
) -> Result<Option<RemoteSegment>> {
    let index = bucket.index(segment).await?;
    let spans: Vec<_> = index.blocks.iter().map(|block| block.span).collect();
    if spans.iter().map(|span| u64::from(span.len)).sum::<u64>() > room_bytes {
        return Ok(None);
    }

    let offsets = segment.base_offset..segment.next_offset;
    for block in bucket.open(segment, &spans).await? {
        for batch in batches(&block) {
            let batch = batch.map_err(Error::unreadable(&segment.object))?;
            if batch.header.next_offset() > offsets.start && batch.header.base_offset < offsets.end {
                writer.push(&batch.header, batch.bytes);
            }
        }
    }

    let mut aborted = index.aborted;
    aborted.retain(|transaction| offsets.contains(&transaction.last_offset));
    Ok(Some(writer.end_part(Part {
        topic_id: index.topic_id,
        partition: index.partition,
        offsets,
        aborted,
        stable_offset: segment.stable_offset,
        created: segment.created,
    })))
}
