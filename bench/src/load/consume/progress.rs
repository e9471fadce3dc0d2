//! Tracks when catch-up consumers that read once have reached the end of every partition.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

#[derive(Default)]
pub(crate) struct CatchUpProgress {
    /// Partitions that are not read to their end, counted once per group.
    unread: AtomicUsize,
    finished_ns: OnceLock<u64>,
}

impl CatchUpProgress {
    /// Registers a partition, before the run begins.
    pub(super) fn add_partition(&self) {
        self.unread.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn finish_partition(&self, now_ns: u64) {
        if self.unread.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.finished_ns.get_or_init(|| now_ns);
        }
    }

    /// The time at which the last partition was read to its end.
    pub(crate) fn finished_ns(&self) -> Option<u64> {
        self.finished_ns.get().copied()
    }
}
