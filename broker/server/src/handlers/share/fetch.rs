//! The owner's part of a ShareFetch: acquiring records and waiting for them.

use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use thalweg_coordinator::share::StateKey;
use thalweg_coordinator::share::partition::{Acquired, Read, Wanted};
use thalweg_model::CoreId;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;
use thalweg_replica::errors;
use thalweg_replica::shards::share_partitions::Hosted;
use thalweg_storage::log::{AbortedTransaction, Extent, LogRef, ReadStart, read_within};

use crate::clients::fetch::watch::Watch;
use crate::cores::Core;
use crate::handlers::stepwise::Pace;
use crate::reads::read::begin_read_ahead;
use crate::reads::watch::Registered;

/// Maximum reads of a partition when other members acquire the records first.
const ATTEMPTS_MAX: usize = 3;

/// The size of a read that only looks for the next deliverable record.
const SKIP_READ_BYTES: usize = 64 << 10;

/// One partition to read.
#[derive(Clone, Debug)]
pub struct Item {
    /// The partition's position in the response.
    pub slot: usize,
    pub group: GroupId,
    pub key: StateKey,
}

/// One owner's part of a fetch.
#[derive(Clone, Debug)]
pub struct Order {
    pub items: Vec<Item>,
    pub member: StrBytes,
    pub left: Left,
}

/// The part of a response that is still free.
#[derive(Clone, Copy, Debug)]
pub struct Left {
    pub wanted: Wanted,
    pub size_bytes: usize,
    /// Reserved on the connection's core.
    pub memory_bytes: usize,
}

impl Left {
    pub fn is_used_up(&self) -> bool {
        self.wanted.records_max <= 0 || self.size_bytes == 0
    }

    pub fn subtract(&mut self, got: &Got) {
        self.wanted.records_max -= got.record_count();
        self.size_bytes = if got.unread.is_some() { 0 } else { self.size_bytes.saturating_sub(got.size_bytes()) };
        self.memory_bytes = self.memory_bytes.saturating_sub(got.held_bytes);
    }
}

/// The result for one partition.
#[derive(Clone, Debug, Default)]
pub struct Got {
    pub slot: usize,
    pub error: Option<ErrorCode>,
    pub records: Vec<Bytes>,
    /// The partition of `records`.
    pub group: Option<GroupId>,
    /// The memory that `records` keeps allocated.
    pub held_bytes: usize,
    pub acquired: Vec<Acquired>,
    /// Records that the reserved memory was too small for. No later partition is read then.
    pub unread: Option<Extent>,
}

impl Got {
    pub fn size_bytes(&self) -> usize {
        self.records.iter().map(Bytes::len).sum()
    }

    pub fn record_count(&self) -> i64 {
        self.acquired.iter().map(|acquired| acquired.last - acquired.first + 1).sum()
    }

    pub fn is_news(&self) -> bool {
        self.error.is_some() || !self.acquired.is_empty()
    }
}

/// Acquires available records up to the limits in `order`. Does not wait for more.
pub async fn acquire(core: Core, order: Order) -> Vec<Got> {
    let (mut left, mut all) = (order.left, Vec::with_capacity(order.items.len()));
    let mut pace = Pace::default();
    for item in &order.items {
        pace.advance().await;
        if left.is_used_up() {
            break;
        }
        let got = acquire_one(&core, item, &order.member, left).await;
        let got = got.unwrap_or_else(|code| Got { slot: item.slot, error: Some(code), ..Got::default() });
        left.subtract(&got);
        all.push(got);
    }
    prove_acquired(&core, &mut all).await;
    all
}

/// Withholds the records of a leader that may have a successor, where the group may have accepted them.
async fn prove_acquired(core: &Core, all: &mut [Got]) {
    let delivering = all.iter_mut().filter(|got| !got.acquired.is_empty());
    let proofs: Vec<_> = delivering.filter_map(|got| Some((core.replicas.prove_leadership(got.group?), got))).collect();
    for (proof, got) in proofs {
        if let Err(code) = proof.await {
            *got = Got { slot: got.slot, error: Some(code), ..Got::default() };
        }
    }
}

