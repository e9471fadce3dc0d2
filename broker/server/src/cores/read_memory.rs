//! The budget for reads whose records go to no client: lookups by time, skips of share groups, and loads of shards.

use thalweg_reactor::{Budget, Permit};
use thalweg_replica::partition::PartitionRef;

/// A search reads this much at a time, and the whole batch that it ends in.
const SEARCH_STEP_BYTES: usize = 64 << 10;

/// Owned by the core that reads.
pub(crate) struct ReadMemory {
    /// Apart from searches, which a hanging drive can hold up for good.
    pub(crate) shards: Budget,
    local: Budget,
    /// For logs that begin in the remote store, so that a slow store delays no other read.
    tiered: Budget,
}

impl ReadMemory {
    pub(super) fn new(total_bytes: usize) -> Self {
        let part = || Budget::new(total_bytes / 3);
        Self { shards: part(), local: part(), tiered: part() }
    }

    pub(super) const fn parts(&self) -> [&Budget; 3] {
        [&self.shards, &self.local, &self.tiered]
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.parts().into_iter().map(Budget::used_bytes).sum()
    }

    pub(crate) fn total_bytes(&self) -> usize {
        self.parts().into_iter().map(Budget::total_bytes).sum()
    }

    /// Waits for the memory of a search through the partition's batches.
    pub(crate) async fn for_search(&self, partition: &PartitionRef) -> Permit {
        let local_start = partition.borrow().log.borrow().local_start_offset();
        let is_tiered = partition.borrow().log_start_offset() < local_start;
        let batch_bytes = partition.borrow().config.max_message_bytes;

        let budget = if is_tiered { &self.tiered } else { &self.local };
        budget.take(batch_bytes.saturating_add(SEARCH_STEP_BYTES)).await
    }
}
