//! Log compaction keeps only the newest record of each key, as Kafka does (`LogCleaner`, `Cleaner`).
//!
//! A pass reads the dirty segments into a bounded map of each key's newest offset. It then rewrites all segments up to
//! the map's end through a pure [`filter`]. The next pass continues from there. Offsets never change, so removed
//! records leave gaps.
//!
//! - **Invariant:** the newest segment is compacted only if it is sealed and overdue. The last batch of a pass keeps
//!   its header, so the log's end stays.
//! - **Invariant:** only transactions whose end is in the log are compacted, or aborted records would replace earlier
//!   ones.
//! - **Invariant:** segments are replaced oldest first, so a tombstone outlasts the records that it deletes.

use std::cell::Cell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;

use self::filter::{Filter, Kept, LastBatches};
use self::key_map::KeyMap;
pub(super) use self::output::Output;
use self::plan::Cleanable;
use self::survey::{Survey, map_keys};
use self::transactions::MarkerWalk;
use super::pools::Pool;
use super::read::piece::{Scan, SegmentView};
use super::segment::Rewritten;
use super::transactions::Control;
use super::transactions::lookup::load_transaction_index;
use super::{AbortedTransaction, CoreShared, FileKind, LogRef, Segment, cleaned_path};
use crate::error::StorageError;
use crate::io::yield_now;
use crate::time::Moment;

mod filter;
mod key_map;
pub(super) mod output;
pub(crate) mod plan;
mod survey;
mod swap;
mod transactions;

pub(crate) use self::swap::{CompactionState, Swaps, settle_swaps};

const SCAN_CHUNK_BYTES: usize = 512 << 10;
/// Bytes after which the core's other tasks get a turn.
const BYTES_PER_TURN: usize = 64 << 10;
/// The same within a batch.
const RECORDS_PER_TURN: usize = 128;

/// The resources of compaction on one core.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct CompactionBudget {
    /// `log.cleaner.enable`
    pub enabled: bool,
    /// This core's share of `log.cleaner.dedupe.buffer.size`.
    pub key_map_bytes: usize,
    /// All of it. A pass whose share is too small borrows what the other cores do not use.
    pub node_key_map_bytes: usize,
    /// `log.cleaner.io.buffer.load.factor`
    pub key_map_load_factor: f64,
    /// The size of a write, from `log.cleaner.io.buffer.size`.
    pub write_size_bytes: usize,
    /// `log.cleaner.io.max.bytes.per.second`, which the running passes of all cores share.
    pub bytes_per_second_max: f64,
    /// `log.cleaner.backoff.ms`
    pub backoff_ms: u64,
}

impl Default for CompactionBudget {
    fn default() -> Self {
        Self {
            enabled: true,
            key_map_bytes: 128 << 20,
            node_key_map_bytes: 0,
            key_map_load_factor: 0.9,
            write_size_bytes: 512 << 10,
            bytes_per_second_max: f64::MAX,
            backoff_ms: 15_000,
        }
    }
}

/// The totals of a pass.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Compacted {
    pub read_bytes: u64,
    pub written_bytes: u64,
    pub segments_before: u64,
    pub segments_after: u64,
}

/// Throttles background I/O, yields to other tasks, and ends the work when `stop` is set.
pub(crate) struct Pace<'a> {
    shared: &'a CoreShared,
    stop: &'a Cell<bool>,
    bytes_per_second_max: f64,
    /// The tasks that share that rate.
    sharers: Pool,
    spent_bytes: u64,
    unyielded_bytes: usize,
    owed_seconds: f64,
}

/// Shorter pauses are added up.
const PAUSE_LEAST_SECONDS: f64 = 0.02;

impl<'a> Pace<'a> {
    pub(crate) fn new(shared: &'a CoreShared, bytes_per_second_max: f64, stop: &'a Cell<bool>) -> Self {
        Self {
            shared,
            stop,
            bytes_per_second_max,
            sharers: Pool::default(),
            spent_bytes: 0,
            unyielded_bytes: 0,
            owed_seconds: 0.0,
        }
    }

    pub(crate) fn shared_with(self, sharers: Pool) -> Self {
        Self { sharers, ..self }
    }