async fn acquire_one(core: &Core, item: &Item, member: &StrBytes, left: Left) -> Result<Got, ErrorCode> {
    let hosted = core.share_partition(item.group, &item.key).await?;
    let settings = core.share_settings(&item.key.group);
    hosted.with(|share| share.set_limits(settings.limits))?;
    let mut got = Got { slot: item.slot, group: Some(item.group), ..Got::default() };
    for _ in 0..ATTEMPTS_MAX {
        let found = match read(core, &hosted, settings.read_committed, left.size_bytes, left.memory_bytes).await? {
            Reading::Found(found) => found,
            Reading::Unread(extent) => return Ok(Got { unread: Some(extent), ..got }),
            Reading::Nothing => break,
        };
        let start_before = hosted.with(|share| share.start_offset())?;
        got.acquired =
            hosted.with(|share| share.acquire(member, &found.offsets(), left.wanted, core.now().monotonic))?;
        core.coordination.shares.alarm.set(hosted.next_deadline());
        if let Some(last) = got.acquired.last() {
            got.records = up_to(found.chunks, KafkaOffset(last.last));
            got.held_bytes = found.window_bytes.max(got.size_bytes());
            core.recorder.note_fetched(item.group, got.size_bytes() as u64, got.record_count().unsigned_abs());
            break;
        }
        keep_progress(core, &hosted, start_before)?;
    }
    Ok(got)
}

/// Moves the start offset over markers and aborted records, when a member leaves and may have been the last to fetch.
pub(super) async fn skip_gaps(core: &Core, hosted: &Rc<Hosted>) -> Result<(), ErrorCode> {
    let read_committed = core.share_settings(&hosted.key.group).read_committed;
    let _memory = core.budgets.reads.for_search(&core.partition_here(hosted.group)?).await;
    for _ in 0..ATTEMPTS_MAX {
        let Reading::Found(found) = read(core, hosted, read_committed, SKIP_READ_BYTES, usize::MAX).await? else {
            break;
        };
        let start_before = hosted.with(|share| share.start_offset())?;
        hosted.with(|share| share.skip_gap(&found.offsets()))?;
        keep_progress(core, hosted, start_before)?;
        if !found.visible.is_empty() {
            break;
        }
    }
    Ok(())
}

/// No request waits for this write. After a failure the offsets are skipped again.
fn keep_progress(core: &Core, hosted: &Rc<Hosted>, start_before: i64) -> Result<(), ErrorCode> {
    if let Some(change) = hosted.with(|share| share.progress_since(start_before))? {
        drop(core.keep_share(hosted, change));
    }
    Ok(())
}

enum Reading {
    /// No offset is available.
    Nothing,
    /// The first batch needs more memory.
    Unread(Extent),
    Found(Found),
}

/// The batches of one read, which covers the offsets `from..until`.
struct Found {
    chunks: Vec<Bytes>,
    /// The memory of the window that the chunks are a slice of; 0 for batches of the tail.
    window_bytes: usize,
    from: KafkaOffset,
    until: KafkaOffset,
    visible: Vec<(i64, i64)>,
}

impl Found {
    fn offsets(&self) -> Read<'_> {
        Read { from: self.from.0, until: self.until.0, batches: &self.visible }
    }
}

/// Reads from the first available offset.
async fn read(
    core: &Core,
    hosted: &Rc<Hosted>,
    read_committed: bool,
    size_max_bytes: usize,
    memory_bytes: usize,
) -> Result<Reading, ErrorCode> {
    let Some((log, from, end)) = next_read(core, hosted, read_committed)? else { return Ok(Reading::Nothing) };
    if crate::reads::remote::awaits_store(core, &log, from) {
        return Ok(Reading::Nothing);
    }
    let extent = log.borrow().extent(from, end, size_max_bytes).unwrap_or_default();
    if extent.memory_min_bytes() > memory_bytes {
        return Ok(Reading::Unread(extent));
    }
    let start = ReadStart::new(&log.borrow(), from);
    let read = read_within(&log, from, end, size_max_bytes.min(memory_bytes), memory_bytes).await;
    let read = read.map_err(|error| errors::of_storage(&error))?;
    if let Some(first_batch_bytes) = read.oversized_bytes {
        return Ok(Reading::Unread(Extent { first_batch_bytes, ..extent }));
    }
    // The records were removed during the read. The empty result must not pass for a gap up to the end.
    let removed = Found { chunks: Vec::new(), window_bytes: 0, from, until: from, visible: Vec::new() };
    if read.out_of_range {
        return Ok(Reading::Found(removed));
    }
    begin_read_ahead(core, &log, &read);
    let window_bytes = if extent.window_bytes > 0 { read.held_bytes } else { 0 };
    let batches = headers(&read.batches);
    let until = batches.last().map_or(end, |batch| batch.next_offset().min(end));
    let aborted = if read_committed {
        start.aborted(&log, until).await.map_err(|error| errors::of_storage(&error))?
    } else {
        Some(Vec::new())
    };
    let Some(aborted) = aborted else { return Ok(Reading::Found(removed)) };
    Ok(Reading::Found(Found { chunks: read.batches, window_bytes, from, until, visible: visible(&batches, &aborted) }))
}

