//! Compacts the logs of a core in the background, one at a time and the dirtiest first.

use std::cell::Cell;
use std::collections::HashSet;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures::future::select;
use thalweg_protocol::TimestampMs;

use super::{Inner, Store};
use crate::Stride;
use crate::error::StorageError;
use crate::event::{Gate, Signal};
use crate::log::{Cleanable, CompactionBudget, FlushMode, LogRef, compact, contain, flush, seal_overdue};
use crate::time::Moment;
use crate::types::GroupId;

/// The minimum time between two searches for logs to compact, regardless of `log.cleaner.backoff.ms`.
const BACKOFF_LEAST: Duration = Duration::from_millis(100);

/// The compaction totals of this core since startup, and its backlog.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct CompactionStats {
    pub passes: u64,
    pub read_bytes: u64,
    pub written_bytes: u64,
    /// The total duration of all passes, including waits.
    pub time: Duration,
    /// The highest dirty ratio among the compacted logs at the last search.
    pub max_dirty_ratio: f64,
    /// Compacted logs that are skipped until their damage is repaired.
    pub uncleanable_logs: u64,
}

#[derive(Default)]
pub(super) struct Compactor {
    /// One round at a time.
    gate: Gate,
    /// One download at a time.
    pub(super) downloads: Gate,
    /// Ends the pause between two rounds.
    woken: Signal,
    stats: Cell<CompactionStats>,
    budget: Cell<CompactionBudget>,
}

impl Compactor {
    pub(super) fn new(budget: CompactionBudget) -> Self {
        Self { budget: Cell::new(budget), ..Self::default() }
    }

    pub(super) fn wake(&self) {
        self.woken.raise();
    }

    /// Waits for the running round, and blocks compaction until the result is dropped.
    pub(super) async fn pause(&self) -> crate::event::GateGuard {
        self.gate.pass().await
    }

    fn note(&self, change: impl FnOnce(&mut CompactionStats)) {
        let mut stats = self.stats.get();
        change(&mut stats);
        self.stats.set(stats);
    }
}

impl Store {
    /// Takes effect with the next pass.
    pub fn set_compaction_budget(&self, budget: CompactionBudget) {
        self.inner.compactor.budget.set(budget);
    }

    /// Begins the next round without the pause of `log.cleaner.backoff.ms`.
    pub fn wake_cleaner(&self) {
        self.inner.compactor.wake();
    }

    pub fn compaction_stats(&self) -> CompactionStats {
        let damaged = self.damaged().into_iter().filter_map(|(group, _)| self.log(group));
        let uncleanable_logs = damaged.filter(|log| log.borrow().config().compact_enabled).count() as u64;
        CompactionStats { uncleanable_logs, ..self.inner.compactor.stats.get() }
    }

    /// Periodically compacts the logs that are due, until the store is closed.
    pub(super) async fn run_compaction(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        while !inner.closing.get() {
            let budget = inner.compactor.budget.get();
            let backoff = Duration::from_millis(budget.backoff_ms).max(BACKOFF_LEAST);
            {
                let woken = pin!(inner.compactor.woken.wait());
                select(inner.shared.disk.sleep(backoff), woken).await;
            }
            if budget.enabled && !inner.closing.get() {
                inner.tolerate_full_disk(self.compact_at(inner.shared.read_clocks()).await)?;
            }
        }
        Ok(())
    }

    /// Compacts every log that is due, and makes that final with a checkpoint.
    ///
    /// # Errors
    /// As [`Store::run`], and when the disk is full.
    pub async fn compact(&self, date: TimestampMs) -> Result<(), StorageError> {
        self.compact_at(self.inner.shared.moment_at(date)).await
    }

