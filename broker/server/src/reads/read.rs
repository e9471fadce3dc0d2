//! The owner's part of a fetch: looks at partitions, leaves a watch on each, and reads those that have read limits.
//! It never waits for records or for memory.

use std::collections::HashSet;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use futures::StreamExt as _;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, batches, without_fillers};
use thalweg_protocol::{Few, KafkaOffset, LeaderEpoch};
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;
use thalweg_replica::errors;
use thalweg_replica::partition::{Changes, EpochCheck, Proof};
use thalweg_storage::StorageError;
use thalweg_storage::log::{
    AbortedTransaction, Extent, LogRef, MemoryRead, ReadResult, ReadStart, RemoteError, read_ahead, read_long,
};

use super::closest::closer_replica;
use super::remote::awaits_store;
use crate::clients::fetch::partition_set::Wanted;
use crate::clients::fetch::response_budget::{ReadLimits, ResponseBudget};
use crate::clients::fetch::result::{Offsets, Outcome, PartitionRead, Records};
use crate::clients::fetch::session::Reader;
use crate::cores::Core;
use crate::metrics::Spent;

const ABORTS_UNFILTERED_MAX: usize = 16;

/// The limit on one order's reads in flight. Each may also load a segment's index.
const READS_AT_ONCE_MAX: usize = 16;

/// One partition to look at.
#[derive(Clone, Copy, Debug)]
pub struct Item {
    /// The partition's slot in its [`crate::clients::fetch::partition_set::PartitionSet`].
    pub slot: usize,
    pub group: GroupId,
    pub wanted: Wanted,
    pub read_limits: Option<ReadLimits>,
}

/// One owner's part of a round.
#[derive(Debug)]
pub struct Order {
    pub items: Few<Item>,
    pub read_committed: bool,
    pub reader: Reader,
    pub changes: Arc<Changes>,
    /// Reserved in advance. If all records are in tails and fit here, the owner reads them without a second round.
    pub spare: Option<ResponseBudget>,
}

/// A partition with records for the client.
struct ReadablePartition {
    item: Item,
    offsets: Offsets,
    log: LogRef,
    start: ReadStart,
    end: KafkaOffset,
    extent: Extent,
}

impl ReadablePartition {
    fn from(&self) -> KafkaOffset {
        KafkaOffset(self.item.wanted.fetch_offset)
    }

    fn result_with(&self, outcome: Outcome) -> PartitionRead {
        PartitionRead { slot: self.item.slot, offsets: self.offsets, outcome }
    }
}

pub(crate) async fn execute(core: Core, order: Order) -> (Few<PartitionRead>, Spent) {
    let mut results = Few::with_capacity(order.items.len());
    let mut readables = Few::new();
    let mut unproven = Vec::new();
    for item in &order.items {
        let result = match look_at(&core, item, &order) {
            Ok(Found::Records(readable)) => {
                readables.push(readable);
                continue;
            }
            Ok(Found::None(offsets, outcome)) => PartitionRead { slot: item.slot, offsets, outcome },
            Err(code) => PartitionRead::failed(item.slot, code),
        };
        if moves_consumer(&result) && core.replicas.serves(item.group) {
            unproven.push((result, core.replicas.prove_leadership(item.group)));
        } else {
            results.push(result);
        }
    }
    if let Some(budget) = order.spare {
        allot_spare(&mut readables, budget);
    }
    let mut slow = Vec::new();
    for readable in readables {
        match readable.item.read_limits {
            None => results.push(readable.result_with(Outcome::Available(readable.extent))),
            Some(read_limits) => match read_tail(&readable, read_limits).filter(|_| !order.read_committed) {
                Some(result) => results.push(readable.result_with(deliver(&core, &readable, read_limits, result))),
                None => slow.push((readable, read_limits)),
            },
        }
    }

    // Both are boxed, because the usual fetch would copy their futures' bytes several times.
    let mut spent = Spent::default();
    if !slow.is_empty() {
        spent = Box::pin(read_concurrently(&core, slow, order.read_committed, &mut results)).await;
    }
    if !unproven.is_empty() {
        Box::pin(await_proofs(unproven, &mut results)).await;
    }
    (results, spent)
}

/// Whether the consumer gives up its position. A deposed leader would cause that for records of its successor.
fn moves_consumer(result: &PartitionRead) -> bool {
    matches!(result.outcome, Outcome::Failed(ErrorCode::OffsetOutOfRange) | Outcome::Diverged(..))
}

async fn await_proofs(unproven: Vec<(PartitionRead, Proof)>, results: &mut Few<PartitionRead>) {
    for (result, proof) in unproven {
        match proof.await {
            Ok(()) => results.push(result),
            Err(code) => results.push(PartitionRead::failed(result.slot, code)),
        }
    }
}

fn allot_spare(readables: &mut [ReadablePartition], mut budget: ResponseBudget) {
    let needed_bytes: usize = readables.iter().map(|readable| readable.extent.memory_bytes()).sum();
    if needed_bytes <= budget.memory_bytes() && readables.iter().all(|readable| readable.extent.window_bytes == 0) {
        for ReadablePartition { item, extent, .. } in readables {
            item.read_limits = budget.allot(extent, item.wanted.size_max_bytes()).ok();
        }
    }
}

