//! One user's share of the memory for unwritten records.

use std::cell::RefCell;
use std::collections::HashMap;

use uuid::Uuid;

use crate::budget::{Budget, BudgetPermit};
use crate::error::{Code, Result};

pub(super) struct Allowance {
    /// A throttled user leaves room for the others.
    whole: Budget,
    /// A topic with an offline partition leaves room for the user's others.
    by_topic: RefCell<HashMap<Uuid, Budget>>,
    topic_bytes: usize,
    node_bytes: usize,
}

/// A request may exceed its topic's share, but leaves room in the user's. The same limit applies to its response.
pub(super) fn check_request_size(bytes: usize, node_bytes: usize) -> Result<()> {
    let bytes_max = node_bytes / 8 * 5;
    if bytes > bytes_max {
        return Err(Code::TooLarge.because(format_args!(
            "These records take {bytes} bytes of memory, and the limit is {bytes_max}. Send fewer records or headers at once, \
             or raise thalweg.proxy.memory.bytes."
        )));
    }
    Ok(())
}

impl Allowance {
    pub(super) fn new(node_bytes: usize) -> Self {
        Self {
            whole: Budget::new(node_bytes / 4 * 3, "one user's unwritten records (thalweg.proxy.memory.bytes)"),
            by_topic: RefCell::default(),
            topic_bytes: node_bytes / 2,
            node_bytes,
        }
    }

    pub(super) fn take(&self, topic: Uuid, bytes: usize) -> Result<[BudgetPermit; 2]> {
        check_request_size(bytes, self.node_bytes)?;

        let purpose = "one user's unwritten records of a topic (thalweg.proxy.memory.bytes)";
        let mut by_topic = self.by_topic.borrow_mut();
        let of_topic = by_topic.entry(topic).or_insert_with(|| Budget::new(self.topic_bytes, purpose));
        Ok([of_topic.take_within(bytes)?, self.whole.take_within(bytes)?])
    }

    pub(super) fn forget_idle_topics(&self) {
        self.by_topic.borrow_mut().retain(|_, budget| budget.used() > 0);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::limits::RECORDS_BODY_BYTES_MAX;

    /// A quarter of the smallest `thalweg.proxy.memory.bytes`.
    const NODE_BYTES: usize = 32 << 20;
    const BUSY: Uuid = Uuid::from_u128(1);
    const OTHER: Uuid = Uuid::from_u128(2);

    #[test]
    fn the_largest_body_is_taken_beside_small_ones() {
        let allowance = Allowance::new(NODE_BYTES);
        let _small = allowance.take(BUSY, 100_000).unwrap();
        let _large = allowance.take(BUSY, RECORDS_BODY_BYTES_MAX).unwrap();
        assert!(allowance.take(BUSY, 1).is_err());
        assert!(allowance.take(OTHER, 1 << 20).is_ok());
    }

    #[test]
    fn no_two_requests_to_a_topic_keep_the_others_out() {
        for first_mib in 0..=NODE_BYTES >> 20 {
            for second_mib in 0..=NODE_BYTES >> 20 {
                let allowance = Allowance::new(NODE_BYTES);
                let _first = allowance.take(BUSY, first_mib << 20);
                let _second = allowance.take(BUSY, second_mib << 20);
                assert!(allowance.take(OTHER, 1 << 20).is_ok(), "{first_mib} and {second_mib} MiB");
            }
        }
    }
}
