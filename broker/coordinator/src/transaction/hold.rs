//! Holds the markers of decided transactions back for a moment, for a cut (ADR 0041, ADR 0055).

use std::collections::BTreeSet;

use thalweg_protocol::{ProducerId, StrBytes};

use super::effect::{Effect, TopicPartition};
use super::shard::TransactionShard;
use super::state::State;
use crate::{MonotonicMs, Now};

#[derive(Debug)]
pub(super) struct Hold {
    id: u64,
    pub(super) until: MonotonicMs,
    /// The transactions that were decided meanwhile.
    pub(super) waiting: BTreeSet<StrBytes>,
}

impl TransactionShard {
    /// Begins a hold that ends by itself at `until`. Returns false during another hold.
    ///
    /// Earlier commits may stay unfinished, so the holder must ask for [`Self::unmarked`].
    pub fn hold(&mut self, id: u64, until: MonotonicMs) -> bool {
        let may_hold = self.check_serving().is_ok() && self.hold.is_none();
        if may_hold {
            self.hold = Some(Hold { id, until, waiting: BTreeSet::new() });
        }
        may_hold
    }

    /// The partitions that may lack the marker of a commit that is not held back.
    pub fn unmarked(&self) -> impl Iterator<Item = &TopicPartition> {
        let in_progress = self.transactions.values().filter(|transaction| {
            let is_waiting = || self.hold.as_ref().is_some_and(|hold| hold.waiting.contains(&transaction.id));
            transaction.current.state == State::PrepareCommit && !is_waiting()
        });
        in_progress.flat_map(|transaction| &transaction.current.partitions)
    }

    /// The producer and the partitions of each commit whose decision is being written.
    pub fn deciding(&self) -> impl Iterator<Item = (ProducerId, &BTreeSet<TopicPartition>)> {
        let deciding =
            self.transactions.values().filter(|transaction| transaction.pending == Some(State::PrepareCommit));
        deciding.map(|transaction| (transaction.current.producer.id, &transaction.current.partitions))
    }

    /// Ends a hold. Also returns whether it lasted until now.
    pub fn release(&mut self, id: u64, now: Now) -> (bool, Vec<Effect>) {
        self.begin(now);
        let is_held = self.check_serving().is_ok() && self.hold.as_ref().is_some_and(|hold| hold.id == id);
        if is_held {
            self.end_hold();
        }
        (is_held, self.finish())
    }

    pub(super) fn end_hold(&mut self) {
        self.hold.take().into_iter().flat_map(|hold| hold.waiting).for_each(|id| self.begin_marking(&id));
    }
}
