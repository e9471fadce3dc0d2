//! Decides when and how each entry is written, and reports when a log's entries are durable.
//!
//! | entry | goes to |
//! |---|---|
//! | one of few bytes in flight, or of a drive with headroom | the write-ahead log, at once |
//! | large, one of many bytes in flight, or a mirror's | its log's unlogged entries, which are written when the previous write has finished |
//! | deferred by write caching | the unlogged entries too, until they fill a run or reach their deadline |
//!
//! Enough unlogged bytes become a direct append (`direct.rs`), and fewer go to the write-ahead log. They start in
//! [rounds], and otherwise hold up only their own log.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::pin::pin;
use std::time::{Duration, Instant};

use futures::future::{Either, pending, select};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use thalweg_raft_types::Limit;

use self::rounds::{Rounds, Ticket};
use super::{Inner, Store};
use crate::error::StorageError;
use crate::event::Signal;
use crate::log::{AppendError, LogRef, PartitionLog, Waiter};
use crate::time::after;
use crate::types::{GroupId, LogEntry, WalSequence};
use crate::wal::WalRecord;

mod rounds;

/// A run of this size is worth its sync on any drive, and does not wait for a round.
pub(super) const LARGE_RUN_BYTES: usize = 256 << 10;
/// The maximum number of logs with a write in flight.
const IN_FLIGHT_MAX: usize = 32;
/// The longest wait of a confirmation for another record's write. Until it is durable, corruption looks like a torn write.
const CONFIRM_DELAY_MS: i64 = 20;
/// The upper bound of `LogConfig::write_delay_ms`.
pub const WRITE_DELAY_MAX_MS: i64 = 100;

/// The writer of a core's unlogged entries.
#[derive(Default)]
pub(super) struct Writer {
    /// Entries stay unlogged only while the writer's loop runs.
    runs: Cell<bool>,
    /// Logs whose unlogged entries are due.
    due: RefCell<Rounds<LogRef>>,
    /// The deadlines of deferred entries. Some are outdated.
    deadlines: RefCell<BTreeSet<(Instant, GroupId)>>,
    /// The time at which the confirmations of direct appends get a write of their own.
    confirm_by: Cell<Option<Instant>>,
    pub(super) wanted: Signal,
    /// Tokens that wait only for the write-ahead log, in its order.
    waiters: RefCell<VecDeque<(GroupId, Waiter)>>,
}

/// Whether an entry's write may wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Urgency {
    Now,
    /// For up to `LogConfig::write_delay_ms`.
    Deferred,
}

impl Store {
    /// Appends to the group's log, and starts to make the entry durable.
    ///
    /// # Panics
    /// When there is no such group, or the entry cannot follow: both are bugs of the caller.
    pub fn persist_entry(&self, group: GroupId, entry: LogEntry) {
        self.try_persist_entry(group, entry, Urgency::Now).unwrap_or_else(|error| panic!("group {group}: {error}"));
    }

    /// Like [`Self::persist_entry`], for an entry from a peer or one that may be deferred.
    ///
    /// # Errors
    /// When the entry cannot follow. Nothing is changed then.
    ///
    /// # Panics
    /// When there is no such group.
    pub fn try_persist_entry(&self, group: GroupId, entry: LogEntry, urgency: Urgency) -> Result<(), AppendError> {
        let (inner, handle, bytes) = (&self.inner, self.existing(group), entry.data.len());
        let mut log = handle.borrow_mut();
        let may_wait = inner.writer.runs.get() && !inner.closing.get() && entry.index > log.last_index();
        if !may_wait {
            inner.log_in_full(&mut log);
        }
        log.try_append(entry.clone())?;
        if log.ends_in_transaction() {
            // A transaction takes five writes in a row.
            inner.wal.hurry();
        }
        if may_wait && (urgency == Urgency::Deferred || log.has_unlogged() || inner.gathers(&mut log, bytes)) {
            log.unlogged.push(entry.index, bytes);
            log.unlogged.waiting.is_urgent |= urgency == Urgency::Now;
            if !log.unlogged.waiting.is_urgent && log.unlogged.waiting.deadline.is_none() {
                inner.set_deadline(&mut log);
            }
            inner.schedule(&handle, &mut log);
        } else {
            let sequence = inner.wal.append(&WalRecord::Entry { group, entry });
            log.unlogged.note_in_wal(sequence, bytes, inner.wal.durable());
        }
        inner.note_appended(bytes);
        Ok(())
    }

