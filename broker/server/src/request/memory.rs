//! The memory that a request holds, from its first bytes until its response is ready.

use std::cell::Cell;

use thalweg_reactor::{Budget, Permit};

use super::Loan;

/// A request's budget permits, shared by the connection and the handler.
pub struct RequestMemory {
    /// Covers the received frame.
    received: Cell<Option<Permit>>,
    /// Covers the decoded form of a large request.
    decoded: Cell<Option<Permit>>,
    /// Covers the state that the request keeps while it waits.
    waiting: Cell<Option<Permit>>,
    /// Covers the records of the response.
    loan: Cell<Option<Loan>>,
}

impl RequestMemory {
    pub(crate) const fn new(received: Permit) -> Self {
        Self {
            received: Cell::new(Some(received)),
            decoded: Cell::new(None),
            waiting: Cell::new(None),
            loan: Cell::new(None),
        }
    }

    /// Reserves `bytes` of `budget` for the decoded request, waiting until they are available.
    pub async fn make_room(&self, budget: &Budget, bytes: usize) {
        self.decoded.set(Some(budget.take(bytes).await));
    }

    /// Tries to reserve `bytes` of `budget`, which waiting requests share. On false, the handler must respond
    /// immediately.
    pub fn may_wait(&self, budget: &Budget, bytes: usize) -> bool {
        let permit = budget.try_take(bytes);
        let may = permit.is_some();
        self.waiting.set(permit);
        may
    }

    /// Releases the permits for the frame and its decoded form. Call it after dropping both.
    pub fn let_go(&self) {
        self.received.take();
        self.decoded.take();
    }

    /// Passes the reservation of the response's records to the connection.
    pub(crate) fn lend(&self, loan: Option<Loan>) {
        self.loan.set(loan);
    }

    /// Releases all permits once the response is ready, and returns the response's own reservation.
    pub(crate) fn release(&self) -> Option<Loan> {
        self.let_go();
        self.waiting.take();
        self.loan.take()
    }
}
