//! Appends to `__transaction_state` in flight, and their completion.

use std::collections::BTreeMap;

use thalweg_model::limits::BATCH_MAX_BYTES;
use thalweg_protocol::StrBytes;
use thalweg_protocol::records::BatchBuilder;

use super::commits::CommitRecord;
use super::effect::{Effect, replies};
use super::limits::MARKER_RETRY_MS;
use super::metadata::Metadata;
use super::shard::TransactionShard;
use super::{AppendToken, ErrorCode, record_codec};
use crate::{Now, ReplyTo, append_error, batch};

/// The contents of an append.
#[derive(Debug)]
pub(super) enum Change {
    /// The next metadata of a transactional id.
    Next { id: StrBytes, next: Box<Metadata> },
    /// These ids are removed.
    Gone(Vec<StrBytes>),
    /// Changes of the copied commits.
    Commits(Vec<CommitRecord>),
}

/// The action that follows an append.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Completion {
    /// Respond to InitProducerId.
    Init(ReplyTo<replies::Init>),
    /// Respond to the request that added partitions.
    Added(ReplyTo<replies::Added>),
    /// Write the markers of a decision.
    Decided(DecidedBy),
    /// The last step of a transaction.
    Completed,
    Expired,
    Copied,
    /// An ongoing transaction has its start by the corrected clock.
    Redated,
}

/// The origin of a decision.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DecidedBy {
    /// EndTxn. With transactions V2 (`bumped`), the response carries the next producer id and epoch.
    Client { token: ReplyTo<replies::Ended>, bumped: bool },
    /// A new producer with the same transactional id. It must retry InitProducerId.
    NewProducer(ReplyTo<replies::Init>),
    /// The transaction timeout, or a fork.
    Coordinator,
}

impl DecidedBy {
    /// Whether the decision was made to fence a producer.
    fn is_fence(self) -> bool {
        !matches!(self, Self::Client { .. })
    }
}

#[derive(Debug)]
pub(super) struct PendingAppend {
    change: Change,
    completion: Completion,
}

#[derive(Debug, Default)]
pub(super) struct Appends {
    token_next: u64,
    pending: BTreeMap<AppendToken, PendingAppend>,
    /// Appends whose batch could not be built.
    refused: Vec<(PendingAppend, ErrorCode)>,
}

impl TransactionShard {
    /// Starts a transition of a transactional id. The id accepts no other change until the append finishes.
    pub(super) fn write(&mut self, id: &StrBytes, next: Metadata, completion: Completion) {
        if let Some(transaction) = self.transactions.get_mut(id) {
            transaction.pending = Some(next.state);
        }
        self.append(Change::Next { id: id.clone(), next: Box::new(next) }, completion);
    }

    /// Starts an append. If the batch cannot be built, `completion` runs at the end of the current event.
    pub(super) fn append(&mut self, change: Change, completion: Completion) {
        let built = self.build(&change);
        let pending = PendingAppend { change, completion };
        match built {
            Ok(batch) => {
                let token = AppendToken(self.appends.token_next);
                self.appends.token_next += 1;
                self.appends.pending.insert(token, pending);
                self.push(Effect::Append { token, batch });
            }
            Err(error) => self.appends.refused.push((pending, error)),
        }
    }

    fn build(&self, change: &Change) -> Result<bytes::Bytes, ErrorCode> {
        let version = self.config.version;
        let records = match change {
            Change::Next { id, next } => vec![record_codec::encode(id, Some(next), version)],
            Change::Commits(records) => records.iter().map(CommitRecord::encode).collect(),
            Change::Gone(ids) => ids.iter().map(|id| record_codec::encode(id, None, version)).collect(),
        };
        // `max.message.bytes` limits a transaction when it grows. It must still end after that setting is lowered.
        batch::build(BatchBuilder::new(), records.into_iter(), BATCH_MAX_BYTES, self.now.date)
    }

    /// Reports the result of an [`Effect::Append`]. Results must arrive in token order, which is log order. Ignores
    /// unknown tokens, such as those from before an unload.
    pub fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, now: Now) -> Vec<Effect> {
        self.begin(now);
        debug_assert!(self.appends.pending.first_key_value().is_none_or(|(first, _)| *first >= token));
        if let Some(pending) = self.appends.pending.remove(&token) {
            self.complete(pending, result.map_err(append_error));
        }
        self.finish()
    }

    /// Fails the appends of the current event whose batches could not be built.
    pub(super) fn complete_refused(&mut self) {
        while let Some((pending, error)) = self.appends.refused.pop() {
            self.complete(pending, Err(append_error(error)));
        }
    }

    /// Fails all appends in flight, after leadership is lost.
    pub(super) fn fail_appends(&mut self, error: ErrorCode) {
        for (_, pending) in std::mem::take(&mut self.appends.pending) {
            self.complete(pending, Err(error));
        }
    }

    fn complete(&mut self, pending: PendingAppend, result: Result<(), ErrorCode>) {
        match pending.change {
            Change::Next { id, next } => self.settle(&id, *next, pending.completion, result),
            Change::Commits(records) => self.settle_commits(records, result.is_ok()),
            Change::Gone(ids) => self.expired(&ids, result.is_ok()),
        }
    }

    /// Applies a durable transition, or discards a failed one.
    fn settle(&mut self, id: &StrBytes, next: Metadata, completion: Completion, result: Result<(), ErrorCode>) {
        let producer = next.producer;
        if completion == Completion::Completed {
            return self.settle_completion(id, next, result.is_ok());
        }
        if let Some(transaction) = self.transactions.get_mut(id) {
            transaction.pending = None;
        }
        let after = next.after_completion();
        if result.is_ok() {
            self.set_current(id, next);
        }
        match completion {
            Completion::Init(token) => {
                self.forget_unwritten(id);
                self.reply(token, result.map(|()| producer));
            }
            Completion::Added(token) => self.reply(token, result.err().unwrap_or(ErrorCode::None)),
            Completion::Decided(by) => {
                if by.is_fence()
                    && let Some(transaction) = self.transactions.get_mut(id)
                {
                    transaction.failed_fence = result.is_err();
                }
                self.answer_decision(by, result.map(|()| after));
                if result.is_ok() {
                    self.begin_marking(id);
                }
            }
            Completion::Completed | Completion::Copied | Completion::Expired | Completion::Redated => {}
        }
    }

    fn answer_decision(&mut self, by: DecidedBy, result: Result<super::Producer, ErrorCode>) {
        match by {
            DecidedBy::Client { token, bumped } => match result {
                Ok(after) => self.confirm_decision(token, if bumped { after } else { super::Producer::NONE }),
                Err(code) => self.reply(token, Err(code)),
            },
            DecidedBy::NewProducer(token) => {
                // The old transaction is still aborting. The new producer gets its epoch on a retry.
                let code = result.err().unwrap_or(ErrorCode::ConcurrentTransactions);
                self.reply(token, Err(code));
            }
            DecidedBy::Coordinator => {}
        }
    }

    fn settle_completion(&mut self, id: &StrBytes, next: Metadata, durable: bool) {
        let retry_at = self.after(MARKER_RETRY_MS);
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        transaction.completing = false;
        if durable {
            (transaction.pending, transaction.inherited) = (None, false);
            self.set_current(id, next);
        } else {
            self.retries.insert((retry_at, id.clone()));
        }
    }

    /// Removes an id whose first record could not be written.
    fn forget_unwritten(&mut self, id: &StrBytes) {
        if self.transactions.get(id).is_some_and(|transaction| transaction.current.producer.epoch.0 < 0) {
            self.transactions.swap_remove(id);
        }
    }
}
