//! Counts and times one core's operations in a data directory.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::time::Instant;

use thalweg_reactor::Histogram;

use super::Cause;
use super::costs::WriteCosts;
use super::queue::WriteQueue;

/// A kind of file operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    DurableWrite,
    Write,
    Read,
    Sync,
}

/// The totals of a [`DriveMeter`].
#[derive(Clone, Debug)]
pub struct DriveUsage {
    /// Writes with O_DSYNC, for which producers wait.
    pub durable_writes: Histogram,
    pub writes: Histogram,
    pub reads: Histogram,
    pub syncs: Histogram,
    pub in_flight: u64,
    /// In the order of [`Cause::ALL`].
    pub written_bytes: [u64; Cause::ALL.len()],
    pub read_bytes: u64,
}

/// Owned by one core.
pub struct DriveMeter {
    dir: PathBuf,
    usage: RefCell<DriveUsage>,
    pub(super) queue: WriteQueue,
    pub(super) costs: Cell<WriteCosts>,
}

impl DriveMeter {
    /// `cores` is the number of cores that share the drive.
    pub fn new(dir: PathBuf, cores: usize) -> Self {
        let [durable_writes, writes, reads, syncs] = [Histogram::SECONDS; _];
        let usage =
            DriveUsage { durable_writes, writes, reads, syncs, in_flight: 0, written_bytes: [0; _], read_bytes: 0 };
        Self { dir, usage: RefCell::new(usage), queue: WriteQueue::new(cores), costs: Cell::default() }
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Spaces background writes out beside producers. For a drive on which each durable write flushes the whole cache.
    pub fn pace_background_writes(&self) {
        self.queue.is_paced.set(true);
    }

    pub fn usage(&self) -> DriveUsage {
        self.usage.borrow().clone()
    }

    /// Starts to time an operation. It ends when the result is dropped.
    pub(super) fn begin(&self, operation: Operation) -> Timed<'_> {
        self.usage.borrow_mut().in_flight += 1;
        Timed { meter: self, operation, began: Instant::now(), written_bytes: 0, ends_direct_append: false }
    }

    pub(super) fn note_written(&self, cause: Cause, bytes: usize) {
        if let Some(total) = self.usage.borrow_mut().written_bytes.get_mut(cause as usize) {
            *total += bytes as u64;
        }
    }

    pub(super) fn note_read(&self, bytes: usize) {
        self.usage.borrow_mut().read_bytes += bytes as u64;
    }
}

/// An operation in flight.
pub(super) struct Timed<'a> {
    meter: &'a DriveMeter,
    operation: Operation,
    began: Instant,
    /// Without padding.
    pub(super) written_bytes: usize,
    pub(super) ends_direct_append: bool,
}

impl Drop for Timed<'_> {
    fn drop(&mut self) {
        let mut usage = self.meter.usage.borrow_mut();
        usage.in_flight -= 1;
        let latencies = match self.operation {
            Operation::DurableWrite => &mut usage.durable_writes,
            Operation::Write => &mut usage.writes,
            Operation::Read => &mut usage.reads,
            Operation::Sync => &mut usage.syncs,
        };
        let time = self.began.elapsed();
        latencies.record_time(time);
        if self.ends_direct_append || self.operation == Operation::DurableWrite && self.written_bytes > 0 {
            self.meter.queue.note_urgent_time(time);
        }
        self.meter.costs.update(|costs| match self.operation {
            Operation::DurableWrite => costs.after_durable_write(self.written_bytes, time),
            Operation::Sync if self.ends_direct_append => costs.after_sync(time),
            Operation::Sync | Operation::Write | Operation::Read => costs,
        });
    }
}
