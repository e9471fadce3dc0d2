//! The budgets of background work that the cores of a node share. A core that works alone gets all of each.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Clones are the same pools.
#[derive(Clone, Default, Debug)]
pub struct NodePools {
    pub(crate) key_map_bytes: Pool,
    /// The passes that share `log.cleaner.io.max.bytes.per.second`.
    pub(crate) compactions: Pool,
    /// The copies that share `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub(crate) moves: Pool,
    /// The reads that share the scrub's rate.
    pub(crate) scrubs: Pool,
}

/// The sum of some reservations. No holder waits, so a core with a hanging drive stops no other.
#[derive(Clone, Default, Debug)]
pub(crate) struct Pool(Arc<AtomicUsize>);

/// Returns to its pool when it is dropped.
pub(crate) struct PoolReservation {
    pool: Pool,
    amount: usize,
}

impl Pool {
    pub(crate) fn take(&self, amount: usize) -> PoolReservation {
        self.0.fetch_add(amount, Ordering::Relaxed);
        PoolReservation { pool: self.clone(), amount }
    }

    /// The rate of each borrower, if each has taken 1.
    pub(crate) fn share_of(&self, rate: f64) -> f64 {
        rate / self.0.load(Ordering::Relaxed).max(1) as f64
    }
}

impl PoolReservation {
    pub(crate) const fn amount(&self) -> usize {
        self.amount
    }

    /// Grows towards `wanted`, as far as all reservations stay within `total`. Returns whether it has grown.
    pub(crate) fn raise(&mut self, wanted: usize, total: usize) -> bool {
        let more = |lent: usize| wanted.saturating_sub(self.amount).min(total.saturating_sub(lent));
        let (Ok(lent) | Err(lent)) =
            self.pool.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |lent| Some(lent + more(lent)));

        let added = more(lent);
        self.amount += added;
        added > 0
    }
}

impl Drop for PoolReservation {
    fn drop(&mut self) {
        let lent = self.pool.0.fetch_sub(self.amount, Ordering::Relaxed);
        assert!(lent >= self.amount, "a loan was returned twice");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_grows_into_what_the_others_leave() {
        let pool = Pool::default();
        let [mut first, mut second] = [10, 10].map(|share| pool.take(share));
        assert!(first.raise(500, 100));
        assert!(!second.raise(50, 100));
        assert_eq!([first.amount(), second.amount()], [90, 10]);

        drop(first);
        assert!(second.raise(50, 100));
        assert_eq!(second.amount(), 50);
    }
}