/// The range to read, if records may be available.
fn next_read(
    core: &Core,
    hosted: &Rc<Hosted>,
    read_committed: bool,
) -> Result<Option<(LogRef, KafkaOffset, KafkaOffset)>, ErrorCode> {
    let partition = core.partition_here(hosted.group)?;
    let (log, start, end) = {
        let partition = partition.borrow();
        let end = partition.end_for_share_groups(read_committed);
        (Rc::clone(&partition.log), partition.log_start_offset(), end)
    };
    if let Some(change) = hosted.with(|share| share.log_starts_at(start.0))? {
        drop(core.keep_share(hosted, change));
    }
    let from = hosted.with(|share| share.next_offset())?;
    Ok(from.filter(|from| *from < end.0).map(|from| (log, KafkaOffset(from), end)))
}

fn headers(chunks: &[Bytes]) -> Vec<BatchHeader> {
    let mut headers = Vec::new();
    for chunk in chunks {
        let mut rest = chunk.as_ref();
        while let Ok(header) = BatchHeader::parse(rest) {
            rest = rest.get(header.size_bytes()..).unwrap_or_default();
            headers.push(header);
        }
    }
    headers
}

/// The first and last offset of each deliverable batch. Skips markers, aborted transactions, and batches that
/// compaction has emptied.
fn visible(batches: &[BatchHeader], aborted: &[AbortedTransaction]) -> Vec<(i64, i64)> {
    let mut open: Vec<&AbortedTransaction> = aborted.iter().collect();
    let mut visible = Vec::with_capacity(batches.len());
    for batch in batches {
        let (first, last) = (batch.base_offset.0, batch.next_offset().0 - 1);
        if batch.attributes.is_control() {
            // The marker ends this producer's earliest open aborted transaction.
            let ended = open.iter().position(|it| it.producer == batch.producer_id && it.first_offset.0 <= first);
            ended.map(|index| open.remove(index));
            continue;
        }
        let is_aborted = batch.attributes.is_transactional()
            && open.iter().any(|it| it.producer == batch.producer_id && it.first_offset.0 <= first);
        if !is_aborted && batch.records_count > 0 {
            visible.push((first, last));
        }
    }
    visible
}

/// The batches up to the one with this offset.
fn up_to(chunks: Vec<Bytes>, last: KafkaOffset) -> Vec<Bytes> {
    let mut kept = Vec::with_capacity(chunks.len());
    for chunk in chunks {
        let mut size = 0;
        while let Some(header) = chunk.get(size..).and_then(|rest| BatchHeader::parse(rest).ok()) {
            if header.base_offset > last {
                break;
            }
            size += header.size_bytes();
        }
        if size == 0 {
            break;
        }
        kept.push(chunk.slice(..size.min(chunk.len())));
    }
    kept
}

/// Waits until a partition may have available records, or until the deadline. The watch is registered before this
/// function returns, so a cancellation may follow at once.
pub fn wait(core: Core, items: Vec<Item>, deadline: Instant, name: (CoreId, u64)) -> impl Future<Output = ()> {
    let registered = Registered::new(&core, name);
    async move {
        let watch = &registered.watch;
        loop {
            // Watch before checking, so that records that arrive in between are not missed.
            let seen = watch.signal.count();
            let some = may_any_give(&core, &items, watch).await;
            let left = deadline.saturating_duration_since(Instant::now());
            if some || left.is_zero() || watch.is_called_off() || core.shared.is_stopping() {
                break;
            }
            let _ = within(left, watch.signal.wait(seen)).await;
        }
        drop(registered);
    }
}

async fn may_any_give(core: &Core, items: &[Item], watch: &Watch) -> bool {
    let mut pace = Pace::default();
    for item in items {
        pace.advance().await;
        if may_give(core, item, watch) {
            return true;
        }
    }
    false
}

fn may_give(core: &Core, item: &Item, watch: &Watch) -> bool {
    let read_committed = core.share_settings(&item.key.group).read_committed;
    let end = core.with_partition(item.group, |partition| {
        partition.watchers.add_signal(&watch.signal);
        partition.end_for_share_groups(read_committed)
    });
    // A missing partition or share-partition ends the wait. The next read looks it up again and reports any error.
    let (Some(end), Some(hosted)) = (end, core.coordination.shares.get(item.group, &item.key.group)) else {
        return true;
    };
    hosted.watch(&watch.signal);
    hosted.with(|share| share.has_available(end.0)).unwrap_or(true)
}
