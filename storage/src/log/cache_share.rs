//! The part of their budgets that the caches of a node may use.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Applies to flushed entries in tails and to read windows. Clones are the same share, and any thread may set it. A
/// core evicts down to it at its next flush, read or tick.
#[derive(Clone, Debug)]
pub struct CacheShare(Arc<AtomicU64>);

impl Default for CacheShare {
    fn default() -> Self {
        Self(Arc::new(AtomicU64::new(1.0_f64.to_bits())))
    }
}

impl CacheShare {
    /// `share` is between 0 and 1.
    pub fn set(&self, share: f64) {
        self.0.store(share.to_bits(), Ordering::Relaxed);
    }

    pub(crate) fn of(&self, budget_bytes: usize) -> usize {
        (budget_bytes as f64 * f64::from_bits(self.0.load(Ordering::Relaxed))) as usize
    }
}
