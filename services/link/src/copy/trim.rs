//! Cuts a partition back, for a failover, a failback or a new copy. The records that this costs go to a topic of their
//! own first.

use std::ops::Range;

use bytes::Bytes;
use thalweg_messages::link::{CutStep, End, Stage};
use thalweg_model::metadata::{ClusterLevel, LinkChange};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchBuilder, BatchView, DECOMPRESSED_SIZE_MAX_BYTES, RecordError, batches};
use thalweg_raft_types::{Limit, Rewind};
use thalweg_replica::orders::mirror::{Done, Order};
use thalweg_service::cut::{Terms, survey};

use super::copied::{self, Copied, OFFSET_HEADER, PARTITION_HEADER, PRODUCER_HEADER};
use super::scan::Scan;
use super::{Replica, aside};
use crate::{Error, Result, Site};

const BATCH_BYTES: usize = 512 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Goal {
    pub(super) end: End,
    /// The records before the end are removed too, because they are copied again.
    pub(super) starts_over: bool,
    /// The source's end when the return was planned, which a new copy must reach.
    pub(super) source_end: i64,
    /// The mirror keeps records that its source has deleted.
    pub(super) is_archive: bool,
}

/// Returns once nothing is left to remove. A rewind ends the leader's epoch, so the next leader gets that far.
pub(super) async fn trim(site: &impl Site, replica: &Replica, stage: Stage, goal: Goal) -> Result<()> {
    let Goal { end, starts_over, source_end, is_archive } = goal;
    let position = replica.look(site, Order::Rest(stage)).await?;
    let is_returning = stage == Stage::Returning;
    // A failover aborts the open transactions, whose records go aside too.
    let aborts = !is_returning && position.end.stable < position.end.offset;
    if position.end.offset <= if starts_over { 0 } else { end.offset } && !aborts {
        return Ok(());
    }
    // Any replica may have compacted under an earlier policy. A node below level 7 reports its sealed segments even if
    // it never has, so such a cluster goes by the leader's log.
    let has_safeguards = site.image().level >= ClusterLevel::SAFEGUARDS;
    let mut replaced_end = 0;
    if is_returning && (has_safeguards || position.is_compacted || position.compacted_end > 0) {
        replaced_end = position.compacted_end.max(compacted_end(site, replica, position.end.offset).await?);
    }
    let offsets = end.stable.min(position.end.stable).max(position.log_start)..position.end.offset;
    let mut scan = scan(site, replica, &offsets, Scan::new(KafkaOffset(end.offset), !is_returning)).await?;
    let (offset, open) = match scan.cut.clone() {
        Some(cut) => cut,
        // Only deleted records follow the end.
        None if is_returning => (KafkaOffset(end.offset), Default::default()),
        None if aborts => {
            // This may follow a rewind, which has set the same transactions aside.
            let copied = copied::read(site, &replica.topic, replica.index).await?;
            scan.end_at(KafkaOffset(position.end.offset));
            return set_aside_lost(site, replica, &offsets, &scan, &copied).await;
        }
        None => return Ok(()),
    };

    let may_be_compacted = is_returning && (position.is_compacted || replaced_end > 0);
    let rewind = Rewind { offset, may_be_compacted, open: open.into_iter().collect() };
    if is_returning && has_safeguards {
        let removed = end.offset.max(position.log_start)..position.end.offset;
        // The scan shows no transaction whose records are all deleted.
        let stable = (position.log_start == 0 || rewind.stable_offset() < offset).then(|| rewind.stable_offset());
        note_given_up(site, replica, removed, stable).await?;
    }
    let is_replaced = replaced_end > rewind.stable_offset().0;
    let empties = is_returning && (starts_over || is_replaced || position.log_start > offset.0);
    // An archive's lost records go aside with all its others.
    if !(empties && is_archive) {
        set_aside_lost(site, replica, &offsets, &scan, &Copied::new()).await?;
    }
    if empties {
        // The shared records may be incomplete, so all are copied again.
        return empty(site, replica, Emptying { stage, end: position.end.offset, source_end, is_archive }).await;
    }

    assert!(rewind.offset.0 < position.end.offset, "a rewind to {} removes nothing", rewind.offset);
    assert!(is_returning || rewind.offset.0 >= end.offset, "a failover removes records of its cut");
    order_rewind(site, replica, stage, position.end.offset, rewind).await
}