    async fn compact_at(&self, now: Moment) -> Result<(), StorageError> {
        let inner = &self.inner;
        let _guard = inner.compactor.gate.pass().await;
        inner.flush_compacted(now).await?;
        let (mut tried, mut changed) = (HashSet::new(), false);
        while !inner.closing.get() {
            let Some(log) = inner.dirtiest(now, &tried) else { break };
            if log.borrow().awaits_swaps() {
                inner.checkpoint().await?;
            }
            match inner.compact_log(&log, now).await? {
                true => changed = true,
                false => {
                    tried.insert(log.borrow().group());
                }
            }
        }
        if changed && !inner.closing.get() {
            inner.checkpoint().await?;
        }
        Ok(())
    }
}

impl Inner {
    /// In the order of their groups.
    pub(super) fn compacted_logs(&self) -> Vec<LogRef> {
        let logs = self.logs.borrow();
        let mut compacted = Vec::new();
        self.shared.compacted.borrow_mut().retain(|group| {
            let log = logs.get(group).filter(|log| log.borrow().config().compact_enabled);
            compacted.extend(log.cloned());
            log.is_some()
        });
        compacted
    }

    /// Flushes the compacted logs. Their committed entries may roll a segment, which makes it eligible for compaction.
    /// So does an overdue segment's seal.
    async fn flush_compacted(&self, now: Moment) -> Result<(), StorageError> {
        let mut stride = Stride::default();
        for log in self.compacted_logs() {
            stride.advance().await;
            if log.borrow().flushable_bytes() > 0 {
                contain(&log, flush(&log, FlushMode::FullBlocks)).await?;
            }
            if log.borrow().must_seal_for_compaction(now) {
                contain(&log, seal_overdue(&log, now)).await?;
            }
        }
        Ok(())
    }

    /// The log with the highest dirty ratio among those that are due.
    fn dirtiest(&self, now: Moment, tried: &HashSet<GroupId>) -> Option<LogRef> {
        let (mut found, mut max_dirty_ratio): (Option<(LogRef, Cleanable)>, f64) = (None, 0.0);
        for log in &self.compacted_logs() {
            let held = log.borrow();
            let Some(cleanable) = held.cleanable(now) else { continue };
            max_dirty_ratio = max_dirty_ratio.max(cleanable.dirty_ratio);
            let is_due = held.is_worth_compacting(&cleanable);
            let is_dirtier = found.as_ref().is_none_or(|(_, best)| cleanable.dirty_ratio > best.dirty_ratio);
            if is_due && !tried.contains(&held.group()) && !held.is_held_for_repair(now.instant) && is_dirtier {
                found = Some((LogRef::clone(log), cleanable));
            }
        }
        self.compactor.note(|stats| stats.max_dirty_ratio = max_dirty_ratio);
        found.map(|(log, _)| log)
    }

    /// Runs one pass, and returns whether the log changed.
    async fn compact_log(&self, log: &LogRef, now: Moment) -> Result<bool, StorageError> {
        let (group, begun) = (log.borrow().group(), Instant::now());
        // If this log replaced another, that record must be durable before the pass removes the old log's files.
        self.wait_durable(self.wal.last_appended()).await?;
        // The checkpoint that makes the pass final must cover that record, too. Replay would otherwise replace the log
        // again, and look for its direct appends in the compacted files.
        drop(self.checkpointing.pass().await);
        let result = compact(log, now, &self.compactor.budget.get(), &self.closing).await;
        match result {
            Ok(Some(done)) => {
                let time = begun.elapsed();
                tracing::debug!(%group, ?done, ?time, "compacted");
                self.compactor.note(|stats| {
                    stats.passes += 1;
                    stats.read_bytes += done.read_bytes;
                    stats.written_bytes += done.written_bytes;
                    stats.time += time;
                });
                Ok(true)
            }
            // Retention or a removal interrupted the pass, or the store is closing.
            Ok(None)
            | Err(
                StorageError::SegmentReplaced { .. }
                | StorageError::LogReplaced { .. }
                | StorageError::CompactionStopped,
            ) => Ok(false),
            Err(_) if log.borrow().disk_state.removed => Ok(false),
            Err(error) if error.is_damage() => {
                log.borrow().note_damage(&error);
                tracing::error!(%group, %error, "compaction of this log is suspended until it is repaired");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}
