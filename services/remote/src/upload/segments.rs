//! Turns a range of a log into objects of its own, and records them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::pin::pin;

use bytes::Bytes;
use futures::{TryStreamExt as _, stream};
use thalweg_protocol::records::batches;
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{ObjectId, RemoteChange, RemoteSegment};
use thalweg_replica::orders::remote::{Done, Order, Standing};
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::object::{ObjectWriter, Part};
use tokio::sync::SemaphorePermit;

use super::{Member, Uploader};
use crate::limits::UPLOADS_PER_PARTITION_MAX;
use crate::{Error, Result, Site};

/// The objects of a table with an erasure deadline.
const OBJECTS_PER_TABLE_MIN: usize = 32;
pub(super) const TABLE_OBJECT_BYTES_MIN: usize = 256 << 10;

/// An object that is being written.
pub(crate) struct Draft<'a> {
    pub(crate) writer: ObjectWriter,
    in_flight: Member<'a, ObjectId>,
    memory: SemaphorePermit<'a>,
}

impl<S: Site> Uploader<S> {
    pub(crate) async fn draft(&self) -> Result<Draft<'_>> {
        let owner = self.shared.owner()?;
        if self.checked.get() != Some(owner) {
            self.shared.bucket.check_mark(owner).await?;
            self.checked.set(Some(owner));
        }
        let memory = self.objects.acquire().await.map_err(|_| Error::Moved)?;
        let id = self.shared.new_object(owner);
        self.in_flight.borrow_mut().insert(id);
        let writer = ObjectWriter::new(id, &self.shared.site.keys());
        Ok(Draft { writer, in_flight: Member(&self.in_flight, id), memory })
    }

    /// The object counts as in flight until the result is dropped.
    pub(crate) async fn put<'a>(&self, Draft { writer, in_flight, memory }: Draft<'a>) -> Result<Member<'a, ObjectId>> {
        self.shared.bucket.put_object(writer).await?;
        drop(memory);
        Ok(in_flight)
    }

    /// Empty if the rest of the range is a gap.
    pub(super) async fn read(&self, leader: &Standing, from: KafkaOffset, up_to: KafkaOffset) -> Result<Vec<Bytes>> {
        match self.shared.site.ask_leader(leader.group, leader.term, Order::Read { from, up_to }).await? {
            Done::Batches(chunks) => Ok(chunks),
            _ => Err(Error::unexpected_reply()),
        }
    }

    /// The facts about a range that has been read. Fails if compaction has rewritten it since `leader` was seen.
    pub(super) async fn part(&self, leader: &Standing, from: KafkaOffset, up_to: KafkaOffset) -> Result<Part> {
        let site = &self.shared.site;
        let Done::Aborts(aborted, stable_offset) =
            site.ask_leader(leader.group, leader.term, Order::Aborts { from, up_to }).await?
        else {
            return Err(Error::unexpected_reply());
        };
        let now = self.ask(leader, Order::Look).await?;
        if now.rewrites != leader.rewrites && now.compacted_end > from || now.log_start > from.max(leader.log_start) {
            return Err(Error::Moved);
        }
        let (topic_id, partition, created) = (leader.topic_id, leader.partition, TimestampMs(site.date_ms()));
        Ok(Part { topic_id, partition, offsets: from..up_to, aborted, stable_offset, created })
    }

    /// Fills an object as a log fills a segment.
    async fn fill(
        &self,
        leader: &Standing,
        from: KafkaOffset,
        up_to: KafkaOffset,
    ) -> Result<(Draft<'_>, RemoteSegment)> {
        let mut limit_bytes = self.shared.sizes.object_bytes;
        if leader.policy.is_tiered {
            // Retention deletes whole objects.
            limit_bytes = limit_bytes.min(leader.policy.segment_bytes as usize);
        } else if leader.policy.is_compacted {
            // A refresh uploads whole objects.
            limit_bytes = (leader.policy.segment_bytes as usize).clamp(self.shared.sizes.packed_bytes, limit_bytes);
            if leader.policy.has_erasure_deadline {
                // Each pass of compaction is followed by one.
                let share_bytes = leader.local_bytes as usize / OBJECTS_PER_TABLE_MIN;
                limit_bytes = limit_bytes.min(share_bytes.max(TABLE_OBJECT_BYTES_MIN));
            }
        }

        let (mut draft, mut next) = (self.draft().await?, from);
        'filling: while next < up_to {
            let chunks = self.read(leader, next, up_to).await?;
            if chunks.is_empty() {
                next = up_to;
            }
            for batch in chunks.iter().flat_map(|chunk| batches(chunk)) {
                let batch = batch.map_err(|error| Error::Unavailable(error.to_string()))?;
                if draft.writer.part_bytes() + batch.bytes.len() > limit_bytes && next > from {
                    break 'filling;
                }
                draft.writer.push(&batch.header, batch.bytes);
                next = batch.header.next_offset().min(up_to);
            }
        }
        let segment = draft.writer.end_part(self.part(leader, from, next).await?);
        Ok((draft, segment))
    }

    /// The uploaded segments in order. Later ones are read and sent while earlier ones are in flight.
    pub(super) fn uploads<'a>(
        &'a self,
        leader: &'a Standing,
        Range { start: from, end: up_to }: Range<KafkaOffset>,
        objects: usize,
    ) -> impl futures::TryStream<
        Ok = (RemoteSegment, Member<'a, ObjectId>),
        Error = Error,
        Item = Result<(RemoteSegment, Member<'a, ObjectId>)>,
    > {
        let at_once = Limit::Uploads.of(UPLOADS_PER_PARTITION_MAX);
        let drafts = stream::try_unfold((from, objects), move |(from, left)| async move {
            if from >= up_to || left == 0 {
                return Ok(None);
            }
            Limit::Uploads.count_if(|| objects - left >= at_once);
            let (draft, segment) = self.fill(leader, from, up_to).await?;
            Ok(Some(((draft, segment), (segment.next_offset, left - 1))))
        });
        let puts = drafts.map_ok(move |(draft, segment)| async move { Ok((segment, self.put(draft).await?)) });
        puts.try_buffered(at_once)
    }

    /// Continues the list. The caller holds the partition's lock.
    pub(super) async fn upload(&self, leader: &Standing, up_to: KafkaOffset, objects: usize) -> Result<()> {
        if !leader.can_continue_at(leader.remote_end) {
            return self.refresh(leader, &BTreeSet::new()).await;
        }
        self.upload_range(leader, leader.remote_end..up_to, objects).await
    }

    /// Replaces what the list has for these offsets. The caller holds the partition's lock.
    pub(super) async fn upload_range(
        &self,
        leader: &Standing,
        offsets: Range<KafkaOffset>,
        objects: usize,
    ) -> Result<()> {
        let holds_compaction = leader.compacted_end > offsets.start;
        let mut uploads = pin!(self.uploads(leader, offsets, objects));
        while let Some((segment, _in_flight)) = uploads.try_next().await? {
            self.record(leader, RemoteChange::Add(vec![segment])).await?;
        }

        if holds_compaction {
            self.ask(leader, Order::ReleaseCompaction).await?;
        }
        Ok(())
    }
}
