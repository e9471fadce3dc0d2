//! What a core counts of the memory for state now and then, as it changes with every batch: idempotent producers, and what share groups
//! have in hand.

use thalweg_model::state_memory::{Held, Kind};
use thalweg_storage::log::producers::ProducerEntry;

use super::Core;

/// A producer with its last batches, in the tables of one partition.
pub(crate) const PRODUCER_BYTES: usize = size_of::<ProducerEntry>() + 384;

/// A share-partition, and a run of its records that are in the same state.
pub(crate) const SHARE_PARTITION_BYTES: usize = 1024;
const RUN_BYTES: usize = 96;

/// As of the last count.
#[derive(Debug, Default)]
pub(crate) struct Counted {
    producers: Held,
    shares: Held,
}

impl Core {
    pub(crate) fn count_state(&self) {
        let producers: usize = self
            .replicas
            .partitions
            .borrow()
            .values()
            .map(|partition| partition.borrow().log.borrow().producers().len())
            .sum();
        let shares = self.coordination.shares.all();
        let runs: usize = shares.iter().map(|hosted| hosted.with(|share| share.runs_count()).unwrap_or(0)).sum();
        let memory = &self.shared.state_memory;
        let mut counted = self.budgets.counted.borrow_mut();
        counted.producers.set(memory, Kind::Producers, producers * PRODUCER_BYTES);
        counted.shares.set(memory, Kind::ShareGroups, shares.len() * SHARE_PARTITION_BYTES + runs * RUN_BYTES);
    }
}