    pub(crate) fn spent_bytes(&self) -> u64 {
        self.spent_bytes
    }

    /// Accounts for bytes that were read or written.
    pub(crate) async fn spend(&mut self, bytes: usize) -> Result<(), StorageError> {
        self.spent_bytes += bytes as u64;
        self.unyielded_bytes += bytes;
        self.owed_seconds += bytes as f64 / self.sharers.share_of(self.bytes_per_second_max).max(1.0);
        if self.owed_seconds >= PAUSE_LEAST_SECONDS {
            let pause = std::time::Duration::from_secs_f64(std::mem::take(&mut self.owed_seconds));
            self.shared.disk.sleep(pause).await;
        }
        if self.unyielded_bytes >= BYTES_PER_TURN {
            self.unyielded_bytes = 0;
            yield_now().await;
        }
        if self.stop.get() { Err(StorageError::CompactionStopped) } else { Ok(()) }
    }
}

/// Runs one pass over a log. Returns `None` if there was nothing to compact, or the segments changed meanwhile.
///
/// # Errors
/// When the disk fails or is full, a segment is damaged, or `stop` was set.
pub(crate) async fn compact(
    log: &LogRef,
    now: Moment,
    budget: &CompactionBudget,
    stop: &Cell<bool>,
) -> Result<Option<Compacted>, StorageError> {
    let shared = Rc::clone(&log.borrow().shared);
    let pools = shared.pools.borrow().clone();
    let _running = pools.compactions.take(1);
    let mut pace = Pace::new(&shared, budget.bytes_per_second_max, stop).shared_with(pools.compactions);
    tidy(log).await?;
    // Retention may have deleted segments after the log was selected.
    let Some(cleanable) = log.borrow().cleanable(now) else { return Ok(None) };
    log.borrow_mut().compaction.interrupted_until = None;
    let (parts, repairs) = (Parts::of(log, cleanable), log.borrow().damage.repairs);
    let survey = Survey::take(&parts, &mut pace).await?;
    let end = survey.decisions.first_undecided();
    let dirty: Vec<SegmentView> =
        parts.dirty.into_iter().take_while(|view| end.is_none_or(|end| view.next_offset <= end)).collect();
    let Some(dirty_end) = dirty.last().map(|view| view.next_offset) else {
        log.borrow_mut().compaction.passes += 1;
        return Ok(None);
    };

    // Most logs have far fewer keys than records, so a pass borrows only once its own share has proved too small.
    let wanted_bytes = KeyMap::bytes_for(survey.records, budget.key_map_load_factor);
    let mut memory = pools.key_map_bytes.take(wanted_bytes.min(budget.key_map_bytes));
    let mut map_within = async |memory_bytes| {
        let mut keys = KeyMap::new(memory_bytes, budget.key_map_load_factor).await;
        keys.set_up_to(cleanable.first_dirty);
        map_keys(keys, &dirty, cleanable.first_dirty, &survey.decisions, &mut pace).await
    };
    let mut keys = map_within(memory.amount()).await?;
    if keys.up_to() < dirty_end && memory.raise(wanted_bytes, budget.node_key_map_bytes) {
        drop(keys);
        keys = map_within(memory.amount()).await?;
    }
    let keys = Arc::new(keys);

    let (last_batches, delete_retention_ms) = {
        let log = log.borrow();
        (LastBatches::of(&log.committed_producers()), log.config.delete_retention_ms)
    };
    let mut filter = Filter {
        keys: &keys,
        decisions: &survey.decisions,
        last_batches: &last_batches,
        markers: MarkerWalk::default(),
        agreed_date: now.agreed_date(),
        delete_retention_ms,
        purged_up_to: KafkaOffset::ZERO,
    };
    if log.borrow().damage.repairs != repairs {
        // The key map may lack records that the repair restored.
        return Ok(None);
    }
    let groups = log.borrow().groups_before(keys.up_to());
    let reach = log.borrow().compaction.reach.max(keys.up_to());
    log.borrow_mut().compaction.reach = reach;
    let mut done = Compacted::default();
    for group in groups {
        if !rewrite(log, &group, &mut filter, budget, &mut pace, &mut done).await? {
            // The remaining segments are still dirty, so the next pass starts at the same offset.
            return Ok((done.segments_before > 0).then_some(done));
        }
    }
    log.borrow_mut().compaction.mapped_up_to = keys.up_to();
    if keys.up_to() >= dirty_end {
        log.borrow_mut().compaction.passes += 1;
    }
    Ok((done.segments_before > 0).then_some(done))
}

