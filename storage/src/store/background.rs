//! The store's background tasks: flushes, checkpoints, retention and deletion.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures::future::{Either, select};
use futures::{Stream, StreamExt as _};
use thalweg_protocol::TimestampMs;

use super::checkpoint::Speed;
use super::flusher::Until;
use super::{Inner, Store};
use crate::error::StorageError;
use crate::event::Signal;
use crate::time::{Moment, after};

const TICK: Duration = Duration::from_secs(1);
/// A smaller step of the date does not postpone the expiry of producers.
const STEP_MIN_MS: i64 = 60_000;

impl Store {
    /// Runs the background tasks until [`Store::close`]. Spawn it once, together with `Wal::run`.
    ///
    /// # Errors
    /// When the disk fails. Segment writes since the last checkpoint may then be lost, so the process must stop. A full
    /// disk is not an error: see [`Store::is_disk_full`].
    pub async fn run(&self) -> Result<(), StorageError> {
        futures::try_join!(self.run_upkeep(), self.run_compaction_and_scrub()).map(|_| ())
    }

    /// The part of [`Store::run`] for which no record waits.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn run_compaction_and_scrub(&self) -> Result<(), StorageError> {
        let scrub = async {
            self.run_scrub().await;
            Ok(())
        };
        futures::try_join!(self.run_compaction(), scrub).map(|_| ()).inspect_err(|error| self.inner.shared.fail(error))
    }

    /// The other part of [`Store::run`].
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn run_upkeep(&self) -> Result<(), StorageError> {
        futures::try_join!(
            self.run_appends(),
            self.inner.run_flushes(Until::Closed),
            self.run_checkpoints(),
            self.run_clock(),
            self.run_space_checks(),
            self.run_tidying(),
            self.run_sweeps(),
            self.run_downloads(),
            self.run_eviction(),
            self.run_moves()
        )
        .map(|_| ())
        .inspect_err(|error| self.inner.shared.fail(error))
    }

    /// Takes checkpoints. This task must never wait for the write-ahead log: only its checkpoints free a full one.
    async fn run_checkpoints(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        let mut ticks = pin!(ticks(inner));
        while next(inner, &inner.checkpoint_wanted, ticks.as_mut()).await.is_some() {
            if inner.wants_checkpoint() {
                inner.tolerate_full_disk(inner.checkpoint_at(Speed::Paced).await)?;
            }
        }
        Ok(())
    }

    async fn run_clock(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        let mut ticks = pin!(ticks(inner));
        while next(inner, &inner.closed, ticks.as_mut()).await.is_some() {
            inner.note_time(inner.shared.read_clocks());
        }
        Ok(())
    }

    /// Checks the free space. It is a separate task because flushes take long on a busy core, and writes are refused
    /// once the space granted by the last check is used up.
    async fn run_space_checks(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        let mut ticks = pin!(ticks(inner));
        while next(inner, &inner.space_check_wanted, ticks.as_mut()).await.is_some() {
            inner.check_free_space().await?;
        }
        Ok(())
    }

    /// A separate task, because the remote store may take long.
    async fn run_downloads(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        let mut ticks = pin!(ticks(inner));
        while next(inner, &inner.closed, ticks.as_mut()).await.is_some() {
            match select(pin!(self.download_all()), pin!(inner.closed.wait())).await {
                Either::Left((downloaded, _)) => downloaded?,
                Either::Right(_) => inner.closed.raise(),
            }
        }
        Ok(())
    }

    /// Resumes interrupted moves, and then moves replicas off full drives.
    async fn run_moves(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        self.resume_moves().await?;
        let mut ticks = pin!(ticks(inner));
        while next(inner, &inner.closed, ticks.as_mut()).await.is_some() {
            self.relieve_full_drive(inner.shared.read_clocks()).await?;
        }
        Ok(())
    }

    async fn run_sweeps(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        let mut ticks = pin!(ticks(inner));
        while next(inner, &inner.closed, ticks.as_mut()).await.is_some() {
            inner.deleter.sweep_gradually(inner).await?;
        }
        Ok(())
    }

    /// Runs retention, and renames files for their removal. A deletion waits until its record in the write-ahead log is durable.
    async fn run_tidying(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        inner.look_through_directories().await;
        inner.deleter.find_misplaced(inner).await?;
        let mut ticks = pin!(ticks(inner));
        while let Some(ticked) = next(inner, &inner.removals, ticks.as_mut()).await {
            inner.tolerate_full_disk(inner.deleter.finish_removals(inner).await)?;
            if ticked {
                self.tidy(inner.shared.read_clocks()).await?;
            }
        }
        Ok(())
    }

    /// Does the pending work: flushes the logs that requested it, takes a checkpoint if the write-ahead log is half
    /// full, finishes removals, and evicts cached entries above the budget.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn work(&self) -> Result<(), StorageError> {
        let inner = &self.inner;
        inner.write_out().await?;
        inner.tolerate_full_disk(inner.deleter.finish_removals(inner).await)
    }

    /// Advances both clocks until the host's shows `date`, and runs [`Store::work`]. Also runs retention, producer
    /// expiration and deletions when they are due.
    ///
    /// # Errors
    /// As [`Store::run`].
    pub async fn tick(&self, date: TimestampMs) -> Result<(), StorageError> {
        let now = self.inner.shared.moment_at(date);
        self.inner.note_time(now);
        self.work().await?;
        self.tidy(now).await?;
        self.inner.deleter.sweep(&self.inner, now.instant).await?;
        self.inner.check_free_space().await
    }

    async fn tidy(&self, now: Moment) -> Result<(), StorageError> {
        let inner = &self.inner;
        inner.advance_clocks(now);

        if let Some(date) = now.agreed_date()
            && now.instant >= inner.producers_due.get()
        {
            inner.producers_due.set(after(now.instant, inner.config.producer_id_expiration_check_interval_ms));
            self.expire_producers(date).await;
        }
        if now.instant >= inner.retention_due.get() {
            inner.retention_due.set(after(now.instant, inner.config.retention_check_interval_ms));
            self.check_retention_among(self.logs(), now).await?;
        }
        self.check_retention_where_wanted(now).await
    }
}

