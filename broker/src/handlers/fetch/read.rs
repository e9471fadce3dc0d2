//! The owner's part of a fetch: reads the available records and waits for more until the client's deadline.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_model::CoreId;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, within};
use thalweg_storage::StorageError;
use thalweg_storage::log::{AbortedTransaction, LogRef, aborted_transactions};

use super::closest::{Reader, closer_replica};
use super::session::Wanted;
use crate::cores::Core;
use crate::errors;
use crate::partition::EpochCheck;
use crate::timeline::Spent;

/// One partition to read.
#[derive(Clone, Copy, Debug)]
pub struct Item {
    /// The partition's position in the response.
    pub slot: usize,
    pub group: GroupId,
    pub wanted: Wanted,
}

/// One owner's part of a fetch.
#[derive(Clone, Debug)]
pub struct Order {
    /// Shared between the connection's core and the owner.
    pub items: Arc<[Item]>,
    pub size_min_bytes: usize,
    pub size_max_bytes: usize,
    pub read_committed: bool,
    pub reader: Reader,
    pub deadline: Instant,
    /// The key that the connection's core uses to cancel the wait.
    pub watch: (CoreId, u64),
}

/// The result for one partition.
#[derive(Clone, Debug)]
pub struct Read {
    pub slot: usize,
    /// `None` after an error.
    pub group: Option<GroupId>,
    pub error: ErrorCode,
    pub high_watermark: i64,
    pub last_stable_offset: i64,
    pub log_start_offset: i64,
    pub divergence: Option<(LeaderEpoch, KafkaOffset)>,
    /// The preferred read replica. If it is set, no records were read.
    pub closer: Option<NodeId>,
    pub records: Vec<Bytes>,
    pub bytes: usize,
    /// More records exist but exceed the partition's or the response's size limit, so the fetch does not wait.
    pub is_full: bool,
    /// The transactions whose records a `read_committed` consumer must skip.
    pub aborted: Vec<AbortedTransaction>,
}

impl Read {
    /// Whether waiting for more would be of no use.
    pub fn is_settled(&self) -> bool {
        self.is_full || self.error != ErrorCode::None || self.divergence.is_some() || self.closer.is_some()
    }

    /// The number of records, without transaction markers.
    pub fn record_count(&self) -> u64 {
        let headers =
            self.records.iter().flat_map(|chunk| batches(chunk).map_while(Result::ok)).map(|batch| batch.header);
        headers.filter(|it| !it.attributes.is_control()).map(|it| u64::from(it.records_count.unsigned_abs())).sum()
    }
}

/// A cancellable wait.
#[derive(Default)]
pub struct Watch {
    pub signal: Rc<Signal>,
    called_off: Cell<bool>,
}

impl Watch {
    pub fn is_called_off(&self) -> bool {
        self.called_off.get()
    }

    pub fn call_off(&self) {
        self.called_off.set(true);
        self.signal.raise();
    }
}

/// One request's waits on other cores. Dropping this cancels them, so a disconnected client leaks no waits.
pub struct Waits {
    core: Rc<Core>,
    names: Vec<(CoreId, (CoreId, u64))>,
}

impl Waits {
    /// `names` has the waiting core and the key of each wait.
    pub fn new(core: &Rc<Core>, names: Vec<(CoreId, (CoreId, u64))>) -> Self {
        Self { core: Rc::clone(core), names }
    }

    pub fn call_off(&mut self) {
        for (owner, name) in self.names.drain(..) {
            self.core.tell(owner, move |core| core.call_off(name));
        }
    }

    /// Skips the cancellation after all owners have responded.
    pub fn are_over(mut self) {
        self.names.clear();
    }
}

impl Drop for Waits {
    fn drop(&mut self) {
        self.call_off();
    }
}

/// Reads until there is enough data, an error occurs or the deadline passes. The watch is registered before this
/// function returns, so a cancellation may follow at once.
pub(super) fn execute(core: Rc<Core>, order: Order) -> impl Future<Output = (Vec<Read>, Spent)> {
    let may_wait = order.size_min_bytes > 0 && Instant::now() < order.deadline;
    let watch = may_wait.then(Rc::<Watch>::default);
    if let Some(watch) = &watch {
        core.clients.watches.borrow_mut().insert(order.watch, Rc::clone(watch));
    }
    async move {
        let mut spent = Spent::default();
        let Some(watch) = watch else { return (read_all(&core, &order, &mut spent).await, spent) };
        let reads = wait_and_read(&core, &order, &watch, &mut spent).await;
        core.clients.watches.borrow_mut().remove(&order.watch);
        (reads, spent)
    }
}

async fn wait_and_read(core: &Rc<Core>, order: &Order, watch: &Watch, spent: &mut Spent) -> Vec<Read> {
    loop {
        // Watch before reading, so that records that arrive in between are not missed.
        let seen = watch.signal.count();
        for item in order.items.iter() {
            core.with_partition(item.group, |partition| partition.watch(&watch.signal));
        }
        let reads = read_all(core, order, spent).await;
        let bytes: usize = reads.iter().map(|read| read.bytes).sum();
        let settled = reads.iter().any(|read| read.is_settled());
        let now = Instant::now();
        let left = order.deadline.saturating_duration_since(now);
        if bytes >= order.size_min_bytes
            || settled
            || left.is_zero()
            || watch.is_called_off()
            || core.shared.is_stopping()
        {
            return reads;
        }
        // The wait may be long, and the next round reads the records again.
        drop(reads);
        // A timeout is not an error: the next round reads once more and returns.
        let _ = within(left, watch.signal.wait(seen)).await;
        spent.waited += now.elapsed();
    }
}

