//! The limits that the cores of a node share (docs/internals/adr/0063-lending.md). Sans-IO.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A core that has used its share divided by this lends nothing, and borrows.
const BUSY_SHARE: usize = 8;

/// The sum of all cores' stakes in one budget.
#[derive(Default)]
pub struct Lender {
    offered: AtomicUsize,
    borrowers: AtomicUsize,
    lent: AtomicUsize,
}

/// One core's part in a budget. The core keeps its share whatever it lends, so it never waits for a loan's return.
pub struct Stake {
    share: usize,
    cores: usize,
    offered: usize,
    is_borrower: bool,
    loan: usize,
}

impl Stake {
    pub const fn new(share: usize, cores: usize) -> Self {
        Self { share, cores, offered: 0, is_borrower: false, loan: 0 }
    }

    /// Takes the core's highest demand after the last call, and returns its limit until the next one.
    pub fn renew(&mut self, lender: &Lender, demand: usize) -> usize {
        let is_borrower = demand >= self.share / BUSY_SHARE;
        let offered = if is_borrower { 0 } else { self.share / 2 };
        let all_offered = replace_term(&lender.offered, self.offered, offered);
        let borrowers = replace_term(&lender.borrowers, self.is_borrower.into(), is_borrower.into());
        self.offered = offered;
        self.is_borrower = is_borrower;

        // That makes a core's share on a node with two.
        let loan_max = self.share.saturating_mul(self.cores.saturating_sub(2)) / 2;
        let wanted = if is_borrower { (all_offered / borrowers.max(1)).min(loan_max) } else { 0 };

        // Earlier borrowers keep their larger parts until their own renewals.
        let previous = self.loan;
        let _always = lender.lent.try_update(Ordering::Relaxed, Ordering::Relaxed, |lent| {
            let to_others = lent - previous;
            self.loan = wanted.min(all_offered.saturating_sub(to_others));
            Some(to_others + self.loan)
        });
        self.limit()
    }

    pub const fn limit(&self) -> usize {
        self.share.saturating_add(self.loan)
    }
}

/// A stake in a cache. A cache stays full when it is idle, so its demand is its recent inflow, and a lender evicts.
pub struct CacheStake {
    stake: Stake,
    recent_inflow: usize,
}

impl CacheStake {
    /// An inflow counts for about so many renewals.
    const MEMORY: usize = 60;

    pub const fn new(share: usize, cores: usize) -> Self {
        Self { stake: Stake::new(share, cores), recent_inflow: 0 }
    }

    /// Takes the inflow after the last call, and returns the limit until the next one.
    pub fn renew(&mut self, lender: &Lender, inflow: usize) -> usize {
        self.recent_inflow = self.recent_inflow - self.recent_inflow.div_ceil(Self::MEMORY) + inflow;
        let limit = self.stake.renew(lender, self.recent_inflow);
        let is_offer_taken = lender.lent.load(Ordering::Relaxed) > 0;
        if is_offer_taken { limit - self.stake.offered } else { limit }
    }
}

/// Returns the sum afterwards.
fn replace_term(sum: &AtomicUsize, before: usize, after: usize) -> usize {
    let change = after.wrapping_sub(before);
    sum.fetch_add(change, Ordering::Relaxed).wrapping_add(change)
}

/// A number of places that any core may take. Clones are the same places.
#[derive(Clone)]
pub struct Slots {
    free: Arc<AtomicUsize>,
}

/// A place, until it is dropped.
#[derive(Debug)]
pub struct Slot {
    free: Arc<AtomicUsize>,
}

impl Slots {
    pub fn new(count: usize) -> Self {
        Self { free: Arc::new(AtomicUsize::new(count)) }
    }

    pub fn take(&self) -> Option<Slot> {
        self.free.try_update(Ordering::Relaxed, Ordering::Relaxed, |free| free.checked_sub(1)).ok()?;
        Some(Slot { free: Arc::clone(&self.free) })
    }

    pub fn are_taken(&self) -> bool {
        self.free.load(Ordering::Relaxed) == 0
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.free.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOTAL: usize = 64_000;

    /// The limits of the busy cores, once every core has heard of all others.
    fn limits(lender: &Lender, stakes: &mut [Stake], busy: usize) -> Vec<usize> {
        let mut round = || -> Vec<usize> {
            let demands = std::iter::repeat_n(TOTAL, busy).chain(std::iter::repeat(0));
            stakes.iter_mut().zip(demands).map(|(stake, demand)| stake.renew(lender, demand)).collect()
        };
        assert!(round().iter().sum::<usize>() <= TOTAL * 3 / 2, "an offer was lent twice");
        round().into_iter().take(busy).collect()
    }

    #[test]
    fn a_cache_that_was_once_busy_lends_again_and_shrinks_only_for_a_borrower() {
        let lender = Lender::default();
        let mut stakes = [(); 4].map(|()| CacheStake::new(8000, 4));
        let mut after_minutes = |inflows: [usize; 4]| {
            let mut limits = Vec::new();
            for _ in 0..600 {
                limits = stakes.iter_mut().zip(inflows).map(|(stake, inflow)| stake.renew(&lender, inflow)).collect();
            }
            limits
        };
        assert_eq!(after_minutes([8000; 4]), [8000; 4]);
        assert_eq!(after_minutes([8000, 1, 1, 0]), [16_000, 4000, 4000, 4000]);
        assert_eq!(after_minutes([0; 4]), [8000; 4]);
    }

    #[test]
    fn a_busy_core_gets_as_much_as_on_two_cores_and_gives_it_back() {
        for cores in [2, 4, 16, 64] {
            let lender = Lender::default();
            let mut stakes: Vec<_> = (0..cores).map(|_| Stake::new(TOTAL / cores, cores)).collect();
            assert_eq!(limits(&lender, &mut stakes, 1), [TOTAL / 2]);

            for busy in 2..cores {
                let sum: usize = limits(&lender, &mut stakes, busy).iter().sum();
                let of_others = (cores - busy) * (TOTAL / cores / BUSY_SHARE);
                assert!(sum >= TOTAL / 2 && sum + of_others <= TOTAL, "{busy} of {cores} cores have {sum}");
            }
            limits(&lender, &mut stakes, 0);
            assert_eq!(lender.lent.load(Ordering::Relaxed), 0);
            assert_eq!(limits(&lender, &mut stakes, cores), vec![TOTAL / cores; cores]);
        }
    }
}