/// Lets a later recovery recognise segments that still have these records. `stable` is that of the remaining ones.
async fn note_given_up(
    site: &impl Site,
    replica: &Replica,
    removed: Range<i64>,
    stable: Option<KafkaOffset>,
) -> Result<()> {
    let epoch_at = async |offset| -> Result<Option<i32>> {
        let read = Reader(offset..removed.end).next(site, replica).await?.unwrap_or_default();
        Ok(each_batch(&read).next().map(|batch| batch.header.leader_epoch.0))
    };
    let Some(first) = epoch_at(removed.start).await? else { return Ok(()) };
    let epochs = (first, epoch_at(removed.end - 1).await?.unwrap_or(first));
    let give_up = LinkChange::GiveUp {
        id: replica.topic_id,
        partition: replica.index,
        epochs,
        stable: stable.map(|stable| stable.0),
    };
    site.submit(vec![give_up.into()]).await
}

/// A mirror's partition that is copied again from its source's start.
#[derive(Clone, Copy)]
pub(super) struct Emptying {
    pub(super) stage: Stage,
    /// The log must end here.
    pub(super) end: i64,
    /// The new copy is unfinished before this offset.
    pub(super) source_end: i64,
    /// As in [`Goal`].
    pub(super) is_archive: bool,
}

/// Removes all records. That ends this leader's epoch, so the result is always an error.
pub(super) async fn empty(site: &impl Site, replica: &Replica, emptying: Emptying) -> Result<()> {
    let Emptying { stage, end, source_end, is_archive } = emptying;
    assert!(stage != Stage::Cutting, "a failover removes records of its cut");

    // The new copy lacks all that the source has deleted by then.
    if is_archive {
        let (topic, partition) = (&*replica.topic, replica.index);
        tracing::warn!(topic, partition, "a link sets all records of a partition aside, and copies it again");
        let scan = scan(site, replica, &(0..end), Scan::new(KafkaOffset::ZERO, false)).await?;
        set_aside_lost(site, replica, &(0..end), &scan, &Copied::new()).await?;
    }

    // A failover must know that the new copy is unfinished, also after an election and without the source. Below level 7
    // the metadata cannot hold that. A following mirror is then emptied only before its `may_skip_to`, which tells the
    // same, or if its topic is purged.
    if site.image().level >= ClusterLevel::SAFEGUARDS && source_end > 0 {
        let recopy = LinkChange::Recopy { id: replica.topic_id, partition: replica.index, end: source_end };
        site.submit(vec![recopy.into()]).await?;
    }

    let rewind = Rewind { offset: KafkaOffset::ZERO, may_be_compacted: false, open: Vec::new() };
    order_rewind(site, replica, stage, end, rewind).await
}

async fn order_rewind(site: &impl Site, replica: &Replica, stage: Stage, end: i64, rewind: Rewind) -> Result<()> {
    let (topic, partition) = (&*replica.topic, replica.index);
    tracing::warn!(topic, partition, from = end, to = %rewind.offset, "a link rewinds a partition");
    replica.order(site, Order::Rewind { stage, end, rewind }).await?;
    Err(Error::Moved)
}

async fn scan(site: &impl Site, replica: &Replica, offsets: &Range<i64>, mut scan: Scan) -> Result<Scan> {
    let mut reader = Reader(offsets.clone());
    while let Some(read) = reader.next(site, replica).await? {
        each_batch(&read).for_each(|batch| scan.add(&batch));
    }
    Ok(scan)
}

async fn set_aside_lost(
    site: &impl Site,
    replica: &Replica,
    offsets: &Range<i64>,
    scan: &Scan,
    copied: &Copied,
) -> Result<()> {
    let mut reader = Reader(offsets.clone());
    let mut writer = aside::Writer::default();
    while let Some(read) = reader.next(site, replica).await? {
        let mut from = Some(KafkaOffset::ZERO);
        while let Some(offset) = from {
            let copies = copies(&read, scan, copied, replica.index, offset);
            let Copies { batches, rest_from } = copies.map_err(|error| Error::Unavailable(error.to_string()))?;
            for copy in batches {
                writer.append(site, replica, copy).await?;
            }
            from = rest_from;
        }
    }
    Ok(())
}