    /// Ends the deferral of a log's entries.
    pub fn hurry(&self, log: &LogRef) {
        let mut borrowed = log.borrow_mut();
        if borrowed.unlogged.waiting.bytes > 0 {
            borrowed.unlogged.waiting.is_urgent = true;
            self.inner.schedule(log, &mut borrowed);
        }
    }

    /// Asks [`Self::take_durable`] to return `token` once all entries and records of the log so far are durable. A later
    /// token of the log may be returned in its place.
    pub fn await_durable(&self, log: &LogRef, token: u64) {
        let mut log = log.borrow_mut();
        let waiter = log.unlogged.keep(Waiter { sequence: self.inner.wal.last_required(), token });
        self.inner.enqueue_waiter(log.group(), waiter);
    }

    /// The next token that waits for no more than the write-ahead log up to `durable`.
    pub fn take_durable(&self, durable: WalSequence) -> Option<(GroupId, u64)> {
        let mut waiters = self.inner.writer.waiters.borrow_mut();
        waiters.front().filter(|(_, waiter)| waiter.sequence <= durable)?;
        waiters.pop_front().map(|(group, waiter)| (group, waiter.token))
    }

    /// Drops the group's tokens, and ends the deferral of its entries.
    pub fn forget_waiters(&self, group: GroupId) {
        self.inner.writer.waiters.borrow_mut().retain(|(of, _)| *of != group);
        if let Some(log) = self.log(group) {
            log.borrow_mut().unlogged.forget_waiters();
            self.hurry(&log);
        }
    }

    /// Resolves after a change that no write of the write-ahead log announces: a direct append or a flush has finished.
    /// Only one task may wait.
    pub async fn changed(&self) {
        self.inner.shared.changed.wait().await;
    }

    /// Makes the writer look at its deadlines. The simulated disk has no timers.
    pub fn check_deadlines(&self) {
        self.inner.writer.wanted.raise();
    }

    /// Writes unlogged entries until the store closes; part of [`Store::run`].
    ///
    /// # Errors
    /// When a sync fails.
    pub async fn run_appends(&self) -> Result<(), StorageError> {
        self.inner.writer.runs.set(true);
        let ended = self.inner.write_until_closed().await;
        self.inner.writer.runs.set(false);
        ended
    }
}

impl Inner {
    async fn write_until_closed(&self) -> Result<(), StorageError> {
        let mut writes = FuturesUnordered::new();
        while !self.closing.get() || !writes.is_empty() {
            let deadlines = [self.schedule_overdue(), self.confirm_if_overdue()];
            let now = self.shared.disk.instant();
            let room = Limit::DirectWrites.of(IN_FLIGHT_MAX) - writes.len();
            let begun = self.writer.due.borrow_mut().begin(now, room);
            Limit::DirectWrites.count_if(|| begun.len() == room && self.writer.due.borrow().has_waiting());
            writes.extend(begun.into_iter().map(|(log, ticket)| self.write_unlogged(log, ticket)));

            let release = self.writer.due.borrow().next_release().map(|release| release - now);
            let next_deadline = deadlines.into_iter().flatten().chain(release).min();
            let timer = next_deadline.map_or_else(|| pending().boxed_local(), |time| self.shared.disk.sleep(time));
            let wanted = pin!(self.writer.wanted.wait());
            let woken = select(wanted, timer);
            if writes.is_empty() {
                woken.await;
            } else if let Either::Left((Some(written), _)) = select(writes.next(), woken).await {
                written?;
            }
        }
        Ok(())
    }

