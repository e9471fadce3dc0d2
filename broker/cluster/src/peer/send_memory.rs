//! The budget of the entries that all lanes of a core have queued.
//!
//! A lane takes entries while it holds less than the budget has left, as a port of a switch with a shared buffer does.
//! A stalled lane thus ends at half of the rest, and leaves room for the others.

use std::cell::Cell;
use std::rc::Rc;

/// A lane below this size takes entries even if the budget is used up.
const LANE_MIN_BYTES: usize = 64 << 10;

/// Owned by one core.
pub struct SendMemory {
    total_bytes: usize,
    used_bytes: Cell<usize>,
}

impl SendMemory {
    /// One lane can hold all unwritten records. It shares their bytes with the logs until those evict them.
    pub(super) fn new(unwritten_bytes: usize) -> Rc<Self> {
        Rc::new(Self { total_bytes: unwritten_bytes.saturating_mul(2), used_bytes: Cell::new(0) })
    }

    pub fn used_bytes(&self) -> usize {
        self.used_bytes.get()
    }

    pub fn total_bytes(&self) -> usize {
        self.total_bytes
    }
}

/// One lane's use of the budget, until it is dropped.
pub(super) struct LaneShare {
    memory: Rc<SendMemory>,
    held_bytes: usize,
}

impl LaneShare {
    pub(super) fn new(memory: &Rc<SendMemory>) -> Self {
        Self { memory: Rc::clone(memory), held_bytes: 0 }
    }

    pub(super) fn may_grow(&self) -> bool {
        let free_bytes = self.memory.total_bytes.saturating_sub(self.memory.used_bytes());
        self.held_bytes < free_bytes.max(LANE_MIN_BYTES)
    }

    pub(super) fn set(&mut self, held_bytes: usize) {
        self.memory.used_bytes.update(|used_bytes| used_bytes - self.held_bytes + held_bytes);
        self.held_bytes = held_bytes;
    }
}

impl Drop for LaneShare {
    fn drop(&mut self) {
        self.set(0);
    }
}
