//! Divides a walk over a core's replicas into steps, between which other tasks run.
//!
//! Every walk over all replicas needs a [`Stride`], because a node can have 100 000 of them.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use thalweg_raft_types::Limit;

use crate::io::yield_now;

/// An item takes some microseconds at most.
const ITEMS_PER_STEP: usize = 64;

/// It counts items and reads no clock, so a seed of the simulation repeats.
pub struct Stride {
    items: usize,
    items_per_step: usize,
}

impl Default for Stride {
    fn default() -> Self {
        Self::of(ITEMS_PER_STEP)
    }
}

impl Stride {
    /// For items that are much cheaper than a replica.
    pub const fn of(items_per_step: usize) -> Self {
        Self { items: 0, items_per_step }
    }

    /// Call it before each item. A short walk never yields.
    pub fn advance(&mut self) -> impl Future<Output = ()> {
        self.advance_by(1)
    }

    /// Like [`Self::advance`], before work that equals several items.
    pub async fn advance_by(&mut self, items: usize) {
        if Limit::LogsPerStep.is_reached(self.items, self.items_per_step) {
            self.items = 0;
            yield_now().await;
        }
        self.items += items;
    }
}

/// Runs a walk without its pauses, for a caller that cannot wait. The walk must await nothing but its [`Stride`].
pub(crate) fn in_one_step<T>(walk: impl Future<Output = T>) -> T {
    let mut walk = pin!(walk);
    loop {
        if let Poll::Ready(outcome) = walk.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return outcome;
        }
    }
}