    async fn write_unlogged(&self, log: LogRef, ticket: Ticket) -> Result<(), StorageError> {
        let earlier = log.borrow().unlogged.last_in_wal();
        if let Some(sequence) = earlier.filter(|_| !self.goes_direct(&log.borrow())) {
            // More entries gather meanwhile. The write-ahead log's own task reports its failure.
            let _ = self.wait_durable(sequence).await;
        }
        if self.goes_direct(&log.borrow()) && self.append_directly(&log).await {
            let deadline = || after(self.shared.disk.instant(), CONFIRM_DELAY_MS);
            self.writer.confirm_by.update(|earlier| Some(earlier.unwrap_or_else(deadline)));
        } else {
            self.log_in_full(&mut log.borrow_mut());
        }
        self.writer.due.borrow_mut().end(ticket);
        let mut borrowed = log.borrow_mut();
        borrowed.unlogged.is_scheduled = false;
        self.schedule(&log, &mut borrowed);
        self.shared.check_no_failure()
    }

    fn set_deadline(&self, log: &mut PartitionLog) {
        let deadline = after(self.shared.disk.instant(), log.config().write_delay_ms.min(WRITE_DELAY_MAX_MS));
        log.unlogged.waiting.deadline = Some(deadline);
        let mut deadlines = self.writer.deadlines.borrow_mut();
        if deadlines.first().is_none_or(|(first, _)| deadline < *first) {
            self.writer.wanted.raise();
        }
        deadlines.insert((deadline, log.group()));
    }

    /// Queues the log for the writer if its waiting entries are due.
    fn schedule(&self, handle: &LogRef, log: &mut PartitionLog) {
        let (waiting, limits, memory) = (&log.unlogged.waiting, &self.shared.limits, &self.shared.memory);
        let uncommitted_bytes = memory.unflushed_bytes.get() - memory.committed_bytes.get();
        let is_due =
            waiting.is_urgent || waiting.bytes >= limits.flush_bytes || uncommitted_bytes > limits.unflushed_bytes / 2;
        if waiting.bytes > 0 && is_due && !std::mem::replace(&mut log.unlogged.is_scheduled, true) {
            let log_dir = log.descriptor.dir.parent();
            let drive = self.config.log_dirs.iter().position(|dir| Some(dir.as_path()) == log_dir).unwrap_or(0);
            let is_large = log.unlogged.waiting.bytes >= LARGE_RUN_BYTES;
            self.writer.due.borrow_mut().push(drive, LogRef::clone(handle), is_large);
            self.writer.wanted.raise();
        }
    }

    /// Schedules the logs whose deadlines have passed, and returns the time until the next one.
    fn schedule_overdue(&self) -> Option<Duration> {
        loop {
            let (deadline, group) = *self.writer.deadlines.borrow().first()?;
            if let Some(left) = self.time_until(deadline) {
                return Some(left);
            }
            self.writer.deadlines.borrow_mut().pop_first();
            let Some(handle) = self.logs.borrow().get(&group).cloned() else { continue };
            let mut log = handle.borrow_mut();
            log.unlogged.waiting.is_urgent |= log.unlogged.waiting.deadline == Some(deadline);
            self.schedule(&handle, &mut log);
        }
    }

    fn confirm_if_overdue(&self) -> Option<Duration> {
        let left = self.time_until(self.writer.confirm_by.get()?);
        if left.is_none() {
            self.writer.confirm_by.set(None);
            self.wal.flush_all();
        }
        left
    }

    fn time_until(&self, deadline: Instant) -> Option<Duration> {
        deadline.checked_duration_since(self.shared.disk.instant()).filter(|left| !left.is_zero())
    }

    /// Gives a log's unlogged entries to the write-ahead log. This must precede any other record of the log.
    pub(super) fn log_in_full(&self, log: &mut PartitionLog) {
        if log.has_unlogged() {
            let waiter = log.log_in_full(&self.wal);
            self.enqueue_waiter(log.group(), waiter);
            self.wal.flush();
        }
    }

    pub(super) fn log_all_in_full(&self) {
        let mut logs: Vec<LogRef> =
            self.logs.borrow().values().filter(|log| log.borrow().has_unlogged()).cloned().collect();
        logs.sort_by_key(|log| log.borrow().group());
        logs.iter().for_each(|log| self.log_in_full(&mut log.borrow_mut()));
    }

    pub(super) fn enqueue_waiter(&self, group: GroupId, waiter: Option<Waiter>) {
        let Some(waiter) = waiter else { return };
        let mut waiters = self.writer.waiters.borrow_mut();
        let at = waiters.partition_point(|(_, earlier)| earlier.sequence <= waiter.sequence);
        waiters.insert(at, (group, waiter));
    }
}