fn read_tail(readable: &ReadablePartition, read_limits: ReadLimits) -> Option<ReadResult> {
    match readable.log.borrow().read_from_memory(readable.from(), readable.end, read_limits.size_max_bytes) {
        MemoryRead::Hit(batches) => Some(ReadResult::of_tail(batches)),
        MemoryRead::Miss | MemoryRead::OutOfRange => None,
    }
}

/// Returns the time spent waiting for the drive. Reads from memory cost no look at the clock.
async fn read_concurrently(
    core: &Core,
    readables: Vec<(ReadablePartition, ReadLimits)>,
    read_committed: bool,
    results: &mut Few<PartitionRead>,
) -> Spent {
    let reads = readables.into_iter().map(async |(readable, read_limits)| {
        let reading = read(core, &readable, read_limits, read_committed);
        let is_remote = readable.log.borrow().remote_segment_for(readable.from()).is_some();
        let outcome =
            if is_remote { within(core.config().remote.fetch_wait, reading).await } else { Some(reading.await) };
        match outcome.unwrap_or_else(|| Err(RemoteError::Unavailable(String::new()).into())) {
            Ok(outcome) => readable.result_with(outcome),
            Err(StorageError::Remote(RemoteError::Unavailable(_))) => {
                look_again_later(core, readable.item.group);
                readable.result_with(Outcome::AtEnd)
            }
            Err(error) => PartitionRead::failed(readable.item.slot, error_code(core, readable.item.group, &error)),
        }
    });
    let all = futures::stream::iter(reads).buffer_unordered(READS_AT_ONCE_MAX);
    let mut all = pin!(all.map(|result| results.push(result)).count());
    if futures::poll!(&mut all).is_ready() {
        return Spent::default();
    }
    let began = Instant::now();
    all.await;
    Spent { device: began.elapsed(), ..Spent::default() }
}

async fn read(
    core: &Core,
    readable: &ReadablePartition,
    read_limits: ReadLimits,
    read_committed: bool,
) -> Result<Outcome, StorageError> {
    let (log, from) = (&readable.log, readable.from());
    let result = read_long(log, from, readable.end, read_limits.size_max_bytes, read_limits.memory_bytes).await?;
    begin_read_ahead(core, log, &result);
    let mut outcome = deliver(core, readable, read_limits, result);
    if let Outcome::Records(records) = &mut outcome
        && let Some(after) = read_committed.then(|| end_of(&records.chunks)).flatten()
    {
        // The change that has removed the records also fires the watch.
        let Some(aborted) = readable.start.aborted(log, after.min(readable.end)).await? else {
            return Ok(Outcome::AtEnd);
        };
        records.aborted = concerning(&records.chunks, aborted);
    }
    Ok(outcome)
}

/// Shortens a long list to the producers that have a batch among the records. Any number of other transactions can span
/// those, and only the records' memory is reserved.
fn concerning(chunks: &[Bytes], mut aborted: Vec<AbortedTransaction>) -> Vec<AbortedTransaction> {
    if aborted.len() > ABORTS_UNFILTERED_MAX {
        let batches = chunks.iter().flat_map(|chunk| batches(chunk).flatten());
        let producers: HashSet<_> = batches.map(|batch| batch.header.producer_id).collect();
        aborted.retain(|aborted| producers.contains(&aborted.producer));
        aborted.shrink_to_fit();
    }
    aborted
}

/// The store is slow or away. That is no error for a consumer, whose fetch just has no records.
fn look_again_later(core: &Core, group: GroupId) {
    let core = core.clone();
    let task = async move {
        thalweg_reactor::sleep(core.config().remote.fetch_wait).await;
        core.with_partition(group, |partition| partition.watchers.wake());
    };
    thalweg_reactor::spawn(task).detach();
}

/// Loads the window after `result` in the background, if its reader is about to need it.
pub(crate) fn begin_read_ahead(core: &Core, log: &LogRef, result: &ReadResult) {
    let next = result.ahead.filter(|next| !core.shared.is_stopping() && !awaits_store(core, log, *next));
    if let Some(read) = next.and_then(|next| read_ahead(log, next)) {
        thalweg_reactor::spawn(read).detach();
    }
}

fn deliver(core: &Core, readable: &ReadablePartition, read_limits: ReadLimits, result: ReadResult) -> Outcome {
    let size_bytes = result.size_bytes();
    // A read exceeds its limit only with a single batch.
    let unfit_bytes = (size_bytes > read_limits.size_max_bytes && !read_limits.is_first).then_some(size_bytes);
    if let Some(first_batch_bytes) = result.oversized_bytes.or(unfit_bytes) {
        return Outcome::Available(Extent { first_batch_bytes, is_cut: true, ..readable.extent });
    }
    // Compaction has removed the rest, or the log start has moved. The latter also fires the watch.
    if size_bytes == 0 {
        return Outcome::AtEnd;
    }
    let (group, held_bytes) = (readable.item.group, result.held_bytes);
    core.with_partition(group, |partition| partition.note_traffic(size_bytes));
    let (chunks, size_bytes) = if readable.log.borrow().may_have_fillers() {
        let chunks = without_fillers(result.batches);
        let size_bytes = chunks.iter().map(Bytes::len).sum();
        (chunks, size_bytes)
    } else {
        (result.batches, size_bytes)
    };
    Outcome::Records(Records { group, chunks, size_bytes, held_bytes, end: readable.end, aborted: Vec::new() })
}

