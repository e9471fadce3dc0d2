//! An amount that the proxy's tasks share. A request that finds no room gets a 503 without waiting.

use std::cell::Cell;
use std::rc::Rc;

use crate::error::{Code, Result};

/// Clones share the amount.
#[derive(Clone)]
pub(crate) struct Budget {
    used: Rc<Cell<usize>>,
    total: usize,
    /// For the refusal.
    purpose: &'static str,
}

/// Gives its part back when it is dropped.
pub(crate) struct BudgetPermit {
    used: Rc<Cell<usize>>,
    amount: usize,
}

impl Budget {
    pub(crate) fn new(total: usize, purpose: &'static str) -> Self {
        Self { used: Rc::default(), total, purpose }
    }

    pub(crate) const fn total(&self) -> usize {
        self.total
    }

    pub(crate) fn used(&self) -> usize {
        self.used.get()
    }

    /// The last taker may exceed the total, so that no amount is refused for ever.
    pub(crate) fn take(&self, amount: usize) -> Result<BudgetPermit> {
        self.take_if(self.used() < self.total, amount)
    }

    /// For a share of a larger budget. A taker may exceed it only while the others hold at most an eighth, so a steady
    /// flow of small amounts does not keep a large one out.
    pub(crate) fn take_within(&self, amount: usize) -> Result<BudgetPermit> {
        let fits = self.used() + amount <= self.total;
        let is_nearly_empty = self.used() <= self.total / 8;
        self.take_if(fits || is_nearly_empty, amount)
    }

    fn take_if(&self, has_room: bool, amount: usize) -> Result<BudgetPermit> {
        if !has_room {
            return Err(
                Code::Unavailable.because(format_args!("This node is at its limit for {}. Try again.", self.purpose))
            );
        }
        self.used.update(|used| used + amount);
        Ok(BudgetPermit { used: Rc::clone(&self.used), amount })
    }
}

impl Drop for BudgetPermit {
    fn drop(&mut self) {
        self.used.update(|used| used - self.amount);
    }
}
