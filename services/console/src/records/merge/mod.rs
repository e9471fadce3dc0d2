//! One step of a search: the next matches of all partitions, in the order of their timestamps.
//!
//! Each partition has a queue of matches. A match is shown once no partition can have an earlier one, so a step
//! reads the partitions that hold it up. A log can only be read forwards. Newest first, a partition therefore reads
//! windows that grow while they have no match, each before the last one.
//!
//! **Invariant:** the steps of a search show each match once, wherever they end.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Instant;

use super::sift::{Keep, Match, Read};
use super::topic_reader::{Extent, Fetch, Want};
use crate::limits::FETCH_BYTES;

/// The matches that wait in all queues together, or one for each partition.
const QUEUED_MAX: usize = 512;
const PARTITIONS_PER_ROUND_MAX: usize = 256;
/// A partition fails after this many fetches without progress.
const STRIKES_MAX: u8 = 5;
/// A fetch asks for this much more than its estimate.
const SLACK_BYTES: usize = 16 << 10;

/// The limits of a step. It goes on beyond them until it has made progress.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub(super) matches: usize,
    pub(super) deadline: Instant,
    pub(super) bytes: usize,
    /// At its end, a step without matches in order shows those that wait.
    pub(super) may_reorder: bool,
}

pub(super) struct Step<T> {
    pub(super) matches: Vec<T>,
    /// For each partition, the offsets that the next step must read.
    pub(super) unread: Vec<Range<i64>>,
    /// Partitions, each with the reason that it could not be read.
    pub(super) failures: Vec<(i32, String)>,
    /// Nothing is unread, except in the partitions that failed.
    pub(super) is_finished: bool,
}

struct PartitionQueue<'a, T> {
    extent: &'a Extent,
    /// Without the offsets of the queue.
    unread: Range<i64>,
    /// In the order in which they are shown.
    queue: VecDeque<Match<T>>,
    /// The timestamp of the last record that was passed.
    frontier_ms: Option<i64>,
    /// The offsets in the next window.
    span: i64,
    /// The window in progress: its first offset, and what it has read.
    window: Option<(i64, Read<T>)>,
    strikes: u8,
    failure: Option<String>,
}

struct Merge<'a, T> {
    partitions: Vec<PartitionQueue<'a, T>>,
    is_backward: bool,
    /// The matches that a partition may queue.
    keep: usize,
    /// The records and the bytes that were read, from which the size of a window follows.
    records: usize,
    bytes: usize,
    has_progressed: bool,
}

/// `ranges` has one entry for each extent.
pub(super) async fn step<T>(
    fetch: &impl Fetch<T>,
    extents: &[Extent],
    ranges: Vec<Range<i64>>,
    is_backward: bool,
    bounds: Bounds,
) -> Step<T> {
    let count = ranges.iter().filter(|range| !range.is_empty()).count().max(1);
    let (keep, span) =
        ((QUEUED_MAX / count).clamp(1, bounds.matches.max(1)), (2 * bounds.matches).div_ceil(count).max(1) as i64);
    let partitions = extents.iter().zip(ranges).map(|(extent, unread)| {
        let failure = extent.failure.clone();
        PartitionQueue {
            extent,
            unread,
            queue: VecDeque::new(),
            frontier_ms: None,
            span,
            window: None,
            strikes: 0,
            failure,
        }
    });
    let mut merge =
        Merge { partitions: partitions.collect(), is_backward, keep, records: 0, bytes: 0, has_progressed: false };
    let mut matches = Vec::new();
    while matches.len() < bounds.matches {
        let blocking = merge.blocking();
        if blocking.is_empty() {
            let Some(next) = merge.pop() else { break };
            matches.push(next);
        } else if !merge.has_progressed || Instant::now() < bounds.deadline && merge.bytes < bounds.bytes {
            merge.read(fetch, &blocking).await;
        } else {
            if matches.is_empty() && bounds.may_reorder {
                matches.extend(std::iter::from_fn(|| merge.pop()).take(bounds.matches));
            }
            break;
        }
    }
    Step {
        matches,
        unread: merge.partitions.iter().map(|partition| partition.left(is_backward)).collect(),
        is_finished: merge.partitions.iter().all(|partition| partition.queue.is_empty() && partition.is_done()),
        failures: merge
            .partitions
            .into_iter()
            .filter_map(|partition| Some((partition.extent.partition, partition.failure?)))
            .collect(),
    }
}

