//! Verifies all segments once per interval, to find corruption while other replicas still have the data.
//!
//! Each segment has its place in the interval, so the clock determines where the scrub continues after a restart.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

use futures::future::select;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::{Inner, Store};
use crate::Stride;
use crate::event::Signal;
use crate::log::{LogRef, Pace, drop_stale_delivery, scrub};
use crate::types::GroupId;

const TICK: Duration = Duration::from_secs(1);
/// The ticks between two searches for the files of interrupted segment transfers.
const TICKS_PER_SWEEP: u64 = 60;
/// The logs are counted again after one tick for each so many.
const LOGS_PER_TICK: usize = 200;

/// The pace of the scrub on one core.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ScrubBudget {
    /// The time in which every segment is read once. Zero disables the scrub.
    pub interval: Duration,
    /// The cores that are reading share it.
    pub bytes_per_second_max: f64,
}

impl Default for ScrubBudget {
    fn default() -> Self {
        Self { interval: Duration::ZERO, bytes_per_second_max: f64::MAX }
    }
}

#[derive(Default)]
pub(super) struct Scrubber {
    budget: Cell<ScrubBudget>,
    closing: Signal,
    /// The segment that was read last; none before the first.
    last: Cell<Option<SegmentKey>>,
    /// Negative while the scrub is ahead of its pace.
    due_bytes: Cell<f64>,
    read_bytes: Cell<u64>,
    stock: RefCell<Stock>,
}

/// The last count of the logs.
#[derive(Default)]
struct Stock {
    /// The logs with records, in order.
    groups: Vec<GroupId>,
    total_bytes: u64,
    ticks_left: usize,
}

impl Scrubber {
    pub(super) fn wake(&self) {
        self.closing.raise();
    }
}

/// A segment.
type SegmentKey = (GroupId, KafkaOffset);

impl Store {
    pub fn set_scrub_budget(&self, budget: ScrubBudget) {
        self.inner.scrubber.budget.set(budget);
    }

    /// The bytes that the scrub has read since the start.
    pub fn scrubbed_bytes(&self) -> u64 {
        self.inner.scrubber.read_bytes.get()
    }

    /// Verifies all segments of a log at once, without a pace. Findings appear in [`Self::damaged`].
    pub async fn scrub_log(&self, group: GroupId) {
        let Some(log) = self.log(group) else { return };
        let bases: Vec<KafkaOffset> = log.borrow().segment_sizes().map(|(base, _)| base).collect();
        for base in bases {
            if let Err(error) = scrub(&log, base, None).await {
                log.borrow().note_damage(&error);
            }
        }
    }

    /// Reads a little each second, until the store is closed.
    pub(super) async fn run_scrub(&self) {
        let mut ticks = 0_u64;
        while self.inner.pause_scrub(TICK).await {
            self.scrub_some().await;
            ticks += 1;
            if ticks.is_multiple_of(TICKS_PER_SWEEP) {
                self.drop_stale_deliveries().await;
            }
        }
    }

    pub(super) async fn drop_stale_deliveries(&self) {
        let mut stride = Stride::default();
        for log in self.groups().into_iter().filter_map(|group| self.log(group)) {
            stride.advance().await;
            if let Err(error) = drop_stale_delivery(&log).await {
                tracing::warn!(group = %log.borrow().group(), %error, "cannot remove the files of an interrupted shipment");
            }
        }
    }

    /// Verifies the segments that are due in one tick.
    pub(super) async fn scrub_some(&self) {
        let (inner, scrubber) = (&self.inner, &self.inner.scrubber);
        let ScrubBudget { interval, bytes_per_second_max } = scrubber.budget.get();
        if interval.is_zero() {
            scrubber.last.set(None);
            return;
        }
        self.take_stock_if_due().await;
        let total_bytes = scrubber.stock.borrow().total_bytes;
        let per_second = (total_bytes as f64 / interval.as_secs_f64()).min(bytes_per_second_max);
        // Whole segments are read, so a large one delays the next.
        let mut due_bytes = scrubber.due_bytes.get() + per_second * TICK.as_secs_f64();
        while due_bytes > 0.0 && !inner.closing.get() {
            let next = match scrubber.last.get() {
                Some(last) => self.segment_after(last),
                None => self.segment_at(total_bytes as f64 * part_of(interval, inner.shared.disk.wall_clock())),
            };
            // The first segment follows the last.
            let Some((log, base)) = next.or_else(|| self.segment_at(0.0)) else { break };
            scrubber.last.set(Some((log.borrow().group(), base)));
            due_bytes -= inner.scrub(&log, base, bytes_per_second_max).await as f64;
        }
        scrubber.due_bytes.set(due_bytes.min(0.0));
    }

    async fn take_stock_if_due(&self) {
        if let Stock { ticks_left: left @ 1.., .. } = &mut *self.inner.scrubber.stock.borrow_mut() {
            *left -= 1;
            return;
        }

        let groups = self.groups();
        let mut stock = Stock { ticks_left: groups.len() / LOGS_PER_TICK, ..Stock::default() };
        let mut stride = Stride::default();
        for group in groups {
            stride.advance().await;
            let size_bytes = self.log(group).map_or(0, |log| log.borrow().size_bytes());
            if size_bytes > 0 {
                stock.groups.push(group);
                stock.total_bytes += size_bytes;
            }
        }
        self.inner.scrubber.stock.replace(stock);
    }

    /// The segment at this place among all bytes, in the order of the groups.
    fn segment_at(&self, place_bytes: f64) -> Option<(LogRef, KafkaOffset)> {
        let mut passed = 0.0;
        for log in self.inner.scrubber.stock.borrow().groups.iter().filter_map(|group| self.log(*group)) {
            for (base, size_bytes) in log.borrow().segment_sizes() {
                passed += size_bytes as f64;
                if passed >= place_bytes {
                    return Some((LogRef::clone(&log), base));
                }
            }
        }
        None
    }

    fn segment_after(&self, last: SegmentKey) -> Option<(LogRef, KafkaOffset)> {
        let groups = &self.inner.scrubber.stock.borrow().groups;
        let passed = groups.partition_point(|group| *group < last.0);
        groups.iter().skip(passed).find_map(|group| {
            let log = self.log(*group)?;
            let next = log.borrow().segment_sizes().map(|(base, _)| base).find(|base| (*group, *base) > last)?;
            Some((log, next))
        })
    }
}

impl Inner {
    /// Sleeps, and returns whether the store is still open.
    async fn pause_scrub(&self, time: Duration) -> bool {
        if !self.closing.get() {
            let closing = pin!(self.scrubber.closing.wait());
            select(self.shared.disk.sleep(time), closing).await;
        }
        !self.closing.get()
    }

    /// Returns the bytes that were read, at least one.
    async fn scrub(&self, log: &LogRef, base: KafkaOffset, bytes_per_second_max: f64) -> u64 {
        let scrubs = self.shared.pools.borrow().scrubs.clone();
        let _running = scrubs.take(1);
        let mut pace = Pace::new(&self.shared, bytes_per_second_max, &self.closing).shared_with(scrubs);
        if let Err(error) = scrub(log, base, Some(&mut pace)).await {
            log.borrow().note_damage(&error);
        }
        self.scrubber.read_bytes.update(|bytes| bytes + pace.spent_bytes());
        pace.spent_bytes().max(1)
    }
}

/// The elapsed fraction of the current interval.
fn part_of(interval: Duration, now: TimestampMs) -> f64 {
    let interval_ms = i64::try_from(interval.as_millis()).unwrap_or(i64::MAX).max(1);
    now.0.rem_euclid(interval_ms) as f64 / interval_ms as f64
}