/// Seals the active segment if its compaction is overdue, because an idle log has no later batch that would.
///
/// # Errors
/// When the disk fails or is full, or the segment is damaged.
pub(crate) async fn seal_overdue(log: &LogRef, now: Moment) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    if !log.borrow().must_seal_for_compaction(now) {
        return Ok(());
    }

    log.borrow().check_drive()?;
    match super::flush::roll(log).await {
        // The replica was removed during the write, so the failure is harmless.
        Err(_) if log.borrow().disk_state.removed => Ok(()),
        sealed => sealed,
    }
}

/// Removes the files of a pass that a crash interrupted.
async fn tidy(log: &LogRef) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    if log.borrow().disk_state.removed {
        // Another log may have its directory by now.
        return Ok(());
    }
    super::flush::tidy_directory(log).await
}

/// The log at one moment, before anything is written.
struct Parts {
    dirty: Vec<SegmentView>,
    beyond: Vec<SegmentView>,
    /// Committed, unflushed markers.
    unflushed: Vec<(BatchHeader, Control)>,
}

impl Parts {
    fn of(log: &LogRef, cleanable: Cleanable) -> Self {
        let log = log.borrow();
        let views = |range: std::ops::Range<usize>| -> Vec<SegmentView> {
            let segments = log.segments.iter().skip(range.start).take(range.len());
            let dirty = segments.filter(|segment| segment.content.next_offset > cleanable.first_dirty);
            dirty.map(|segment| log.view(segment)).collect()
        };
        let markers = log.committed_batches().filter(|(header, _)| header.attributes.is_control());
        // Batches in memory were validated when they were appended.
        let markers = markers.map(|(header, batch)| (header, Control::parse(batch).unwrap_or(Control::Other)));
        Self {
            dirty: views(0..cleanable.segments),
            beyond: views(cleanable.segments..log.segments.len()),
            unflushed: markers.collect(),
        }
    }
}

/// Consecutive segments that are merged into one.
struct Group {
    sources: Vec<Segment>,
    views: Vec<SegmentView>,
    cleaned: bool,
}

impl Group {
    /// The generation of the output, which no source has.
    fn generation(&self) -> u32 {
        self.sources.iter().map(|source| source.rewritten.generation).max().unwrap_or(0) + 1
    }
}

impl super::PartitionLog {
    /// Groups the segments that fit into one (`Cleaner.groupSegmentsBySize`). The segment in which the key map ends
    /// stays alone, because the next pass rewrites it again.
    fn groups_before(&self, up_to: KafkaOffset) -> Vec<Group> {
        let mut groups: Vec<Group> = Vec::new();
        for segment in
            self.segments.iter().take_while(|segment| segment.active.is_none() && segment.base_offset < up_to)
        {
            let cleaned = segment.content.next_offset <= up_to;
            let fits = groups.last().is_some_and(|group| group.cleaned && cleaned && self.fits(group, segment));
            match groups.last_mut().filter(|_| fits) {
                Some(group) => {
                    group.sources.push(segment.clone());
                    group.views.push(self.view(segment));
                }
                None => {
                    groups.push(Group { sources: vec![segment.clone()], views: vec![self.view(segment)], cleaned });
                }
            }
        }
        groups
    }

    fn fits(&self, group: &Group, segment: &Segment) -> bool {
        let Some(first) = group.sources.first() else { return true };
        let sources = group.sources.iter().chain([segment]);
        let size_bytes: u64 = sources.map(|source| source.content.size_bytes).sum();
        let index_entries = size_bytes / self.config.index_interval_bytes.max(1);
        let is_near = segment.content.next_offset.since(first.base_offset) <= i64::from(i32::MAX);
        let entries_max = self.config.offset_index_entries_max().min(self.config.time_index_entries_max());
        size_bytes <= self.config.segment_bytes && index_entries < entries_max && is_near
    }
}

