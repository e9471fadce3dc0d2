//! Holds the markers of decided transactions back for a moment, for a cut (ADR 0041, ADR 0055).

use std::collections::BTreeSet;

use thalweg_protocol::{ProducerId, StrBytes};

use super::effect::{Effect, Producer, TopicPartition, replies};
use super::shard::TransactionShard;
use super::state::State;
use crate::{MonotonicMs, Now, ReplyTo};

#[derive(Debug)]
pub(super) struct Hold {
    id: u64,
    pub(super) until: MonotonicMs,
    /// The transactions that were decided meanwhile.
    pub(super) waiting: BTreeSet<StrBytes>,
    /// Their answers. A client that knew of its commit could store an offset, which the cut would have without the results.
    answers: Vec<(ReplyTo<replies::Ended>, Producer)>,
}

impl TransactionShard {
    /// Begins a hold that ends by itself at `until`. Returns false during another hold.
    ///
    /// Earlier commits may stay unfinished, so the holder must ask for [`Self::unmarked`].
    pub fn hold(&mut self, id: u64, until: MonotonicMs) -> bool {
        let may_hold = self.check_serving().is_ok() && self.hold.is_none();
        if may_hold {
            self.hold = Some(Hold { id, until, waiting: BTreeSet::new(), answers: Vec::new() });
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

    /// Answers an EndTxn whose decision is durable, at once or at the end of the hold.
    pub(super) fn confirm_decision(&mut self, token: ReplyTo<replies::Ended>, told: Producer) {
        match &mut self.hold {
            Some(hold) => hold.answers.push((token, told)),
            None => self.reply(token, Ok(told)),
        }
    }

    pub(super) fn end_hold(&mut self) {
        let Some(hold) = self.hold.take() else { return };
        for (token, told) in hold.answers {
            self.reply(token, Ok(told));
        }
        for id in hold.waiting {
            self.begin_marking(&id);
        }
    }
}
