//! A core's loans of memory from the idle cores of its node. Housekeeping renews them, so no request touches shared state.

use thalweg_model::lending::{CacheStake, Lender, Stake};
use thalweg_reactor::Budget;

use super::Core;
use super::budgets::{Budgets, REREAD_SHARE};

const REQUEST_BUDGETS: usize = 9;

/// Shared by all cores.
#[derive(Default)]
pub(crate) struct Lenders {
    requests: [Lender; REQUEST_BUDGETS],
    fetches: Lender,
    caches: Lender,
    /// Renewed with each sample of the groups.
    pub(crate) measured_offsets: Lender,
}

pub(crate) struct Loans {
    requests: [Stake; REQUEST_BUDGETS],
    fetches: Stake,
    caches: CacheStake,
}

impl Loans {
    /// For a core that has only its own shares.
    pub(crate) fn new(core: &Core) -> Self {
        let stake = |share_bytes| Stake::new(share_bytes, core.shared.cores);
        Self {
            requests: of_requests(&core.budgets).map(|budget| stake(budget.total_bytes())),
            fetches: stake(core.budgets.fetches.total_bytes()),
            caches: CacheStake::new(core.store.caches_limit_bytes(), core.shared.cores),
        }
    }

    pub(crate) fn renew(&mut self, core: &Core) {
        let lenders = &core.shared.lenders;
        let stakes = self.requests.iter_mut().zip(&lenders.requests);
        for (budget, (stake, lender)) in of_requests(&core.budgets).into_iter().zip(stakes) {
            budget.set_total(stake.renew(lender, budget.take_peak()));
        }

        let fetches = &core.budgets.fetches;
        fetches.set_total(self.fetches.renew(&lenders.fetches, fetches.take_peak()));
        core.budgets.rereads.set_total(fetches.total_bytes() / REREAD_SHARE);

        let inflow_bytes = core.store.take_cache_inflow_bytes();
        core.store.set_caches_limit(self.caches.renew(&lenders.caches, inflow_bytes));
    }
}

const fn of_requests(budgets: &Budgets) -> [&Budget; REQUEST_BUDGETS] {
    let Budgets { requests, small_requests, large_requests, decoded, waiting, slow_clients, .. } = budgets;
    let [shard_reads, local_reads, tiered_reads] = budgets.reads.parts();
    [requests, small_requests, large_requests, decoded, waiting, slow_clients, shard_reads, local_reads, tiered_reads]
}