/// Yields one item per [`TICK`].
fn ticks(inner: &Inner) -> impl Stream<Item = ()> + '_ {
    futures::stream::unfold((), move |()| async move {
        inner.shared.disk.sleep(TICK).await;
        Some(((), ()))
    })
}

/// Waits for the signal or the next tick, and returns true for a tick. Returns `None` when the store closes.
async fn next(inner: &Inner, wanted: &Signal, mut ticks: Pin<&mut impl Stream<Item = ()>>) -> Option<bool> {
    if inner.closing.get() {
        return None;
    }
    let ticked = {
        let wanted = pin!(wanted.wait());
        matches!(select(wanted, ticks.next()).await, Either::Right(_))
    };
    if inner.closing.get() {
        // Another task may wait for the same signal.
        wanted.raise();
        return None;
    }
    Some(ticked)
}

impl Inner {
    fn advance_clocks(&self, now: Moment) {
        let earlier = self.shared.last_tick.replace(now);
        let step_ms = now.step_since_ms(earlier);
        if step_ms > STEP_MIN_MS && !earlier.is_agreed {
            // Replay precedes the first comparison of the clocks, so its dates are the host's.
            for log in self.all_logs() {
                log.borrow_mut().correct_dates(earlier.date, step_ms);
            }
        }
        if step_ms > STEP_MIN_MS {
            // Active producers now look idle. Without their sequences, a retry would be stored twice.
            let delay_ms = step_ms.min(self.producer_id_expiration_ms.get());
            self.producers_due.update(|due| due.max(after(now.instant, delay_ms)));
        }
    }

    fn note_time(&self, now: Moment) {
        self.advance_clocks(now);
        // Writes the hints that no other record has carried to disk, and records that the last block was durable.
        self.wal.flush_all();
        self.find_stalls();
        self.shared.work.raise();
    }

    async fn write_out(&self) -> Result<(), StorageError> {
        self.run_flushes(Until::Idle).await?;
        if self.wants_checkpoint() {
            self.tolerate_full_disk(self.checkpoint().await)?;
        }
        self.evict();
        Ok(())
    }

    pub(super) fn tolerate_full_disk(&self, result: Result<(), StorageError>) -> Result<(), StorageError> {
        match result {
            Err(error) if error.is_disk_full() => {
                self.note_error(&error);
                Ok(())
            }
            result => result,
        }
    }
}