impl<T> Merge<'_, T> {
    /// Higher ones are shown first.
    const fn rank(&self, timestamp_ms: i64) -> i128 {
        if self.is_backward { timestamp_ms as i128 } else { -(timestamp_ms as i128) }
    }

    /// The partition with the next match, and its rank.
    fn best(&self) -> Option<(usize, i128)> {
        let heads = self
            .partitions
            .iter()
            .enumerate()
            .filter_map(|(index, partition)| Some((index, self.rank(partition.queue.front()?.timestamp_ms))));
        heads.max_by_key(|(index, rank)| (*rank, std::cmp::Reverse(*index)))
    }

    fn pop(&mut self) -> Option<T> {
        let (index, _) = self.best()?;
        Some(self.partitions.get_mut(index)?.queue.pop_front()?.item)
    }

    /// The partitions that could have a match before the best one, the likeliest first.
    fn blocking(&self) -> Vec<usize> {
        let best = self.best().map(|(_, rank)| rank);
        let open = self
            .partitions
            .iter()
            .enumerate()
            .filter(|(_, partition)| partition.queue.is_empty() && !partition.is_done());
        let ranked =
            open.map(|(index, partition)| (partition.frontier_ms.map_or(i128::MAX, |time| self.rank(time)), index));
        let mut ranked: Vec<_> = ranked.filter(|(rank, _)| Some(*rank) > best).collect();
        ranked.sort_by_key(|(rank, _)| std::cmp::Reverse(*rank));
        ranked.into_iter().map(|(_, index)| index).collect()
    }

    fn record_bytes(&self) -> usize {
        self.bytes.checked_div(self.records).unwrap_or(256).max(1)
    }

    /// One fetch: the first partition, and those of the others that can share its request.
    async fn read(&mut self, fetch: &impl Fetch<T>, blocking: &[usize]) {
        let (mut wants, mut first, mut room, record_bytes) = (Vec::new(), None, FETCH_BYTES, self.record_bytes());
        for index in blocking {
            let Some(partition) =
                self.partitions.get_mut(*index).filter(|_| room > 0 && wants.len() < PARTITIONS_PER_ROUND_MAX)
            else {
                break;
            };
            let offsets = partition.wanted(self.is_backward);
            let kind = (partition.extent.leader, offsets.start < partition.extent.stable);
            if *first.get_or_insert(kind) == kind {
                let records = if self.is_backward { offsets.end - offsets.start } else { partition.span };
                let bytes =
                    usize::try_from(records).unwrap_or(usize::MAX).saturating_mul(record_bytes).min(FETCH_BYTES);
                room = room.saturating_sub(bytes);
                wants.push(Want { slot: *index, offsets, bytes_max: bytes + bytes / 8 + SLACK_BYTES });
            }
        }
        let reads =
            fetch.round(&wants, if self.is_backward { Keep::Last(self.keep) } else { Keep::First(self.keep) }).await;
        for (position, (want, read)) in wants.iter().zip(reads).enumerate() {
            if let Ok(read) = &read {
                (self.records, self.bytes) = (self.records + read.records, self.bytes + read.bytes);
            }
            let span_max = (FETCH_BYTES * 3 / 4 / self.record_bytes()).max(1) as i64;
            let Some(partition) = self.partitions.get_mut(want.slot) else { continue };
            let (unread, frontier_ms) = (partition.unread.clone(), partition.frontier_ms.take());
            match read {
                Err(reason) => partition.failure = Some(reason),
                Ok(read) if read.next == want.offsets.start => partition.strike(position == 0),
                Ok(read) if self.is_backward => partition.take_backward(read, self.keep, span_max),
                Ok(read) => partition.take_forward(read, span_max),
            }
            // Windows start small in each step, so one that ended within a gap could take for ever to cross it.
            self.has_progressed |=
                partition.unread != unread && (partition.frontier_ms.is_some() || partition.is_done());
            partition.frontier_ms = partition.frontier_ms.or(frontier_ms);
        }
    }
}

impl<T> PartitionQueue<'_, T> {
    fn is_done(&self) -> bool {
        self.unread.is_empty() || self.failure.is_some()
    }

    /// With the matches that are still queued.
    fn left(&self, is_backward: bool) -> Range<i64> {
        match self.queue.front() {
            Some(next) if is_backward => self.unread.start..next.offset + 1,
            Some(next) => next.offset..self.unread.end,
            None => self.unread.clone(),
        }
    }

    fn wanted(&mut self, is_backward: bool) -> Range<i64> {
        if !is_backward {
            return self.unread.clone();
        }
        let from = self.unread.end.saturating_sub(self.span).max(self.unread.start);
        self.window.get_or_insert((from, Read::at(from))).1.next..self.unread.end
    }

    /// Only a request's first partition is sure to get a batch.
    fn strike(&mut self, was_first: bool) {
        self.strikes += u8::from(was_first);
        if self.strikes >= STRIKES_MAX {
            self.failure = Some("its leader sends no records".to_owned());
        }
    }

    fn take_forward(&mut self, read: Read<T>, span_max: i64) {
        self.span = self.span.saturating_mul(4).min(span_max);
        self.frontier_ms = read.times_ms.map(|(_, last)| last);
        (self.unread.start, self.queue, self.strikes) = (read.next, read.matches, 0);
    }

    fn take_backward(&mut self, read: Read<T>, keep: usize, span_max: i64) {
        let Some((from, mut window)) = self.window.take() else { return };
        window.matches.extend(read.matches);
        let excess = window.matches.len().saturating_sub(keep);
        window.matches.drain(..excess);
        (window.next, window.times_ms) = (read.next, window.times_ms.or(read.times_ms));
        (window.is_cut, self.strikes) = (window.is_cut || read.is_cut || excess > 0, 0);
        let left = self.unread.end - window.next;
        if left > 2 * span_max {
            // The window has grown across a gap of a compacted log, and far into its records.
            self.span = (left / 4).max(1);
        } else if left > 0 {
            self.window = Some((from, window));
        } else {
            let oldest = window.matches.front().filter(|_| window.is_cut);
            self.unread.end = oldest.map_or(from, |oldest| oldest.offset);
            self.frontier_ms = oldest.map(|it| it.timestamp_ms).or(window.times_ms.map(|(first, _)| first));
            let grown = if window.is_cut { self.span } else { self.span.saturating_mul(4) };
            self.span = if window.times_ms.is_some() { grown.min(span_max) } else { grown };
            self.queue = window.matches.into_iter().rev().collect();
        }
    }
}

#[cfg(test)]
mod tests;