/// Like [`try_rewrite`], but removes the output after a failure, because the disk may be full.
async fn rewrite(
    log: &LogRef,
    group: &Group,
    filter: &mut Filter<'_>,
    budget: &CompactionBudget,
    pace: &mut Pace<'_>,
    done: &mut Compacted,
) -> Result<bool, StorageError> {
    let result = try_rewrite(log, group, filter, budget, pace, done).await;
    if !matches!(result, Ok(true)) {
        let (shared, dir) = {
            let log = log.borrow();
            (Rc::clone(&log.shared), log.descriptor.dir.clone())
        };
        for kind in FileKind::ALL {
            let base = group.sources.first().map_or(KafkaOffset::ZERO, |source| source.base_offset);
            // The next start removes any file that remains.
            let _ = shared.disk.remove_file(&cleaned_path(&dir, base, kind, group.generation())).await;
        }
    }
    result
}

/// The aborted transactions of a segment by their markers.
async fn aborted_in(log: &LogRef, source: &Segment) -> Result<HashMap<KafkaOffset, AbortedTransaction>, StorageError> {
    if source.content.aborted == 0 {
        return Ok(HashMap::new());
    }
    let index = load_transaction_index(log, source.base_offset).await?;
    Ok(index.entries().map(|aborted| (aborted.last_offset, aborted)).collect())
}

/// Returns false if the sources changed meanwhile.
async fn try_rewrite(
    log: &LogRef,
    group: &Group,
    filter: &mut Filter<'_>,
    budget: &CompactionBudget,
    pace: &mut Pace<'_>,
    done: &mut Compacted,
) -> Result<bool, StorageError> {
    let (Some(first), Some(last)) = (group.sources.first(), group.sources.last()) else { return Ok(true) };
    let (shared, dir, interval) = {
        let log = log.borrow();
        (Rc::clone(&log.shared), log.descriptor.dir.clone(), log.config.index_interval_bytes)
    };
    let mut fresh = Segment::new(first.base_offset, first.base_index, last.created);
    fresh.rewritten = Rewritten { generation: group.generation(), cleaned: group.cleaned, ..Rewritten::default() };
    filter.purged_up_to = KafkaOffset::ZERO;
    let had_aborted = group.sources.iter().any(|source| source.content.aborted > 0);
    let mut output = Output::create(shared, dir, fresh, interval, budget.write_size_bytes, had_aborted).await?;
    for (view, source) in group.views.iter().zip(&group.sources) {
        let aborted = aborted_in(log, source).await?;
        let mut scan = Scan::new(view.in_background(), SCAN_CHUNK_BYTES);
        while let Some((header, position, batch)) = scan.next().await? {
            pace.spend(batch.len()).await?;
            let damaged = |error: thalweg_protocol::records::RecordError| view.damaged(position, error.to_string());
            let (header, batch) = match filter.apply(&header, &batch).await.map_err(damaged)? {
                Kept::Nothing => continue,
                // A slice would keep the whole chunk in memory.
                Kept::Whole => (header, bytes::Bytes::copy_from_slice(&batch)),
                Kept::Changed(batch) => (BatchHeader::parse(&batch).map_err(damaged)?, batch),
            };
            pace.spend(batch.len()).await?;
            output.add(&header, batch).await?;
            // An emptied marker gets no entry: its transaction has no records left, and readers would not see its end.
            if header.records_count > 0
                && let Some(aborted) = aborted.get(&header.base_offset)
            {
                output.add_aborted(aborted);
            }
        }
    }
    let written_bytes = output.size_bytes();
    let mut fresh = output.finish().await?;
    fresh.content.next_offset = last.content.next_offset;
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    // Read last, because a rebuild of a transaction index changes it.
    let purged_before = log.borrow().purged_in(first.base_offset..last.content.next_offset);
    fresh.rewritten.purged_up_to = filter.purged_up_to.max(purged_before);
    if !log.borrow_mut().replace_segments(&group.sources, fresh) {
        return Ok(false);
    }
    done.read_bytes += group.sources.iter().map(|source| source.content.size_bytes).sum::<u64>();
    done.written_bytes += written_bytes;
    done.segments_before += group.sources.len() as u64;
    done.segments_after += 1;
    Ok(true)
}
