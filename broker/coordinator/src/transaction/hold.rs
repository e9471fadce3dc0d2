//! Holds the markers of decided transactions back for a moment, so that a link can take a cut (ADR 0041).

use std::collections::BTreeSet;

use thalweg_protocol::StrBytes;

use super::effect::Effect;
use super::shard::TransactionShard;
use crate::{MonotonicMs, Now};

#[derive(Debug)]
pub(super) struct Hold {
    id: u64,
    pub(super) until: MonotonicMs,
    /// The transactions that were decided meanwhile.
    pub(super) waiting: BTreeSet<StrBytes>,
}

impl TransactionShard {
    /// Begins a hold that ends by itself at `until`. Returns false during another hold, or while markers fail.
    pub fn hold(&mut self, id: u64, until: MonotonicMs) -> bool {
        let may_hold = self.check_serving().is_ok() && self.hold.is_none() && self.retries.is_empty();
        if may_hold {
            self.hold = Some(Hold { id, until, waiting: BTreeSet::new() });
        }
        may_hold
    }

    /// Whether no transaction has only a part of its markers. `None` if the hold has ended.
    pub fn is_held(&self, id: u64) -> Option<bool> {
        let hold = self.hold.as_ref().filter(|hold| hold.id == id && self.check_serving().is_ok())?;
        let decided = self.transactions.values().filter(|it| it.current.state.decision().is_some());
        Some(decided.count() <= hold.waiting.len())
    }

    /// Ends a hold. Also returns whether it lasted until now.
    pub fn release(&mut self, id: u64, now: Now) -> (bool, Vec<Effect>) {
        self.begin(now);
        let is_held = self.is_held(id);
        if is_held.is_some() {
            self.end_hold();
        }
        (is_held == Some(true), self.finish())
    }

    pub(super) fn end_hold(&mut self) {
        self.hold.take().into_iter().flat_map(|hold| hold.waiting).for_each(|id| self.begin_marking(&id));
    }
}
