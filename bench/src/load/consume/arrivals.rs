//! Checks that acknowledged records arrive. The counts cover the whole run, including warm-up and drain.

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Default)]
pub(crate) struct Arrivals {
    acknowledged: AtomicU64,
    arrived: AtomicU64,
    hidden: AtomicU64,
}

impl Arrivals {
    /// Counts acknowledged records, including those of transactions that abort later.
    pub(crate) fn acknowledge(&self, records: u64) {
        self.acknowledged.fetch_add(records, Ordering::Relaxed);
    }

    /// Counts records of this run that reached a tail consumer.
    pub(super) fn arrive(&self, records: u64) {
        self.arrived.fetch_add(records, Ordering::Relaxed);
    }

    /// Counts records of aborted transactions that tail consumers skipped.
    pub(super) fn hide(&self, records: u64) {
        self.hidden.fetch_add(records, Ordering::Relaxed);
    }

    /// The acknowledged records that did not arrive, summed over the groups. It is a lower bound, because records whose
    /// acknowledgement was lost also arrive.
    pub(crate) fn missing(&self, groups: u64) -> u64 {
        let [acknowledged, arrived, hidden] =
            [&self.acknowledged, &self.arrived, &self.hidden].map(|count| count.load(Ordering::Relaxed));
        (acknowledged * groups).saturating_sub(arrived + hidden)
    }
}
