//! The direct appends of a core: the choice of entries to hold, and the loop that writes them (`log/direct/`).

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::pin;

use futures::StreamExt as _;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;

use super::{Inner, Store};
use crate::error::StorageError;
use crate::event::Signal;
use crate::log::{DirectAppends, Held, LogRef, PartitionLog, write_direct};
use crate::types::{EntryKind, LogEntry};
use crate::wal::WalRecord;

/// The maximum number of logs with a write in flight.
const IN_FLIGHT_MAX: usize = 16;

#[derive(Default)]
pub(super) struct DirectWriter {
    /// Entries are held only while the loop runs.
    runs: Cell<bool>,
    /// Logs with held entries and no write in flight.
    waiting: RefCell<VecDeque<LogRef>>,
    pub(super) wanted: Signal,
    /// The bytes of all referenced batches, and the part that the last checkpoint covers.
    pub(super) written_bytes: Cell<u64>,
    pub(super) covered_bytes: Cell<u64>,
}

impl DirectWriter {
    /// The bytes that a recovery would read from segments.
    pub(super) fn uncovered_bytes(&self) -> u64 {
        self.written_bytes.get() - self.covered_bytes.get()
    }

    pub(super) fn hold(&self, log: &LogRef, held: Held) {
        let mut borrowed = log.borrow_mut();
        if borrowed.direct.held.is_empty() {
            self.waiting.borrow_mut().push_back(LogRef::clone(log));
            self.wanted.raise();
        }
        borrowed.direct.held.push(held);
    }
}

impl Store {
    /// Writes held entries until the store closes; part of [`Store::run`].
    ///
    /// # Errors
    /// When a sync fails.
    pub async fn run_direct_appends(&self) -> Result<(), StorageError> {
        let (inner, writer) = (&self.inner, &self.inner.direct);
        let _running = Running::begin(inner);
        let mut writes = FuturesUnordered::new();
        while !inner.closing.get() || !writes.is_empty() {
            let waiting = std::iter::from_fn(|| writer.waiting.borrow_mut().pop_front());
            writes.extend(waiting.take(IN_FLIGHT_MAX - writes.len()).map(|log| inner.write_held(log)));
            if writes.is_empty() {
                writer.wanted.wait().await;
            } else if let Either::Left((Some(written), _)) = select(writes.next(), pin!(writer.wanted.wait())).await {
                written?;
            }
        }
        Ok(())
    }

    /// Bytes of batches that were written once, directly to their segments.
    pub fn direct_bytes(&self) -> u64 {
        self.inner.direct.written_bytes.get()
    }
}

impl Inner {
    pub(super) fn goes_direct(&self, log: &PartitionLog, entry: &LogEntry) -> bool {
        let is_large = self.config.direct_min_bytes.is_some_and(|min_bytes| entry.data.len() >= min_bytes);
        if !is_large || entry.kind != EntryKind::Batch || !self.direct.runs.get() {
            return false;
        }
        let is_allowed = match log.direct.allowed {
            DirectAppends::Never => false,
            DirectAppends::BesideWal => {
                log.descriptor.dir.parent().is_some_and(|it| self.config.wal.dir.starts_with(it))
            }
            DirectAppends::OnAnyDrive => true,
        };
        // If checkpoints fall behind, batches must fill the write-ahead log, which slows the producers.
        is_allowed && log.takes_direct_appends() && self.direct.uncovered_bytes() < self.wal.capacity_bytes()
    }

    /// Writes all of a log's held entries together.
    async fn write_held(&self, log: LogRef) -> Result<(), StorageError> {
        let (group, held) = (log.borrow().group(), log.borrow().direct.held.clone());
        let references = write_direct(&log, &held).await.unwrap_or_else(|error| {
            // The next flush gets the same error, and handles it.
            tracing::debug!(%group, %error, "a direct append failed; writing the batches to the write-ahead log instead");
            Vec::new()
        });
        self.shared.check_no_failure()?;
        for (sequence, reference) in references {
            self.direct.written_bytes.update(|bytes| bytes + reference.size_bytes() as u64);
            self.wal.replace_held(sequence, &WalRecord::Reference { group, reference });
        }
        self.wal.release(held.iter().map(|held| held.sequence));
        log.borrow_mut().direct.held.drain(..held.len());
        if !log.borrow().direct.held.is_empty() {
            self.direct.waiting.borrow_mut().push_back(log);
        }
        Ok(())
    }
}

/// Releases all held records when the loop ends, also after an error.
struct Running<'a>(&'a Inner);

impl<'a> Running<'a> {
    fn begin(inner: &'a Inner) -> Self {
        inner.direct.runs.set(true);
        Self(inner)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.direct.runs.set(false);
        self.0.wal.release_all();
    }
}
