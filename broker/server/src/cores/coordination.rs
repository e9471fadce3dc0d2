//! A core's coordinator state.

use thalweg_coordinator::group::GroupShard;
use thalweg_coordinator::share::ShareStateShard;
use thalweg_coordinator::transaction::TransactionShard;
use thalweg_replica::shards::Coordinators;
use thalweg_replica::shards::share_partitions::SharePartitions;

use super::producer_ids::ProducerIds;

/// The shards whose partitions this core leads.
#[derive(Default)]
pub(crate) struct Coordination {
    pub(crate) groups: Coordinators<GroupShard>,
    pub(crate) transactions: Coordinators<TransactionShard>,
    pub(crate) share_states: Coordinators<ShareStateShard>,
    /// The delivery state of share groups for this core's partitions.
    pub(crate) shares: SharePartitions,
    /// The rest of this core's block of producer ids.
    pub(crate) producer_ids: ProducerIds,
}
