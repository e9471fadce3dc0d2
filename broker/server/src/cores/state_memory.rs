//! State memory of idempotent producers and share-partitions. It changes with every batch, so cores count it
//! periodically.

use thalweg_model::state_memory::{Kind, StateCharge};
use thalweg_storage::log::producers::ProducerEntry;

use super::Core;

/// The memory of one producer and its recent batches in one partition.
pub(crate) const PRODUCER_BYTES: usize = size_of::<ProducerEntry>() + 384;
/// The same for one that the partition has turned away or is verifying, with the spare room of its tables.
const NEWCOMER_BYTES: usize = 128;

/// The memory of a share-partition, excluding `RUN_BYTES` for each of its runs.
pub(crate) const SHARE_PARTITION_BYTES: usize = 1024;
const RUN_BYTES: usize = 96;

/// The result of the last count.
#[derive(Debug, Default)]
pub(crate) struct Counted {
    producers: StateCharge,
    shares: StateCharge,
}

impl Counted {
    pub(crate) fn recount(&mut self, core: &Core) {
        let roster = &core.replicas.roster;
        let producers_bytes = roster.producers() * PRODUCER_BYTES + roster.newcomers() * NEWCOMER_BYTES;
        let shares = core.coordination.shares.all();
        let runs: usize = shares.iter().map(|hosted| hosted.with(|share| share.runs_count()).unwrap_or(0)).sum();
        let memory = &core.shared.state_memory;
        self.producers.set(memory, Kind::Producers, producers_bytes);
        self.shares.set(memory, Kind::ShareGroups, shares.len() * SHARE_PARTITION_BYTES + runs * RUN_BYTES);
    }
}