async fn read_all(core: &Rc<Core>, order: &Order, spent: &mut Spent) -> Vec<Read> {
    let mut room = order.size_max_bytes;
    let mut reads = Vec::with_capacity(order.items.len());
    let mut first = true;
    for item in order.items.iter() {
        let read = timed_if_pending(pin!(read_one(core, item, order, room, first)), &mut spent.device).await;
        room = room.saturating_sub(read.bytes);
        first = first && read.bytes == 0;
        reads.push(read);
    }
    reads
}

/// Adds the time for which a read waits for the drive. A read from memory costs no look at the clock.
async fn timed_if_pending(mut read: impl Future<Output = Read> + Unpin, time: &mut Duration) -> Read {
    if let Poll::Ready(read) = futures::poll!(&mut read) {
        return read;
    }
    let began = Instant::now();
    let read = read.await;
    *time += began.elapsed();
    read
}

/// Reads one partition. The first partition with data returns at least one batch, however large (KIP-74).
async fn read_one(core: &Rc<Core>, item: &Item, order: &Order, room: usize, first: bool) -> Read {
    let read_committed = order.read_committed;
    let (mut read, plan) = match prepare(core, item, order) {
        Ok(prepared) => prepared,
        Err(code) => return failed(item.slot, code),
    };
    let Some((log, from, end)) = plan else { return read };
    let limit = usize::try_from(item.wanted.max_bytes).unwrap_or(0).min(room);
    if limit == 0 && !first {
        read.is_full = true;
        return read;
    }
    let found = async {
        let result = thalweg_storage::log::read(&log, from, end, limit).await?;
        let bytes = result.size_bytes();
        if bytes <= limit || first {
            if read_committed && let Some(behind) = end_of(&result.batches) {
                read.aborted = aborted_transactions(&log, from, behind.min(end)).await?;
            }
            // The flag matters only below the minimum size.
            read.is_full = bytes < order.size_min_bytes && end_of(&result.batches).is_some_and(|behind| behind < end);
            (read.bytes, read.records) = (bytes, result.batches);
            core.with_partition(item.group, |partition| partition.note_traffic(bytes));
        } else {
            read.is_full = true;
        }
        Ok::<_, StorageError>(())
    };
    match found.await {
        Ok(()) => read,
        Err(error) => {
            let others = core.with_partition(item.group, |partition| partition.replicas().len() > 1);
            let code = if others == Some(true) { errors::of_storage(&error) } else { errors::of_last_copy(&error) };
            failed(item.slot, code)
        }
    }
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

type Plan = Option<(LogRef, KafkaOffset, KafkaOffset)>;

/// Validates the client's epochs and offset. Returns the range to read, if any.
fn prepare(core: &Core, item: &Item, order: &Order) -> Result<(Read, Plan), ErrorCode> {
    let partition = core.partition_here(item.group)?;
    let partition = partition.borrow();
    let wanted = &item.wanted;
    let believed = EpochCheck(LeaderEpoch(wanted.current_leader_epoch));
    if order.reader.takes_any_replica {
        partition.check_replica(believed)?;
    } else {
        partition.check_leader(believed)?;
    }
    let (high_watermark, stable) = (partition.high_watermark(), partition.last_stable_offset());
    let mut read = Read {
        slot: item.slot,
        group: Some(item.group),
        error: ErrorCode::None,
        high_watermark: high_watermark.0,
        last_stable_offset: stable.0,
        log_start_offset: partition.log_start_offset().0,
        divergence: None,
        closer: None,
        records: Vec::new(),
        bytes: 0,
        is_full: false,
        aborted: Vec::new(),
    };
    let from = KafkaOffset(wanted.fetch_offset);
    if partition.serves() {
        read.closer = closer_replica(core, &partition, &order.reader, from);
    } else {
        // Check the range first, so that a lagging follower does not report a divergence.
        partition.check_offset(from)?;
    }
    if read.closer.is_some() {
        return Ok((read, None));
    }
    read.divergence = partition.divergence(LeaderEpoch(wanted.last_fetched_epoch), from);
    if read.divergence.is_some() {
        return Ok((read, None));
    }
    partition.check_offset(from)?;
    let end = if order.read_committed { stable } else { high_watermark };
    let plan = (from < end).then(|| (Rc::clone(&partition.log), from, end));
    Ok((read, plan))
}

fn failed(slot: usize, code: ErrorCode) -> Read {
    Read {
        slot,
        group: None,
        error: code,
        high_watermark: -1,
        last_stable_offset: -1,
        log_start_offset: -1,
        divergence: None,
        closer: None,
        records: Vec::new(),
        bytes: 0,
        is_full: false,
        aborted: Vec::new(),
    }
}

/// The result for a rejected partition, such as an unknown one.
pub fn refused(slot: usize, code: ErrorCode) -> Read {
    failed(slot, code)
}

impl Core {
    /// Cancels a wait on behalf of the core that requested it.
    pub(super) fn call_off(&self, watch: (CoreId, u64)) {
        if let Some(watch) = self.clients.watches.borrow().get(&watch) {
            watch.call_off();
        }
    }

    /// Cancels all waits at shutdown.
    pub(crate) fn wake_all_watches(&self) {
        for watch in self.clients.watches.borrow().values() {
            watch.call_off();
        }
    }
}
