//! The memory of large requests and responses. They are rare, so the cores share it, and its limits do not shrink with
//! the number of cores.

use std::sync::Arc;

use thalweg_model::config::Config;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const UNIT_BYTES: usize = 1024;
/// The bounds of one request's or response's memory. The upper one encodes to what clients accept.
const ONE_MIN_BYTES: usize = 24 << 20;
const ONE_MAX_BYTES: usize = 256 << 20;

/// A request takes `requests` before `responses`, and holds one share of each at most. So none waits in a circle.
pub(crate) struct LargeMemory {
    /// Decoded requests, with one result for each of their items.
    pub(crate) requests: NodeBudget,
    /// The parts of responses that come from the node's state.
    pub(crate) responses: NodeBudget,
    /// The most that one request may take of either.
    pub(crate) one_max_bytes: usize,
}

impl LargeMemory {
    pub(super) fn new(config: &Config) -> Self {
        let share_bytes = (config.memory_bytes / 8 * 3).max(ONE_MIN_BYTES);
        Self {
            requests: NodeBudget::new(share_bytes),
            // Smaller responses fit beside the largest.
            responses: NodeBudget::new(share_bytes / 3 * 4),
            one_max_bytes: share_bytes.min(ONE_MAX_BYTES),
        }
    }

    /// Both budgets, with their names in metrics.
    pub(crate) const fn named(&self) -> [(&'static str, &NodeBudget); 2] {
        [("large_decoded", &self.requests), ("large_responses", &self.responses)]
    }
}

/// Bytes that tasks of all cores take in turn.
pub(crate) struct NodeBudget {
    units: Arc<Semaphore>,
    total_units: usize,
}

/// Bytes of a [`NodeBudget`]. Dropping it returns them.
pub(crate) struct Share(OwnedSemaphorePermit);

impl NodeBudget {
    fn new(total_bytes: usize) -> Self {
        let total_units = total_bytes.div_ceil(UNIT_BYTES);
        Self { units: Arc::new(Semaphore::new(total_units)), total_units }
    }

    pub(crate) const fn total_bytes(&self) -> usize {
        self.total_units * UNIT_BYTES
    }

    pub(crate) fn used_bytes(&self) -> usize {
        (self.total_units - self.units.available_permits()) * UNIT_BYTES
    }

    /// Waits for at most [`LargeMemory::one_max_bytes`].
    pub(crate) async fn take(&self, bytes: usize) -> Share {
        assert!(bytes <= self.total_bytes(), "a share above its budget would never be free");
        let units = u32::try_from(bytes.div_ceil(UNIT_BYTES)).expect("a share has 256 MiB at most");
        Share(Arc::clone(&self.units).acquire_many_owned(units).await.expect("the semaphore is never closed"))
    }
}

impl Share {
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let excess_units = self.0.num_permits().saturating_sub(bytes.div_ceil(UNIT_BYTES));
        drop(self.0.split(excess_units));
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_share_that_shrinks_lets_the_next_one_in() {
        let budget = NodeBudget::new(4 << 20);
        let mut first = budget.take(3 << 20).now_or_never().unwrap();
        let mut second = pin!(budget.take(3 << 20));
        assert!(second.as_mut().now_or_never().is_none());

        first.shrink_to(1 << 20);
        drop(second.now_or_never().unwrap());
        assert_eq!(budget.used_bytes(), 1 << 20);
    }
}
