//! EndTxn: the producer's own decision.

use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes};

use super::ErrorCode;
use super::add::check_producer;
use super::append::{Completion, DecidedBy};
use super::effect::{Effect, Producer, replies};
use super::metadata::{Transaction, is_exhausted};
use super::shard::TransactionShard;
use super::state::State;
use super::version::TransactionVersion;
use crate::{Now, ReplyTo};

/// The outcome of a valid EndTxn.
enum Verdict {
    /// The decision must be written.
    Decide,
    /// The request is a retry of a completed decision.
    Repeated,
}

impl TransactionShard {
    /// Handles EndTxn. `version` is the client's transaction version.
    pub fn end(
        &mut self,
        id: &str,
        producer: Producer,
        commit: bool,
        version: TransactionVersion,
        token: ReplyTo<replies::Ended>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(code) = self.try_end(id, producer, commit, version, token) {
            self.reply(token, Err(code));
        }
        self.finish()
    }

    fn try_end(
        &mut self,
        id: &str,
        producer: Producer,
        commit: bool,
        version: TransactionVersion,
        token: ReplyTo<replies::Ended>,
    ) -> Result<(), ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        self.check_serving()?;
        if commit && let Some(answer) = self.repeat_copied(id, producer, version) {
            self.reply(token, Ok(answer?));
            return Ok(());
        }
        // A producer's own abort of a broken transaction spares it the fence.
        let is_outdated = self.transaction(id).is_some_and(|known| self.forks.has_outdated(&known.current));
        let is_repetition = commit && self.has_completed_alone(id, producer);
        if (commit || is_outdated) && !is_repetition {
            self.check_forks(id, commit)?;
        }
        let transaction = self.transaction(id).ok_or(ErrorCode::InvalidProducerIdMapping)?;
        let bumped = version.bumps_epochs();
        let verdict =
            if bumped { judge(transaction, producer, commit) } else { judge_v1(transaction, producer, commit) };
        match verdict? {
            Verdict::Repeated => {
                let told = if bumped { transaction.current.producer } else { Producer::NONE };
                self.reply(token, Ok(told));
                Ok(())
            }
            Verdict::Decide => {
                let id = transaction.id.clone();
                self.decide(&id, commit, version, DecidedBy::Client { token, bumped })
            }
        }
    }

    /// Writes a decision.
    pub(super) fn decide(
        &mut self,
        id: &StrBytes,
        commit: bool,
        version: TransactionVersion,
        by: DecidedBy,
    ) -> Result<(), ErrorCode> {
        let Some(current) = self.transactions.get(id).map(|transaction| transaction.current.clone()) else {
            return Err(ErrorCode::NotCoordinator);
        };
        // A producer whose epochs are exhausted gets a new id.
        let rotate = version.bumps_epochs() && current.is_epoch_exhausted();
        let next_id = if rotate { self.take_producer_id()? } else { ProducerId::NONE };
        let next = current.decided(commit, version, next_id, self.now.date);
        self.write(id, next, Completion::Decided(by));
        Ok(())
    }
}

/// Before transactions V2 a producer has one epoch for all its transactions.
fn judge_v1(transaction: &Transaction, producer: Producer, commit: bool) -> Result<Verdict, ErrorCode> {
    check_producer(transaction, producer)?;
    if transaction.pending.is_some() {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    match (transaction.current.state, commit) {
        (State::Ongoing, _) => Ok(Verdict::Decide),
        (State::CompleteCommit, true) | (State::CompleteAbort, false) => Ok(Verdict::Repeated),
        (State::PrepareCommit, true) | (State::PrepareAbort, false) => Err(ErrorCode::ConcurrentTransactions),
        _ => Err(ErrorCode::InvalidTxnState),
    }
}

/// With transactions V2, each transaction has its own epoch. A request with the previous epoch is a retry for the last
/// transaction. A request with the current epoch belongs to the next one.
fn judge(transaction: &Transaction, producer: Producer, commit: bool) -> Result<Verdict, ErrorCode> {
    let current = &transaction.current;
    if transaction.pending.is_some() {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    let rotated = current.previous_id == producer.id
        && is_exhausted(producer.epoch)
        && current.producer.epoch == ProducerEpoch(0);
    // The previous epoch means a retry only if the end of a transaction bumped it. A new pre-V2 producer also bumps the
    // epoch, and the fenced producer must not receive its decisions. A rotated id starts at epoch 0.
    let bumped = i32::from(current.producer.epoch.0) == i32::from(producer.epoch.0) + 1;
    let repeated = rotated || (bumped && current.client_version.bumps_epochs());
    let present = current.producer.epoch == producer.epoch;
    if current.producer.id != producer.id && !rotated {
        return Err(ErrorCode::InvalidProducerIdMapping);
    }
    let valid = match current.state {
        State::Ongoing | State::Empty | State::Dead => present,
        State::PrepareCommit | State::PrepareAbort => repeated,
        State::CompleteCommit | State::CompleteAbort => repeated || present,
    };
    if !valid {
        return Err(ErrorCode::ProducerFenced);
    }
    match (current.state, commit) {
        (State::Ongoing, _) | (State::Empty, false) => Ok(Verdict::Decide),
        (State::CompleteCommit, true) | (State::CompleteAbort, false) if repeated => Ok(Verdict::Repeated),
        // A producer aborts if it cannot tell whether a batch reached a partition. The new epoch fences late batches.
        (State::CompleteCommit | State::CompleteAbort, false) if !repeated => Ok(Verdict::Decide),
        (State::PrepareCommit, true) | (State::PrepareAbort, false) => Err(ErrorCode::ConcurrentTransactions),
        _ => Err(ErrorCode::InvalidTxnState),
    }
}
