//! A core's loans of memory from the idle cores of its node. Housekeeping renews them, so no request touches shared state.

use thalweg_model::lending::{Lender, Stake};
use thalweg_reactor::Budget;

use super::Core;
use super::budgets::Budgets;

const REQUEST_BUDGETS: usize = 6;

/// Shared by all cores.
#[derive(Default)]
pub(super) struct Lenders {
    requests: [Lender; REQUEST_BUDGETS],
    fetches: Lender,
    caches: Lender,
}

pub(crate) struct Loans {
    requests: [Stake; REQUEST_BUDGETS],
    fetches: Stake,
    caches: Stake,
}

impl Loans {
    /// For a core that has only its own shares.
    pub(crate) fn new(core: &Core) -> Self {
        let stake = |share_bytes| Stake::new(share_bytes, core.shared.cores);
        Self {
            requests: of_requests(&core.budgets).map(|budget| stake(budget.total_bytes())),
            fetches: stake(core.budgets.fetches.total_bytes()),
            caches: stake(core.store.caches_limit_bytes()),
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

        let cached_bytes = core.store.cached_bytes() + core.store.read_cache_bytes();
        core.store.set_caches_limit(self.caches.renew(&lenders.caches, cached_bytes));
    }
}

const fn of_requests(budgets: &Budgets) -> [&Budget; REQUEST_BUDGETS] {
    let Budgets { requests, small_requests, large_requests, decoded, waiting, slow_clients, .. } = budgets;
    [requests, small_requests, large_requests, decoded, waiting, slow_clients]
}
