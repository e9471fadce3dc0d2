//! Divides a walk over a core's replicas into steps, between which other tasks run.

use thalweg_raft_types::Limit;

use crate::io::yield_now;

/// An item takes some microseconds at most.
const ITEMS_PER_STEP: usize = 64;

/// It counts items and reads no clock, so a seed of the simulation repeats.
#[derive(Default)]
pub struct Stride {
    items: usize,
}

impl Stride {
    /// Call it before each item. A short walk never yields.
    pub fn advance(&mut self) -> impl Future<Output = ()> {
        self.advance_by(1)
    }

    /// Like [`Self::advance`], before work that equals several items.
    pub async fn advance_by(&mut self, items: usize) {
        if Limit::LogsPerStep.is_reached(self.items, ITEMS_PER_STEP) {
            self.items = 0;
            yield_now().await;
        }
        self.items += items;
    }
}