/// The furthest compaction among a majority of the replicas, which seal their segments at different offsets.
/// A replica that is further than the rewind must discard its log, and only a minority may do that.
async fn compacted_end(site: &impl Site, replica: &Replica, end: i64) -> Result<i64> {
    let (image, mut nodes) = (site.image(), site.members().await.up);
    let info = image.partition_of_group(replica.group).ok_or(Error::Moved)?;
    nodes.retain(|node| info.replicas.contains(node));
    let answers = survey(site, &nodes, CutStep::Compaction { group: replica.group.0, end }).await;
    let too_few = || Error::Unavailable("the rewind waits for a majority of the replicas".to_owned());
    Terms::of(&answers.terms).current(info).and(answers.compacted_end).ok_or_else(too_few)
}

/// Reads the batches between two offsets, without those that the mirror's own retention deletes meanwhile.
struct Reader(Range<i64>);

impl Reader {
    async fn next(&mut self, site: &impl Site, replica: &Replica) -> Result<Option<Vec<Bytes>>> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let Done::Batches(read) = replica.order(site, Order::Read { from: self.0.start }).await? else {
            return Err(Error::unexpected_reply());
        };
        self.0.start = each_batch(&read).last().map_or(self.0.end, |last| last.header.next_offset().0);
        Ok(Some(read))
    }
}

fn each_batch(chunks: &[Bytes]) -> impl Iterator<Item = BatchView<'_>> {
    chunks.iter().flat_map(|chunk| batches(chunk).map_while(Result::ok))
}

/// A read can decompress to gigabytes, so its copies are built and appended so many batches at a time.
const COPIES_AT_ONCE_MAX: usize = 16;

struct Copies {
    batches: Vec<Bytes>,
    /// The offset at which the next copies of the same read begin.
    rest_from: Option<KafkaOffset>,
}

/// The lost records among these from an offset on, each with headers that say where it was.
fn copies(
    read: &[Bytes],
    scan: &Scan,
    copied: &Copied,
    partition: i32,
    from: KafkaOffset,
) -> Result<Copies, RecordError> {
    let (mut built, mut builder, partition) = (Vec::new(), BatchBuilder::new(), partition.to_string());
    let unread = each_batch(read).filter(|batch| batch.header.next_offset() > from);
    for (batch, state) in unread.filter_map(|batch| Some((batch, scan.loss(&batch.header)?))) {
        let producer = batch.header.attributes.is_transactional().then(|| batch.header.producer_id.0.to_string());
        for record in batch.records(DECOMPRESSED_SIZE_MAX_BYTES)? {
            let record = record?;
            if record.offset < from || copied.contains(&(batch.header.producer_id, record.offset, record.timestamp)) {
                continue;
            }
            if built.len() == COPIES_AT_ONCE_MAX {
                return Ok(Copies { batches: built, rest_from: Some(record.offset) });
            }

            let offset = record.offset.to_string();
            let own = [(PARTITION_HEADER, &*partition), (OFFSET_HEADER, &offset), ("thalweg.state", state)];
            let own = producer.as_deref().map(|producer| (PRODUCER_HEADER, producer)).into_iter().chain(own);
            let headers = record.headers.iter().map(|(name, value)| (name.as_ref(), value.as_deref()));
            let headers: Vec<_> = headers.chain(own.map(|(name, it)| (name.as_bytes(), Some(it.as_bytes())))).collect();
            builder.push(record.timestamp, record.key.as_deref(), record.value.as_deref(), &headers)?;
            if Limit::SetAsideBytes.is_reached(builder.size_bytes(), BATCH_BYTES) {
                built.push(std::mem::take(&mut builder).build()?.freeze());
            }
        }
    }
    if !builder.is_empty() {
        built.push(builder.build()?.freeze());
    }
    Ok(Copies { batches: built, rest_from: None })
}
