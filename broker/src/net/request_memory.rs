//! The memory that a request holds, from its first bytes until its answer is sent.

use std::cell::Cell;

use thalweg_reactor::{Budget, Permit};

/// Shared by the connection and whoever handles the request.
pub struct RequestMemory {
    /// For what was received.
    received: Cell<Option<Permit>>,
    /// For what a large one is decoded to.
    decoded: Cell<Option<Permit>>,
    /// For what it keeps while it waits.
    waiting: Cell<Option<Permit>>,
}

impl RequestMemory {
    pub(super) const fn new(received: Permit) -> Self {
        Self { received: Cell::new(Some(received)), decoded: Cell::new(None), waiting: Cell::new(None) }
    }

    /// Waits until `budget` has so many bytes for what the request is decoded to.
    pub async fn make_room(&self, budget: &Budget, bytes: usize) {
        self.decoded.set(Some(budget.take(bytes).await));
    }

    /// Whether the request may wait for something to happen with so many bytes, of those that `budget` has for all who do. Who may not is
    /// answered at once.
    pub fn may_wait(&self, budget: &Budget, bytes: usize) -> bool {
        let permit = budget.try_take(bytes);
        let may = permit.is_some();
        self.waiting.set(permit);
        may
    }

    /// Nothing is left of what was received: others may use its memory.
    pub fn let_go(&self) {
        self.received.take();
        self.decoded.take();
    }

    /// The answer was sent.
    pub(super) fn release(&self) {
        self.let_go();
        self.waiting.take();
    }
}