fn error_code(core: &Core, group: GroupId, error: &StorageError) -> ErrorCode {
    let has_others = core.with_partition(group, |partition| partition.replicas().len() > 1);
    if has_others == Some(true) { errors::of_storage(error) } else { errors::of_last_copy(error) }
}

/// The offset after the last of these batches.
fn end_of(batches: &[Bytes]) -> Option<KafkaOffset> {
    let (mut rest, mut behind) = (batches.last()?.as_ref(), None);
    while let Ok(header) = BatchHeader::parse(rest) {
        behind = Some(header.next_offset());
        rest = rest.get(header.size_bytes()..).unwrap_or_default();
    }
    behind
}

enum Found {
    Records(ReadablePartition),
    None(Offsets, Outcome),
}

/// Validates the client's epochs and offset. The watch is set in the same step, so no later change is missed.
fn look_at(core: &Core, item: &Item, order: &Order) -> Result<Found, ErrorCode> {
    let partition = core.partition_here(item.group)?;
    partition.borrow_mut().watchers.add(&order.changes, item.slot);
    let (partition, wanted) = (partition.borrow(), &item.wanted);
    let believed = EpochCheck(LeaderEpoch(wanted.current_leader_epoch));
    // A follower on slow drives falls behind, so its consumers return to the leader.
    if order.reader.takes_any_replica && !core.replicas.drives.borrow().own.stands_back {
        partition.check_replica(believed)?;
    } else {
        partition.check_leader(believed)?;
    }
    let (high_watermark, stable) = (partition.high_watermark(), partition.last_stable_offset());
    let offsets = Offsets {
        high_watermark: high_watermark.0,
        last_stable_offset: stable.0,
        log_start_offset: partition.log_start_offset().0,
    };
    let from = KafkaOffset(wanted.fetch_offset);
    // An error would reset the consumer, perhaps past records. A further link must learn of the new copy.
    if partition.is_recopying_to(from) && !order.reader.is_link {
        return Ok(Found::None(offsets, Outcome::AtEnd));
    }
    if !partition.serves() {
        // A deposed leader can lack the records of its successor.
        let is_ahead = from > partition.log.borrow().next_offset()
            || partition.divergence(LeaderEpoch(wanted.last_fetched_epoch), from).is_some();
        if is_ahead && !partition.is_known_as_follower(believed) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        // Check the range first, so that a lagging follower does not report a divergence.
        partition.check_offset(from)?;
    } else if let Some(node) = closer_replica(core, &partition, &order.reader, from) {
        return Ok(Found::None(offsets, Outcome::Redirected(node)));
    }
    if let Some((epoch, end)) = partition.divergence(LeaderEpoch(wanted.last_fetched_epoch), from) {
        // A response cannot name an unknown epoch, so it would look empty.
        if epoch == LeaderEpoch::NONE {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        return Ok(Found::None(offsets, Outcome::Diverged(epoch, end)));
    }
    partition.check_offset(from)?;
    let visible_end = if order.read_committed { stable } else { high_watermark };
    let end = if order.reader.is_link { visible_end.min(partition.committed_offset()) } else { visible_end };
    if from < end && awaits_store(core, &partition.log, from) {
        return Ok(Found::None(offsets, Outcome::AtEnd));
    }
    let extent = partition.log.borrow().long_extent(from, end, wanted.size_max_bytes());
    let start = ReadStart::new(&partition.log.borrow(), from);
    let readable =
        |extent| ReadablePartition { item: *item, offsets, log: Rc::clone(&partition.log), start, end, extent };
    Ok(extent.map(readable).map_or(Found::None(offsets, Outcome::AtEnd), Found::Records))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::records::BatchBuilder;
    use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};

    use super::*;

    #[test]
    fn a_long_list_of_aborts_keeps_only_the_records_producers() {
        let mut batch = BatchBuilder::new().with_producer(ProducerId(7), ProducerEpoch(0), 0).transactional();
        batch.push(TimestampMs(0), None, Some(b"aborted"), &[]).unwrap();
        let spanning = |producer| AbortedTransaction {
            producer: ProducerId(producer),
            first_offset: KafkaOffset::ZERO,
            last_offset: KafkaOffset(1000 + producer),
            last_stable_offset: KafkaOffset::ZERO,
        };

        let chunks = [batch.build().unwrap().freeze()];
        assert_eq!(concerning(&chunks, (0..1000).map(spanning).collect()), [spanning(7)]);
    }
}
