//! The memory that a response may take for its parts from the node's state (ADR 0071).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use thalweg_protocol::{Encodable, ErrorCode};

use crate::refused::Refused;

/// Clones are the same allowance, so any core or worker can pay.
#[derive(Clone)]
pub struct Allowance(Arc<Account>);

struct Account {
    limit_bytes: AtomicUsize,
    /// Includes the payments that have failed, so all later ones fail too.
    spent_bytes: AtomicUsize,
    /// The version in which the items are encoded.
    version: i16,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("The response is too large for thalweg.memory.bytes: ask for fewer items.")]
pub struct OverBudget;

impl Allowance {
    pub fn new(limit_bytes: usize, version: i16) -> Self {
        Self(Arc::new(Account { limit_bytes: limit_bytes.into(), spent_bytes: 0.into(), version }))
    }

    pub fn pay(&self, bytes: usize) -> Result<(), OverBudget> {
        let spent_bytes = self.0.spent_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if spent_bytes <= self.limit_bytes() { Ok(()) } else { Err(OverBudget) }
    }

    /// Pays for an item's struct, for its contents, and for their copy in the encoded response.
    pub fn pay_for<T: Encodable>(&self, item: &T) -> Result<(), OverBudget> {
        // An item that cannot be encoded fails its response later.
        self.pay(size_of::<T>() + 2 * item.compute_size(self.0.version).unwrap_or_default())
    }

    pub fn pay_for_all<T: Encodable>(&self, items: &[T]) -> Result<(), OverBudget> {
        items.iter().try_for_each(|item| self.pay_for(item))
    }

    /// Fails if a payment has failed, so that no further item is built in vain.
    pub fn check(&self) -> Result<(), OverBudget> {
        if self.is_exhausted() { Err(OverBudget) } else { Ok(()) }
    }

    pub fn is_exhausted(&self) -> bool {
        self.0.spent_bytes.load(Ordering::Relaxed) > self.limit_bytes()
    }

    pub(super) fn limit_bytes(&self) -> usize {
        self.0.limit_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn raise_to(&self, limit_bytes: usize) {
        self.0.limit_bytes.fetch_max(limit_bytes, Ordering::Relaxed);
    }
}

impl From<OverBudget> for ErrorCode {
    fn from(OverBudget: OverBudget) -> Self {
        Self::PolicyViolation
    }
}

impl From<OverBudget> for Refused {
    fn from(over: OverBudget) -> Self {
        Self::new(over.into(), over.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_payment_succeeds_after_a_failed_one() {
        let allowance = Allowance::new(100, 0);
        assert_eq!([60, 60, 1].map(|bytes| allowance.clone().pay(bytes)), [Ok(()), Err(OverBudget), Err(OverBudget)]);
        assert!(allowance.is_exhausted());
    }
}
