//! A log's newest entries that the write-ahead log does not make durable yet. They gather for a direct append, are
//! deferred by write caching, or are being written directly. `store/unlogged.rs` decides when they are written.
//!
//! **Invariant:** unlogged entries only extend the log, and follow its commit index. Any other record of their group follows
//! them in the write-ahead log, unless it concerns only earlier entries.

use std::collections::VecDeque;
use std::time::Instant;

use crate::log::PartitionLog;
use crate::types::{RaftIndex, WalSequence};
use crate::wal::{Wal, WalRecord};

/// Consecutive records in the write-ahead log are counted together up to this size.
const COUNTED_TOGETHER_BYTES: usize = 4096;

#[derive(Default)]
pub(crate) struct Unlogged {
    pub(super) first: Option<RaftIndex>,
    pub(super) run: Option<Run>,
    /// The entries after the run.
    pub(crate) waiting: Waiting,
    /// The log is in the writer's queue, or is being written.
    pub(crate) is_scheduled: bool,
    /// The sizes of entries that the write-ahead log may not have written yet.
    in_wal: VecDeque<(WalSequence, usize)>,
    in_wal_bytes: usize,
}

#[derive(Default)]
pub(crate) struct Waiting {
    pub(crate) bytes: usize,
    /// One of the entries may not be deferred.
    pub(crate) is_urgent: bool,
    pub(crate) deadline: Option<Instant>,
    /// The latest token that waits for these entries. It stands for the earlier ones.
    token: Option<u64>,
}

/// The entries of a direct append in flight.
pub(super) struct Run {
    last: RaftIndex,
    waiter: Option<Waiter>,
}

/// A caller's token, which is returned once the write-ahead log is durable up to `sequence`.
#[derive(Clone, Copy)]
pub(crate) struct Waiter {
    pub(crate) sequence: WalSequence,
    pub(crate) token: u64,
}

impl Unlogged {
    pub(crate) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    pub(crate) fn push(&mut self, index: RaftIndex, bytes: usize) {
        self.first.get_or_insert(index);
        // An entry without data must count too.
        self.waiting.bytes += bytes.max(1);
    }

    /// Keeps a waiter until its entries are logged. Returns it if they are.
    pub(crate) fn keep(&mut self, waiter: Waiter) -> Option<Waiter> {
        match &mut self.run {
            _ if self.waiting.bytes > 0 => self.waiting.token = Some(waiter.token),
            Some(run) => run.waiter = Some(waiter),
            None => return Some(waiter),
        }
        None
    }

    pub(crate) fn forget_waiters(&mut self) {
        self.waiting.token = None;
        self.run.iter_mut().for_each(|run| run.waiter = None);
    }

    /// Makes the waiting entries a run, whose records end at `sequence`.
    pub(super) fn begin_run(&mut self, last: RaftIndex, sequence: WalSequence) {
        let waiter = std::mem::take(&mut self.waiting).token.map(|token| Waiter { sequence, token });
        self.run = Some(Run { last, waiter });
    }

    pub(super) fn end_run(&mut self) -> Option<Waiter> {
        let run = self.run.take()?;
        self.first = (self.waiting.bytes > 0).then(|| run.last.next());
        run.waiter
    }

    pub(crate) fn note_in_wal(&mut self, sequence: WalSequence, bytes: usize, durable: WalSequence) {
        self.forget_durable(durable);
        self.in_wal_bytes += bytes;
        match self.in_wal.back_mut() {
            Some(last) if last.1 < COUNTED_TOGETHER_BYTES => *last = (sequence, last.1 + bytes),
            _ => self.in_wal.push_back((sequence, bytes)),
        }
    }

    /// The bytes of this log's entries in the write-ahead log's queue and writes.
    pub(crate) fn bytes_in_wal(&mut self, durable: WalSequence) -> usize {
        self.forget_durable(durable);
        self.in_wal_bytes
    }

    fn forget_durable(&mut self, durable: WalSequence) {
        while let Some(&(_, bytes)) = self.in_wal.front().filter(|(sequence, _)| *sequence <= durable) {
            self.in_wal.pop_front();
            self.in_wal_bytes -= bytes;
        }
    }

    pub(crate) fn last_in_wal(&self) -> Option<WalSequence> {
        self.in_wal.back().map(|(sequence, _)| *sequence)
    }
}

impl PartitionLog {
    /// Whether the write-ahead log alone does not make all entries durable.
    pub fn has_unlogged(&self) -> bool {
        !self.unlogged.is_empty()
    }

    /// The last entry that is not unlogged.
    pub(crate) fn last_logged(&self) -> RaftIndex {
        self.unlogged.first.map_or_else(|| self.last_index(), RaftIndex::previous)
    }

    /// Appends all unlogged entries to the write-ahead log in full, and returns their waiter. This supersedes a run in
    /// flight, whose outcome then does not matter.
    pub(crate) fn log_in_full(&mut self, wal: &Wal) -> Option<Waiter> {
        let first = self.unlogged.first.take()?;
        for held in self.tail.from(first) {
            wal.append(&WalRecord::Entry { group: self.group, entry: held.entry.clone() });
        }
        let (sequence, waiting) = (wal.last_required(), std::mem::take(&mut self.unlogged.waiting));
        self.unlogged.note_in_wal(sequence, waiting.bytes, wal.durable());
        let of_run = self.unlogged.run.take().and_then(|run| run.waiter);
        waiting.token.or(of_run.map(|waiter| waiter.token)).map(|token| Waiter { sequence, token })
    }
}
