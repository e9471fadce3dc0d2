//! The memory of large requests and responses. They are rare, so the cores share it, and its limits do not shrink with
//! the number of cores.

use std::pin::pin;
use std::sync::Arc;

use futures::future::{self, Either};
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
    responses: NodeBudget,
    /// Each [`Reserve`].
    medium_responses: NodeBudget,
    metadata_responses: NodeBudget,
    /// The most that one request may take of either.
    pub(crate) one_max_bytes: usize,
}

/// Memory for responses that must not queue behind the largest ones. A change holds its share until it is committed.
#[derive(Clone, Copy)]
pub(crate) enum Reserve {
    Medium,
    /// Producers and consumers wait for these, so administration cannot take it.
    Metadata,
}

impl LargeMemory {
    pub(super) fn new(memory_bytes: usize) -> Self {
        let share_bytes = (memory_bytes / 8 * 3).max(ONE_MIN_BYTES);
        Self {
            requests: NodeBudget::new(share_bytes),
            responses: NodeBudget::new(share_bytes),
            medium_responses: NodeBudget::new(share_bytes / 6),
            metadata_responses: NodeBudget::new(share_bytes / 6),
            one_max_bytes: share_bytes.min(ONE_MAX_BYTES),
        }
    }

    /// Waits for a response's memory, from its reserve or from the budget of all responses, whichever has it first.
    pub(crate) async fn take_response(&self, reserve: Reserve, bytes: usize) -> Share {
        let reserve = match reserve {
            Reserve::Medium => &self.medium_responses,
            Reserve::Metadata => &self.metadata_responses,
        };
        if bytes > reserve.total_bytes() {
            return self.responses.take(bytes).await;
        }

        let (reserved, common) = (pin!(reserve.take(bytes)), pin!(self.responses.take(bytes)));
        match future::select(reserved, common).await {
            Either::Left((share, _)) | Either::Right((share, _)) => share,
        }
    }

    /// All budgets, with their names in metrics.
    pub(crate) const fn named(&self) -> [(&'static str, &NodeBudget); 4] {
        [
            ("large_decoded", &self.requests),
            ("large_responses", &self.responses),
            ("medium_responses", &self.medium_responses),
            ("metadata_responses", &self.metadata_responses),
        ]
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

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn no_queue_of_larger_responses_delays_a_smaller_one_or_metadata() {
        let memory = LargeMemory::new(256 << 20);
        let administer = |bytes| memory.take_response(Reserve::Medium, bytes);
        let largest = administer(memory.one_max_bytes).now_or_never().unwrap();
        let mut next_largest = pin!(administer(memory.one_max_bytes));
        assert!(next_largest.as_mut().now_or_never().is_none());

        let _medium = administer(16 << 20).now_or_never().unwrap();
        assert!(administer(1 << 20).now_or_never().is_none());
        assert!(memory.take_response(Reserve::Metadata, 8 << 20).now_or_never().is_some());

        drop(largest);
        assert!(next_largest.now_or_never().is_some());
    }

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
