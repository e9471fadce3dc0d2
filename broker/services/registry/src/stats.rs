//! The figures behind the registry's metrics.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Counts include soft-deleted versions.
pub struct Stats {
    /// By the class of their status: 2xx, 4xx and 5xx.
    pub requests: [(&'static str, u64); 3],
    /// Reads that were answered although the end of the topic was not reached.
    pub stale_reads: u64,
    pub subjects: usize,
    pub versions: usize,
    pub schemas: usize,
    pub memory_bytes: usize,
    pub skipped_records: u64,
    /// Another registry writes to the topic.
    pub has_rival: bool,
    pub refused_batches: u64,
}
